/// `tansu cat` with mistyped names, lines that cannot be written, and brokers that advertise a wrong address.
module Tansu.PropertyTests.CommandLine.CatMishaps

open System
open System.Net
open System.Net.Sockets
open Expecto
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.CommandLine.FakeBrokers
open Tansu.PropertyTests.CommandLine.Running
open Tansu.PropertyTests.CommandLine.Cats

/// Runs `tansu cat`, and checks its exit code and parts of its standard error.
let private expect bootstrap (line: string) (input: string seq) exitCode (parts: string list) =
    task {
        let! ran = cat bootstrap (String.concat "\n" input) (List.ofArray (line.Split ' '))
        Expect.equal ran.ExitCode exitCode ran.Error

        for part in parts do
            Expect.stringContains ran.Error part line
    }

let private newNames (broker: RealBroker) =
    task {
        for arguments, expected in
            [
                [ "produce"; "-t"; "t" ],
                "note: topic t did not exist, and was created with 1 partition\n1 record written\n"
                [ "produce"; "t" ], "1 record written\n"
                [ "consume"; "t"; "-g"; "g" ], "note: group g did not exist, and was created\n"
                [ "consume"; "t"; "-g"; "g" ], ""
            ] do
            let! ran = cat broker.Bootstrap "a" arguments
            Expect.equal (ran.ExitCode, ran.Error) (0, expected) "only the first time"
    }

let private fewerPartitions (broker: RealBroker) =
    task {
        let lines = [ """{"partition":0,"key":"a","value":1}"""; """{"partition":5,"value":2}""" ]
        do! create broker "t" [ "kept"; "--partitions"; "3" ]
        do! expect broker.Bootstrap "produce t --json" lines 0 [ "--keep-partitions" ]
        do! expect broker.Bootstrap "produce kept --json --keep-partitions" lines 1 [ "line 2: topic kept has no" ]
        let! read = consume broker.Bootstrap "t" [ "kept"; "--format"; @"%t/%p %v\n" ]
        Expect.equal (List.sort read) [ "kept/0 1"; "t/1 1"; "t/2 2" ] "partitions"
    }

let private rerunning (broker: RealBroker) =
    task {
        let expect = expect broker.Bootstrap
        do! create broker "small" [ "--config"; "max.message.bytes=1000" ]
        // A batch adds 70 bytes to these values.
        let large = String('x', 931)
        let others = String('y', 930) :: List.init 500 string
        let lines = List.insertAt 2 large others
        do! expect "produce small" lines 1 [ "line 3: the record is 1001 bytes"; "is 1000"; "--only-lines 3\n" ]
        do! expect "produce small --only-lines 3 --compression gzip" lines 0 [ "1 record written" ]
        let! read = consume broker.Bootstrap "small" []
        Expect.equal read (others @ [ large ]) "each once"

        // The broker refuses a record without a key, which stops the command.
        do! create broker "keyed" [ "--config"; "cleanup.policy=compact" ]
        let produce = "produce keyed --key-separator : --null-value - --batch-bytes 1"
        let lines = List.init 50 (fun number -> $"{number}:{number}")
        do! expect produce (List.updateAt 0 "-:0" lines) 1 [ "--only-lines 1-\n" ]
        do! expect produce (List.updateAt 9 "-:9" lines) 1 [ "9 records written"; "--only-lines 10-\n" ]
        do! expect $"{produce} --only-lines 10-" lines 0 [ "41 records written" ]
        let! read = consume broker.Bootstrap "keyed" []
        Expect.equal read (List.init 50 string) "each once"
    }

let private inDoubt () =
    task {
        let port = ref 0

        use broker =
            fake (fun request ->
                if request.ApiKey = ApiKeys.ApiVersions then
                    answer request (versions [ ApiKeys.Metadata, 4s, 4s; ApiKeys.Produce, 3s, 3s ])
                elif request.ApiKey = ApiKeys.Metadata then
                    let node =
                        MetadataResponse.MetadataResponseBroker(NodeId = 1, Host = "127.0.0.1", Port = port.Value)

                    let partition = MetadataResponse.MetadataResponsePartition(LeaderId = 1)

                    let topic =
                        MetadataResponse.MetadataResponseTopic(Name = "t", Partitions = [| partition |])

                    answer request (MetadataResponse(Brokers = [| node |], Topics = [| topic |]))
                else
                    answer request (ProduceResponse()))

        port.Value <- broker.Port

        do!
            expect broker.Bootstrap "produce t --acks 1 --json" [ "x"; """{"value":1}""" ] 1 [
                "check the topic for them: 2\n"
                "--only-lines 1\n"
            ]
    }

let private toldLocalhost (host: string) () =
    task {
        // Hold the port for IPv4 and IPv6 without listening, so that no other program answers there.
        use held = new Socket(SocketType.Stream, ProtocolType.Tcp)

        held.Bind(
            IPEndPoint(
                (if Socket.OSSupportsIPv6 then
                     IPAddress.IPv6Any
                 else
                     IPAddress.Any),
                0
            )
        )

        let advertised = $"localhost:{(held.LocalEndPoint :?> IPEndPoint).Port}"
        use scratch = new Scratch()

        let flags =
            $"--listener-url tcp://{host}:0 --advertised-listener-url tcp://{advertised} --storage-engine memory://"

        use broker = RealBroker.Start(scratch.Path, List.ofArray (flags.Split ' '))
        let bootstrap = broker.Bootstrap.Replace("127.0.0.1", host)
        let forLong = [ "--timeout-ms"; "600000" ]

        for command, arguments in
            [
                cat bootstrap "a", [ "produce"; "t" ]
                cat bootstrap "", [ "consume"; "t" ]
                cat bootstrap "", [ "consume"; "t"; "-g"; "g" ]
                run bootstrap, [ "topic"; "create"; "u" ]
            ] do
            let! ran = (command (arguments @ forLong)).WaitAsync patience
            Expect.equal ran.ExitCode 1 ran.Error
            Expect.stringContains ran.Error $"advertises a broker at {advertised}" "the address"
            Expect.stringContains ran.Error $"--advertised-listener-url tcp://{bootstrap}" "the remedy"
    }

let tests =
    testList "mishaps of cat" [
        withBroker "a topic or group is created only with a word about it" newNames
        withBroker "a copy into fewer partitions loses nothing" fewerPartitions
        withBroker "a second run writes exactly the lines that were too large or refused" rerunning
        testCaseTask "lines without a clear answer are listed apart" inDoubt
        testCaseTask "a broker elsewhere that names localhost is reported at once" (toldLocalhost "127.0.0.2")
        testCaseTask "a broker that names another port of localhost is reported at once" (toldLocalhost "127.0.0.1")
    ]
