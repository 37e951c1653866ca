/// Finds which events, fields and kinds of files of the storage specification occur in a store.
module Tansu.PropertyTests.StoredData.Covering

open System
open System.Collections
open System.Collections.Generic
open System.IO
open System.Reflection
open System.Text.Json
open System.Text.RegularExpressions
open System.Threading
open Tansu.Adapters.Log
open Tansu.Adapters.Stores
open Tansu.Codec
open Tansu.Codec.Storage
open Tansu.PropertyTests
open Tansu.PropertyTests.StoredData.Observing

/// Set of field names, such as `ShardSnapshot.Partitions.HighWatermark`.
type Fields = HashSet<string>

let private property (name: string) (element: JsonElement) =
    match element.TryGetProperty name with
    | true, found -> Some found
    | _ -> None

/// Returns every field that the messages in `Tansu.Codec/spec/storage` have up to a format level.
let specified (level: int) =
    let fields = Fields()

    for path in Directory.GetFiles(Path.Combine(Machine.repository, "Tansu.Codec", "spec", "storage"), "*.json") do
        let message = (JsonDocument.Parse(File.ReadAllText path)).RootElement

        let shared =
            match property "commonStructs" message with
            | Some structs ->
                dict [
                    for one in structs.EnumerateArray() -> one.GetProperty("name").GetString(), one
                ]
            | None -> dict []

        let levels = [|
            for one in message.GetProperty("formatLevels").EnumerateArray() -> one.GetInt32()
        |]

        let isOfLevel (field: JsonElement) =
            levels[int (Regex.Match(field.GetProperty("versions").GetString(), "[0-9]+").Value)]
            <= level

        let rec add (prefix: string) (owner: JsonElement) =
            for field in owner.GetProperty("fields").EnumerateArray() |> Seq.filter isOfLevel do
                let fieldName = field.GetProperty("name").GetString()
                let name = $"{prefix}.{fieldName}"
                fields.Add name |> ignore
                let typeName = field.GetProperty("type").GetString().TrimStart('[', ']')

                if (property "fields" field).IsSome then
                    add name field
                elif shared.ContainsKey typeName then
                    add name shared[typeName]

        add (message.GetProperty("name").GetString()) message

    fields

/// Adds those fields of a message whose value is not their type's default.
let rec private note (fields: Fields) (name: string) (message: obj) =
    for property in message.GetType().GetProperties(BindingFlags.Public ||| BindingFlags.Instance) do
        let field = $"{name}.{property.Name}"

        match property.GetValue message with
        | null -> ()
        | :? string as text ->
            if text <> "" then
                fields.Add field |> ignore
        | :? IEnumerable as elements ->
            for element in elements do
                fields.Add field |> ignore

                if element.GetType().Namespace = typeof<ShardSnapshot>.Namespace then
                    note fields field element
        | value when value.GetType().IsValueType ->
            if not (value.Equals(Activator.CreateInstance(value.GetType()))) then
                fields.Add field |> ignore
        | value ->
            fields.Add field |> ignore
            note fields field value

let private noteMessage fields (message: obj) =
    note fields (message.GetType().Name) message

let private reader (bytes: ReadOnlyMemory<byte>) = KafkaReader(bytes, 100_000_000)

/// Adds the fields of an entry's events. Returns the names of the events.
let private noteEntry (fields: Fields) (isCatalog: bool) (head: ReadOnlyMemory<byte>) =
    let mutable reader = reader head
    LevelMark.Read &reader |> ignore
    let header = EntryHeader.Read(&reader, EntryHeader.HighestVersion)
    noteMessage fields header
    let names = ResizeArray<string>()

    for _ in 1 .. header.EventCount do
        let event =
            if isCatalog then
                StoredEvents.ReadCatalog &reader
            else
                StoredEvents.ReadShard &reader

        noteMessage fields event.Fields
        names.Add(event.Name.Substring(0, event.Name.Length - "Event".Length))

    names

let private noteCatalog (fields: Fields) (content: ReadOnlyMemory<byte>) =
    let mutable reader = reader content
    LevelMark.Read &reader |> ignore
    noteMessage fields (SnapshotHeader.Read(&reader, SnapshotHeader.HighestVersion))
    noteMessage fields (EventFrame.Read<CatalogSnapshot> &reader)

