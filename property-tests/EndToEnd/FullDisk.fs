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

let tests = testList "full disk" [ fullDisk ]
