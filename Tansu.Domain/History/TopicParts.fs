// The list of all state that hangs on a topic's id or name. Decision 0037 has the reasons.
namespace Tansu.Domain

open System
open Tansu.Domain.Schemas

/// A kind of state that hangs on a topic's id or name. A restored topic has a new id, and may have a new name. So new
/// state of this sort needs a case here, and `TopicParts.stepsOf` has to say what becomes of it.
[<RequireQualifiedAccess>]
type TopicPart =
    /// Records with their offsets, aborted transactions, and the progress of compaction.
    | Records
    /// Configurations, the number of partitions, the replication factor, and assigned replicas.
    | Configs
    /// The sequences of idempotent producers.
    | Producers
    /// Open transactions, and their pending offsets.
    | Transactions
    /// The committed offsets of classic, consumer and streams groups.
    | CommittedOffsets
    /// The start offsets, finished records and delivery counts of share groups.
    | ShareProgress
    /// The assignments of members, and the locks of share groups.
    | Assignments
    /// The table in the lake, with its dead letters.
    | Table
    /// The subjects of the schema registry that validation and the table find by the topic's name.
    | Subjects
    /// Share groups that name the topic as their dead-letter topic.
    | DeadLetterGroups
    /// ACLs, which cover names.
    | Acls
    /// The notes that the topic is deleted or is being restored.
    | Removal

/// The facts from which an undelete or a restore of a topic is planned.
[<NoComparison; NoEquality>]
type TopicReturn = {
    /// The topic as it was.
    ReturnedFrom: Topic
    /// The same topic with its new id and name.
    ReturnedAs: Topic
    /// Whether a deletion is undone. Otherwise the source may have gone on after the moment.
    UndoesDeletion: bool
    /// The end offset of each partition of the source.
    SourceEnds: int64[]
    /// The positions that groups had, under the new id.
    PastPositions: GroupPositions[]
    /// Finds a group as it is now.
    PresentGroup: Func<string, Group>
    /// The catalog that had the source.
    PastCatalog: CatalogState
    /// The catalog as it is now.
    PresentCatalog: CatalogState
    /// The schema registry as it is now.
    PresentRegistry: RegistryState
}

/// A step that a restore takes for one part of a topic.
[<RequireQualifiedAccess; NoComparison; NoEquality>]
type ReturnStep =
    /// Give the new topic a configuration that its source did not have.
    | SetConfig of name: string * value: string
    /// Give a group its positions.
    | GivePositions of positions: GroupPositions
    /// Note the topics from which the records come.
    | NoteOrigins of origins: RecordOrigin[]
    /// Go on with the source's table. The URL of its lake is empty if no commit was reported.
    | ContinueTable of lakeUrl: string
    /// Tell the operator of a difference to the source.
    | Warn of text: string