let private noteShard (fields: Fields) (content: ReadOnlyMemory<byte>) =
    let mutable reader = reader content
    LevelMark.Read &reader |> ignore
    noteMessage fields (SnapshotHeader.Read(&reader, SnapshotHeader.HighestVersion))
    let snapshot = EventFrame.Read<ShardSnapshot> &reader
    noteMessage fields snapshot
    snapshot

let private notePage (fields: Fields) (content: byte array) =
    let mutable reader = reader (ReadOnlyMemory content)
    noteMessage fields (EventFrame.Read<IndexPageContent> &reader)

let private noteCluster (fields: Fields) (content: ReadOnlyMemory<byte>) =
    let mutable reader = reader content
    let cluster = EventFrame.Read<ClusterObject> &reader
    noteMessage fields cluster
    cluster.ShardCount

let private noteEntries (fields: Fields) (log: IEventLog) =
    task {
        // The entries before the first one have been trimmed.
        let entries =
            StoredLog(log, StorePatience.None).EntriesAsync(0L, CancellationToken.None).GetAsyncEnumerator()

        let! isAny = entries.MoveNextAsync()
        let mutable after = if isAny then entries.Current.Number - 1L else 0L
        do! entries.DisposeAsync()
        let mutable isMore = isAny
        let events = ResizeArray<int64 * string>()

        while isMore do
            let! heads = log.ReadHeadsAsync(after, 256, CancellationToken.None)

            for head in heads do
                for name in noteEntry fields (log.Name = StoredLog.CatalogName) head.Head do
                    events.Add(head.Number, name)

                after <- head.Number

            isMore <- not heads.IsEnd

        return logLine log.Name events
    }

let private noteSnapshots (fields: Fields) (store: IStore) (log: IEventLog) =
    task {
        let mutable below = Int64.MaxValue

        while below > 0L do
            let! snapshot = log.LoadSnapshotAsync(below, CancellationToken.None)

            match snapshot with
            | null -> below <- 0L
            | snapshot when log.Name = StoredLog.CatalogName ->
                noteCatalog fields snapshot.Content
                below <- snapshot.Number
            | snapshot ->
                let state = noteShard fields snapshot.Content

                // The objects of older snapshots may have been deleted.
                if below = Int64.MaxValue then
                    for partition in state.Partitions do
                        for page in partition.Pages do
                            let content = Array.zeroCreate<byte> page.Length
                            let name = state.DataObjects[page.Object]
                            do! store.Blobs.ReadAsync(name, int64 page.Position, content, CancellationToken.None)
                            notePage fields content

                below <- snapshot.Number
    }

/// Returns the fields that occur in a store, and a line of event counts for each log. Does not change the store.
let occurring (store: IStore) =
    task {
        let fields = Fields()
        // The store already has a cluster, so it ignores this proposal.
        let! cluster =
            store.GetOrCreateClusterAsync(ReadOnlyMemory [| 0uy |], CancellationToken.None)

        let shards = noteCluster fields cluster
        let lines = ResizeArray<string>()

        for name in StoredLog.CatalogName :: [ for shard in 0 .. shards - 1 -> $"shard-{shard}" ] do
            let! log = store.OpenLogAsync(name, CancellationToken.None)
            do! noteSnapshots fields store log
            let! line = noteEntries fields log
            lines.Add line
            do! log.DisposeAsync()

        return fields, List.ofSeq lines
    }

/// Returns the kinds of files, objects and tables that the pages about the stores list. Each is a pattern for
/// `Archives.contents`, with the kind of its store.
let kinds () =
    let read (document: string) =
        File.ReadAllText(Path.Combine(Machine.repository, "docs", document))

    let listed (store: string) (root: string) = [
        for found in Regex.Matches(read $"internals/store-{store}.md", $@"(?m)^    <{root}>/(\S+)") ->
            let name = Regex.Escape found.Groups[1].Value
            store, "^" + Regex.Replace(name, @"<name>", ".+").Replace("<log>", "[^/]+") + "$"
    ]

    let numbered (store, pattern: string) =
        store, Regex.Replace(pattern, "<(first|n|number)>", "[0-9]+")

    let tables = [
        for found in Regex.Matches(read "internals/store-postgres.md", @"(?m)^\| `(tansu_[a-z]+)`") ->
            "postgres", $"^{found.Groups[1].Value}$"
    ]

    tables
    @ List.map numbered (listed "file" "dir" @ listed "s3" "prefix")
    @ [ "file", @"\.log of format 1$"; "file", @"\.log of format 2$" ]
