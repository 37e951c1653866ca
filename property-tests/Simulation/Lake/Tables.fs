/// Runs of the simulated cluster in which every broker also feeds one table, over a lake that fails as the store does.
/// The table has the partitions of all topics of the run.
module Tansu.PropertyTests.Simulation.Tables

open System
open System.Buffers
open System.Collections.Generic
open System.IO
open System.Threading
open System.Threading.Tasks
open Tansu.Engine.Lake
open Tansu.Adapters.Lake
open Tansu.Engine.Reading
open Tansu.Adapters.Stores
open Tansu.Domain
open Tansu.Lake
open Tansu.Lake.Writing
open Tansu.PropertyTests

/// Safeguard that the writers of the table lack.
type TableControl =
    | SoundTable
    /// Writers read up to the high watermark, and not to the last stable offset.
    | UndecidedRows
    /// Each broker keeps offsets of its own in the table.
    | OwnOffsets

/// The time at which a run begins, by the store's clock.
let private beginning = DateTimeOffset(2030, 1, 1, 0, 0, 0, TimeSpan.Zero)

let private lakeOf (space: ObjectSpace) (objects: IObjects) = {
    new ILakeFiles with
        member _.Url = "s3://simulated"
        member _.ReadAsync(path, _) = objects.Get path

        member _.ReadAsync(path, position, buffer, _) =
            task {
                match! objects.Get path with
                | null -> raise (FileNotFoundException path)
                | content -> content.AsSpan(int position, buffer.Length).CopyTo buffer.Span
            }

        member _.CreateAsync(path, content, _) =
            let creating = objects.PutIfAbsent(path, BuffersExtensions.ToArray &content)

            task {
                match! creating with
                | Created -> return true
                | Exists -> return false
                | Busy
                | NoAnswer -> return raise (StoreUnavailableException "the simulated lake does not confirm")
            }

        member _.PutAsync(path, content, _) =
            objects.Put(path, BuffersExtensions.ToArray &content)

        member _.DeleteAsync(path, _) = objects.Delete [ path ]

        member _.ListAsync(folder, _) =
            // A file's time has to be the same in each listing, so take the ages at the run's beginning.
            let listing =
                task {
                    let! _ = objects.Get folder
                    let files = space.List(0L, $"{folder}/")
                    let! _ = objects.Get folder
                    return files
                }

            let index = ref -1

            {
                new IAsyncEnumerable<LakeFile> with
                    member _.GetAsyncEnumerator _ = {
                        new IAsyncEnumerator<LakeFile> with
                            member _.Current =
                                let found = listing.Result[index.Value]
                                LakeFile(found.Name, found.Length, beginning - found.Age)

                            member _.MoveNextAsync() =
                                task {
                                    let! all = listing
                                    index.Value <- index.Value + 1
                                    return index.Value < all.Length
                                }
                                |> ValueTask<bool>

                            member _.DisposeAsync() = ValueTask.CompletedTask
                    }
            }
}

/// Reads the lake at once and without faults, for the judge.
let private direct (space: ObjectSpace) = {
    new IObjects with
        member _.Get name = Task.FromResult(space.TryGet name)
        member _.List _ = raise (NotSupportedException())
        member _.PutIfAbsent(_, _) = raise (NotSupportedException())
        member _.Put(_, _) = raise (NotSupportedException())
        member _.Delete _ = raise (NotSupportedException())
}

