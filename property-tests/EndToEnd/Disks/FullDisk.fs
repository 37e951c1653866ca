/// Disk that becomes full under the real broker, and has room again later.
module Tansu.PropertyTests.EndToEnd.FullDisk

open System
open System.Diagnostics
open System.IO
open System.Net.Http
open System.Text
open System.Threading
open Confluent.Kafka
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Waiting

/// File system in memory with this many MiB. Disposal removes it.
type private SmallDisk(mebibytes: int) =
    let scratch = new Scratch()

    let run (command: string) (arguments: string list) =
        use ended = Process.Start(command, arguments)
        ended.WaitForExit()
        Expect.equal ended.ExitCode 0 $"{command} {arguments}, which needs root"

    do run "mount" [ "-t"; "tmpfs"; "-o"; $"size={mebibytes}m"; "none"; scratch.Path ]

    let ballast = Path.Combine(scratch.Path, "ballast")

    member _.Path = scratch.Path

    /// Fills the disk completely.
    member _.Fill() =
        use file = File.OpenHandle(ballast, FileMode.Create, FileAccess.Write)
        let mutable length = 0L

        for size in [ 1 <<< 20; 4096 ] do
            let mutable isFull = false

            while not isFull do
                try
                    RandomAccess.Write(file, ReadOnlySpan(Array.create size 1uy), length)
                    length <- length + int64 size
                with :? IOException ->
                    length <- RandomAccess.GetLength file
                    isFull <- true

    member _.FreeMiB = DriveInfo(scratch.Path).AvailableFreeSpace >>> 20

    member _.MakeRoom() = File.Delete ballast

    interface IDisposable with
        member _.Dispose() =
            run "umount" [ "--lazy"; scratch.Path ]
            (scratch :> IDisposable).Dispose()

let private topic = "full"

/// Record that is larger than the space reserved at the end of the log file, so that it needs new space.
let private message (number: int) =
    let value = Array.zeroCreate<byte> 400_000
    Encoding.ASCII.GetBytes(string number).CopyTo(value, 0)
    Message<byte array, byte array>(Value = value)

let private numberOf (message: Message<byte array, byte array>) =
    int (Encoding.ASCII.GetString(message.Value).TrimEnd '\000')

let private fullDisk =
    testCaseTask
        "producers are told that there is no room, the broker is not ready, and nothing that was refused appears later"
        (fun () ->
            task {
                use disk = new SmallDisk 24
                let metrics = Machine.freePort ()

                use broker =
                    RealBroker.Start(
                        disk.Path,
                        [
                            "--listener-url"
                            "tcp://127.0.0.1:0"
                            "--metrics-listener-url"
                            $"tcp://127.0.0.1:{metrics}"
                            "--storage-engine"
                            $"file://{disk.Path}/store"
                        ]
                    )

                use http = new HttpClient()

                let ready () =
                    task {
                        use! answer = http.GetAsync $"http://127.0.0.1:{metrics}/health/ready"
                        let! text = answer.Content.ReadAsStringAsync()
                        return int answer.StatusCode, text
                    }

                let producerWith (change: ProducerConfig -> unit) =
                    let config = Clients.configure (ProducerConfig(LingerMs = 0.0)) broker.Bootstrap
                    change config
                    Clients.producer config

                // The first producer reports each error at once. The other one retries, as most do.
                use once =
                    producerWith (fun config ->
                        config.MessageSendMaxRetries <- 0
                        config.RequestTimeoutMs <- 30_000)

                use idempotent =
                    producerWith (fun config ->
                        config.EnableIdempotence <- true
                        config.MessageTimeoutMs <- 4_000)

                let send (producer: IProducer<byte array, byte array>) number =
                    task {
                        try
                            let! _ = producer.ProduceAsync(topic, message number)
                            return None
                        with :? ProduceException<byte array, byte array> as error ->
                            return Some error.Error.Code
                    }

                let! first = send once 1
                let! second = send idempotent 2
                Expect.equal [ first; second ] [ None; None ] "while there is room"

                disk.Fill()
                let clock = Stopwatch.StartNew()
                let! refused = send once 3
                Expect.equal refused (Some ErrorCode.KafkaStorageError) "what is told of a full disk"
                Expect.isLessThan clock.Elapsed (TimeSpan.FromSeconds 15.0) "long before the request's timeout"

                let! many =
                    System.Threading.Tasks.Task.WhenAll [| for number in 4..7 -> send idempotent number |]

                Expect.all many Option.isSome "no other record is acknowledged"
                let! status, why = ready ()
                Expect.equal status 503 "not ready"
                Expect.stringContains why "full" "why"

                disk.MakeRoom()
                let! status, why = ready ()
                Expect.equal (status, why.Trim()) (200, "ok") "ready again, though nobody has written anything"
                let! third = send once 8
                let! fourth = send idempotent 9
                Expect.equal [ third; fourth ] [ None; None ] "there is room again"

                let numbers () =
                    Clients.readAll broker.Bootstrap topic 0
                    |> List.map (fun record -> numberOf record.Message)

                Expect.equal (numbers ()) [ 1; 2; 8; 9 ] "what was acknowledged, and nothing else"
                Thread.Sleep 1_500
                Expect.equal (numbers ()) [ 1; 2; 8; 9 ] "nor later"
            })

