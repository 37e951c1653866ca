/// Turns the states of a past moment into those of a new topic or a new cluster. No client of that moment is there
/// any more, so its transactions end and its groups have no members.
[<RequireQualifiedAccess>]
module Tansu.Domain.Restoration

open System
open System.Collections.Generic
open System.Collections.Immutable
open Tansu.Domain.Schemas

let private filtered (isKept: 'Key -> bool) (all: ImmutableDictionary<'Key, 'Value>) =
    all.RemoveRange(Seq.filter (isKept >> not) all.Keys)

let private mapGroups (change: Group -> Group) (state: ShardState) =
    let changed =
        state.Groups |> Seq.map (fun item -> KeyValuePair(item.Key, change item.Value))

    // A group without offsets still overrides its archived version.
    let keepsAll = ArchiveRules.has ArchiveKind.Groups state

    Shard.initial.Groups.AddRange(
        changed
        |> Seq.filter (fun item -> keepsAll || not (Group.isForgotten item.Value))
    )

/// Drops all that the restore of one topic does not need, so that the states of all shards fit into memory.
let only (topicId: TopicId) (state: ShardState) =
    let ofTopic offsets =
        filtered (fun (key: TopicPartition) -> key.TopicId = topicId) offsets

    let ofGroup (group: Group) = {
        Group.initial with
            Kind =
                match (ShareState.ofGroup group).Progress.TryFind topicId.Value with
                | Some progress -> Share { ShareState.initial with Progress = Map [ topicId.Value, progress ] }
                | None -> Group.initial.Kind
            ProtocolType = group.ProtocolType
            Offsets = ofTopic group.Offsets
            Transactions =
                group.Transactions.SetItems [
                    for KeyValue(id, one) in group.Transactions ->
                        KeyValuePair(id, { one with Offsets = ofTopic one.Offsets })
                ]
    }

    {
        Shard.initial with
            Partitions =
                (PartitionTable.Empty, state.Partitions |> Seq.filter (fun item -> item.Key.TopicId = topicId))
                ||> Seq.fold (fun table item -> table.SetItem(item.Key, item.Value))
            Groups = mapGroups ofGroup state
            Transactions = state.Transactions
            Archive = state.Archive
    }

/// Removes all groups from a past state, including the archived ones.
let withoutGroups (state: ShardState) = {
    state with
        Groups = Shard.initial.Groups
        Archive = state.Archive |> Array.filter (fun run -> run.Kind <> ArchiveKind.Groups)
}

/// Ends all open transactions: a decided one as it was decided, and any other with an abort. `store` gets a producer's
/// id and epoch, and whether it commits. It returns the object, the position and the length of such a marker.
let endTransactions
    (ends: TransactionEnds)
    (store: Func<int64, int16, bool, struct (string * int * int)>)
    (timeMs: int64)
    (state: ShardState)
    =
    let context = { EntryNumber = 0L; TimeMs = timeMs }

    let mark (key: TopicPartition) (state: ShardState) (KeyValue(producerId, one: OpenTransaction)) =
        let partition, isCommit =
            Shard.partition key state, Cut.commits ends producerId one.Number

        let epoch = partition.Producers[producerId].Epoch
        let struct (name, position, length) = store.Invoke(producerId, epoch, isCommit)

        let marker: TransactionMarker = {
            Partition = key
            Offset = partition.HighWatermark
            DataObject = name
            Position = position
            Length = length
            TimestampMs = timeMs
            ProducerId = producerId
            ProducerEpoch = epoch
            Number = one.Number
            IsCommit = isCommit
        }

        Shard.evolve state (MarkerAppended marker) context

    let marked =
        (state, state.Partitions)
        ||> Seq.fold (fun state item -> Seq.fold (mark item.Key) state item.Value.OpenTransactions)

    let offsetEnds = [
        for KeyValue(groupId, group) in state.Groups do
            for KeyValue(producerId, one) in group.Transactions do
                if not one.Offsets.IsEmpty then
                    let isCommit = Cut.commits ends producerId one.Number
                    GroupChanged(groupId, PendingOffsetsEnded(producerId, one.Epoch, one.Number, isCommit))
    ]

    List.fold (fun state event -> Shard.evolve state event context) marked offsetEnds

/// Moves a group's positions back to the ends of their partitions, where they lie beyond.
let private withinEnds (endOf: TopicPartition -> int64) (group: Group) =
    let progressOf topicId number (one: SharePartition) =
        let last = endOf { TopicId = TopicId topicId; Partition = number }

        {
            SharePartition.startingAt (min last one.ShareStartOffset) with
                Settled = ShareRange.between 0L last one.Settled
        }

    {
        group with
            Kind =
                match group.Kind with
                | Share share -> Share { share with Progress = Map.map (progressOf >> Map.map) share.Progress }
                | Classic _
                | Consumers _
                | Streams _ -> group.Kind
            Offsets =
                group.Offsets.SetItems [
                    for KeyValue(key, committed) in group.Offsets do
                        if committed.Offset > endOf key then
                            KeyValuePair(key, { committed with Offset = endOf key })
                ]
    }

/// The positions of all groups in a restored topic. The states are those of `only`, with their transactions ended.
let positions (topic: Topic) (states: ShardState[]) : GroupPositions[] =
    let endOf = Rollback.endOffsets states
    let keyOf number : TopicPartition = { TopicId = topic.Id; Partition = number }

    let ofGroup groupId (group: Group) = {
        PositionsOf = groupId
        CommittedPositions = [|
            for KeyValue(key, one) in group.Offsets do
                if topic.Has key.Partition then
                    {
                        Partition = keyOf key.Partition
                        Offset = one.Offset
                        LeaderEpoch = one.LeaderEpoch
                        Metadata = one.Metadata
                    }
        |]
        SharedPositions = [|
            for partitions in (ShareState.ofGroup group).Progress.Values do
                for KeyValue(number, one) in partitions do
                    if topic.Has number then
                        { OffsetOf = keyOf number; StartsAt = one.ShareStartOffset }
        |]
        SettledPositions = [|
            for partitions in (ShareState.ofGroup group).Progress.Values do
                for KeyValue(number, one) in partitions do
                    if topic.Has number && not one.Settled.IsEmpty then
                        keyOf number, one.Settled
        |]
    }

    states
    |> Seq.collect _.Groups
    |> Seq.map (fun item -> ofGroup item.Key (withinEnds endOf item.Value))
    |> Seq.filter (fun one -> one.CommittedPositions.Length + one.SharedPositions.Length > 0)
    |> Seq.sortBy _.PositionsOf
    |> Seq.toArray

/// Like `positions`, for archived groups instead of those in the states.
let positionsOf (source: TopicId) (groups: seq<KeyValuePair<string, Group>>) (topic: Topic) (states: ShardState[]) =
    positions topic [|
        only source { Shard.initial with Groups = Shard.initial.Groups.AddRange groups }

        for state in states do
            { state with Groups = Shard.initial.Groups }
    |]

/// The same topic with another id and name. It keeps its shards, since only those can refer to its objects.
let renamed (id: TopicId) (name: string) (topic: Topic) = { topic with Id = id; Name = name }

/// Whether a topic has taken over the name of a deleted one. A restored topic keeps its time of creation, so repeating
/// an undelete does not bring back the topic that it has replaced.
let isRecreation (source: Topic) (present: Topic) =
    present.Name = source.Name
    && present.Id <> source.Id
    && present.CreatedAtMs >= source.CreatedAtMs

/// Whether a topic has ever had a record, even one that has been deleted since.
let wasWritten (topicId: TopicId) (shards: seq<ShardState>) =
    shards
    |> Seq.collect _.Partitions
    |> Seq.exists (fun item -> item.Key.TopicId = topicId && item.Value.HighWatermark > 0L)

/// The state of a shard without the topics that the catalog does not have: deleted ones, and unfinished restores.
let withoutUnknown (catalog: CatalogState) (timeMs: int64) (state: ShardState) =
    let unknown =
        state.Groups.Values
        |> Seq.collect _.Offsets.Keys
        |> Seq.append (state.Partitions |> Seq.map _.Key)
        |> Seq.map _.TopicId
        |> Seq.append catalog.TopicsBeingRemoved.Keys
        |> Seq.filter (catalog.TopicsById.ContainsKey >> not)

    Shard.removeTopics { EntryNumber = 0L; TimeMs = timeMs } (HashSet unknown) state

/// The shards of a copy. Their transactions must have ended. Other producers stay known: a retry is then no duplicate,
/// and a producer whose later records the copy lacks gets an error.
let shardsOfCopy (momentMs: int64) (nowMs: int64) (states: ShardState[]) =
    let endOf = Rollback.endOffsets states

    let emptied (group: Group) =
        let removal = MembersRemoved(Seq.toArray group.Members.Keys)
        let left = Group.evolve group removal { EntryNumber = 0L; TimeMs = nowMs }

        withinEnds endOf {
            left with
                Kind =
                    if Group.isClassic left then
                        Group.initial.Kind
                    else
                        left.Kind
                EmptySinceMs = nowMs
                Transactions = Group.initial.Transactions
        }

    let forgetProducers (table: PartitionTable) (KeyValue(key, partition: Partition)) =
        let isIdempotent producerId =
            partition.Producers[producerId].EndedTransaction = 0L

        table.SetItem(key, { partition with Producers = filtered isIdempotent partition.Producers })

    states
    |> Array.map (ArchiveRules.ofCopy nowMs)
    |> Array.map (fun state -> {
        state with
            Partitions = Seq.fold forgetProducers state.Partitions state.Partitions
            Groups = mapGroups emptied state
            Transactions = Shard.initial.Transactions
            Compactor = ValueNone
            // The copy has the objects of no earlier moment.
            ObjectsCollectedBeforeMs = momentMs
            // The cut may lack the catalog's entry with the shard's epoch.
            RetentionEpoch = 0L
            Level = FormatLevel.Highest
    })

/// Whether the source has been closed since a moment, or has got its first ACLs.
let isSecuredSince (latest: SecurityState) (past: SecurityState) =
    (Security.isClosed latest && not (Security.isClosed past))
    || (past.Acls.IsEmpty && not latest.Acls.IsEmpty)

/// The users and ACLs of a copy: those of the moment, unless the source was secured only later.
let securityOfCopy (latest: SecurityState) (past: SecurityState) =
    let chosen =
        if isSecuredSince latest past then
            { latest with Users = (if latest.Users.IsEmpty then past else latest).Users; Quotas = past.Quotas }
        else
            past

    {
        chosen with
            // With its source's secret, a reader of the copy could make logins for the source's console.
            DecoySecret = [||]
            IsClosed =
                if Security.isClosed latest || Security.isClosed past then
                    ValueSome true
                else
                    // Otherwise the inherited secret would close the copy of a reopened cluster.
                    latest.IsClosed
    }

/// Gives a copy its secret. Half comes from the source, so that password fingerprints stay valid. The other half comes
/// from a new random secret, so that neither cluster can sign logins for the other.
let withSecretOfCopy (random: byte[]) (source: CatalogState) (copy: CatalogState) =
    match Security.inheritedSecret source.Security with
    | [||] -> copy
    | inherited ->
        let secret = Array.append inherited random[inherited.Length ..]
        { copy with Security = { copy.Security with DecoySecret = secret } }

/// The catalog of a copy, from those of the moment and of now, and from the copy's shards. The record has the time of
/// the copy. A fork has no tables: they belong to its parent.
let catalogOfCopy
    settings
    (isFork: bool)
    (record: AuditRecord)
    (random: int)
    (latest: CatalogState)
    (past: CatalogState)
    (shards: ShardState[])
    =
    let events = [
        for topic in past.TopicsById.Values do
            if isFork && LakeRules.hasTable topic then
                TopicConfigsChanged(topic.Id, topic.Configs.Remove "tansu.lake")

        EpochStarted {
            StartedEpoch = RememberedIds.epochOfCopy record.ChangedAtMs latest.EpochStarts
            IsPromotion = false
            IsRollback = false
            EndsAtStart = Rollback.endsByTopic past shards
        }

        // The current users and ACLs come with their records, or a start would bring back the revoked ones.
        if isSecuredSince latest.Security past.Security then
            for later in Array.except (Audit.all past.Trail) (Audit.all latest.Trail) do
                if CatalogAudit.isOfUser later.Change || CatalogAudit.isOfAllowAcl later.Change then
                    ChangeRecorded later

        ChangeRecorded record
    ]

    {
        List.fold (Catalog.evolve settings) past events with
            TopicsBeingRemoved = Catalog.initial.TopicsBeingRemoved
            NextProducerId = RememberedIds.producerIdOfCopy record.ChangedAtMs random latest.NextProducerId
            Nodes = Map.empty
            Listeners = Map.empty
            RetentionEpoch = 0L
            BrokerConfigs = Map.empty
            DataStore = ValueNone
            StoreTimeline = 0L
            Lake = { LakeRules.initial with RecordOrigins = past.Lake.RecordOrigins }
            Security = securityOfCopy latest.Security past.Security
            History = { HistoryRules.initial with KeptMs = past.History.KeptMs }
            Level = FormatLevel.Highest
    }

/// Finds a topic that a backup has, and that was created after the last entry of its source's catalog.
let topicAheadOfSource (sourceTimeMs: int64) (backup: CatalogState) : string | null =
    match Seq.tryFind (fun (topic: Topic) -> topic.CreatedAtMs > sourceTimeMs) backup.TopicsById.Values with
    | Some topic -> $"the topic {topic.Name}"
    | None -> null

/// Finds offsets that a shard of a backup has, and its source has not reached. A backup has a marker of its own for
/// each transaction that was open.
let offsetsAheadOfSource (catalog: CatalogState) (source: ShardState) (backup: ShardState) : string | null =
    let ahead (KeyValue(key: TopicPartition, kept: Partition)) =
        let partition = Shard.partition key source

        match catalog.TopicsById.TryGetValue key.TopicId with
        | true, topic when
            kept.HighWatermark > partition.HighWatermark + int64 partition.OpenTransactions.Count
            && not (source.RemovedTopics.ContainsKey key.TopicId)
            ->
            Some $"the offsets {partition.HighWatermark} to {kept.HighWatermark - 1L} of {topic.Name}-{key.Partition}"
        | _ -> None

    Seq.tryPick ahead backup.Partitions |> Option.toObj

/// The registry of a copy, whose log has the text of each schema in the given entry.
let registryOfCopy (entries: IReadOnlyDictionary<Guid, int64>) (past: RegistryState) = {
    past with
        Schemas =
            past.Schemas.SetItems [
                for KeyValue(guid, schema) in past.Schemas -> KeyValuePair(guid, { schema with Entry = entries[guid] })
            ]
        Subjects = past.Subjects |> Map.map (fun _ subject -> { subject with ChangedAtEntry = 0L })
}
