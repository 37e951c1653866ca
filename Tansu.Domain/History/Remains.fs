namespace Tansu.Domain

open System

/// A place that may have deleted records, and that an erasure does not reach.
type Remain = {
    /// `table`, `topic`, `backup`, `fork`, `source`, `standby`, `former standby` or `bucket`.
    RemainKind: string
    /// The name of the topic, or the place of the table or the store.
    RemainPlace: string
    /// The way to remove the records there.
    RemainAdvice: string
}

/// Finds the places that keep records after an erasure, as far as the cluster knows them.
[<RequireQualifiedAccess>]
module Remains =
    let private subjectsOf (action: string) (state: CatalogState) =
        Audit.all state.Trail
        |> Seq.filter (fun record -> record.Change.Action = action)
        |> Seq.map _.Change.Subject
        |> Seq.distinct

    /// Whether a topic may have lost records.
    let private hasDeleted (state: CatalogState) (partitionOf: Func<Topic, int, Partition>) (topic: Topic) =
        (Cleanup.ofConfigs (Catalog.configsOf state topic)).Compacts
        || Seq.init topic.PartitionCount id
           |> Seq.exists (fun index -> partitionOf.Invoke(topic, index).LogStartOffset > 0L)

    /// A table, by its place.
    let table (place: string) = {
        RemainKind = "table"
        RemainPlace = place
        RemainAdvice = "delete the rows, or the folders of the table and its dead-letter table"
    }

    /// A standby that the broker was started without.
    let standby (url: string) = {
        RemainKind = "standby"
        RemainPlace = url
        RemainAdvice = "restart the broker with --standby-store and erase again, or run `tansu standby detach`"
    }

    /// A standby that was detached or replaced.
    let formerStandby (url: string) = {
        RemainKind = "former standby"
        RemainPlace = url
        RemainAdvice = "delete that store, unless another cluster uses it"
    }

    /// A bucket with versioning or soft delete.
    let versions (place: string) = {
        RemainKind = "bucket"
        RemainPlace = place
        RemainAdvice = "it keeps versions of deleted objects; delete the noncurrent versions, or let them expire"
    }

    /// A lake in which the broker could not look for tables.
    let lake (url: string) = {
        RemainKind = "table"
        RemainPlace = url
        RemainAdvice = "this broker could not inspect it: delete the folders of deleted topics"
    }

    /// The topics with deleted records that may have had a table. The catalog forgets a table with its topic.
    let formerTables (state: CatalogState) (partitionOf: Func<Topic, int, Partition>) =
        seq {
            for deleted in state.History.DeletedTopics -> deleted.DeletedName
            yield! subjectsOf "delete topic" state

            for topic in state.TopicsById.Values do
                if hasDeleted state partitionOf topic then
                    yield topic.Name
        }
        |> Seq.filter (fun name ->
            // An undeleted topic has its records again.
            match state.TopicsByName.TryGetValue name with
            | true, topic when
                LakeRules.originsOf state topic.Id
                |> Array.exists (fun one -> one.OriginName = name)
                ->
                hasDeleted state partitionOf topic
                || state.History.DeletedTopics.Exists(fun deleted -> deleted.DeletedName = name)
            | _ -> Result.isOk (TopicName.validate name))
        |> Seq.distinct
        |> Seq.sort
        |> Seq.toArray

    let private ofTopic (state: CatalogState) (nowMs: int64) (partitionOf: Func<Topic, int, Partition>) (topic: Topic) = [
        let remain (advice: string) = { RemainKind = "topic"; RemainPlace = topic.Name; RemainAdvice = advice }
        let indexes = Seq.init topic.PartitionCount id
        let report = LakeRules.reportOf state topic
        // A broker that has just woken waits longest, so assume one.
        let cleanup =
            LakeRules.cleanupOf state nowMs 0L topic (Catalog.configsOf state topic)

        let waits index =
            let partition = partitionOf.Invoke(topic, index)

            LakeRules.expiredLag cleanup nowMs report index partition > 0L
            || (cleanup.Compacts && LakeRules.lag report index partition > 0L)

        let hasMoreThan (origin: RecordOrigin) =
            match state.TopicsById.TryGetValue origin.OriginId with
            | true, source ->
                (Cleanup.ofConfigs (Catalog.configsOf state source)).Compacts
                || indexes
                   |> Seq.exists (fun index ->
                       partitionOf.Invoke(source, index).LogStartOffset >
                           partitionOf.Invoke(topic, index).LogStartOffset)
            | _ -> origin.OriginName <> topic.Name

        if report.TableLake <> "" && hasDeleted state partitionOf topic then
            table $"{report.TableLake}/{topic.Name}"

        if cleanup.KeptFrom.IsSome && Seq.exists waits indexes then
            remain
                "expired and replaced records are waiting to be written to its table: see `tansu lake status`, and erase again"

        match LakeRules.originsOf state topic.Id |> Array.tryFindBack hasMoreThan with
        | Some origin ->
            remain $"it was restored from {origin.OriginName}: delete the records there too, and erase again"
        | None -> ()
    ]

    /// The places that the catalog names: its topics with their tables, and the copies in its audit trail.
    let known (state: CatalogState) (nowMs: int64) (partitionOf: Func<Topic, int, Partition>) = [|
        for topic in state.TopicsById.Values |> Seq.sortBy _.Name do
            yield! ofTopic state nowMs partitionOf topic

        for action, kind, advice in
            [
                "copy cluster",
                "backup",
                "release its forks (`tansu fork list`) and refresh it, or delete it; if brokers run on it, erase there"
                "fork cluster", "fork", "delete its store"
                "fork from", "source", "this cluster was forked from there: erase there too"
                "restore from", "source", "this cluster was restored from there: erase there too, or delete it"
            ] do
            for place in subjectsOf action state do
                { RemainKind = kind; RemainPlace = place; RemainAdvice = advice }
    |]

    /// Whether a restore has begun between two states, and so may have given deleted records a reference again.
    /// `removed` has the topics that shards have dropped meanwhile.
    let isRestoredSince (before: CatalogState) (beforeMs: int64) (removed: TopicId seq) (now: CatalogState) =
        let isNew (topicId: TopicId) =
            not (before.TopicsById.ContainsKey topicId)

        let isAbandoned (topicId: TopicId) =
            isNew topicId
            && not (now.History.DeletedTopics.Exists(fun deleted -> deleted.DeletedId = topicId))

        not now.History.PendingRestores.IsEmpty
        || Seq.append removed now.TopicsBeingRemoved.Keys |> Seq.exists isAbandoned
        // A restored topic has its source's time of creation.
        || now.TopicsById.Values
           |> Seq.exists (fun topic -> isNew topic.Id && topic.CreatedAtMs < beforeMs)
