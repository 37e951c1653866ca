namespace Tansu.Domain

open System
open System.Collections.Generic
open System.Collections.Immutable

/// The part that a log plays in a pair of stores. The catalog's role is that of its store. The numbers are stored.
type StoreRole =
    /// Brokers write here.
    | Open = 0
    /// The log is a standby, and takes the events of the other store.
    | Following = 1
    /// A planned switch has closed the log. The other store gets all its entries.
    | Closed = 2
    /// The other store was promoted. This log may have entries that the other one lacks.
    | Fenced = 3
    /// A promotion has stopped the following, and has not finished.
    | Promoting = 4

/// Entries of a standby's logs whose states make a consistent cut.
type StandbyCut = {
    /// An entry for the catalog, the schemas and each shard, in this order; 0 for a log that does not exist.
    CutEntries: int64[]
    /// The cut has all that was acknowledged before this time, in milliseconds since 1970.
    CutMs: int64
} with

    /// The cut of a standby whose first copy has not finished.
    static member Nothing = { CutEntries = [||]; CutMs = 0L }

    /// Whether there is no cut yet.
    member cut.IsEmpty = cut.CutEntries.Length = 0

    /// The entry of the log at a place in `CutEntries`.
    member cut.EntryAt(place: int) =
        defaultArg (Array.tryItem place cut.CutEntries) 0L

    /// Unites two cuts. Each has the causes of its events, so the union has them too.
    member cut.Join(other: StandbyCut) = {
        CutEntries =
            Array.init (max cut.CutEntries.Length other.CutEntries.Length) (fun place ->
                max (cut.EntryAt place) (other.EntryAt place))
        CutMs = max cut.CutMs other.CutMs
    }

