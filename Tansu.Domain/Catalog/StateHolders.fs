namespace Tansu.Domain

open System
open System.Collections.Generic
open Tansu.Domain.Schemas

/// The kinds of things that clients add to the state.
[<RequireQualifiedAccess>]
type HolderKind =
    /// Topics with their partitions.
    | Topics
    /// The producers that partitions remember, by the name of the topic.
    | Producers
    /// Groups with their members, offsets and configurations.
    | Groups
    /// Transactional ids.
    | Transactions
    /// Subjects of the schema registry.
    | Subjects

/// Things of one kind whose names begin alike, and which together take a notable part of the state.
type StateHolder = {
    /// The kind of the things.
    HeldKind: HolderKind
    /// The first words of their names, each with its separator. A `*` stands for a generated word.
    HeldWords: string list
    /// The number of things.
    HeldCount: int
    /// The memory of the things, in bytes.
    HeldBytes: int64
    /// The name of one of them.
    HeldExample: string
}

/// The notable holders of the state at one time.
[<NoEquality; NoComparison>]
type StateCensus = {
    /// The holders, the largest first.
    LargeHolders: StateHolder[]
    /// The catalog at that time, which has the names of topics.
    CensusCatalog: CatalogState
}

/// Finds the holders that give way when the state runs short of memory (decision 0096). The state stores no owners, so
/// names stand for them: teams have prefixes, and a loop makes names that differ only in a number.
[<RequireQualifiedAccess>]
module StateHolders =
    [<Literal>]
    let private MaxDepth = 8

    [<Literal>]
    let private MaxWordLength = 64

    [<Literal>]
    let private Generated = "*"

    let private separators = [| '.'; '-'; '_'; ':'; '/' |]

    /// The word of a name at a depth, with its separator; empty past the name's end.
    let private wordAt (depth: int) (name: string) =
        let endOf start =
            match name.IndexOfAny(separators, start) with
            | -1 -> name.Length
            | index -> index + 1

        let mutable start = 0

        for _ in 1..depth do
            start <- endOf start

        let word = name.Substring(start, endOf start - start)

        let digits = (String.filter Char.IsAsciiDigit word).Length

        // Teams may be numbered too, but have letters and few digits.
        let isNumber = digits > 2 || (digits > 0 && not (String.exists Char.IsLetter word))

        if isNumber || word.Length > MaxWordLength then
            Generated
        else
            word

    let private bytesOf (things: seq<KeyValuePair<string, int64>>) = things |> Seq.sumBy _.Value

    /// Narrows things that share `words` down to the longest beginnings that still have `largeBytes`.
    let rec private narrow kind largeBytes (words: string list) (things: KeyValuePair<string, int64>[]) =
        let holder (some: KeyValuePair<string, int64>[]) = {
            HeldKind = kind
            HeldWords = words
            HeldCount = some.Length
            HeldBytes = bytesOf some
            HeldExample = some |> Array.maxBy (fun thing -> thing.Value, thing.Key) |> _.Key
        }

        let isLarge (word, some: KeyValuePair<string, int64>[]) =
            word <> "" && bytesOf some >= largeBytes

        let large, small =
            if words.Length = MaxDepth || List.contains Generated words then
                [||], [| "", things |]
            else
                things
                |> Array.groupBy (_.Key >> wordAt words.Length)
                |> Array.partition isLarge

        let rest = Array.collect snd small

        [
            for word, some in large do
                yield! narrow kind largeBytes (words @ [ word ]) some

            // The remaining names count as one holder, or names without a pattern would take the whole reserve.
            if bytesOf rest >= largeBytes then
                holder rest
        ]

    /// Walks the whole state. Lists the holders that have at least `largeBytes`, which is positive.
    let census (largeBytes: int64) (catalog: CatalogState) (shards: seq<ShardState>) (registry: RegistryState) =
        let sizes = Dictionary<HolderKind, Dictionary<string, int64>>()

        let add kind (name: string) (bytes: int64) =
            if not (sizes.ContainsKey kind) then
                sizes[kind] <- Dictionary()

            if bytes > 0L then
                let _, known = sizes[kind].TryGetValue name
                sizes[kind][name] <- known + bytes

        for topic in catalog.TopicsById.Values do
            add HolderKind.Topics topic.Name (CatalogSize.ofTopic topic)

        for groupId in catalog.GroupConfigs.Keys do
            add HolderKind.Groups groupId (CatalogSize.ofOwner catalog (OneGroup groupId))

        for shard in shards do
            for KeyValue(key, partition) in shard.Partitions do
                match catalog.TopicsById.TryGetValue key.TopicId with
                | true, topic ->
                    add HolderKind.Topics topic.Name (ShardSize.withoutProducers partition)
                    add HolderKind.Producers topic.Name (ShardSize.ofProducers partition)
                | _ -> ()

            for KeyValue(groupId, group) in shard.Groups do
                add HolderKind.Groups groupId (GroupSize.whole groupId group)

            for KeyValue(id, transaction) in shard.Transactions do
                add HolderKind.Transactions id (ShardSize.ofTransaction id transaction)

        for KeyValue(name, subject) in registry.Subjects do
            add HolderKind.Subjects name (RegistrySize.ofSubject name subject)

        {
            LargeHolders =
                sizes
                |> Seq.collect (fun (KeyValue(kind, things)) -> narrow kind largeBytes [] (Array.ofSeq things))
                |> Seq.sortBy (fun holder -> -holder.HeldBytes, holder.HeldKind, holder.HeldWords)
                |> Array.ofSeq
            CensusCatalog = catalog
        }

    /// Whether a name belongs to a holder.
    let covers (holder: StateHolder) (name: string) =
        holder.HeldWords
        |> List.indexed
        |> List.forall (fun (depth, word) -> wordAt depth name = word)

    /// The kind and the name of a part. The name of a topic that is newer than the census is empty.
    let private resolve (census: StateCensus) (part: StatePart) =
        let nameOf topicId =
            match census.CensusCatalog.TopicsById.TryGetValue topicId with
            | true, topic -> topic.Name
            | _ -> ""

        match part with
        | StatePart.Topic name -> HolderKind.Topics, name
        | StatePart.Partitions topicId -> HolderKind.Topics, nameOf topicId
        | StatePart.Producers topicId -> HolderKind.Producers, nameOf topicId
        | StatePart.Group groupId -> HolderKind.Groups, groupId
        | StatePart.Transaction id -> HolderKind.Transactions, id
        | StatePart.Subject name -> HolderKind.Subjects, name

    /// The memory of the largest holder that a command enlarges; 0 if none of them is listed.
    let bytesHeld (census: StateCensus) (parts: StatePart[]) =
        let ofPart part =
            let kind, name = resolve census part

            census.LargeHolders
            |> Array.tryFind (fun holder -> name <> "" && holder.HeldKind = kind && covers holder name)
            |> Option.fold (fun _ holder -> holder.HeldBytes) 0L

        parts |> Array.fold (fun most part -> max most (ofPart part)) 0L

    /// Hashes the first word of a part's name, to tell teams apart until the next census.
    let bucketOf (census: StateCensus) (bucketCount: int) (part: StatePart) =
        resolve census part |> snd |> wordAt 0 |> Placement.shardOfKey bucketCount

    /// The user who has last created one of a holder's topics, as far as the audit trail reaches back.
    let creatorOf (census: StateCensus) (holder: StateHolder) =
        match holder.HeldKind, census.CensusCatalog.Trail.TryFind AuditArea.Topics with
        | HolderKind.Topics, Some records when not holder.HeldWords.IsEmpty ->
            records
            |> Seq.tryFindBack (fun one -> CatalogAudit.createsTopic one.Change && covers holder one.Change.Subject)
            |> Option.map _.Actor
        | _ -> None
