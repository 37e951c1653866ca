/// Clusters and real clients for the tests of `tansu mirror`.
module Tansu.PropertyTests.EndToEnd.MirrorScene

open System
open System.Collections.Concurrent
open System.Diagnostics
open System.Text
open System.Threading
open Confluent.Kafka
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.CommandLine
open Tansu.PropertyTests.EndToEnd.Clients
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Waiting

let words (line: string) =
    line.Split(' ', StringSplitOptions.RemoveEmptyEntries) |> List.ofArray

/// Runs a command in this process.
let attempt (line: string) = (Running.runIn [] (words line)).Result

/// Runs a command that must succeed. Returns its document.
let tool (line: string) =
    let ran = attempt $"{line} --json"
    Expect.equal ran.ExitCode 0 $"{line}: {ran.Error}"
    Running.json ran.Output

/// A property of each element of a document's array.
let each (array: string) (path: string) document = [
    for element in (Running.at array document).EnumerateArray() -> string (Running.at path element)
]

/// A broker of Tansu and another cluster: the Kafka at the address in TANSU_TEST_KAFKA, or a second Tansu.
/// With a shared store, Tansu has three brokers.
type Clusters(?shared: SoakStore.Place) =
    let scratch = new Scratch()
    let kafka = Environment.GetEnvironmentVariable "TANSU_TEST_KAFKA" |> Option.ofObj
    let prefix = Guid.NewGuid().ToString("N").Substring(0, 8)

    let launch (store: string) environment (more: string) =
        let flags =
            $"--listener-url tcp://127.0.0.1:0 --group-initial-rebalance-delay-ms 0 {more}"

        RealBroker.Begin(scratch.Path, "--storage-engine" :: store :: words flags, environment)

    let compacting store =
        launch store [] "--compaction-interval 200"

    let stop (brokers: RealBroker list) =
        for broker in brokers do
            (broker :> IDisposable).Dispose()

    let mutable ours =
        match shared with
        | Some store -> [
            for _ in 1..3 -> launch store.storageEngine store.environment "--shards 3 --node-lease-ms 3000"
          ]
        | None -> [ launch scratch.Store [] "--compaction-interval 300000" ]

    let other = if kafka.IsSome then None else Some(compacting "memory://")

    member _.Tansu = String.Join(',', ours |> List.map _.Bootstrap)
    member _.Other = kafka |> Option.defaultWith (fun () -> other.Value.Bootstrap)
    member _.IsKafka = kafka.IsSome

    /// A name that no other test uses in the same Kafka.
    member _.Name(name: string) = $"{prefix}-{name}"

    /// Kills Tansu, and starts it on the same store with frequent compaction.
    member _.RestartCompacting() =
        stop ours
        ours <- [ compacting scratch.Store ]

    interface IDisposable with
        member _.Dispose() =
            stop (ours @ Option.toList other)
            (scratch :> IDisposable).Dispose()

/// The tool in a process of its own, which is killed when it is disposed.
type Copying(line: string) =
    let lines = ConcurrentQueue<string>()

    let info =
        ProcessStartInfo(
            tansu.Head,
            tansu.Tail @ words line,
            RedirectStandardOutput = true,
            RedirectStandardError = true
        )

    let running = Process.Start info

    do
        running.ErrorDataReceived.Add(fun event -> lines.Enqueue event.Data)
        running.OutputDataReceived.Add(fun event -> lines.Enqueue event.Data)
        running.BeginErrorReadLine()
        running.BeginOutputReadLine()

    member _.Said = String.Join('\n', lines)

    member this.Await(text: string) =
        until text (fun () -> running.HasExited || this.Said.Contains text)
        Expect.stringContains this.Said text "the output"

    member _.Stop() = Machine.signal "TERM" running.Id

    member this.EndWith(exitCode: int) =
        Expect.isTrue (running.WaitForExit patience) "the mirror ends"
        running.WaitForExit()
        Expect.equal running.ExitCode exitCode this.Said

    member this.Succeed() = this.EndWith 0

    interface IDisposable with
        member _.Dispose() =
            running.Kill()
            running.WaitForExit()
            running.Dispose()

let create (bootstrap: string) (topic: string) (flags: string) =
    tool $"topic create {topic} {flags} -b {bootstrap}" |> ignore
    until "the topic serves" (fun () -> (attempt $"topic describe {topic} -b {bootstrap}").ExitCode = 0)

let writer (bootstrap: string) (config: ProducerConfig) =
    let made = producer (configure config bootstrap)

    // Without a first request librdkafka waits half a second before it asks for a producer id.
    use admin = DependentAdminClientBuilder(made.Handle).Build()
    admin.GetMetadata patience |> ignore
    made

/// Writes a record with a header for each key.
let send (writer: IProducer<byte[], byte[]>) (topic: string) (keys: int seq) =
    for key in keys do
        let headers = Headers()
        headers.Add("key", BitConverter.GetBytes key)
        let value = Encoding.UTF8.GetBytes(String.replicate 10 (Guid.NewGuid().ToString()))
        writer.Produce(topic, Message(Key = BitConverter.GetBytes key, Value = value, Headers = headers))

    Expect.equal (writer.Flush patience) 0 "records that still wait"

let consumer (bootstrap: string) (group: string) =
    let config =
        ConsumerConfig(
            GroupId = group,
            EnableAutoCommit = false,
            EnablePartitionEof = true,
            CheckCrcs = true,
            FetchWaitMaxMs = 10,
            AutoOffsetReset = AutoOffsetReset.Earliest
        )

    ConsumerBuilder<byte[], byte[]>(configure config bootstrap).SetLogHandler(fun _ _ -> ()).Build()

/// Reads until as many partitions have reached their ends. Returns the place and the content of each record.
let drain (partitions: int) (reader: IConsumer<byte[], byte[]>) =
    let ended = Collections.Generic.HashSet<int>()

    seq {
        while ended.Count < partitions do
            match reader.Consume patience with
            | null -> failtest "the consumer does not reach the end"
            | read when read.IsPartitionEOF -> ended.Add read.Partition.Value |> ignore
            | read ->
                let record = read.Message

                let bytes =
                    Array.concat [ record.Key; record.Value; record.Headers.GetLastBytes "key" ]

                yield
                    (read.Partition.Value, read.Offset.Value),
                    $"{record.Timestamp.Type} {record.Timestamp.UnixTimestampMs} {Convert.ToBase64String bytes}"
    }

/// The committed records of a topic in order, and the start and end of each partition.
let contentOf (bootstrap: string) (topic: string) (partitions: int) =
    use reader = consumer bootstrap "unused"
    let all = List.init partitions (fun index -> TopicPartition(topic, Partition index))

    let ends =
        all
        |> List.map (fun partition -> reader.QueryWatermarkOffsets(partition, patience))

    reader.Assign [
        for partition, marks in List.zip all ends -> TopicPartitionOffset(partition, marks.Low)
    ]

    drain partitions reader |> List.ofSeq |> List.sortBy fst, [ for marks in ends -> marks.Low.Value, marks.High.Value ]

let recordsOf bootstrap topic partitions =
    fst (contentOf bootstrap topic partitions)

/// Times a run, and then kills further runs at random moments within that time.
let killAtRandom (timed: string) (line: string) (between: unit -> unit) =
    let random = Random(int Tansu.PropertyTests.Check.seed)
    let clock = Stopwatch.StartNew()
    using (new Copying(timed)) _.Succeed()
    let whole = clock.Elapsed

    for share in List.sort [ for _ in 1..6 -> random.NextDouble() ] do
        between ()
        using (new Copying(line)) (fun _ -> Thread.Sleep(whole * share))