/// Feeds the table from a broker's process, without regard to other writers. Tells the offsets that it has seen there.
let private write (cluster: Cluster) (broker: Broker) (space: ObjectSpace) format control (onSeen: Table -> unit) =
    task {
        let own, none = broker.Process, CancellationToken.None
        let count = cluster.Judge.Findings.Count

        let lake =
            FaultyObjects(
                cluster.Scheduler,
                space,
                cluster.Store,
                own,
                (fun () -> cluster.Faults),
                (fun () -> broker.IsCut)
            )
            |> lakeOf space

        let topicId =
            Guid(Array.create 16 (if control = OwnOffsets then byte broker.Number else 0uy))

        let settings =
            TableSettings("t", topicId, format, History = TimeSpan.FromSeconds 20.0)

        let partitionOf index =
            let key = cluster.Partition index
            let shard = broker.ShardOf key
            struct (Shard.partition key shard.Replica.Current.State, shard.Reader)

        let endOf index =
            let struct (partition, _) = partitionOf index

            if control = UndecidedRows then
                partition.HighWatermark
            else
                Partition.lastStableOffset partition

        let feed = TableFeed(Func<_, _> partitionOf, 1_000_000)
        let mutable table: Table = null

        while true do
            do! Actors.rest cluster own (TimeSpan.FromSeconds 10.0)

            try
                if isNull table then
                    let! opened = Table.OpenAsync(lake, settings, own.Time, null, none)
                    table <- opened

                for index in 0 .. cluster.Settings.Partitions - 1 do
                    do! broker.ShardOf(cluster.Partition index).Replica.CatchUpAsync cluster.Settings.BrokerPatience

                let before = table.Status

                let! outcome =
                    feed.CommitAsync(table, Array.init cluster.Settings.Partitions endOf, null, none)

                if outcome = FeedOutcome.Lost then
                    count "table commits that lost a race"
                    table <- null
                else
                    onSeen table

                    if table.Status <> before then
                        count "table commits"

                    let! isCurrent = table.MaintainAsync none
                    table <- if isCurrent then table else null
            with
            | :? StoreRefusedException as refusal -> cluster.Judge.Violation $"the table: {refusal.Message}"
            | failure when Actors.isRetriable failure || RecordsReader.IsFailure failure ->
                count "table commits that failed"
                table <- null
            | failure ->
                cluster.Judge.Violation $"the table at {broker.Name}: {failure}"
                table <- null
    }

/// Checks that each committed record is one row, unless it was deleted from the topic, and that no other row is there.
let private judge (cluster: Cluster) (space: ObjectSpace) format =
    let rows = TableRows.read (lakeOf space (direct space)) "t" format

    for index in 0 .. cluster.Settings.Partitions - 1 do
        let key = cluster.Partition index
        let records = cluster.Judge.RecordsOf key
        let mutable next = 0L

        for row in rows |> List.sortBy (TableRows.number "kafka_offset") do
            if TableRows.number "kafka_partition" row = index then
                let offset = TableRows.number "kafka_offset" row

                if offset < next then
                    cluster.Judge.Violation $"duplicate row: offset {offset} of partition {index}"

                let id = Convert.FromBase64String(string (row["kafka_headers"].[0].["value"]))
                let record = { records[int offset] with Id = Binary.BinaryPrimitives.ReadInt64BigEndian id }
                cluster.Judge.OnPassedOver("the table", key, true, next, offset)
                cluster.Judge.OnReadCommitted("the table", key, offset, record)
                next <- offset + 1L

        cluster.Judge.OnPassedOver("the table", key, true, next, records.Count)

/// Starts a writer in each new process of a broker, until the table has all records. Then judges the table.
let private keep format control (cluster: Cluster) (isLast: unit -> bool) : Task =
    let space = ObjectSpace()
    let keeper = Actors.newProcess cluster "tables"
    let started = HashSet<Process> HashIdentity.Reference
    let isComplete = ref false

    let onSeen (table: Table) =
        let hasAll index =
            table.NextOffsets.GetValueOrDefault index = (cluster.Judge.RecordsOf(cluster.Partition index)).Count

        if isLast () && List.forall hasAll [ 0 .. cluster.Settings.Partitions - 1 ] then
            isComplete.Value <- true

    let body () =
        task {
            while not isComplete.Value do
                for broker in cluster.Brokers do
                    if not (isNull broker.Shards) && started.Add broker.Process then
                        cluster.Scheduler.Spawn(
                            broker.Process,
                            fun () -> write cluster broker space format control onSeen
                        )
                        |> ignore

                do! Task.Delay(TimeSpan.FromSeconds 1.0, keeper.Time)

            judge cluster space format
        }

    cluster.Scheduler.Spawn(keeper, body)

/// Runs one seed with a table, whose format follows from the seed.
let run (control: TableControl) (seed: int) =
    Run.beside (keep (enum<TableFormat>(seed % 3)) control) seed
