namespace Tansu.Domain

open System.Collections.Generic
open System.Collections.Immutable

/// The settings of a shard's rules, which are the same on every broker of a cluster.
type ShardSettings = {
    /// The time for which an idle producer's state is kept (`producer.id.expiration.ms`), in milliseconds.
    ProducerIdExpirationMs: int64
    /// The settings of consumer groups.
    Groups: GroupSettings
    /// The settings of transactions.
    Transactions: TransactionSettings
}

/// A broker's claim to compact a shard. The claim saves other brokers the same work; two compactors at once do no harm.
[<Struct>]
type CompactorClaim = {
    /// A number that identifies the broker.
    Broker: int64
    /// The time of the entry with the claim, in milliseconds since 1970.
    AtMs: int64
}

/// The state of one shard, with the partitions that were placed on it.
type ShardState = {
    /// Partitions that were ever written to.
    Partitions: PartitionTable
    /// Deleted topics, with the time at which the shard dropped them. A late append must not bring them back.
    RemovedTopics: ImmutableDictionary<TopicId, int64>
    /// Groups, by group id. A group is here while it has members or committed offsets, and for some time afterwards.
    Groups: ImmutableDictionary<string, Group>
    /// Data objects named before this time (milliseconds since 1970) were deleted, unless anything referred to them
    /// then.
    ObjectsCollectedBeforeMs: int64
    /// The number of chunks and pages in each object, by name. Chunks that pages list count too. Every object that is
    /// needed is here.
    Objects: ImmutableDictionary<string, int>
    /// Unneeded objects that have not been deleted yet, by name, with the time when the last chunk or page left them
    /// (milliseconds since 1970).
    Garbage: ImmutableDictionary<string, int64>
    /// Pages that no partition has any more, but whose chunks are still counted in `Objects`.
    DeadPages: ImmutableList<IndexPage>
    /// The broker that compacts the shard, with the time of its last claim.
    Compactor: CompactorClaim voption
    /// The transactional ids that this shard coordinates.
    Transactions: ImmutableDictionary<string, Transaction>
    /// The format level of the shard's log. A command whose events need a higher one is refused.
    Level: int
}

/// DeleteRecords for one partition.
[<Struct; NoComparison>]
type RecordsToDelete = {
    /// The partition.
    Partition: TopicPartition
    /// The new log start offset; -1 for the high watermark.
    BeforeOffset: int64
}

/// A page that no partition has any more, with its content.
[<NoComparison>]
type PageToFree = {
    /// The page.
    Page: IndexPage
    /// The number of the page's chunks in each object.
    References: struct (string * int)[]
}

/// A compactor's proposal to replace chunks of a partition. The shard refuses it if the partition no longer has the
/// chunks that the compactor read.
[<NoComparison>]
type ChunksToReplace = {
    /// The chunks and pages that the partition gets.
    New: ChunksReplaced
    /// The pages that the compactor found in that range.
    OldPages: IndexPage[]
    /// The chunks that the compactor found in that range.
    OldChunks: Chunk[]
}

/// Commands to a shard.
type ShardCommand =
    /// Append record batches; each one is judged by itself (Produce).
    | AppendBatches of batches: BatchToAppend[]
    /// Append records of another cluster at their own offsets, all or none (`tansu mirror`).
    | AppendCopy of copy: CopyToAppend
    /// Advance log start offsets (DeleteRecords).
    | DeleteRecords of requests: RecordsToDelete[]
    /// Drop all records of deleted topics.
    | RemoveTopics of topicIds: TopicId[]
    /// Forget idle producers and transactional ids, expired offsets, and marks of topics that were removed long ago.
    | ForgetExpired
    /// Forbid new references to data objects named before this time (milliseconds since 1970). Those without references
    /// can then be deleted.
    | CollectObjects of beforeMs: int64
    /// Claim the compaction of the shard. Refused while another broker's claim is younger than `leaseMs`.
    | ClaimCompaction of broker: int64 * leaseMs: int64
    /// Replace chunks; each request is judged by itself. The new ones are in objects named at `namedAtMs` (milliseconds
    /// since 1970) or later.
    | ReplaceChunks of requests: ChunksToReplace[] * namedAtMs: int64
    /// Stop counting the chunks of dead pages. The sender has read the pages.
    | FreePages of pages: PageToFree[]
    /// Forget unneeded objects that have been deleted.
    | ForgetGarbage of objectNames: string[]
    /// Send a command to a group.
    | AskGroup of groupId: string * command: GroupCommand
    /// Note recent signs of life from members of groups.
    | MarkMembersSeen of members: struct (string * string[])[]
    /// Send a command to a transactional id that this shard coordinates.
    | AskTransaction of transactionalId: string * command: TransactionCommand
    /// Add to a transaction that this shard coordinates, and append its batches to partitions of this shard (KIP-890).
    | AppendInTransaction of transactionalId: string * addition: TransactionAddition * batches: BatchToAppend[]
    /// Add a group of this shard to a transaction that this shard coordinates, and commit offsets of the group
    /// (KIP-890).
    | CommitInGroupAndTransaction of
        transactionalId: string *
        addition: TransactionAddition *
        groupId: string *
        commit: TransactionalCommit
    /// End a transaction in the partitions and groups of this shard. Another shard coordinates it.
    | WriteMarkers of markers: MarkersToWrite
    /// Raise the shard's format level to that of the catalog.
    | RaiseShardLevel of level: int

