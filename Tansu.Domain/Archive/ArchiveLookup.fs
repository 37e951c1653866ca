/// Finds the archived rows that a decision depends on.
[<RequireQualifiedAccess>]
module Tansu.Domain.ArchiveLookup

/// Whether a run may have a row, as far as the state shows.
let mayHave (key: ArchiveKey) (run: ArchiveRun) =
    match key with
    | ArchiveKey.OfProducer(_, id) -> run.Kind = ArchiveKind.Producers && id <= run.MaxProducerId
    | ArchiveKey.OfTransaction _ -> run.Kind = ArchiveKind.Transactions
    | ArchiveKey.OfGroup _ -> run.Kind = ArchiveKind.Groups

/// The rows that the commands of one entry may read or change, and that may be in the archive. A transaction can grow
/// and end in the same entry, so an addition needs the rows that its markers change.
let missing (state: ShardState) (command: ShardCommand) : ArchiveKey[] =
    let keys = ResizeArray<ArchiveKey>()

    let need key =
        if
            not (ArchiveRules.isResident state key)
            && Array.exists (mayHave key) state.Archive
        then
            keys.Add key

    // A new producer is in no run. Comparing each of its batches with each run would slow down as the archive grows.
    let maxProducerId =
        (Absent.ProducerId, state.Archive)
        ||> Array.fold (fun highest run -> max highest run.MaxProducerId)

    let needProducer key id =
        if
            id <> Absent.ProducerId
            && id <= maxProducerId
            && fst (state.Partitions.TryGetValue key)
        then
            need (ArchiveKey.OfProducer(key, id))

    let needBatches (batches: BatchToAppend[]) =
        for batch in batches do
            needProducer batch.Partition batch.ProducerId

    let needMarkers id (partitions: seq<TopicPartition>) (groups: seq<string>) =
        partitions |> Seq.iter (fun key -> needProducer key id)
        groups |> Seq.sort |> Seq.iter (ArchiveKey.OfGroup >> need)

    let needAddition id (addition: TransactionAddition) =
        need (ArchiveKey.OfTransaction id)

        needMarkers
            addition.ProducerId
            (addition.Partitions |> Array.map (fun struct (key, _) -> key))
            (addition.Groups |> Array.map (fun struct (groupId, _) -> groupId))

    match command with
    | AppendBatches batches -> needBatches batches
    | AppendInTransaction(id, addition, batches) ->
        needAddition id addition
        needBatches batches
    | CommitInGroupAndTransaction(id, addition, groupId, _) ->
        needAddition id addition
        need (ArchiveKey.OfGroup groupId)
    | AskTransaction(id, AddToTransaction addition) -> needAddition id addition
    | AskTransaction(id, _) ->
        match state.Transactions.TryGetValue id with
        | true, known -> needMarkers known.ProducerId known.Partitions.Keys known.Groups.Keys
        | _ -> need (ArchiveKey.OfTransaction id)
    | WriteMarkers markers -> needMarkers markers.ProducerId markers.Partitions markers.Groups
    | AskGroup(groupId, _) -> need (ArchiveKey.OfGroup groupId)
    | RestorePositions positions -> need (ArchiveKey.OfGroup positions.PositionsOf)
    | AppendCopy _
    | DeleteRecords _
    | RemoveTopics _
    | ForgetExpired
    | ForgetIdle _
    | CollectObjects _
    | ClaimCompaction _
    | ReplaceChunks _
    | FreePages _
    | ForgetGarbage _
    | ChangeLedger _
    | ChangeArchive _
    | ArchiveAborted _
    | MarkMembersSeen _
    | RaiseShardLevel _
    | RaiseShardEpoch _
    | Destroy _
    | RestorePartitions _ -> ()

    if keys.Count = 0 then
        [||]
    else
        Array.distinct (keys.ToArray())

/// A row of a run as it would be now if it had stayed in the state; none if it has expired or was deleted.
let unexpired (settings: ShardSettings) (nowMs: int64) (run: ArchiveRun) (row: ArchiveRow) =
    let unless isGone row =
        if isGone then ValueNone else ValueSome row

    match row with
    | ArchiveRow.OfProducer(_, _, producer) ->
        row |> unless (nowMs - producer.LastTimeMs >= settings.ProducerIdExpirationMs)
    | ArchiveRow.OfTransaction(_, transaction) ->
        row
        |> unless (TransactionRules.isExpired settings.Transactions nowMs transaction)
    | ArchiveRow.OfGroup(id, stored) ->
        let renewed =
            if run.RenewedAtMs = 0L then
                stored
            else
                // A copy has no transactional producers.
                {
                    stored with
                        EmptySinceMs = max stored.EmptySinceMs run.RenewedAtMs
                        Transactions = Group.initial.Transactions
                }

        let group =
            GroupOffsets.expired settings.Groups settings.ProducerIdExpirationMs nowMs renewed
            |> Array.fold (fun group event -> Group.evolve group event { EntryNumber = 0L; TimeMs = nowMs }) renewed

        ArchiveRow.OfGroup(id, group)
        |> unless (Group.isForgotten group && group.Transactions.IsEmpty)

/// An archived group as far as a description needs it. One offset stays, so that the group still exists.
let outline (group: Group) = {
    group with
        Offsets = Group.initial.Offsets.AddRange(Seq.truncate 1 group.Offsets)
        Transactions = Group.initial.Transactions
}

/// The group at a standby's reader, which begins with the offsets of the cluster's archived group of the same name.
let continued (archived: Group) (local: Group) = { local with Offsets = archived.Offsets.SetItems local.Offsets }