/// Broker on a disk of 64 MiB, with the topics `keep` and `junk`. Their records share entries and segments.
type private Scene(flags: string list) =
    let disk = new SmallDisk 64
    let kept = ResizeArray<int>()

    let start () =
        let store = [ "--storage-engine"; $"file://{disk.Path}/store" ]
        RealBroker.Start(disk.Path, [ "--listener-url"; "tcp://127.0.0.1:0" ] @ store @ flags)

    let connect (broker: RealBroker) =
        let config =
            ProducerConfig(LingerMs = 0.0, MessageSendMaxRetries = 0, RequestTimeoutMs = 60_000)

        Clients.producer (Clients.configure config broker.Bootstrap)

    let mutable broker = start ()
    let mutable producer = connect broker

    member _.Disk = disk
    member _.Log = broker.Log

    member _.Run(line: string) =
        let ran =
            (CommandLine.Running.run broker.Bootstrap (List.ofArray (line.Split ' '))).Result

        Expect.equal ran.ExitCode 0 $"{line}: {ran.Error}\n{broker.Log}"
        ran.Output

    /// Sends a record of 400 kB. False if it is refused.
    member _.Send(topic: string, number: int) =
        try
            producer.ProduceAsync(TopicPartition(topic, Partition 0), message number).GetAwaiter().GetResult()
            |> ignore

            if topic = "keep" then
                kept.Add number

            true
        with :? ProduceException<byte array, byte array> as error when error.Error.Code = ErrorCode.KafkaStorageError ->
            false

    /// Sends records until one is refused, every fourth to `keep`. Returns how many were taken.
    member this.SendUpTo(count: int) =
        Seq.init count (fun number -> this.Send((if number % 4 = 0 then "keep" else "junk"), number))
        |> Seq.takeWhile id
        |> Seq.length

    member _.Restart(between: unit -> unit) =
        producer.Dispose()
        broker.Terminate() |> ignore
        (broker :> IDisposable).Dispose()
        between ()
        broker <- start ()
        producer <- connect broker

    /// Expects that the disk gets free space, that producers come back, and that `keep` has lost nothing.
    member this.ExpectRoom(mebibytes: int64) =
        let isFree () =
            Thread.Sleep 20
            disk.FreeMiB >= mebibytes

        askUntil patience isFree id (fun _ -> $"{disk.FreeMiB} MiB are free: {broker.Log}")
        |> ignore

        Expect.isTrue (this.Send("keep", 1_000_000)) $"a producer comes back: {broker.Log}"
        let found = Clients.readAll broker.Bootstrap "keep" 0
        Expect.equal [ for record in found -> numberOf record.Message ] (List.ofSeq kept) "the live records"

    interface IDisposable with
        member _.Dispose() =
            producer.Dispose()
            (broker :> IDisposable).Dispose()
            (disk :> IDisposable).Dispose()

