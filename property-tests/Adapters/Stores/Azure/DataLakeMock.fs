/// An Azure account with a hierarchical namespace (Data Lake), which the emulator lacks. It follows the reference of
/// List Blobs and Delete Blob, and checks no signatures.
module Tansu.PropertyTests.Stores.DataLakeMock

open System
open System.Collections.Generic
open System.Text
open System.Threading.Tasks
open Tansu.PropertyTests.Stores.LoopbackHttp

/// A blob, or a directory if it has no content.
type private Item = { content: byte array option; eTag: string; written: string }

let private error status code =
    Reply(status, [ "x-ms-error-code", code ], [||])

/// A hierarchical namespace sorts the slash before all other characters.
let private compare (one: string) (other: string) =
    String.CompareOrdinal(one.Replace('/', '\000'), other.Replace('/', '\000'))

/// Serves the container `test` of the account `mine`.
type DataLakeMock() =
    let items = SortedDictionary<string, Item>(Comparer.Create compare)

    let write name content =
        items[name] <- { content = content; eTag = $"\"{Guid.NewGuid():N}\""; written = DateTime.UtcNow.ToString "R" }

    let list (request: HttpRequest) (query: Collections.Specialized.NameValueCollection) =
        let page, rest =
            items.Keys
            |> Seq.filter (fun name -> name.StartsWith(query["prefix"], StringComparison.Ordinal))
            |> Seq.filter (fun name -> isNull query["marker"] || compare name query["marker"] >= 0)
            |> List.ofSeq
            |> fun names -> List.splitAt (List.min [ names.Length; int query["maxresults"]; 5000 ]) names

        let describe name =
            let item = items[name]

            let kind =
                if request.headers["x-ms-version"] < "2020-10-02" then
                    ""
                elif item.content.IsSome then
                    "<ResourceType>file</ResourceType>"
                else
                    "<ResourceType>directory</ResourceType>"

            $"<Blob><Name>{name}</Name><Properties><Last-Modified>{item.written}</Last-Modified>{kind}"
            + $"<Content-Length>{(defaultArg item.content [||]).Length}</Content-Length></Properties></Blob>"

        let blobs = page |> List.map describe |> String.concat ""
        let next = defaultArg (List.tryHead rest) ""

        let body =
            $"<EnumerationResults><Blobs>{blobs}</Blobs><NextMarker>{next}</NextMarker></EnumerationResults>"

        Reply(200, [], Encoding.UTF8.GetBytes body)

    let find name =
        match items.TryGetValue name with
        | true, item -> Some item
        | false, _ -> None

    let put (request: HttpRequest) (name: string) =
        let parents = [
            for index in 0 .. name.Length - 1 do
                if name[index] = '/' then
                    name.Substring(0, index)
        ]

        match find name, request.headers.TryFind "if-match" with
        | Some { content = None }, _ -> error 409 "PathConflict"
        | _ when parents |> List.choose find |> List.exists _.content.IsSome -> error 409 "PathConflict"
        | Some _, _ when request.headers.ContainsKey "if-none-match" -> error 409 "BlobAlreadyExists"
        | found, Some eTag when found |> Option.forall (fun item -> item.eTag <> eTag) -> error 412 "ConditionNotMet"
        | _ ->
            for parent in parents |> List.filter (items.ContainsKey >> not) do
                write parent None

            write name (Some request.body)
            Reply(201, [ "ETag", items[name].eTag ], [||])

    let get (request: HttpRequest) (item: Item) =
        let content = defaultArg item.content [||]
        let headers = [ "ETag", item.eTag; "Last-Modified", item.written ]

        match request.headers.TryFind "x-ms-range" |> Option.map _.Split('=', '-') with
        | None -> Reply(200, headers, content)
        | Some range when int64 range[1] >= content.LongLength -> error 416 "InvalidRange"
        | Some range ->
            let wanted = if range[2] = "" then Int64.MaxValue else int64 range[2]
            let first, last = int range[1], int (min wanted (content.LongLength - 1L))
            Reply(206, ("Content-Range", $"bytes {first}-{last}/{content.Length}") :: headers, content[first..last])

    let answer (request: HttpRequest) =
        let url = Uri("http://mock" + request.target)
        let name = Uri.UnescapeDataString(url.AbsolutePath).Replace("/mine/test/", "")

        match request.method, find name with
        | "GET", _ when url.Query.Contains "comp=list" -> list request (Web.HttpUtility.ParseQueryString url.Query)
        | "PUT", _ -> put request name
        | _, None -> error 404 "BlobNotFound"
        | "DELETE", Some { content = None } when items.Keys |> Seq.exists _.StartsWith(name + "/") ->
            error 409 "DirectoryIsNotEmpty"
        | "DELETE", _ ->
            items.Remove name |> ignore
            Reply(202, [], [||])
        | _, Some item -> get request item

    let server =
        new LoopbackHttp(fun request -> Task.FromResult(lock items (fun () -> answer request)))

    /// Environment variables of a broker that uses this account.
    member _.Variables = AzureServer.environment $"http://127.0.0.1:{server.Port}"

    /// The names of all blobs and directories.
    member _.Names = lock items (fun () -> List.ofSeq items.Keys)

    interface IDisposable with
        member _.Dispose() = (server :> IDisposable).Dispose()