/// The content of a standby (decision 0054). `PairMachine` decides the roles.
[<RequireQualifiedAccess>]
module StandbyRules =
    let private hasLeft (node: Node) = { node with LeaseUntilMs = Lease.Ended }

    /// The catalog with which a standby begins. Nodes keep their ids, but no broker runs there.
    let catalogOfStandby (own: CatalogState) (source: CatalogState) = {
        source with
            Nodes = Map.map (fun _ -> hasLeft) source.Nodes
            DataStore = own.DataStore
            StoreTimeline = own.StoreTimeline
    }

    /// The event that a standby takes for one of the catalog; null for none. So renewed leases leave it idle.
    let catalogEvent (own: CatalogState) (event: CatalogEvent) : CatalogEvent | null =
        match event with
        | NodeRegistered node when own.Nodes.TryFind node.Id = Some(hasLeft node) -> null
        | NodeRegistered node -> NodeRegistered(hasLeft node)
        | NodeLeaseCut _
        | StoreTimelineNoted _
        | DataStoreAttached _ -> null
        | _ -> event

    /// The events that end a switch. The leases go on, since a client drops a broker that Metadata does not name.
    let leasesAfterSwitch (closed: CatalogState) = [|
        for node in closed.Nodes.Values do
            if node.LeaseUntilMs <> Lease.Ended && node.LeaseUntilMs <> Lease.WithoutEnd then
                NodeRegistered node
    |]

    /// The event for an entry in which its payload begins at byte `shift`.
    let shardEvent (shift: int) (event: ShardEvent) =
        match event with
        | BatchAppended batch when isNull batch.DataObject ->
            BatchAppended { batch with Position = batch.Position + shift }
        | MarkerAppended marker when isNull marker.DataObject ->
            MarkerAppended { marker with Position = marker.Position + shift }
        | _ -> event

    /// Gives the chunks in entries new places. Their bounds stay, since later replacements name them.
    let relocated (move: Func<Chunk, Chunk>) (state: ShardState) =
        let moved (chunk: Chunk) =
            if chunk.Source.IsInlineEntry then
                move.Invoke chunk
            else
                chunk

        let relocate (table: PartitionTable) (KeyValue(key, partition: Partition)) =
            table.SetItem(key, { partition with Chunks = ChunkList.CreateRange(Seq.map moved partition.Chunks) })

        { state with Partitions = Seq.fold relocate state.Partitions state.Partitions }

    /// The part of a state with the partitions to which these events have given chunks or pages.
    let touched (events: seq<ShardEvent>) (state: ShardState) =
        let keys = HashSet<TopicPartition>()

        for event in events do
            match event with
            | BatchAppended batch -> keys.Add batch.Partition |> ignore
            | MarkerAppended marker -> keys.Add marker.Partition |> ignore
            | ChunksReplaced replaced -> keys.Add replaced.Partition |> ignore
            | AbortedArchived move -> keys.Add move.Partition |> ignore
            | _ -> ()

        let add (table: PartitionTable) key =
            table.SetItem(key, Shard.partition key state)

        { state with Partitions = Seq.fold add PartitionTable.Empty keys }

    /// Whether a cut with this event may need later events of other shards.
    let endsTransaction (event: ShardEvent) =
        match event with
        | MarkerAppended _
        | TransactionChanged _
        | GroupChanged(_, PendingOffsetsEnded _) -> true
        | _ -> false

    /// Tracks the offsets of open transactions among the events that wait for one entry, by group and producer id.
    let openOffsets (known: Map<string, Map<int64, ImmutableHashSet<TopicPartition>>>) (event: ShardEvent) =
        let change groupId update =
            known.Add(groupId, update (defaultArg (known.TryFind groupId) Map.empty))

        match event with
        | GroupChanged(groupId, PendingOffsetsCommitted(producerId, _, _, offsets)) ->
            change groupId (fun producers ->
                let earlier =
                    defaultArg (producers.TryFind producerId) ImmutableHashSet<TopicPartition>.Empty

                producers.Add(producerId, earlier.Union(offsets |> Seq.map _.Partition)))
        | GroupChanged(groupId, PendingOffsetsEnded(producerId, _, _, _)) -> change groupId (Map.remove producerId)
        | _ -> known

    /// Whether an event commits a partition after another client's open transaction. The later commit wins by its time,
    /// so the two must not share an entry.
    let supersedes (known: Map<string, Map<int64, ImmutableHashSet<TopicPartition>>>) (event: ShardEvent) =
        let overlaps groupId producerId (offsets: OffsetToCommit[]) =
            defaultArg (known.TryFind groupId) Map.empty
            |> Map.exists (fun other partitions ->
                other <> producerId
                && offsets |> Array.exists (fun offset -> partitions.Contains offset.Partition))

        match event with
        | GroupChanged(groupId, OffsetsCommitted(_, _, offsets)) -> overlaps groupId Absent.ProducerId offsets
        | GroupChanged(groupId, PendingOffsetsCommitted(producerId, _, _, offsets)) ->
            overlaps groupId producerId offsets
        | _ -> false

    /// The shards after a promotion. They are those of a copy, but keep their history.
    let promotedShards (nowMs: int64) (ended: ShardState[]) =
        (Restoration.shardsOfCopy 0L nowMs ended, ended)
        ||> Array.map2 (fun copy before -> { copy with ObjectsCollectedBeforeMs = before.ObjectsCollectedBeforeMs })

    /// The catalog after a promotion. `shards` lack the markers that end their open transactions: the old store has
    /// given those offsets to records.
    let promotedCatalog
        settings
        record
        (random: int)
        (replacesSource: bool)
        (cut: CatalogState)
        (shards: ShardState[])
        =
        let copy = Restoration.catalogOfCopy settings false record random cut cut shards

        {
            copy with
                EpochStarts = [|
                    yield! cut.EpochStarts
                    { Array.last copy.EpochStarts with IsPromotion = replacesSource }
                |]
                // A shard that was added after the cut stays, or no pass would ever delete its lost records.
                AddedShards = shards.Length - settings.ShardCount
                Nodes = Map.map (fun _ -> hasLeft) cut.Nodes
                DataStore = cut.DataStore
                Security = cut.Security
                History = { cut.History with PendingRestores = Map.empty }
        }

    /// Moves the end of the shared offsets back to the transactions that were open there, and have been aborted.
    let beforeAborted (now: Partition) (shared: int64) =
        now.AbortedTransactions
        |> Seq.filter (fun aborted -> aborted.LastOffset >= shared)
        |> Seq.fold (fun first aborted -> min first aborted.FirstOffset) shared

    /// The offset at which the first promotion or rollback that only one of two stores has seen splits a partition.
    let sharedEnd (old: CatalogState) (current: CatalogState) (key: TopicPartition) =
        let endBefore (catalog: CatalogState) (other: CatalogState) =
            let copies =
                catalog.EpochStarts
                |> Array.filter (fun start -> not (start.IsRollback || Array.contains start other.EpochStarts))

            RememberedIds.endOfEpoch copies 0 key (if copies.Length = 0 then Int64.MaxValue else 0L)

        min (endBefore current old) (endBefore old current)
        |> min (RememberedIds.endOfEpoch (Rollback.missedBy current old) 0 key Int64.MaxValue)

    let private failovers (catalog: CatalogState) =
        catalog.EpochStarts
        |> Array.filter (fun start -> start.IsPromotion || start.IsRollback)

    /// The leader epochs that the cluster's tables may name: 0, and that of each promotion and rollback. A restored
    /// backup has none of its own, since its source may still write the tables.
    let tableEpochs (catalog: CatalogState) =
        failovers catalog |> Array.map _.StartedEpoch |> Array.append [| 0 |]

    /// The offset at which the first failover after a table's epoch has cut a partition.
    let endOfTableEpoch (catalog: CatalogState) (tableEpoch: int) (key: TopicPartition) =
        RememberedIds.endOfEpoch (failovers catalog) tableEpoch key Int64.MaxValue

    /// The offset from which the rows of a table of this epoch may be of records that a failover has lost or aborted.
    /// A transaction that is open now may have lost its commit.
    let firstLostRow (catalog: CatalogState) (tableEpoch: int) (key: TopicPartition) (now: Partition) =
        endOfTableEpoch catalog tableEpoch key
        |> beforeAborted now
        |> min (Partition.lastStableOffset now)
