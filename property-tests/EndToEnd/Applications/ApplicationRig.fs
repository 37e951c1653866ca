/// Three brokers on an S3 mock, and an application that copies numbered records while it and the brokers are killed.
module Tansu.PropertyTests.EndToEnd.ApplicationRig

open System
open System.Collections.Generic
open System.IO
open System.Text.RegularExpressions
open System.Threading
open Confluent.Kafka
open Confluent.Kafka.Admin
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.FleetClients
open Tansu.PropertyTests.EndToEnd.JavaProcess
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Stores
open Tansu.PropertyTests.Stores.S3Mock
open Tansu.PropertyTests.Waiting

/// How often the faults repeat.
let private rounds =
    OptIn.tryValue "APPLICATION_ROUNDS" |> Option.fold (fun _ -> int) 2

/// Reads a guide's first block of properties under a heading or a comment, so that the published settings are tested.
let settingsIn (guide: string) (title: string) =
    let page = File.ReadAllText(Path.Combine(Machine.repository, "docs/guides", guide))

    let block =
        Regex.Match(page, $"(?s)(?:```properties\n# {title}\n|## {title}\n.*?```properties\n)([^`]+)```")

    Expect.isTrue block.Success $"{guide} has the settings '{title}'"
    let lines = block.Groups[1].Value.Replace("\\\n", "")

    [
        for line in Regex.Matches(lines, "^([^#=\n]+)=(.*)$", RegexOptions.Multiline) ->
            line.Groups[1].Value, line.Groups[2].Value
    ]

let fromGuide = settingsIn "applications.md"

/// Three brokers that keep their addresses when they restart.
type Brokers(directory: string) =
    let mock = new S3Mock({ everyday with delay = TimeSpan.FromMilliseconds 15.0 })

    let addresses () =
        Array.init 3 (fun _ -> $"127.0.0.1:{Machine.freePort ()}")

    let listeners, links, metrics = addresses (), addresses (), addresses ()

    let http =
        new Net.Http.HttpClient(new Net.Http.SocketsHttpHandler(UseProxy = false))

    let start number =
        let environment = [
            "STORAGE_ENGINE", "s3://test/applications"
            "LAKE_URL", "s3://test/lake"
            "AWS_ALLOW_HTTP", "true"
            "LISTENER_URL", $"tcp://{listeners[number]}"
            "ADVERTISED_LISTENER_URL", $"tcp://{listeners[number]}"
            "LINK_URL", $"tcp://{links[number]}"
            "METRICS_LISTENER_URL", $"tcp://{metrics[number]}"
            yield! Map.toList (S3Server.environment (mock.Endpoint 0))
        ]

        RealBroker.Begin(directory, [], environment)

    let brokers = Array.init 3 start

    /// Waits longer than usual, since the brokers compete with starting JVMs for the CPU.
    let awaitStarts () =
        for broker in brokers do
            Expect.isTrue (broker.Started.Wait javaPatience) $"the broker starts; it said:\n{broker.Log}"

    do awaitStarts ()

    let isWriter (address: string) =
        try
            http.GetStringAsync($"http://{address}/metrics").Result.Contains "tansu_log_writer{log=\"shard-0\"} 1"
        with :? AggregateException ->
            false

    member _.Bootstrap = String.Join(',', listeners)
    member _.Log = String.Join("\n--\n", brokers |> Array.map _.Log)

    /// Waits until a broker is the shard's writer, and returns its number.
    member _.Writer() =
        askUntil patience (fun () -> Array.tryFindIndex isWriter metrics) Option.isSome (fun _ -> "no broker writes")
        |> Option.get

    /// Kills brokers with SIGKILL, runs `meanwhile`, and starts them again.
    member _.Without(numbers: int list, meanwhile: unit -> unit) =
        for number in numbers do
            (brokers[number] :> IDisposable).Dispose()

        meanwhile ()

        for number in numbers do
            brokers[number] <- start number

        awaitStarts ()

    interface IDisposable with
        member _.Dispose() =
            for broker in brokers do
                (broker :> IDisposable).Dispose()

            http.Dispose()
            (mock :> IDisposable).Dispose()