let private deletions = [
    "topic delete junk"
    "topic delete-records junk --all --execute"
    "config set --topic junk retention.bytes=0"
]

let private wayOut (deletion: string) =
    testCase $"after producers have filled the disk, `{deletion}` makes room" (fun () ->
        use scene = new Scene([])
        Expect.isTrue (let taken = scene.SendUpTo 200 in taken > 120 && taken < 200) $"most is used: {scene.Log}"
        // A record can also be rejected while the broker is still making room, which may then succeed.
        until "the second warning" (fun () -> not (scene.Send("junk", 0)) && scene.Log.Contains "the store is full")
        Expect.isMatch scene.Log "(?s)WRN.* low space.*WRN.* the store is full" "the warnings"
        scene.Run deletion |> ignore
        scene.ExpectRoom 12L)

let private afterOthers (deletion: string) =
    testCase $"a broker starts on a disk that another program has filled, and `{deletion}` makes room" (fun () ->
        use scene = new Scene([])

        for number in 1..60 do
            Expect.isTrue (scene.Send("junk", number)) "while there is room"

        Expect.equal (scene.SendUpTo 8) 8 "the records to keep"
        scene.Restart scene.Disk.Fill
        Expect.isFalse (scene.Send("keep", 99)) "no room"
        scene.Run deletion |> ignore
        scene.ExpectRoom 12L)

let private setHistory (ending: string) =
    testCase $"a history that was set stays on a full disk, until `{ending}`" (fun () ->
        use scene = new Scene([ "--compaction-interval"; "1000" ])
        scene.Run "cluster set-history 1d --execute" |> ignore
        Expect.isLessThan (scene.SendUpTo 200) 200 "the disk is full"
        scene.Run "topic delete junk" |> ignore
        Expect.isFalse (scene.Send("keep", 999)) "the history keeps the records"
        Expect.stringContains (scene.Run "topic list --deleted") "junk" "what can come back"
        scene.Run ending |> ignore
        scene.ExpectRoom 12L)

let private bounded =
    testCase "retention by size lets three times the disk pass, and no producer is refused" (fun () ->
        use scene = new Scene([])
        scene.Run "topic create junk --config retention.bytes=8000000" |> ignore
        Expect.isTrue (scene.Send("keep", 0)) "a record that stays"

        for number in 1..500 do
            Expect.isTrue (scene.Send("junk", number)) $"record {number}: {scene.Log}"

        scene.ExpectRoom 7L)

let private refilled =
    testCase "large requests that refill a store in memory do not wait for the next maintenance run" (fun () ->
        use scratch = new Scratch()

        let flags =
            "--listener-url tcp://127.0.0.1:0 --storage-engine memory:// --memory-limit 256MiB --compaction-interval 1h"

        use broker = RealBroker.Start(scratch.Path, List.ofArray (flags.Split ' '))

        let creation =
            "topic create junk --config retention.bytes=8000000 --config max.message.bytes=5000000"

        let ran =
            (CommandLine.Running.run broker.Bootstrap (List.ofArray (creation.Split ' '))).Result

        Expect.equal ran.ExitCode 0 ran.Error

        let config =
            ProducerConfig(LingerMs = 0.0, MessageMaxBytes = 5_000_000, MessageTimeoutMs = 60_000)

        use producer = Clients.producer (Clients.configure config broker.Bootstrap)
        let large = Message<byte array, byte array>(Value = Array.zeroCreate 4_000_000)

        for round in 1..40 do
            let sent =
                Tasks.Task.WhenAll(Array.init 10 (fun _ -> producer.ProduceAsync("junk", large)))

            Tasks.Task.WaitAny sent |> ignore
            Expect.isTrue sent.IsCompletedSuccessfully $"round {round}: {sent.Exception}\n{broker.Log}")

let tests =
    testList "full disk" [
        fullDisk
        yield! List.map wayOut deletions
        afterOthers deletions.Head
        yield! List.map setHistory [ "cluster set-history 0 --execute"; "erase" ]
        bounded
        refilled
    ]
