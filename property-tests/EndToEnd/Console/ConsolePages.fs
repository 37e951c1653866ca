/// The console in Chromium. The scenes are in property-tests/browser.
module Tansu.PropertyTests.EndToEnd.ConsolePages

open System
open System.Diagnostics
open System.Threading
open Expecto
open Tansu.Client
open Tansu.Codec.Messages
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.ConsoleRig
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.EndToEnd.RealBroker

/// Plays a scene on one broker's console, with the Kafka clients at another. Answers questions after `onLine`.
let private playAt (clients: FlaggedBroker) (login: string) (scene: string) onLine (broker: FlaggedBroker) =
    List.iter Machine.need [ "kafkajs"; "chromium" ]

    let arguments = [
        $"{Machine.repository}/property-tests/browser/visit.js"
        scene
        urlOf broker
        clients.Process.Bootstrap
    ]

    let start =
        ProcessStartInfo("node", arguments, RedirectStandardOutput = true, RedirectStandardError = true)

    start.RedirectStandardInput <- true
    start.Environment["CONSOLE_LOGIN"] <- login
    use node = Process.Start start
    let errors = node.StandardError.ReadToEndAsync()

    try
        Seq.initInfinite (fun _ -> node.StandardOutput.ReadLineAsync().WaitAsync(patience * 3.0).Result)
        |> Seq.takeWhile (isNull >> not)
        |> Seq.iter (fun line ->
            onLine line

            if line.EndsWith '?' then
                node.StandardInput.WriteLine "done")

        node.WaitForExit()
        Expect.equal node.ExitCode 0 $"{errors.Result}\n{broker.Process.Log}"
    finally
        node.Kill true

/// Plays a scene, and gives each line that it prints to `onLine`.
let play (scene: string) (onLine: string -> unit) (broker: FlaggedBroker) = playAt broker "" scene onLine broker

let private onTwoBrokers (scene: string) (onLine: LoginCluster -> string -> unit) () =
    use cluster = new LoginCluster()
    playAt cluster.Second "root:sécret" scene (onLine cluster) cluster.First

/// Runs a command that a scene has copied, in a line such as `tansu cat consume t prints a b`.
let private checkCopiedCommand (line: string) =
    let parts = line.Split " prints "
    let ran = (run "." [] (List.ofArray (parts[0].Split ' ').[1..])).Result
    Expect.equal (ran.output.Trim().Replace('\n', ' ')) parts[1] $"{parts[0]}: {ran.error}"

let private onDirectory (scene: string) () =
    use scratch = new Scratch()

    use broker =
        new FlaggedBroker([ "--storage-engine"; scratch.Store; "--group-initial-rebalance-delay-ms"; "0" ])

    play scene Console.WriteLine broker

let private createShareGroup (broker: FlaggedBroker) =
    tool [] $"topic create jobs -b {broker.Process.Bootstrap}"

    let address =
        BrokerAddress("127.0.0.1", Uri($"tcp://{broker.Process.Bootstrap}").Port)

    let partitions = [| AlterShareGroupOffsetsRequest.Partition() |]

    let jobs =
        AlterShareGroupOffsetsRequest.Topic(TopicName = "jobs", Partitions = partitions)

    let request =
        AlterShareGroupOffsetsRequest(GroupId = "workers", Topics = [| jobs |])

    task {
        use! connection =
            KafkaConnection.ConnectAsync(
                address,
                ClientOptions(BootstrapServers = [| address |]),
                CancellationToken.None
            )

        return! connection.AskAsync<_, AlterShareGroupOffsetsResponse>(request, 0s, CancellationToken.None)
    }