let createTopic (bootstrap: string) (name: string) (configs: (string * string) list) =
    use admin = Clients.adminOf bootstrap

    let topic =
        TopicSpecification(Name = name, NumPartitions = partitions, Configs = Dictionary(dict configs))

    admin.CreateTopicsAsync([ topic ], CreateTopicsOptions(RequestTimeout = javaPatience)).Wait()

/// Running application that copies each partition of the input topic to the same partition of another topic.
type Application = {
    processes: JavaProcess list
    /// Bootstrap servers of the input topic.
    source: string
    /// Bootstrap servers of the copy.
    target: string
    copy: string
    /// Does an operator's work, such as restarting failed tasks.
    supervise: unit -> unit
}

/// Waits for a condition. A failure shows the output of the application and the brokers.
let await (brokers: Brokers) (application: Application) (what: string) (isSo: unit -> bool) =
    let complaint _ =
        let logs = String.Join("\n--\n", application.processes |> List.map _.Log)
        $"did not happen: {what}\nthe application said:\n{logs}\nthe brokers said:\n{brokers.Log}"

    let ask () =
        if application.processes |> List.exists _.HasExited then
            failtest (complaint false)

        application.supervise ()
        Thread.Sleep 250
        isSo ()

    askUntil javaPatience ask id complaint |> ignore

let private hasTopic (admin: IAdminClient) (topic: string) =
    Clients.untilAnswered (fun () -> admin.GetMetadata(patience).Topics)
    |> Seq.exists (fun found -> found.Topic = topic && found.Partitions.Count = partitions)

/// Feeds the application during the faults, and checks that the copy has each record once and in order. Returns the
/// number of records in each partition.
let survive (brokers: Brokers) (application: Application) =
    let await = await brokers application
    let random = Random(int Check.seed)
    use stop = new CancellationTokenSource()
    use source = Clients.adminOf application.source
    use target = Clients.adminOf application.target
    await "the copy is created" (fun () -> hasTopic target application.copy)
    use reader = new Reader(application.target, application.copy)
    let feeding = feed application.source stop.Token

    // Only records from after a fault prove that the application has recovered.
    let catchUp (occasion: string) =
        let wanted = [
            for partition in 0 .. partitions - 1 ->
                TopicPartitionOffsetSpec(
                    TopicPartition = TopicPartition(PipelineWorker.input, Partition partition),
                    OffsetSpec = OffsetSpec.Latest()
                )
        ]

        let options = ListOffsetsOptions(RequestTimeout = TimeSpan.FromSeconds 5.0)

        let highest =
            Clients.untilAnswered (fun () -> source.ListOffsetsAsync(wanted, options).Result.ResultInfos)
            |> Seq.map _.TopicPartitionOffsetError.Offset.Value
            |> Seq.max

        await $"new records are copied {occasion}" (fun () -> List.min reader.Counts > int highest)
        // Move the next fault to a random point of a transaction.
        Thread.Sleep(random.Next 1000)

    let restartApplication () =
        for one in application.processes do
            one.Restart()

    try
        catchUp "at the start"
        brokers.Without([ brokers.Writer() ], restartApplication)
        catchUp "after the writer and the application were killed"

        for _ in 1..rounds do
            brokers.Without([ brokers.Writer() ], fun () -> catchUp "without the writer")
            application.processes[random.Next application.processes.Length].Restart()
            catchUp "after a process was killed"
            brokers.Without([ 0; 1; 2 ], ignore)
            catchUp "after all brokers were killed"
    finally
        stop.Cancel()

    await $"the copy has all {feeding.Result} records" (fun () -> List.sum reader.Counts = feeding.Result)
    reader.Counts
