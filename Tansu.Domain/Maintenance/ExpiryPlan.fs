/// Plans retention, and foresees it so that merging does not rewrite records that are about to be deleted.
[<RequireQualifiedAccess>]
module Tansu.Domain.ExpiryPlan

/// The log start offset after `retention.ms` and `retention.bytes` are applied, never below the present one.
/// The state knows only whole pages and chunks, so a compactor has to look inside the first one that stays.
let retentionOffset (cleanup: Cleanup) (nowMs: int64) (partition: Partition) =
    if not cleanup.Deletes then
        partition.LogStartOffset
    else
        let mutable target = partition.LogStartOffset
        let mutable bytes = Partition.sizeBytes partition
        let mutable goesOn = true

        let judge lastOffset maxTimestampMs length =
            // Chunks without a timestamp are deleted together with the next chunk that has one.
            let isTimeless = maxTimestampMs < 0L

            let isOld =
                cleanup.RetentionMs >= 0L
                && not isTimeless
                && maxTimestampMs < nowMs - cleanup.RetentionMs

            let isTooMuch =
                cleanup.RetentionBytes >= 0L && bytes - length >= cleanup.RetentionBytes

            if isOld || isTooMuch then
                target <- max target (lastOffset + 1L)
            elif not isTimeless then
                goesOn <- false

            bytes <- bytes - length

        let mutable page = 0

        while goesOn && page < partition.Pages.Count do
            let found = partition.Pages[page]
            judge found.LastOffset found.MaxTimestampMs found.RecordBytes
            page <- page + 1

        let mutable chunk = 0

        while goesOn && chunk < partition.Chunks.Count do
            let found = partition.Chunks[chunk]
            judge found.LastOffset found.MaxTimestampMs (int64 found.Length)
            chunk <- chunk + 1

        target

/// The records that retention has to delete now.
let expired (cleanup: TopicId -> Cleanup voption) (nowMs: int64) (state: ShardState) = [|
    for KeyValue(key, partition) in state.Partitions do
        match cleanup key.TopicId with
        | ValueSome cleanup ->
            let target =
                retentionOffset cleanup nowMs partition |> Cleanup.limit (ValueSome cleanup) key

            if target > partition.LogStartOffset then
                { Partition = key; BeforeOffset = target }
        | ValueNone -> ()
|]

/// Whether `retention.bytes` has replaced all records of a partition within this time, and so will do that again.
let private turnsOver (cleanup: Cleanup) (nowMs: int64) (withinMs: int64) (partition: Partition) =
    cleanup.RetentionBytes >= 0L
    && partition.LogStartOffset > 0L
    && partition.Pages.Count = 0
    && partition.Chunks.Count > 0
    && partition.Chunks[0].MaxTimestampMs <= nowMs
    && partition.Chunks[0].MaxTimestampMs > nowMs - withinMs
    && Partition.sizeBytes partition >= cleanup.RetentionBytes

/// The state without the chunks that retention will delete within this time, for plans alone. Compacted topics keep
/// their chunks, because compaction by key does not read entries.
let withoutExpiring (cleanup: TopicId -> Cleanup voption) (nowMs: int64) (withinMs: int64) (state: ShardState) =
    let mutable partitions = state.Partitions

    for KeyValue(key, partition) in state.Partitions do
        match cleanup key.TopicId with
        | ValueSome cleanup when cleanup.Deletes && not cleanup.Compacts ->
            let endOffset =
                if turnsOver cleanup nowMs withinMs partition then
                    partition.HighWatermark
                else
                    retentionOffset cleanup (nowMs + withinMs) partition

            let expiring =
                partition.Chunks.IndexOf(Cleanup.limit (ValueSome cleanup) key endOffset)

            if expiring > 0 then
                let rest = { partition with Chunks = partition.Chunks.RemoveRange(0, expiring) }
                partitions <- partitions.SetItem(key, rest)
        | _ -> ()

    { state with Partitions = partitions }
