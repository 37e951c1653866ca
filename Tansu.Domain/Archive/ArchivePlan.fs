namespace Tansu.Domain

open System
open System.Collections.Generic

/// The limits that say when the state of idle clients moves to the archive.
[<RequireQualifiedAccess>]
type ArchiveLimits = {
    /// The time without activity after which a client is idle, in milliseconds.
    IdleMs: int64
    /// The time for which the state must show that a transaction has ended, in milliseconds. See `Cut`.
    EndedMs: int64
    /// Whether groups stay for that time too, since a cut of several shards may have to lower their offsets.
    HasCuts: bool
    /// The least memory that a new object has to free, in bytes.
    MinBytes: int64
    /// The same for groups. Lists and lag metrics have to scan archived groups, so groups stay longer.
    MinGroupBytes: int64
    /// The fewest aborted transactions that leave a partition, since a page takes as much memory as three.
    MinAborted: int
    /// The most aborted transactions in a page.
    MaxAborted: int
    /// The memory of the rows at which a new object is full, in bytes.
    MaxBytes: int64
}

/// Plans the changes of a shard's archive.
[<RequireQualifiedAccess>]
module ArchivePlan =
    /// Runs are merged up to this size, in bytes.
    [<Literal>]
    let private MaxRunBytes = 2_097_152L

    /// The limits of a shard, given the memory for all states.
    let limitsOf (budgetBytes: int64) (shardCount: int) (isMemoryShort: bool) : ArchiveLimits =
        let share = budgetBytes / int64 shardCount

        {
            IdleMs = if isMemoryShort then 1000L else 300_000L
            EndedMs = 2L * Cut.MostSkewMs
            HasCuts = shardCount > 1
            MinBytes = min (share / 64L) (16L <<< 20)
            MinGroupBytes = share / (if isMemoryShort then 16L else 4L)
            MinAborted = 8
            MaxAborted = 2048
            MaxBytes = min (budgetBytes / 8L) (4L <<< 20)
        }

    /// Takes items until their sizes reach a limit.
    let private upTo (maxBytes: int64) (sizeOf: 'Item -> int64) (items: seq<'Item>) =
        let taken = ResizeArray<'Item>()
        let mutable bytes = 0L
        use rest = items.GetEnumerator()

        while bytes < maxBytes && rest.MoveNext() do
            taken.Add rest.Current
            bytes <- bytes + sizeOf rest.Current

        taken.ToArray()

    /// The rows of producers that are idle in all partitions, the oldest producer first. The row with a producer's
    /// last transaction stays while a cut may need it.
    let private idleProducers (beforeMs: int64) (endedBeforeMs: int64) (state: ShardState) =
        let latest = Dictionary<int64, struct (int64 * int64)>()

        for KeyValue(_, partition) in state.Partitions do
            for KeyValue(id, producer) in partition.Producers do
                let struct (timeMs, ended) = snd (latest.TryGetValue id)
                let sinceMs = ArchiveRules.producerIdleSince id producer partition
                latest[id] <- struct (max timeMs sinceMs, max ended producer.EndedTransaction)

        let witnessed = HashSet<int64>()

        [|
            for KeyValue(key, partition) in state.Partitions do
                for KeyValue(id, producer) in partition.Producers do
                    let struct (timeMs, ended) = latest[id]

                    let showsEnd =
                        timeMs >= endedBeforeMs && ended > 0L && producer.EndedTransaction = ended

                    if timeMs < beforeMs && not (showsEnd && witnessed.Add id) then
                        struct (timeMs, ArchiveRow.OfProducer(key, id, producer))
        |]

    /// Sorts by name, because the order of a dictionary differs between processes.
    let private idleNamed beforeMs (idleSince: 'Value -> int64) toRow (all: seq<KeyValuePair<string, 'Value>>) =
        all
        |> Seq.filter (fun item -> idleSince item.Value < beforeMs)
        |> Seq.sortBy _.Key
        |> Seq.map (fun item -> struct (idleSince item.Value, (toRow (item.Key, item.Value): ArchiveRow)))
        |> Seq.toArray

    /// The rows for a new run; none if too few are idle. `knownAtMs` is the time of the state's last entry.
    let idleRows (limits: ArchiveLimits) (kind: ArchiveKind) (nowMs: int64) (knownAtMs: int64) (state: ShardState) =
        let beforeMs = min knownAtMs (nowMs - limits.IdleMs)
        let endedBeforeMs = min beforeMs (nowMs - limits.EndedMs)

        let idle, minBytes =
            match kind with
            | ArchiveKind.Groups ->
                let beforeMs = if limits.HasCuts then endedBeforeMs else beforeMs
                idleNamed beforeMs ArchiveRules.groupIdleSince ArchiveRow.OfGroup state.Groups, limits.MinGroupBytes
            | ArchiveKind.Transactions ->
                idleNamed endedBeforeMs ArchiveRules.transactionIdleSince ArchiveRow.OfTransaction state.Transactions,
                limits.MinBytes
            | _ -> idleProducers beforeMs endedBeforeMs state, limits.MinBytes

        if Array.sumBy (fun struct (_, row) -> ShardSize.ofRow row) idle < minBytes then
            [||]
        else
            let rows = idle |> Array.map (fun struct (_, row) -> row)
            Array.Sort(idle |> Array.map (fun struct (timeMs, _) -> timeMs), rows)
            upTo limits.MaxBytes ShardSize.ofRow rows

    /// Proposes to replace the runs of a kind.
    let replacing (kind: ArchiveKind) (runs: ArchiveRun[]) (state: ShardState) : ArchiveProposal = {
        Change = { Kind = kind; Runs = runs; Producers = [||]; Names = [||] }
        KnownRuns = ArchiveRules.runsOf kind state
        KnownAtMs = 0L
        OffsetCounts = [||]
    }

    /// Proposes to add the run that was written for `idleRows`.
    let adding
        (kind: ArchiveKind)
        (rows: ArchiveRow[])
        index
        clientCount
        (knownAtMs: int64)
        (state: ShardState)
        : ArchiveProposal =
        let producers = Dictionary<TopicPartition, ResizeArray<int64>>()
        let names, offsetCounts = ResizeArray<string>(), ResizeArray<int>()
        let mutable oldestMs = knownAtMs
        let mutable maxProducerId = Absent.ProducerId

        for row in rows do
            match row with
            | ArchiveRow.OfProducer(key, id, producer) ->
                if not (producers.ContainsKey key) then
                    producers[key] <- ResizeArray()

                producers[key].Add id
                oldestMs <- min oldestMs producer.LastTimeMs
                maxProducerId <- max maxProducerId id
            | ArchiveRow.OfTransaction(id, transaction) ->
                names.Add id
                oldestMs <- min oldestMs transaction.LastUpdateMs
            | ArchiveRow.OfGroup(id, group) ->
                names.Add id
                offsetCounts.Add group.Offsets.Count

                if not (Group.isForgotten group) then
                    oldestMs <- min oldestMs (ArchiveRules.groupIdleSince group)

        let run: ArchiveRun = {
            Kind = kind
            Index = index
            ClientCount = clientCount
            MaxProducerId = maxProducerId
            OldestMs = oldestMs
            NewestMs = knownAtMs
            RenewedAtMs = 0L
        }

        let known = ArchiveRules.runsOf kind state

        {
            Change = {
                Kind = kind
                Runs = Array.append known [| run |]
                Producers = [| for KeyValue(key, ids) in producers -> struct (key, ids.ToArray()) |]
                Names = names.ToArray()
            }
            KnownRuns = known
            KnownAtMs = knownAtMs
            OffsetCounts = offsetCounts.ToArray()
        }

    let private expirationMs (settings: ShardSettings) (kind: ArchiveKind) =
        match kind with
        | ArchiveKind.Groups -> max settings.Groups.OffsetsRetentionMs settings.ProducerIdExpirationMs
        | ArchiveKind.Transactions -> settings.Transactions.IdExpirationMs
        | _ -> settings.ProducerIdExpirationMs

    /// The runs of one kind without the expired ones. Only the oldest go, so no overridden row comes back.
    let unexpired (settings: ShardSettings) (grace: ClientGrace) (nowMs: int64) (runs: ArchiveRun[]) =
        runs
        |> Array.skipWhile (fun run ->
            nowMs - run.NewestMs >= expirationMs settings run.Kind
            && not (ClientGrace.sparesRun grace run))

    /// The newest runs of one kind, if they should become one. Each merge at least triples the oldest of them, and a
    /// run stops growing after a quarter of the expiration.
    let toMerge (settings: ShardSettings) (runs: ArchiveRun[]) =
        let sizeOf (run: ArchiveRun) =
            int64 run.Index.Position + int64 run.Index.Length

        let isWorthwhile (some: ArchiveRun[]) =
            let first, bytes = some[0], Array.sumBy sizeOf some

            bytes <= MaxRunBytes
            && bytes >= 3L * sizeOf first
            && (Array.last some).NewestMs - first.OldestMs
               <= expirationMs settings first.Kind / 4L
            && some |> Array.forall (fun run -> run.RenewedAtMs = first.RenewedAtMs)

        [ max 0 (runs.Length - 12) .. runs.Length - 4 ]
        |> List.map (fun first -> runs[first..])
        |> List.tryFind isWorthwhile
        |> Option.defaultValue [||]

    /// The run that was written for `toMerge`.
    let merged (runs: ArchiveRun[]) (index: ArchiveExtent) (clientCount: int) : ArchiveRun = {
        runs[0] with
            Index = index
            ClientCount = clientCount
            MaxProducerId = runs |> Array.map _.MaxProducerId |> Array.max
            OldestMs = runs |> Array.map _.OldestMs |> Array.min
            NewestMs = runs |> Array.map _.NewestMs |> Array.max
    }

    /// Proposes to discard a corrupt run. Outdated sequences and epochs are worse than none, so earlier runs go too.
    /// Outdated offsets only make consumers read records again.
    let discarding (lost: ArchiveRun) (state: ShardState) =
        let runs = ArchiveRules.runsOf lost.Kind state

        let kept =
            match Array.IndexOf(runs, lost) with
            | index when index >= 0 && lost.Kind <> ArchiveKind.Groups -> runs[index + 1 ..]
            | _ -> Array.except [ lost ] runs

        replacing lost.Kind kept state

    /// The content of new pages: for some partitions, the last page if it has room, and the transactions to move.
    let abortedToMove (limits: ArchiveLimits) (state: ShardState) =
        let long = [|
            for item in state.Partitions do
                if item.Value.AbortedTransactions.Count >= limits.MinAborted then
                    item
        |]

        let contentOf (KeyValue(key: TopicPartition, partition: Partition)) =
            let moved =
                partition.AbortedTransactions |> Seq.truncate limits.MaxAborted |> Seq.toArray

            let replaced =
                Array.tryLast partition.AbortedPages
                |> Option.filter (fun page -> page.Count + moved.Length <= limits.MaxAborted)

            struct (key, Option.toArray replaced, moved)

        let sizeOf (struct (_, replaced: AbortedPage[], moved: AbortedTransaction[])) =
            int64 (moved.Length + (replaced |> Array.sumBy _.Count))
            * ShardSize.AbortedBytes

        let count =
            long |> Array.sumBy (fun item -> int64 item.Value.AbortedTransactions.Count)

        if count * ShardSize.AbortedBytes < limits.MinBytes then
            [||]
        else
            long
            |> Seq.sortByDescending _.Value.AbortedTransactions.Count
            |> Seq.map contentOf
            |> upTo limits.MaxBytes sizeOf
