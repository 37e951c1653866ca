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
open System.Threading.Tasks
open Expecto
open Tansu.Log
open Tansu.Adapters.Stores
open Tansu.Codec
open Tansu.Codec.Storage
open Tansu.PropertyTests
open Tansu.PropertyTests.StoredData.Observing

let private none = CancellationToken.None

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

/// Adds the fields of the stored message at the start of some bytes. Returns the message.
let private noteStored<'Message when 'Message :> IMessage<'Message>> (fields: Fields) (content: ReadOnlyMemory<byte>) =
    let mutable reader = reader content
    let message = EventFrame.Read<'Message> &reader
    noteMessage fields message
    message

let private noteEntries (fields: Fields) (log: IEventLog) =
    task {
        let events = ResizeArray<int64 * string>()

        for entry in StoredLog(log).EntriesAsync(0L, none).ToBlockingEnumerable() do
            Expect.isNull entry.Problem $"entry {entry.Number} of {log.Name}"
            let! heads = log.ReadHeadsAsync(entry.Number - 1L, 1, none)
            let mutable reader = reader heads[0].Head
            noteMessage fields (LevelMark.ReadHeader<EntryHeader> &reader)

            for event in entry.Events do
                noteMessage fields event.Fields
                events.Add(entry.Number, event.Name.Substring(0, event.Name.Length - "Event".Length))

        return logLine log.Name events
    }

/// Adds the fields of a snapshot's header. Returns the bytes of its state.
let private noteHeader (fields: Fields) (content: ReadOnlyMemory<byte>) =
    let mutable reader = reader content
    noteMessage fields (LevelMark.ReadHeader<SnapshotHeader> &reader)
    content.Slice(content.Length - reader.Remaining)

let private bytesOf (store: IStore) (name: string) (position: int64) (length: int) =
    let content = Array.zeroCreate<byte> length
    store.Blobs.ReadAsync(name, position, content, none).AsTask().Wait()
    ReadOnlyMemory content

let private noteRun (fields: Fields) (store: IStore) (run: ShardSnapshot.Run) =
    let index =
        bytesOf store run.Name run.Position run.Length
        |> noteStored<ArchiveIndexContent> fields

    for block in index.Blocks do
        let rows =
            RunCodec.DecodeBlock(block, bytesOf store run.Name block.Position block.Length)

        noteMessage fields (ArchiveBlockContent(Rows = rows))

let private noteShard (fields: Fields) (store: IStore) (isNewest: bool) (content: ReadOnlyMemory<byte>) =
    let state = noteStored<ShardSnapshot> fields content

    for group in state.Groups do
        match group.Kind with
        | 1y -> noteStored<ConsumerGroupSnapshot> fields group.KindState |> ignore
        | 2y -> noteStored<ShareGroupSnapshot> fields group.KindState |> ignore
        | 3y -> noteStored<StreamsGroupSnapshot> fields group.KindState |> ignore
        | _ -> ()

    // The objects of older snapshots may have been deleted.
    if isNewest then
        for page in state.Partitions |> Seq.collect _.Pages do
            let bytes = bytesOf store state.DataObjects[page.Object] page.Position page.Length

            if int page.Depth = 0 then
                noteStored<IndexPageContent> fields bytes |> ignore
            else
                noteStored<IndexBranchContent> fields bytes |> ignore

        for run in state.Archive do
            noteRun fields store run

        for page in state.Partitions |> Seq.collect _.AbortedPages do
            bytesOf store page.Name page.Position page.Length
            |> noteStored<AbortedPageContent> fields
            |> ignore

        for part in state.LedgerParts do
            bytesOf store part.Name 0L part.Length
            |> noteStored<LedgerPartContent> fields
            |> ignore

let private noteSnapshots (fields: Fields) (store: IStore) (log: IEventLog) =
    task {
        let mutable below = Int64.MaxValue

        while below > 0L do
            match! log.LoadSnapshotAsync(below, none) with
            | null -> below <- 0L
            | snapshot ->
                let state = noteHeader fields snapshot.Content

                match log.Name with
                | StoredLog.CatalogName -> noteStored<CatalogSnapshot> fields state |> ignore
                | "schemas" -> noteStored<RegistrySnapshot> fields state |> ignore
                | _ -> noteShard fields store (below = Int64.MaxValue) state

                below <- snapshot.Number
    }

/// Adds the fields that occur in a store, also in these further logs. Returns a line of event counts for each log
/// that the cluster began with. Does not change the store.
let occurring (fields: Fields) (store: IStore) (further: string list) =
    task {
        let! cluster = store.FindClusterAsync none
        let shards = (noteStored<ClusterObject> fields (ReadOnlyMemory cluster)).ShardCount

        let first =
            StoredLog.CatalogName :: [ for shard in 0 .. shards - 1 -> $"shard-{shard}" ]

        let lines = ResizeArray<string>()

        let numbers = set [ "holds/last-backup"; "holds/copy-served" ]

        for hold in store.Blobs.ListAsync("holds/", none).ToBlockingEnumerable() do
            if hold.Length > 0L && not (numbers.Contains hold.Name) then
                bytesOf store hold.Name 0L (int hold.Length)
                |> noteStored<HoldObject> fields
                |> ignore

        for name in List.distinct (first @ further) do
            let! log = store.OpenLogAsync(name, none)
            do! noteSnapshots fields store log
            let! line = noteEntries fields log
            lines.Add line
            do! log.DisposeAsync()

        return List.ofSeq (Seq.take first.Length lines)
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
