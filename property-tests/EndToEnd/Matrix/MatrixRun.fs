/// Runs all clients of the matrix against one cluster.
module Tansu.PropertyTests.EndToEnd.MatrixRun

open System
open System.Collections.Concurrent
open System.Diagnostics
open System.Text
open System.Threading
open Confluent.Kafka
open Tansu.Codec.Messages
open Tansu.PropertyTests.EndToEnd.MatrixChecker
open Tansu.PropertyTests.EndToEnd.MatrixClients
open Tansu.PropertyTests.EndToEnd.MatrixCluster

/// A role that needs longer to catch up hangs. A restarted client may first wait a minute for its old session.
let private hangSeconds = 80.0

/// An event continues without a role that needs longer.
let private stepSeconds = 12.0

/// A broker on .NET compiles its code after each start. Beside busy clients, that takes half a minute on two cores.
let isNative = (Tansu.PropertyTests.OptIn.tryValue "TANSU_PROGRAM").IsSome

/// The milliseconds between the records of each client's topics. A whole handover fits between those of the last.
let private paces = [
    if isNative then
        "busy", 500
    "slow", 2300
    "idle", 7000
]

let private rolesOf (client: Client) = [
    for (pace, intervalMs), kind in List.allPairs paces client.Kinds do
        let topic = $"{client.Name}-{pace}"

        {
            Client = client.Name
            Kind = kind
            Name = $"{topic}-{kind}"
            IntervalMs = intervalMs
            Topics = [
                topic
                if kind = "consumer" && pace = fst paces.Head then
                    "bulk"
                if kind = "consumer" then
                    "thin"
            ]
        }
]

/// Each client reads its own producers' topics. Consumers also read `thin` and `bulk`, to which only events write.
type Run(cell: string, cluster: Cluster, clients: Client list) =
    let clock = Stopwatch.StartNew()
    let now () = clock.Elapsed.TotalSeconds
    let roles = List.collect rolesOf clients

    /// Waiting for a role that is known to hang would only cost time.
    let awaited = [
        for client in clients do
            yield!
                rolesOf client
                |> List.filter (fun role -> not (isKnown client cell $"{role.Name} hangs"))
    ]

    let checker = Checker roles
    let log = ConcurrentQueue<string>()
    let children = ResizeArray<Child>()
    let mutable settledAt = 0.0
    let mutable readyAt = 0.0

    let note (line: string) =
        log.Enqueue $"{DateTime.UtcNow:O} {line}"

    let readCommits () =
        let groups = [|
            for role in roles do
                if role.Kind = "consumer" || role.Kind = "pipeline" then
                    OffsetFetchRequest.OffsetFetchRequestGroup(GroupId = role.Name, Topics = null)
        |]

        use connection = cluster.Running.Head.Open "127.0.0.1"
        let request = RawClients.frame (OffsetFetchRequest(Groups = groups)) 8

        for group in FlagRig.Caller(connection).Ask<OffsetFetchResponse>(request).Groups do
            for topic in group.Topics do
                for partition in topic.Partitions do
                    checker.Commit(group.GroupId, (topic.Name, partition.PartitionIndex), partition.CommittedOffset)

    let waitUntil (seconds: float) (isSo: unit -> bool) =
        let limit = now () + seconds

        while not (isSo ()) && now () < limit do
            Thread.Sleep 250

    do
        let topics = roles |> List.collect _.Topics |> List.distinct |> String.concat " "
        cluster.Tool $"topic create out {topics} --partitions 3"

        for role in roles |> List.filter (fun role -> role.Kind = "worker") do
            cluster.Tool $"config set --group {role.Name} share.auto.offset.reset=earliest"

    member _.Cluster = cluster
    member _.Checker = checker
    member _.Roles = roles
    member _.Log = String.Join('\n', log)
    /// Adds a line to the cell's log.
    member _.Note(line: string) = note line

    member _.LongestPause(role: Role) =
        checker.LongestPause(role, readyAt, now ())

    /// Writes rounds of records, each with its topic, partition and size. With `isDue`, all readers must get them.
    member _.Write(rounds: (string * int * int) list list, isDue: bool) =
        let config =
            ProducerConfig(BootstrapServers = cluster.Bootstrap false, EnableIdempotence = true)

        use producer = ProducerBuilder<string, byte[]>(config).Build()

        let send (topic: string, partition: int, bytes: int) =
            let record =
                Message(Key = string (Guid.NewGuid()), Value = Array.zeroCreate<byte> bytes)

            producer.ProduceAsync(TopicPartition(topic, Partition partition), record)

        [
            for round in rounds do
                for sent in Tasks.Task.WhenAll(List.map send round).Result do
                    if isDue then
                        checker.Acknowledge(sent.Topic, sent.Key, now ())

                    sent.Topic, sent.Key
        ]

    /// Waits until a condition holds for each role, and reports the others.
    member _.Await(isSo: Role -> bool) =
        waitUntil hangSeconds (fun () -> List.forall isSo awaited)
        waitUntil stepSeconds (fun () -> List.forall isSo roles)

        for role in List.filter (isSo >> not) roles do
            checker.Report(role, "hangs, or has lost a record")

    /// Lets the roles catch up. The offsets that are committed by then must never be replayed.
    member _.Settle() =
        settledAt <- now ()
        note "settling"
        waitUntil stepSeconds (fun () -> awaited |> List.forall (fun role -> checker.HasPassed(role, settledAt)))
        readCommits ()
        cluster.Mock.Forget()
        note "settled"

    /// Starts the clients. With mixed addresses, only the slow roles are inside. With `around`, they start one after
    /// another, each when that function calls its argument.
    member this.Start(?around: (unit -> unit) -> unit) =
        let argumentOf (role: Role) =
            let brokers =
                cluster.Bootstrap(cluster.Addresses = Sasl || not (role.Name.Contains "-slow-"))

            String.concat " " ([ role.Kind; role.Name; brokers; string role.IntervalMs ] @ role.Topics)

        for client in clients do
            let onLine (line: string) =
                note $"[{client.Name}] {line}"
                checker.Read(line, now ())

            let launch () =
                children.Add(start client cluster.ClientVariables (List.map argumentOf (rolesOf client)) onLine)

            match around with
            | None -> launch ()
            | Some around ->
                around launch

                waitUntil hangSeconds (fun () ->
                    rolesOf client |> List.forall (fun role -> checker.HasPassed(role, 0.0)))

        this.Await(fun role -> checker.HasPassed(role, 0.0))
        this.Settle()
        readyAt <- now ()

    /// Requires every role to catch up, and compares the pipelines' output with their input.
    member this.Finish() =
        this.Await(fun role -> checker.HasPassed(role, settledAt))

        let copied = [
            for role in roles do
                if role.Kind = "pipeline" then
                    role, checker.Done role
        ]

        let findings = ref []

        // An open transaction hides later ones until it ends.
        waitUntil hangSeconds (fun () ->
            let output = [
                for partition in 0..2 do
                    for record in Clients.readAll (cluster.Bootstrap false) "out" partition do
                        Encoding.ASCII.GetString record.Message.Key
            ]

            findings.Value <- [
                for role, records in copied do
                    for finding in Checker.Compare(role, records, output) -> role, finding
            ]

            findings.Value |> List.forall (fun (_, finding) -> finding <> "loses output"))

        List.iter checker.Report findings.Value

    interface IDisposable with
        member _.Dispose() =
            for child in children do
                (child :> IDisposable).Dispose()