/// Decides what an undelete and a restore do with each part of a topic.
[<RequireQualifiedAccess>]
module TopicParts =
    /// The most origins that a topic keeps. The oldest of them stands for all earlier ones.
    [<Literal>]
    let MostOrigins = 8

    /// The most names in one warning.
    [<Literal>]
    let private MostNamed = 5

    /// All parts.
    let all = [
        TopicPart.Records
        TopicPart.Configs
        TopicPart.Producers
        TopicPart.Transactions
        TopicPart.CommittedOffsets
        TopicPart.ShareProgress
        TopicPart.Assignments
        TopicPart.Table
        TopicPart.Subjects
        TopicPart.DeadLetterGroups
        TopicPart.Acls
        TopicPart.Removal
    ]

    let private listed (names: string seq) =
        let first = names |> Seq.truncate MostNamed |> String.concat ", "

        match Seq.length names - MostNamed with
        | more when more > 0 -> $"{first} and {more} more"
        | _ -> first

    let private isRenamed (facts: TopicReturn) =
        facts.ReturnedAs.Name <> facts.ReturnedFrom.Name

    /// Gives each group its past positions, unless the group has changed its type since.
    let ofPositions (presentGroup: Func<string, Group>) (positions: GroupPositions[]) =
        let fitting, changed =
            positions
            |> Array.partition (fun one ->
                let group = presentGroup.Invoke one.PositionsOf
                let isShare = one.SharedPositions.Length > 0
                group.Kind.IsShare = isShare || (isShare && Group.isForgotten group))

        [
            yield! Seq.map ReturnStep.GivePositions fitting
            if changed.Length > 0 then
                let names = listed (changed |> Seq.map _.PositionsOf)
                ReturnStep.Warn $"Offsets are not restored for these groups, because their type has changed: {names}."
        ]

    let private ofGroups (facts: TopicReturn) (isShare: bool) =
        facts.PastPositions
        |> Array.filter (fun one -> (one.SharedPositions.Length > 0) = isShare)
        |> ofPositions facts.PresentGroup

    /// `ReturnedAs` has the source's configs. Under their retention, a copy would lose the records that it recovers.
    let private ofConfigs (facts: TopicReturn) = [
        if isRenamed facts && not facts.UndoesDeletion then
            for name in [ "retention.ms"; "retention.bytes" ] do
                ReturnStep.SetConfig(name, "-1")
    ]

    let private ofTable (facts: TopicReturn) =
        let source, name = facts.ReturnedFrom, facts.ReturnedAs.Name
        let hasTable = LakeRules.hasTable source

        // Rows with newer values of the same keys must give way, so the table gets all records again.
        let isRewound =
            hasTable
            && not (facts.UndoesDeletion || isRenamed facts)
            && (LakeRules.configOf (Catalog.configsOf facts.PastCatalog source)).LakeUpserts

        let origins =
            Array.append (LakeRules.originsOf facts.PastCatalog source.Id) [|
                { OriginId = source.Id; OriginName = source.Name; OriginEnds = facts.SourceEnds }
            |]
            |> Array.map (fun one -> if isRewound then { one with OriginEnds = [||] } else one)

        [
            ReturnStep.NoteOrigins origins[max 0 (origins.Length - MostOrigins) ..]

            if hasTable && isRenamed facts then
                ReturnStep.Warn
                    $"The records are also written to a table named {name}. The table of {source.Name} is unchanged."
            elif hasTable then
                ReturnStep.ContinueTable (LakeRules.reportOf facts.PastCatalog source).TableLake

                if not facts.UndoesDeletion then
                    let kept = if isRewound then "keys" else "rows"

                    ReturnStep.Warn
                        $"The table keeps the {kept} written after the recovery point. For a table without them, first move its folder elsewhere."
        ]

    let private ofSubjects (facts: TopicReturn) = [
        let source, made = facts.ReturnedFrom, facts.ReturnedAs

        let exists subject =
            (Registry.versions subject false facts.PresentRegistry).Length > 0

        let rulesOf (topic: Topic) =
            SchemaRules.ofTopic topic.Name topic.Configs

        for before, after in Array.zip (rulesOf source) (rulesOf made) do
            let part = if before.IsAboutKeys then "key" else "value"
            let was, is = before.RuleSubject, after.RuleSubject

            if was = is then
                if not (after.AppendsTypeName || exists is) then
                    ReturnStep.Warn
                        $"The subject {is} no longer exists. The topic rejects every {part} until you register it."
            elif after.AppendsTypeName then
                ReturnStep.Warn $"Each new {part} needs a subject that begins with {is} instead of {was}."
            elif exists is then
                ReturnStep.Warn $"Each new {part} is validated against the subject {is} instead of {was}."
            else
                ReturnStep.SetConfig($"tansu.{part}.schema.subject", was)
    ]

    let private ofDeadLetterGroups (facts: TopicReturn) =
        let name = facts.ReturnedFrom.Name

        let groups = [
            for KeyValue(groupId, configs) in facts.PresentCatalog.GroupConfigs do
                if configs.TryFind "errors.deadletterqueue.topic.name" = Some name then
                    groupId
        ]

        [
            if isRenamed facts && not groups.IsEmpty then
                ReturnStep.Warn
                    $"These share groups still send their dead letters to {name} (errors.deadletterqueue.topic.name): {listed groups}."
        ]

    let private ofAcls (facts: TopicReturn) =
        let covering (catalog: CatalogState) (name: string) =
            set [
                for acl in Security.acls catalog.Security do
                    if acl.Resource.Type = ResourceType.Topic && Acl.covers name acl.Resource then
                        acl.Entry
            ]

        let source, name = facts.ReturnedFrom, facts.ReturnedAs.Name

        let ofSource, ofNew =
            covering facts.PresentCatalog source.Name, covering facts.PresentCatalog name

        let principals (entries: Set<AclEntry>) = listed (entries |> Set.map _.Principal)

        // ACLs are often deleted together with their topic.
        let lost =
            if facts.PresentCatalog.TopicsById.ContainsKey source.Id then
                Set.empty
            else
                covering facts.PastCatalog source.Name - ofNew

        [
            if ofSource <> ofNew then
                let others = principals ((ofSource - ofNew) + (ofNew - ofSource))

                ReturnStep.Warn
                    $"The ACLs of {name} differ from those of {source.Name} for {others}. Compare them with `tansu acl list --topic`."
            elif not lost.IsEmpty then
                ReturnStep.Warn
                    $"The name {name} lacks ACLs that the topic had, for {principals lost}. `tansu audit acl` shows their deletion."
        ]

    /// The steps for one part.
    let stepsOf (facts: TopicReturn) (part: TopicPart) : ReturnStep list =
        match part with
        // `RestorePartitions` gives them to the shards.
        | TopicPart.Records -> []
        | TopicPart.Configs -> ofConfigs facts
        // A partition takes any first sequence. Old sequences could make a new batch look like a retry.
        | TopicPart.Producers -> []
        // `Restoration.endTransactions` ends them before the records and the positions are read.
        | TopicPart.Transactions -> []
        | TopicPart.CommittedOffsets -> ofGroups facts false
        | TopicPart.ShareProgress -> ofGroups facts true
        // Members subscribe to names, and get the new id with a heartbeat. `GroupPause` discards wrong positions.
        | TopicPart.Assignments -> []
        | TopicPart.Table -> ofTable facts
        | TopicPart.Subjects -> ofSubjects facts
        | TopicPart.DeadLetterGroups -> ofDeadLetterGroups facts
        | TopicPart.Acls -> ofAcls facts
        // Shards go on refusing the old id, and `RestoreFinished` ends the other notes.
        | TopicPart.Removal -> []

    /// The steps for all parts.
    let steps (facts: TopicReturn) =
        all |> List.collect (stepsOf facts) |> Array.ofList

    /// The new topic, with the configurations that the steps set.
    let topicAfter (steps: ReturnStep[]) (topic: Topic) =
        (topic, steps)
        ||> Array.fold (fun topic step ->
            match step with
            | ReturnStep.SetConfig(name, value) -> { topic with Configs = topic.Configs.Add(name, value) }
            | ReturnStep.GivePositions _
            | ReturnStep.NoteOrigins _
            | ReturnStep.ContinueTable _
            | ReturnStep.Warn _ -> topic)
