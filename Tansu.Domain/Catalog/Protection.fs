/// Finds the changes of settings that keep more, and so void all earlier plans to destroy. Decision 0035 has the
/// reasons.
[<RequireQualifiedAccess>]
module Tansu.Domain.Protection

/// Compares limits for which a negative number means none.
let private isWider (before: int64) (after: int64) =
    before >= 0L && (after < 0L || after > before)

let private waitsForMore (before: int64[] voption) (after: int64[] voption) =
    match before, after with
    | _, ValueNone -> false
    | ValueNone, ValueSome _ -> true
    | ValueSome before, ValueSome after ->
        Seq.indexed before
        |> Seq.exists (fun (partition, offset) -> defaultArg (Array.tryItem partition after) 0L < offset)

let private keepsMore (before: Cleanup) (after: Cleanup) =
    (before.Deletes && not after.Deletes)
    || (before.Compacts && not after.Compacts)
    || isWider before.RetentionMs after.RetentionMs
    || isWider before.RetentionBytes after.RetentionBytes
    || after.DeleteRetentionMs > before.DeleteRetentionMs
    || after.SegmentMs > before.SegmentMs
    || after.SegmentBytes > before.SegmentBytes
    || after.MinCompactionLagMs > before.MinCompactionLagMs
    || after.MaxCompactionLagMs > before.MaxCompactionLagMs
    || after.MinCleanableDirtyRatio > before.MinCleanableDirtyRatio
    || waitsForMore before.KeptFrom after.KeptFrom

/// Whether a topic's present rules allow all that a plan may destroy by earlier ones. A deleted topic has no rules.
let allows (planned: Cleanup) (present: Cleanup voption) =
    present |> ValueOption.exists (keepsMore planned >> not)

let private configsKeepMore (before: Map<string, string>) (after: Map<string, string>) =
    let oldTable, table = LakeRules.configOf before, LakeRules.configOf after

    keepsMore (Cleanup.ofConfigs before) (Cleanup.ofConfigs after)
    || (table.LakeFormat <> "none" && table.LakeFormat <> oldTable.LakeFormat)
    || table.LakeWaitMs > oldTable.LakeWaitMs

let private protects (state: CatalogState) (event: CatalogEvent) =
    match event with
    | TopicConfigsChanged(topicId, configs) ->
        let inForce own =
            Map.foldBack Map.add own state.DefaultConfigs

        configsKeepMore (inForce state.TopicsById[topicId].Configs) (inForce configs)
    | OwnerConfigsChanged(AllBrokers, configs) -> configsKeepMore state.DefaultConfigs configs
    // Each broker has its own default, so that may be longer or shorter than any length but 0.
    | HistoryChanged(HistorySet keptMs) ->
        defaultValueArg keptMs System.Int64.MaxValue > defaultValueArg state.History.KeptMs 0L
    | _ -> false

/// Adds a new retention epoch to a decision that keeps more. The epoch is at least the time, so that it also passes the
/// epochs of the shards after a catalog has lost its last entries.
let withEpoch (state: CatalogState) (nowMs: int64) (decision: Decision<CatalogEvent, CatalogReply>) =
    if Array.exists (protects state) decision.Events then
        let raised = RetentionEpochRaised(max nowMs (state.RetentionEpoch + 1L))
        { decision with Events = Array.append decision.Events [| raised |] }
    else
        decision

/// Whether the reply to a command waits until all shards have the catalog's retention epoch. The command need not have
/// raised the epoch itself: it may repeat one whose broker died halfway.
let rec awaitsShards (command: CatalogCommand) =
    match command with
    | Audited(_, command) -> awaitsShards command
    | AlterTopicConfigs(_, validateOnly)
    | AlterOwnerConfigs({ Owner = AllBrokers }, validateOnly) -> not validateOnly
    | SetHistory _ -> true
    | _ -> false
