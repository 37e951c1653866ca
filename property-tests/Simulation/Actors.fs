/// Timeouts and retries of the simulated clients, and the nemesis that crashes, pauses and disconnects brokers.
module Tansu.PropertyTests.Simulation.Actors

open System
open System.Collections.Generic
open System.Threading
open System.Threading.Tasks
open Tansu.Log
open Tansu.Engine.Reading
open Tansu.Adapters.Stores
open Tansu.Codec
open Tansu.Domain

let newProcess (cluster: Cluster) name =
    cluster.Scheduler.NewProcess(name, TimeSpan.Zero)

let rest (cluster: Cluster) (client: Process) (longest: TimeSpan) =
    Task.Delay(longest * cluster.Scheduler.Random.NextDouble(), client.Time)

let retryRest = TimeSpan.FromMilliseconds 400.0

let clientPatience (cluster: Cluster) =
    cluster.Settings.BrokerPatience + TimeSpan.FromSeconds 1.0

/// Returns whether a client tries again after this failure, perhaps at another broker.
let isRetriable (failure: exn) =
    match failure with
    | :? TimeoutException
    | :? StoreUnavailableException
    | :? NotThereException -> true
    | _ -> false

let private retry (cluster: Cluster) (client: Process) (isFinal: 'Reply -> bool) (attempt: unit -> Task<'Reply>) =
    task {
        let mutable answer = None

        while answer.IsNone do
            try
                let! reply = attempt ()
                answer <- Some reply |> Option.filter isFinal
            with failure when isRetriable failure ->
                ()

            if answer.IsNone then
                do! rest cluster client retryRest

        return answer.Value
    }

/// Repeats work that has no Kafka API inside any brokers, until it succeeds.
let insist (cluster: Cluster) (client: Process) (work: Broker -> Task<'Reply>) : Task<'Reply> =
    retry cluster client (fun _ -> true) (fun () -> cluster.AnyBroker().Run(client, clientPatience cluster, work))

/// Uses a new connection to any broker, and closes it.
let connected (cluster: Cluster) (client: Process) (work: Connection -> Task<'Result>) : Task<'Result> =
    task {
        let connection = Connection(cluster, client, cluster.AnyBroker())

        try
            return! work connection
        finally
            connection.Close()
    }

/// Repeats a request at any brokers until a response has no retriable error.
let untilAnswered (cluster: Cluster) (client: Process) (version: int) (request: 'Request) : Task<'Response> =
    let send (connection: Connection) =
        connection.Send<'Request, 'Response>(clientPatience cluster, version, request)

    let isFinal (response: 'Response) =
        not (Requests.isRetriable (Requests.errorOf response))

    retry cluster client isFinal (fun () -> connected cluster client send)

/// Checks that a response has no error, except the allowed ones.
let expectAccepted (cluster: Cluster) (allowed: ErrorCode list) (response: IHasErrors) =
    let error = Requests.errorOf response

    if not (List.contains error (ErrorCode.None :: allowed)) then
        cluster.Judge.Violation $"wrongly refused: {error} in {response.GetType().Name}"

/// Filters records as clients do: removes markers, and the records of aborted transactions that a fetch lists.
let private readable isCommitted (aborted: AbortedTransaction[]) (found: struct (int64 * SimulatedRecord) list) =
    let waiting =
        Queue<AbortedTransaction>(aborted |> Seq.sortBy (fun (one: AbortedTransaction) -> one.FirstOffset))

    let passing = HashSet<int64>()

    [
        for struct (offset, record) in found do
            while waiting.Count > 0 && waiting.Peek().FirstOffset <= offset do
                passing.Add(waiting.Dequeue().ProducerId) |> ignore

            if record.IsControl then
                if record.Id = 0L then
                    passing.Remove record.ProducerId |> ignore
            elif not (isCommitted && record.IsTransactional && passing.Contains record.ProducerId) then
                struct (offset, record)
    ]

/// Reads some records from an offset on. Returns those that a client gets, and the offset at which it goes on.
let read (shard: Tansu.Engine.ClusterShard) isCommitted (partition: Partition) (offset: int64) (endOffset: int64) =
    task {
        use lease = new RecordLease()

        if shard.Reader.ReadAheadBytes > 0 then
            let position = ReadPosition(shard.Reader, partition, offset, endOffset, 400)
            do! ReadAheadPlan.StartAsync([| position |], 400L, CancellationToken.None)

        let! bytes =
            shard.Reader.ReadAsync(partition, offset, endOffset, ReadLimits(400, true), lease, CancellationToken.None)

        let found, next = Batches.readAll (bytes.Joined().ToArray())

        // Compaction may have removed all decided records here. Then a client waits for more.
        let next = if bytes.Length = 0 && isCommitted then endOffset else next

        let given =
            readable isCommitted (Partition.abortedBetween offset next partition) found

        return given |> List.filter (fun struct (at, _) -> at >= offset), next
    }

/// Crashes, pauses and disconnects brokers until `isOver` holds.
let nemesis (cluster: Cluster) (isOver: unit -> bool) =
    let client = newProcess cluster "nemesis"
    let random = cluster.Scheduler.Random
    let settings = cluster.Settings

    let body () =
        task {
            while not (isOver ()) do
                do! rest cluster client (settings.MeanPeace * 2.0)

                let broker =
                    match cluster.Brokers |> Array.filter _.IsCompacting with
                    | compacting when compacting.Length > 0 && random.Next 2 = 0 ->
                        compacting[random.Next compacting.Length]
                    | _ -> cluster.AnyBroker()

                // Often wait until the broker compacts, to strike between any two steps of that.
                if random.Next 2 = 0 then
                    let mutable looks = 0

                    while not broker.IsCompacting && looks < 100 && not (isOver ()) do
                        looks <- looks + 1
                        do! rest cluster client (TimeSpan.FromMilliseconds 200.0)

                if not (isOver ()) then
                    if broker.IsCompacting then
                        cluster.Judge.Findings.Count "brokers struck at work on objects"

                    match random.Next 5 with
                    | 0 ->
                        cluster.Judge.Note $"{broker.Name} crashes"
                        broker.Crash()
                        broker.StartLater()
                    | 1
                    | 2 as kind ->
                        cluster.Judge.Note $"""the store is {if kind = 1 then "away" else "slow"} for {broker.Name}"""

                        broker.OwnFaults <-
                            Some(
                                if kind = 1 then
                                    Faults.away
                                else
                                    { Faults.none with IsSlow = 1.0 }
                            )

                        let span = TimeSpan.FromSeconds(random.NextDouble() * 30.0)
                        cluster.Scheduler.After(client, span, (fun () -> broker.OwnFaults <- None))
                    | _ ->
                        cluster.Judge.Note $"{broker.Name} is paused"

                        cluster.Scheduler.Pause(
                            broker.Process,
                            settings.LongestPause * random.NextDouble(),
                            random.Next 2 = 0
                        )
        }

    cluster.Scheduler.Spawn(client, body)
