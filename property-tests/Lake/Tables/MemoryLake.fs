/// A lake and an external catalog in memory. Each request first calls a gate, which may suspend or kill its writer.
module Tansu.PropertyTests.Lake.MemoryLake

open System
open System.Buffers
open System.Collections.Generic
open System.IO
open System.Linq
open System.Net
open System.Net.Http
open System.Text.Json.Nodes
open System.Threading.Tasks
open Tansu.Lake
open Tansu.Lake.Catalogs
open Tansu.PropertyTests.Clocks

let private reply (status: int) (body: string) =
    new HttpResponseMessage(enum<HttpStatusCode> status, Content = new StringContent(body))

/// Answers a request and its body with a status and a body.
type Server = HttpRequestMessage -> string -> int * string

let clientOf (answer: Server) =
    new HttpClient(
        {
            new HttpMessageHandler() with
                override _.SendAsync(request, _) =
                    let body =
                        if isNull request.Content then
                            ""
                        else
                            request.Content.ReadAsStringAsync().Result

                    Task.FromResult(answer request body ||> reply)
        }
    )

let private addSpec (table: JsonNode) (spec: JsonNode) =
    table["partition-specs"].AsArray().Add(spec.DeepClone())

    for field in spec["fields"].AsArray() do
        table["last-partition-id"] <- field["field-id"].DeepClone()

/// Applies an update as the REST specification describes it.
let private apply (table: JsonNode) (update: JsonNode) =
    let copy (name: string) = update[name].DeepClone()

    match string update["action"] with
    | "add-schema" ->
        table["schemas"].AsArray().Add(copy "schema")
        table["last-column-id"] <- copy "last-column-id"
    | "set-current-schema" -> table["current-schema-id"] <- (table["schemas"].AsArray().Last()["schema-id"]).DeepClone()
    | "add-spec" -> addSpec table update["spec"]
    | "set-default-spec" -> table["default-spec-id"] <- copy "spec-id"
    | "add-snapshot" ->
        table["snapshots"].AsArray().Add(copy "snapshot")
        table["last-sequence-number"] <- (update["snapshot"]["sequence-number"]).DeepClone()
    | "set-snapshot-ref" -> table["current-snapshot-id"] <- copy "snapshot-id"
    | "set-properties" ->
        for pair in update["updates"].AsObject() do
            table["properties"][pair.Key] <- pair.Value.DeepClone()
    | "remove-snapshots" ->
        let ids = update["snapshot-ids"].AsArray() |> Seq.map string |> set

        table["snapshots"].AsArray().RemoveAll(fun snapshot -> ids.Contains(string snapshot["snapshot-id"]))
        |> ignore
    | other -> failwith $"unknown update {other}"

let private holds (table: JsonNode) (requirement: JsonNode) =
    let asked, actual =
        match string requirement["type"] with
        | "assert-table-uuid" -> "uuid", "table-uuid"
        | "assert-ref-snapshot-id" -> "snapshot-id", "current-snapshot-id"
        | "assert-last-assigned-field-id" -> "last-assigned-field-id", "last-column-id"
        | "assert-last-assigned-partition-id" -> "last-assigned-partition-id", "last-partition-id"
        | other -> other.Substring 7, other.Substring 7

    string requirement[asked] = string table[actual]

type Lake(url: string) =
    let files =
        SortedDictionary<string, byte[] * DateTimeOffset>(StringComparer.Ordinal)

    let tables = Dictionary<string, string>()
    let clock = Calendar(DateTimeOffset(2030, 1, 1, 0, 0, 0, TimeSpan.Zero))

    let answer (request: HttpRequestMessage) (text: string) =
        let path = request.RequestUri.AbsolutePath

        let found name =
            200, "{\"metadata\":" + tables[name] + "}"

        match request.Method.Method with
        | _ when path = "/v1/config" -> 200, """{"defaults":{},"overrides":{"prefix":"p"}}"""
        | _ when path = "/v1/p/namespaces" -> 409, ""
        | "POST" when path.EndsWith "/tables" ->
            let body = JsonNode.Parse text
            let name = path + "/" + string body["name"]
            let table = Tansu.Lake.Iceberg.IcebergMetadata.Empty(string body["location"]).Root
            table["snapshots"] <- JsonArray()
            table["properties"] <- body["properties"].DeepClone()
            table["partition-specs"] <- JsonArray()
            addSpec table body["partition-spec"]

            if tables.TryAdd(name, table.ToJsonString()) then
                found name
            else
                409, ""
        | _ when not (tables.ContainsKey path) -> 404, ""
        | "GET" -> found path
        | _ ->
            let body, table = JsonNode.Parse text, JsonNode.Parse tables[path]

            if body["requirements"].AsArray() |> Seq.forall (holds table) then
                body["updates"].AsArray() |> Seq.iter (apply table)
                table["last-updated-ms"] <- JsonValue.Create(clock.Now.ToUnixTimeMilliseconds())
                tables[path] <- table.ToJsonString()
                found path
            else
                409, ""

    new() = Lake "s3://bucket/lake"
    member _.Clock = clock
    member _.Paths = List.ofSeq files.Keys

    member _.Item
        with get path = fst files[path]
        and set path (bytes: byte[]) = files[path] <- bytes, clock.Now

    /// Deletes all tables, as an operator would.
    member _.Clear() =
        files.Clear()
        tables.Clear()

    /// Makes this lake a copy of another.
    member _.CopyFrom(other: Lake) =
        for KeyValue(path, file) in other.Content do
            files[path] <- file

        for KeyValue(name, table) in other.Tables do
            tables[name] <- table

        clock.Now <- other.Clock.Now

    member private _.Content: SortedDictionary<string, byte[] * DateTimeOffset> = files
    member private _.Tables: Dictionary<string, string> = tables

    /// Makes the client of the lake's catalog. A test may put further rules between the two.
    member val Connect: Server -> RestCatalog =
        (fun server -> RestCatalog(clientOf server, RestCatalogSettings(Uri "http://catalog.invalid"), clock)) with get, set

    member this.Catalog(gate: string -> unit) =
        this.Connect(fun request body ->
            gate $"{request.Method} {request.RequestUri.AbsolutePath}"
            answer request body)

    member this.Files(gate: string -> unit) = {
        new ILakeFiles with
            member _.Url = url

            member _.ReadAsync(path, _) =
                gate $"read {path}"
                Task.FromResult(if files.ContainsKey path then this[path] else null)

            member _.ReadAsync(path, position, buffer, _) =
                gate $"read {path}"

                if not (files.ContainsKey path) then
                    raise (FileNotFoundException path)

                ReadOnlyMemory(this[path], int position, buffer.Length).CopyTo buffer
                Task.CompletedTask

            member _.CreateAsync(path, content, _) =
                gate $"create {path}"
                Task.FromResult(files.TryAdd(path, (BuffersExtensions.ToArray &content, clock.Now)))

            member _.PutAsync(path, content, _) =
                gate $"put {path}"
                this[path] <- BuffersExtensions.ToArray &content
                Task.CompletedTask

            member _.DeleteAsync(path, _) =
                gate $"delete {path}"
                files.Remove path |> ignore
                Task.CompletedTask

            member _.ListAsync(folder, _) =
                gate $"list {folder}"
                let prefix = folder + "/"

                AsyncEnumerable.ToAsyncEnumerable [
                    for KeyValue(path, (bytes, time)) in files do
                        if path.StartsWith(prefix, StringComparison.Ordinal) then
                            LakeFile(path, bytes.LongLength, time)
                ]
    }
