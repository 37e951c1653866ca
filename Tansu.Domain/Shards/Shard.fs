namespace Tansu.Domain

open System.Collections.Generic
open System.Collections.Immutable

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
        Ledger = Ledger.empty
        Compactor = ValueNone
        Transactions = ImmutableDictionary<string, Transaction>.Empty
        Level = FormatLevel.Highest
        RetentionEpoch = 0L
        Archive = [||]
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

    /// Keeps `SetItem` from comparing two groups, with all members and their partitions.
    let private byReference = HashIdentity.Reference<Group>

    let private updateGroup groupId event context (state: ShardState) =
        let before = group groupId state |> ValueOption.defaultValue Group.initial
        let after = Group.evolve before event context

        {
            state with
                Groups =
                    match event with
                    | GroupDeleted when after.Transactions.IsEmpty && not (ArchiveRules.isTombstone after state) ->
                        state.Groups.Remove groupId
                    | _ -> state.Groups.WithComparers(state.Groups.KeyComparer, byReference).SetItem(groupId, after)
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
        | name, more -> ShardObjects.countReference context.TimeMs state name more

    let private append context (batch: BatchAppended) state =
        let batch = { batch with DataObject = ShardObjects.sharedNameOrNull batch.DataObject state }
        let before = partition batch.Partition state
        withMoreChunks context batch.Partition batch.DataObject before (Partition.append context batch before) state

    let private mark context (marker: TransactionMarker) state =
        let marker = { marker with DataObject = ShardObjects.sharedNameOrNull marker.DataObject state }
        let before = partition marker.Partition state
        withMoreChunks context marker.Partition marker.DataObject before (Partition.mark context marker before) state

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
        ||> Array.fold (fun state (KeyValue(_, partition)) ->
            ShardObjects.drop context partition.Pages partition.Chunks state
            |> ShardObjects.countAbortedPages context partition Partition.empty)

    let private restored (bounds: PartitionBounds) = {
        Partition.empty with
            LogStartOffset = bounds.FirstKeptOffset
            HighWatermark = bounds.EndOfRecords
            AbortedTransactions = ImmutableList.CreateRange bounds.AbortedBefore
    }

    /// Applies one event.
    let evolve (state: ShardState) (event: ShardEvent) (context: EntryContext) =
        match event with
        | BatchAppended batch -> append context batch state
        | LogStartOffsetAdvanced(key, logStartOffset) -> ShardObjects.advanceLogStart context key logStartOffset state
        | TopicRemoved topicId -> removeTopics context (HashSet [| topicId |]) state
        | ChunksReplaced replaced -> ShardObjects.replaceChunks context replaced state
        | PageFreed freed -> ShardObjects.freePage context freed state
        | GarbageForgotten objectNames -> { state with Garbage = state.Garbage.RemoveRange objectNames }
        | LedgerChanged change -> ShardObjects.changeLedger context change state
        | ArchiveChanged change -> ArchiveRules.apply context change state
        | Recalled row -> ArchiveRules.recall row state
        | AbortedArchived move -> ArchiveRules.applyMove context move state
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
        | ShardEpochRaised epoch -> { state with RetentionEpoch = epoch }
        | PartitionRestored bounds -> update bounds.BoundsOf (fun _ -> restored bounds) state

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
                    let position = context.PayloadPositions.Span[index]

                    let timed =
                        if batch.MaxTimestampMs = AppendTime.Unassigned then
                            { batch with MaxTimestampMs = AppendTime.assign context position current }
                        else
                            batch

                    let accepted = appended context position baseOffset timed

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

    /// The events that forget all that has expired by this time, except the clients in their grace.
    let expiries (settings: ShardSettings) (grace: ClientGrace) (nowMs: int64) (state: ShardState) =
        let expired =
            GroupOffsets.expiredExcept grace.SparesOffset settings.Groups settings.ProducerIdExpirationMs nowMs

        // Sort by name, because the order of a dictionary differs between processes.
        let groups =
            Array.sortBy fst [|
                for KeyValue(groupId, group) in state.Groups do
                    match expired group with
                    | [||] -> ()
                    | _ when ArchiveRules.isTombstone group state -> ()
                    | events -> groupId, events
            |]

        let transactionalIds =
            Array.sort [|
                for KeyValue(transactionalId, transaction) in state.Transactions do
                    if
                        TransactionRules.isExpired settings.Transactions nowMs transaction
                        && not (grace.SparesTransaction transaction.LastUpdateMs)
                        && not (ArchiveRules.mayOverride ArchiveKind.Transactions transaction.LastUpdateMs state)
                    then
                        transactionalId
            |]

        [|
            for KeyValue(key, partition) in state.Partitions do
                let mayGo id =
                    not (ArchiveRules.mayOverride ArchiveKind.Producers partition.Producers[id].LastTimeMs state)

                match
                    Partition.expiredProducers nowMs settings.ProducerIdExpirationMs partition
                    |> Array.filter mayGo
                with
                | [||] -> ()
                | producerIds -> ProducersExpired(key, producerIds)

            for KeyValue(topicId, removedAtMs) in state.RemovedTopics do
                if nowMs - removedAtMs >= RemovedTopicMarkMs then
                    RemovedTopicForgotten topicId

            for groupId, events in groups do
                for event in events do
                    GroupChanged(groupId, event)

            for transactionalId in transactionalIds do
                TransactionChanged(transactionalId, TransactionalIdExpired)
        |]

    let private askGroup (settings: ShardSettings) (state: ShardState) (context: DecideContext) groupId command =
        let known: GroupContext = {
            Settings = settings.Groups
            NowMs = context.NowMs
            IsDeleted = state.RemovedTopics.ContainsKey
        }

        let decision = GroupRules.decide known (group groupId state) command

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

    /// The events that end a transaction in this shard. Partitions and groups that already know the end are left out.
    let private writeMarkers (state: ShardState) (context: DecideContext) (markers: MarkersToWrite) = [|
        for key in markers.Partitions do
            let current = partition key state

            if
                not (state.RemovedTopics.ContainsKey key.TopicId)
                && not (Partition.hasEnded markers.ProducerId markers.Marker.ProducerEpoch markers.Number current)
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
                && (transaction.Offsets.IsEmpty
                    || (transaction.Number <= markers.Number
                        && transaction.Epoch <= markers.Marker.ProducerEpoch))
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
    let rec decide (settings: ShardSettings) (state: ShardState) (command: ShardCommand) (context: DecideContext) =
        match command with
        | AppendBatches batches -> appendBatches settings state context batches
        | AppendCopy copy -> appendCopy state context copy
        | DeleteRecords requests -> deleteRecords state requests
        | RemoveTopics topicIds ->
            let unknown = topicIds |> Array.filter (state.RemovedTopics.ContainsKey >> not)
            { Events = Array.map TopicRemoved unknown; Reply = Done }
        | ForgetExpired -> decide settings state (ForgetIdle(context.NowMs, ClientGrace.None)) context
        | ForgetIdle(asOfMs, grace) -> {
            Events = expiries settings grace (min asOfMs context.NowMs) state
            Reply = Done
          }
        | CollectObjects beforeMs when beforeMs <= state.ObjectsCollectedBeforeMs -> { Events = [||]; Reply = Done }
        | CollectObjects beforeMs -> { Events = [| ObjectsCollected beforeMs |]; Reply = Done }
        | ClaimCompaction(broker, leaseMs) -> claim state context broker leaseMs
        | ReplaceChunks(requests, namedAtMs) -> ShardObjects.judgeReplacements state requests namedAtMs
        | FreePages pages -> ShardObjects.freePages state pages
        | ForgetGarbage objectNames -> ShardObjects.forgetGarbage state objectNames
        | ChangeLedger(change, namedAtMs) -> ShardObjects.judgeLedgerChange state change namedAtMs
        | ChangeArchive(proposal, namedAtMs) -> ArchiveRules.judge state proposal namedAtMs
        | ArchiveAborted(moves, namedAtMs) -> ArchiveRules.judgeMoves state moves namedAtMs
        | AskGroup(groupId, command) -> askGroup settings state context groupId command
        | MarkMembersSeen members -> markMembersSeen state members
        | AskTransaction(transactionalId, command) -> askTransaction settings state context transactionalId command
        | AppendInTransaction(transactionalId, addition, batches) ->
            appendInTransaction settings state context transactionalId addition batches
        | CommitInGroupAndTransaction(transactionalId, addition, groupId, commit) ->
            inTransaction settings state context transactionalId addition (fun state number ->
                askGroup settings state context groupId (CommitInTransaction { commit with Number = number }))
        | WriteMarkers markers -> { Events = writeMarkers state context markers; Reply = Done }
        | RaiseShardEpoch epoch when epoch > state.RetentionEpoch -> {
            Events = [| ShardEpochRaised epoch |]
            Reply = Done
          }
        | RaiseShardEpoch _
        | RaiseShardLevel _ -> { Events = [||]; Reply = Done }
        | Destroy(epoch, _, _) when epoch < state.RetentionEpoch -> { Events = [||]; Reply = PlanOutdated }
        | Destroy(_, _, command) -> decide settings state command context
        | RestorePartitions(bounds, contents, momentMs) -> ShardRestores.partitions state bounds contents momentMs
        | RestorePositions positions -> ShardRestores.positions state positions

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