let tests =
    testList "the console in a browser" [
        testCase
            "shows and changes topics, records and groups, and strange names and values stay text"
            (onDirectory "tour")

        testCase "copes with thousands, tells of held and deleted records, has URLs and decoders, and fits a phone"
        <| fun () ->
            // The number of requests depends on the console's share of the memory.
            use broker = new FlaggedBroker([ "--memory-limit"; "2GiB" ])
            play "work" ignore broker

        testCase "shows the history and its forks, and undoes mistakes after showing the plan"
        <| fun () ->
            use scratch = new Scratch()

            use broker =
                new FlaggedBroker([ "--storage-engine"; scratch.Store; "--group-initial-rebalance-delay-ms"; "0" ])

            use fork = new Scratch()
            tool [] $"fork {scratch.Store} {fork.Path}/trial --yes"
            play "undo" ignore broker

        testCase "adds tables and validation, changes a share group, and shows dead letters"
        <| fun () ->
            use scratch = new Scratch()
            use broker = new FlaggedBroker([ "--lake-url"; $"{scratch.Path}/lake" ])
            (createShareGroup broker).Wait()
            play "letters" ignore broker

        testCase "finds, skips and resends the record of a stuck consumer, from Berlin" (onDirectory "incident")

        testCase "resends past rejected records, deletes keys, and marks and downloads hits" (onDirectory "remedies")

        testCase "filters by fields, shows them as columns, downloads CSV, and edits records"
        <| fun () ->
            use broker =
                new FlaggedBroker(ConsoleSchemas.withRegistry @ [ "--group-initial-rebalance-delay-ms"; "0" ])

            ConsoleSchemas.registerOrders broker
            play "fields" ignore broker

        testCase "sorts topics and groups by their last use, and deletes several" (onDirectory "cleanup")

        testCase "does what a preview showed, or nothing" (onDirectory "plans")

        testCase "asks for a login that outlasts a reload, and edits users, ACLs and quotas"
        <| fun () -> withLogin (play "login" ignore)

        testCase "asks for the console's token, keeps it out of addresses and storage, and warns of the first ACL"
        <| fun () ->
            use broker = new FlaggedBroker([], [ "WEB_CONSOLE_TOKEN", consoleToken ])
            play "token" ignore broker

        testCase "compares the versions of a subject, and writes and searches records by their schema"
        <| fun () ->
            use broker = new FlaggedBroker(ConsoleSchemas.withRegistry)
            ConsoleSchemas.registerOrders broker
            play "schemas" ignore broker

        testCase "registers versions, and sets a subject's compatibility level and mode" (onDirectory "subjects")

        testCase "shows the zone, role and load of each broker, and drops one that is killed"
        <| fun () ->
            use brokers = new LinkedBrokers.LinkedBrokers([ "north"; "south" ], [])
            play "brokers" (fun _ -> brokers[1].Process.Kill()) brokers[0]

        testCase "says that the broker has lost its store, and that it has it again"
        <| fun () ->
            let server = Stores.PostgresServer.shared.Value
            let database = server.NewDatabase().Result
            use broker = new FlaggedBroker([ "--storage-engine"; server.Url database ])

            let switchStore line =
                let isBack = line = "unwell"
                server.Execute("postgres", $"ALTER DATABASE {database} ALLOW_CONNECTIONS {isBack}").Wait()

                if not isBack then
                    server.EndSessions(database).Wait()

            play "outage" switchStore broker

        testCase "selects by timestamp and by what is typed, edits without loss, and sorts and compares rightly"
        <| fun () ->
            use broker = new FlaggedBroker([ "--group-initial-rebalance-delay-ms"; "0" ])
            play "selection" checkCopiedCommand broker

        testList "on two brokers with logins" [
            testCase
                "keeps an administrator, follows other tabs, and ends a login"
                (onTwoBrokers "sessions" (fun cluster _ -> cluster.RejectWrites()))

            for scene in [ "tour"; "selection"; "remedies"; "subjects"; "plans" ] do
                testCase $"plays the scene {scene}" (onTwoBrokers scene (fun _ -> ignore))
        ]

        testCase "writes the screenshots"
        <| fun () ->
            OptIn.require "WRITE_SCREENSHOTS" |> ignore
            onDirectory "screenshots" ()

        testCase "measures its pages"
        <| fun () ->
            OptIn.require "MEASURE_CONSOLE" |> ignore
            onDirectory "figures" ()
    ]