/// Events of a shard.
type ShardEvent =
    /// A batch was accepted.
    | BatchAppended of batch: BatchAppended
    /// The records before an offset were deleted.
    | LogStartOffsetAdvanced of partition: TopicPartition * logStartOffset: int64
    /// All partitions of a deleted topic were dropped.
    | TopicRemoved of topicId: TopicId
    /// Idle producers were forgotten.
    | ProducersExpired of partition: TopicPartition * producerIds: int64[]
    /// The mark of a removed topic was dropped.
    | RemovedTopicForgotten of topicId: TopicId
    /// New references to data objects named before this time are forbidden. Those without references are deleted.
    | ObjectsCollected of beforeMs: int64
    /// A compactor has rewritten records.
    | ChunksReplaced of replaced: ChunksReplaced
    /// The chunks of a dead page are no longer counted.
    | PageFreed of freed: PageToFree
    /// Unneeded objects have been deleted.
    | GarbageForgotten of objectNames: string[]
    /// A broker has claimed the compaction of the shard, or renewed its claim.
    | CompactionClaimed of broker: int64
    /// A group has changed.
    | GroupChanged of groupId: string * event: GroupEvent
    /// A transaction has ended in a partition.
    | MarkerAppended of marker: TransactionMarker
    /// A transactional id has changed.
    | TransactionChanged of transactionalId: string * event: TransactionEvent
    /// The shard has a higher format level. Brokers that do not know the level cannot read past this event.
    | ShardLevelRaised of level: int

/// The result for one partition of DeleteRecords.
[<Struct; NoComparison>]
type DeleteRecordsReply =
    /// The new log start offset.
    | LogStartsAt of logStartOffset: int64
    /// The log start offset did not change.
    | DeleteRefused of refusal: Refusal

/// A shard's reply. Results are in the order of the command.
type ShardReply =
    /// The reply to AppendBatches, and with one result to AppendCopy.
    | BatchesJudged of replies: AppendReply[]
    /// The reply to DeleteRecords.
    | RecordsDeleted of replies: DeleteRecordsReply[]
    /// The reply to AskGroup.
    | GroupAnswered of reply: GroupReply
    /// The reply to ClaimCompaction: whether the sender compacts the shard.
    | ClaimJudged of isGranted: bool
    /// The reply to ReplaceChunks: whether each replacement was made.
    | ReplacementsJudged of areMade: bool[]
    /// The reply to AskTransaction. Also to AppendInTransaction and CommitInGroupAndTransaction, if the transaction
    /// refused the addition.
    | TransactionAnswered of reply: TransactionReply
    /// The reply to commands that have nothing to report.
    | Done

/// The rules of a shard.
[<RequireQualifiedAccess>]
module Shard =
    /// The time for which the mark of a removed topic is kept, in milliseconds. No request can be under way for nearly
    /// as long.
    [<Literal>]
    let RemovedTopicMarkMs = 3_600_000L

    /// The state before the first entry.
    let initial = {
        Partitions = PartitionTable.Empty
        RemovedTopics = ImmutableDictionary<TopicId, int64>.Empty
        Groups = ImmutableDictionary<string, Group>.Empty
        ObjectsCollectedBeforeMs = 0L
        Objects = ImmutableDictionary<string, int>.Empty
        Garbage = ImmutableDictionary<string, int64>.Empty
        DeadPages = ImmutableList<IndexPage>.Empty
        Compactor = ValueNone
        Transactions = ImmutableDictionary<string, Transaction>.Empty
        Level = FormatLevel.Highest
    }

    /// The state of a partition; an empty one if it was never written to.
    let partition (key: TopicPartition) (state: ShardState) =
        match state.Partitions.TryGetValue key with
        | true, partition -> partition
        | _ -> Partition.empty

    /// The state of a group, if the shard knows it.
    let group (groupId: string) (state: ShardState) =
        match state.Groups.TryGetValue groupId with
        | true, group -> ValueSome group
        | _ -> ValueNone

    /// The state of a transactional id, if the shard knows it.
    let transaction (transactionalId: string) (state: ShardState) =
        match state.Transactions.TryGetValue transactionalId with
        | true, transaction -> ValueSome transaction
        | _ -> ValueNone

    let private updateTransaction transactionalId event context (state: ShardState) =
        let transaction =
            transaction transactionalId state
            |> ValueOption.defaultValue Transaction.initial

        {
            state with
                Transactions =
                    match event with
                    | TransactionalIdExpired -> state.Transactions.Remove transactionalId
                    | _ -> state.Transactions.SetItem(transactionalId, Transaction.evolve transaction event context)
        }

    let private updateGroup groupId event context (state: ShardState) =
        let before = group groupId state |> ValueOption.defaultValue Group.initial
        let after = Group.evolve before event context

        {
            state with
                Groups =
                    match event with
                    | GroupDeleted when after.Transactions.IsEmpty -> state.Groups.Remove groupId
                    | _ -> state.Groups.SetItem(groupId, after)
        }

    /// Removes deleted topics from groups or transactions. `forget` must return the same object if there is nothing to
    /// remove.
    let private forgetTopicsIn (forget: 'Value -> 'Value) (all: ImmutableDictionary<string, 'Value>) =
        let changed =
            all
            |> Seq.choose (fun (KeyValue(key, value)) ->
                let rest = forget value

                if obj.ReferenceEquals(rest, value) then
                    None
                else
                    Some(KeyValuePair(key, rest)))

        all.SetItems changed

    let private update key change (state: ShardState) = {
        state with
            Partitions = state.Partitions.SetItem(key, change (partition key state))
    }

    /// Changes the number of chunks and pages in an object. An object without any becomes garbage.
    let private countReference (timeMs: int64) (state: ShardState) (name: string) (change: int) =
        let before =
            match state.Objects.TryGetValue name with
            | true, count -> count
            | _ -> 0

        match before + change with
        | 0 when before = 0 -> state
        | 0 -> { state with Objects = state.Objects.Remove name; Garbage = state.Garbage.SetItem(name, timeMs) }
        | count -> {
            state with
                Objects = state.Objects.SetItem(name, count)
                Garbage =
                    if before = 0 then
                        state.Garbage.Remove name
                    else
                        state.Garbage
          }

    let private countChunks timeMs change (chunks: seq<Chunk>) state =
        let mutable state = state

        for chunk in chunks do
            match chunk.Source with
            | InlineEntry _ -> ()
            | DataObject name
            | Segment name -> state <- countReference timeMs state name change

        state

    let private countAll timeMs (references: struct (string * int)[]) state =
        (state, references)
        ||> Array.fold (fun state (struct (name, change)) -> countReference timeMs state name change)

    /// Returns the equal string that the state already holds, if there is one: chunks in one object then share a single
    /// string.
    let private sharedName (name: string) (state: ShardState) =
        match state.Objects.TryGetKey name with
        | true, known -> known
        | _ -> name

    /// Like `sharedName`, for a name that may be null.
    let private sharedNameOrNull (dataObject: string | null) (state: ShardState) : string | null =
        match dataObject with
        | null -> null
        | name -> sharedName name state

    /// Stores a partition that has new chunks in an object or an entry. This path runs for every batch, so it avoids
    /// closures.
    let private withMoreChunks
        (context: EntryContext)
        (key: TopicPartition)
        (dataObject: string | null)
        (before: Partition)
        (after: Partition)
        (state: ShardState)
        =
        let state = { state with Partitions = state.Partitions.SetItem(key, after) }

        match dataObject, after.Chunks.Count - before.Chunks.Count with
        | null, _
        | _, 0 -> state
        | name, more -> countReference context.TimeMs state name more

    let private append context (batch: BatchAppended) state =
        let batch = { batch with DataObject = sharedNameOrNull batch.DataObject state }
        let before = partition batch.Partition state
        withMoreChunks context batch.Partition batch.DataObject before (Partition.append context batch before) state

    let private mark context (marker: TransactionMarker) state =
        let marker = { marker with DataObject = sharedNameOrNull marker.DataObject state }
        let before = partition marker.Partition state
        withMoreChunks context marker.Partition marker.DataObject before (Partition.mark context marker before) state

    /// Stops counting chunks that a partition no longer has, and keeps its former pages as dead ones.
    let private drop (context: EntryContext) (pages: seq<IndexPage>) (chunks: seq<Chunk>) (state: ShardState) =
        { state with DeadPages = state.DeadPages.AddRange pages }
        |> countChunks context.TimeMs -1 chunks

    let private advanceLogStart context key logStartOffset (state: ShardState) =
        let before = partition key state
        let after = Partition.advanceLogStart logStartOffset before

        drop
            context
            (before.Pages.GetRange(0, before.Pages.Count - after.Pages.Count))
            (before.Chunks.GetRange(0, before.Chunks.Count - after.Chunks.Count))
            { state with Partitions = state.Partitions.SetItem(key, after) }

    /// Applies `TopicRemoved` for several topics, with one walk over the state for all of them.
    let removeTopics (context: EntryContext) (topicIds: HashSet<TopicId>) (state: ShardState) =
        let removed =
            state.Partitions
            |> Seq.filter (fun (KeyValue(key, _)) -> topicIds.Contains key.TopicId)
            |> Seq.toArray

        let without = {
            state with
                Partitions = state.Partitions.RemoveRange(removed |> Array.map (fun (KeyValue(key, _)) -> key))
                RemovedTopics =
                    state.RemovedTopics.SetItems(topicIds |> Seq.map (fun id -> KeyValuePair(id, context.TimeMs)))
                // Committed offsets are deleted with their topic.
                Groups = forgetTopicsIn (Group.forgetTopics topicIds) state.Groups
                Transactions = forgetTopicsIn (Transaction.forgetTopics topicIds) state.Transactions
        }

        (without, removed)
        ||> Array.fold (fun state (KeyValue(_, partition)) -> drop context partition.Pages partition.Chunks state)

    let private replaceChunks (context: EntryContext) (replaced: ChunksReplaced) (state: ShardState) =
        let before = partition replaced.Partition state

        let struct (pages, chunks) =
            Partition.inRange replaced.FirstOffset replaced.LastOffset before

        let replaced = {
            replaced with
                Chunks =
                    replaced.Chunks
                    |> Array.map (fun chunk ->
                        match chunk.Source with
                        | Segment name -> { chunk with Source = Segment(sharedName name state) }
                        | InlineEntry _
                        | DataObject _ -> chunk)
        }

        // Count new chunks before old ones, so that no object becomes garbage in between.
        let counted =
            state
            |> countChunks context.TimeMs 1 replaced.Chunks
            |> countAll
                context.TimeMs
                (replaced.Pages
                 |> Array.map (fun (page: IndexPage) -> struct (page.ObjectName, 1)))
            |> countAll
                context.TimeMs
                (replaced.PagedReferences
                 |> Array.sortByDescending (fun struct (_, change) -> change))
            |> countAll context.TimeMs [| for page in pages -> struct (page.ObjectName, -1) |]
            |> countChunks context.TimeMs -1 chunks

        {
            counted with
                Partitions = counted.Partitions.SetItem(replaced.Partition, Partition.replace replaced before)
        }

    let private freePage (context: EntryContext) (freed: PageToFree) (state: ShardState) =
        { state with DeadPages = state.DeadPages.Remove freed.Page }
        |> countAll
            context.TimeMs
            (freed.References
             |> Array.map (fun struct (name, count) -> struct (name, -count)))
        |> countAll context.TimeMs [| struct (freed.Page.ObjectName, -1) |]

    /// Applies one event.
    let evolve (state: ShardState) (event: ShardEvent) (context: EntryContext) =
        match event with
        | BatchAppended batch -> append context batch state
        | LogStartOffsetAdvanced(key, logStartOffset) -> advanceLogStart context key logStartOffset state
        | TopicRemoved topicId -> removeTopics context (HashSet [| topicId |]) state
        | ChunksReplaced replaced -> replaceChunks context replaced state
        | PageFreed freed -> freePage context freed state
        | GarbageForgotten objectNames -> { state with Garbage = state.Garbage.RemoveRange objectNames }
        | CompactionClaimed broker -> { state with Compactor = ValueSome { Broker = broker; AtMs = context.TimeMs } }
        | ProducersExpired(key, producerIds) -> update key (Partition.forgetProducers producerIds) state
        | RemovedTopicForgotten topicId -> { state with RemovedTopics = state.RemovedTopics.Remove topicId }
        | ObjectsCollected beforeMs -> {
            state with
                ObjectsCollectedBeforeMs = max beforeMs state.ObjectsCollectedBeforeMs
          }
        | GroupChanged(groupId, event) -> updateGroup groupId event context state
        | MarkerAppended marker -> mark context marker state
        | TransactionChanged(transactionalId, event) -> updateTransaction transactionalId event context state
        | ShardLevelRaised level -> { state with Level = level }

    let private appended (context: DecideContext) position baseOffset (batch: BatchToAppend) : BatchAppended = {
        Partition = batch.Partition
        BaseOffset = baseOffset
        LastOffsetDelta = batch.LastOffsetDelta
        DataObject = context.DataObject
        Position = position
        Length = batch.Length
        MaxTimestampMs = batch.MaxTimestampMs
        ProducerId = batch.ProducerId
        ProducerEpoch = batch.ProducerEpoch
        BaseSequence = batch.BaseSequence
        Transaction = batch.Transaction
    }

    /// Whether two of the batches go to one partition, which hardly any client does.
    let private isRepeating (batches: BatchToAppend[]) =
        if batches.Length < 2 then
            false
        else
            let seen = HashSet<TopicPartition> batches.Length
            batches |> Array.exists (fun batch -> not (seen.Add batch.Partition))

    let private appendBatches settings (state: ShardState) (context: DecideContext) (batches: BatchToAppend[]) =
        // Judge a second batch of one partition on the state that the first one left. The entry number does not affect
        // the judgement.
        let here = { EntryNumber = 0L; TimeMs = context.NowMs }
        let isRepeating = isRepeating batches
        let changed = Dictionary<TopicPartition, Partition>()

        let replies = Array.zeroCreate batches.Length
        let events = ResizeArray<ShardEvent> batches.Length

        for index in 0 .. batches.Length - 1 do
            let batch = batches[index]

            if state.RemovedTopics.ContainsKey batch.Partition.TopicId then
                replies[index] <- Refused UnknownTopicId
            else
                let current =
                    match changed.TryGetValue batch.Partition with
                    | true, current -> current
                    | _ -> partition batch.Partition state

                let struct (reply, isNew) =
                    Partition.judge context.NowMs settings.ProducerIdExpirationMs batch current

                replies[index] <- reply

                match reply with
                | Appended(baseOffset, _) when isNew ->
                    let accepted =
                        appended context (context.PayloadPositions.Span[index]) baseOffset batch

                    events.Add(BatchAppended accepted)

                    if isRepeating then
                        changed[batch.Partition] <- Partition.append here accepted current
                | Appended _
                | Refused _ -> ()

        { Events = events.ToArray(); Reply = BatchesJudged replies }

    let private appendCopy (state: ShardState) (context: DecideContext) (copy: CopyToAppend) =
        let current = partition copy.CopiedTo state

        match Copy.judge copy current with
        | _ when state.RemovedTopics.ContainsKey copy.CopiedTo.TopicId -> {
            Events = [||]
            Reply = BatchesJudged [| Refused UnknownTopicId |]
          }
        | Error refusal -> { Events = [||]; Reply = BatchesJudged [| Refused refusal |] }
        | Ok endOffset ->
            let startOffset =
                copy.SourceStartOffset |> min endOffset |> max current.LogStartOffset

            let events = [|
                for index in 0 .. copy.Runs.Length - 1 do
                    BatchAppended(Copy.appended context copy index)

                if startOffset > current.LogStartOffset then
                    LogStartOffsetAdvanced(copy.CopiedTo, startOffset)
            |]

            { Events = events; Reply = BatchesJudged [| Appended(current.HighWatermark, startOffset) |] }

    let private deleteRecords (state: ShardState) (requests: RecordsToDelete[]) =
        let here = { EntryNumber = 0L; TimeMs = 0L }

        // Judge each request on the state after the ones before: a request may name a partition twice, and the log
        // start offset must never go back.
        let judge (state: ShardState, events: ShardEvent list) (request: RecordsToDelete) =
            let current = partition request.Partition state

            let target =
                if request.BeforeOffset = Absent.Offset then
                    current.HighWatermark
                else
                    request.BeforeOffset

            if target < 0L || target > current.HighWatermark then
                DeleteRefused OffsetOutOfRange, (state, events)
            elif target <= current.LogStartOffset then
                LogStartsAt current.LogStartOffset, (state, events)
            else
                let event = LogStartOffsetAdvanced(request.Partition, target)
                LogStartsAt target, (evolve state event here, event :: events)

        let replies, (_, events) = Array.mapFold judge (state, []) requests

        { Events = events |> List.rev |> List.toArray; Reply = RecordsDeleted replies }

    let private forgetExpired (settings: ShardSettings) (state: ShardState) (context: DecideContext) =
        // Sort by name, because the order of a dictionary differs between processes.
        let groups =
            Array.sortBy fst [|
                for KeyValue(groupId, group) in state.Groups do
                    match GroupOffsets.expired settings.Groups settings.ProducerIdExpirationMs context.NowMs group with
                    | [||] -> ()
                    | events -> groupId, events
            |]

        let transactionalIds =
            Array.sort [|
                for KeyValue(transactionalId, transaction) in state.Transactions do
                    if TransactionRules.isExpired settings.Transactions context.NowMs transaction then
                        transactionalId
            |]

        let events = [|
            for KeyValue(key, partition) in state.Partitions do
                match Partition.expiredProducers context.NowMs settings.ProducerIdExpirationMs partition with
                | [||] -> ()
                | producerIds -> ProducersExpired(key, producerIds)

            for KeyValue(topicId, removedAtMs) in state.RemovedTopics do
                if context.NowMs - removedAtMs >= RemovedTopicMarkMs then
                    RemovedTopicForgotten topicId

            for groupId, events in groups do
                for event in events do
                    GroupChanged(groupId, event)

            for transactionalId in transactionalIds do
                TransactionChanged(transactionalId, TransactionalIdExpired)
        |]

        { Events = events; Reply = Done }

    let private askGroup (settings: ShardSettings) (state: ShardState) (context: DecideContext) groupId command =
        let decision =
            GroupRules.decide
                settings.Groups
                context.NowMs
                state.RemovedTopics.ContainsKey
                (group groupId state)
                command

        {
            Events = decision.Events |> Array.map (fun event -> GroupChanged(groupId, event))
            Reply = GroupAnswered decision.Reply
        }

    let private markMembersSeen (state: ShardState) (members: struct (string * string[])[]) =
        let events = [|
            for struct (groupId, memberIds) in members do
                match group groupId state with
                | ValueSome group ->
                    match memberIds |> Array.filter group.Members.ContainsKey with
                    | [||] -> ()
                    | memberIds -> GroupChanged(groupId, MembersSeen memberIds)
                | ValueNone -> ()
        |]

        { Events = events; Reply = Done }

    let private claim (state: ShardState) (context: DecideContext) broker leaseMs =
        match state.Compactor with
        | ValueSome other when other.Broker <> broker && context.NowMs - other.AtMs < leaseMs -> {
            Events = [||]
            Reply = ClaimJudged false
          }
        | _ -> { Events = [| CompactionClaimed broker |]; Reply = ClaimJudged true }

    /// Whether the partition still has the pages and chunks that the compactor read.
    let private isUnchanged (state: ShardState) (request: ChunksToReplace) =
        match state.Partitions.TryGetValue request.New.Partition with
        | true, partition ->
            let struct (pages, chunks) =
                Partition.inRange request.New.FirstOffset request.New.LastOffset partition

            System.Linq.Enumerable.SequenceEqual(pages, request.OldPages)
            && System.Linq.Enumerable.SequenceEqual(chunks, request.OldChunks)
        | _ -> false

    let private judgeReplacements (state: ShardState) (requests: ChunksToReplace[]) namedAtMs =
        let here = { EntryNumber = 0L; TimeMs = 0L }

        let isRepeating =
            HashSet(requests |> Array.map _.New.Partition).Count < requests.Length

        // If several requests name one partition, judge each on the state after the ones before. Refuse objects that
        // may have been deleted meanwhile.
        let judge (state: ShardState, events: ShardEvent list) request =
            if namedAtMs >= state.ObjectsCollectedBeforeMs && isUnchanged state request then
                let event = ChunksReplaced request.New
                true, ((if isRepeating then evolve state event here else state), event :: events)
            else
                false, (state, events)

        let replies, (_, events) = Array.mapFold judge (state, []) requests

        { Events = events |> List.rev |> List.toArray; Reply = ReplacementsJudged replies }

    let private freePages (state: ShardState) (pages: PageToFree[]) = {
        Events =
            pages
            |> Array.filter (fun freed -> state.DeadPages.Contains freed.Page)
            |> Array.distinctBy _.Page
            |> Array.map PageFreed
        Reply = Done
    }

    let private forgetGarbage (state: ShardState) objectNames =
        match objectNames |> Array.filter state.Garbage.ContainsKey with
        | [||] -> { Events = [||]; Reply = Done }
        | objectNames -> { Events = [| GarbageForgotten objectNames |]; Reply = Done }

    /// The events that end a transaction in this shard. Partitions and groups that already know the end are left out.
    let private writeMarkers (state: ShardState) (context: DecideContext) (markers: MarkersToWrite) = [|
        for key in markers.Partitions do
            let current = partition key state

            if
                not (state.RemovedTopics.ContainsKey key.TopicId)
                && not (Partition.hasEnded markers.ProducerId markers.Number current)
            then
                MarkerAppended {
                    Partition = key
                    Offset = current.HighWatermark
                    DataObject = context.DataObject
                    Position = context.PayloadPositions.Span[0]
                    Length = markers.Marker.Length
                    TimestampMs = markers.Marker.TimestampMs
                    ProducerId = markers.ProducerId
                    ProducerEpoch = markers.Marker.ProducerEpoch
                    Number = markers.Number
                    IsCommit = markers.IsCommit
                }

        for groupId in markers.Groups do
            let known = group groupId state |> ValueOption.defaultValue Group.initial

            let transaction = Group.transactionOf markers.ProducerId known

            if
                transaction.Ended < markers.Number
                && (transaction.Offsets.IsEmpty || transaction.Number <= markers.Number)
            then
                GroupChanged(
                    groupId,
                    PendingOffsetsEnded(
                        markers.ProducerId,
                        markers.Marker.ProducerEpoch,
                        markers.Number,
                        markers.IsCommit
                    )
                )
    |]

    /// Events that the coordinator's own entry holds besides the decision: the markers of its own shard, and the
    /// completion if no other shard takes part.
    let private endInOwnShard (state: ShardState) (context: DecideContext) transactionalId shard marker event =
        let here = { EntryNumber = 0L; TimeMs = context.NowMs }

        let prepared =
            Transaction.evolve
                (transaction transactionalId state
                 |> ValueOption.defaultValue Transaction.initial)
                event
                here

        [|
            yield! writeMarkers state context (Transaction.markers shard marker prepared)

            if (Transaction.otherShards shard prepared).Length = 0 then
                TransactionChanged(transactionalId, TransactionCompleted)
        |]

    let private decideTransaction (settings: ShardSettings) (state: ShardState) id command =
        TransactionRules.decide settings.Transactions state.RemovedTopics.ContainsKey (transaction id state) command

    let private askTransaction settings (state: ShardState) (context: DecideContext) transactionalId command =
        let decision = decideTransaction settings state transactionalId command

        let events = [|
            for event in decision.Events do
                TransactionChanged(transactionalId, event)

                match event, command with
                | TransactionPrepared _, EndTransaction ending ->
                    yield! endInOwnShard state context transactionalId ending.Shard ending.Marker event
                | TransactionPrepared _, FenceTransaction fencing ->
                    yield! endInOwnShard state context transactionalId fencing.Shard fencing.Marker event
                | _ -> ()
        |]

        { Events = events; Reply = TransactionAnswered decision.Reply }

    /// Adds to a transaction and, in the same entry, does the work that needs the addition.
    let private inTransaction
        (settings: ShardSettings)
        (state: ShardState)
        (context: DecideContext)
        (transactionalId: string)
        (addition: TransactionAddition)
        (act: ShardState -> int64 -> Decision<ShardEvent, ShardReply>)
        : Decision<ShardEvent, ShardReply> =
        let here = { EntryNumber = 0L; TimeMs = context.NowMs }

        let added =
            decideTransaction settings state transactionalId (AddToTransaction addition)

        match added.Reply with
        | InTransaction number ->
            let events =
                added.Events
                |> Array.map (fun event -> TransactionChanged(transactionalId, event))

            let state = Array.fold (fun state event -> evolve state event here) state events

            let decision = act state number

            { Events = Array.append events decision.Events; Reply = decision.Reply }
        | ProducerReady _
        | NeedsProducerId
        | TransactionIsOpen
        | TransactionIsEnding
        | TransactionDecided _
        | AnotherTransaction
        | TransactionRefused _
        | TransactionDone -> { Events = [||]; Reply = TransactionAnswered added.Reply }

    let private appendInTransaction settings state context transactionalId addition (batches: BatchToAppend[]) =
        inTransaction settings state context transactionalId addition (fun state number ->
            batches
            |> Array.map (fun batch ->
                if batch.Transaction = Transaction.ThisOne then
                    { batch with Transaction = number }
                else
                    batch)
            |> appendBatches settings state context)

    /// Decides one command.
    let decide (settings: ShardSettings) (state: ShardState) (command: ShardCommand) (context: DecideContext) =
        match command with
        | AppendBatches batches -> appendBatches settings state context batches
        | AppendCopy copy -> appendCopy state context copy
        | DeleteRecords requests -> deleteRecords state requests
        | RemoveTopics topicIds ->
            let unknown = topicIds |> Array.filter (state.RemovedTopics.ContainsKey >> not)
            { Events = Array.map TopicRemoved unknown; Reply = Done }
        | ForgetExpired -> forgetExpired settings state context
        | CollectObjects beforeMs when beforeMs <= state.ObjectsCollectedBeforeMs -> { Events = [||]; Reply = Done }
        | CollectObjects beforeMs -> { Events = [| ObjectsCollected beforeMs |]; Reply = Done }
        | ClaimCompaction(broker, leaseMs) -> claim state context broker leaseMs
        | ReplaceChunks(requests, namedAtMs) -> judgeReplacements state requests namedAtMs
        | FreePages pages -> freePages state pages
        | ForgetGarbage objectNames -> forgetGarbage state objectNames
        | AskGroup(groupId, command) -> askGroup settings state context groupId command
        | MarkMembersSeen members -> markMembersSeen state members
        | AskTransaction(transactionalId, command) -> askTransaction settings state context transactionalId command
        | AppendInTransaction(transactionalId, addition, batches) ->
            appendInTransaction settings state context transactionalId addition batches
        | CommitInGroupAndTransaction(transactionalId, addition, groupId, commit) ->
            inTransaction settings state context transactionalId addition (fun state number ->
                askGroup settings state context groupId (CommitInTransaction { commit with Number = number }))
        | WriteMarkers markers -> { Events = writeMarkers state context markers; Reply = Done }
        | RaiseShardLevel level when level <= state.Level -> { Events = [||]; Reply = Done }
        | RaiseShardLevel level -> { Events = [| ShardLevelRaised level |]; Reply = Done }

    /// The oldest entry whose payload a partition refers to; `Int64.MaxValue` if there is none. Chunks are in the order
    /// of their entries, so the first one in an entry is the partition's oldest.
    let oldestEntry (state: ShardState) =
        let rec firstInline (chunks: ChunkList) index =
            if index = chunks.Count then
                System.Int64.MaxValue
            else
                match chunks[index].Source with
                | InlineEntry entryNumber -> entryNumber
                | DataObject _
                | Segment _ -> firstInline chunks (index + 1)

        let mutable oldest = System.Int64.MaxValue

        for KeyValue(_, partition) in state.Partitions do
            oldest <- min oldest (firstInline partition.Chunks 0)

        oldest
