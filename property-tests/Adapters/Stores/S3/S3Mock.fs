/// S3 server in this process for what a real test server cannot be told to do: regions that lag behind each other,
/// failing answers, limits of some providers. It keeps all requests.
module Tansu.PropertyTests.Stores.S3Mock

open System
open System.Collections.Concurrent
open System.Collections.Generic
open System.Diagnostics
open System.Net
open System.Net.Http
open System.Security.Cryptography
open System.Text
open System.Text.RegularExpressions
open System.Threading.Tasks
open Tansu.PropertyTests.Stores.LoopbackHttp
open Tansu.PropertyTests.Stores.S3Dialects

/// Place of the bucket's name in a request.
type Style =
    /// `http://host/bucket/key`
    | Path
    /// `http://bucket.host/key`
    | VirtualHost

type S3Request = {
    /// Number of the endpoint that received the request, from 0.
    region: int
    method: string
    host: string
    style: Style
    bucket: string
    key: string
    query: Map<string, string>
    /// Headers by their names in lower case.
    headers: Map<string, string>
    body: byte array
}

/// Decision about a request.
type Verdict =
    | Serve
    /// Answers with this error and does nothing.
    | Refuse of status: int * code: string
    /// Does what was asked, but answers with this error.
    | ServeAndSay of status: int * code: string
    /// Does what was asked, then closes the connection without an answer.
    | ServeAndClose
    /// Does what was asked, and adds these headers to the response.
    | ServeWith of headers: (string * string) list
    /// Sends this answer and does nothing.
    | Instead of HttpReply

type S3MockOptions = {
    /// Number of endpoints. Each sees its own writes at once and those of the others after `lag`.
    regions: int
    lag: TimeSpan
    /// Shortest time that a request takes.
    delay: TimeSpan
    buckets: string list
    /// If false, the server ignores If-None-Match and If-Match.
    honoursConditions: bool
    /// If true, the second write of a key within a second is answered 429.
    limitsWritesOfOneKey: bool
    dialect: Dialect
    /// Makes the ETag of a version from its number. Without it, the ETag is the MD5 of the content.
    tagOf: (int64 -> string) option
    /// A request that fails before it takes effect is missing from `Requests` and `Traffic`.
    habits: EverydayFaults.Habits
}

/// Single region that keeps every promise, with the bucket `test`.
let ordinary = {
    regions = 1
    lag = TimeSpan.Zero
    delay = TimeSpan.Zero
    buckets = [ "test" ]
    honoursConditions = true
    limitsWritesOfOneKey = false
    dialect = Amazon
    tagOf = None
    habits = EverydayFaults.perfect
}

/// A bucket as users have it, with errors and slow deletions. For all tests of whole clusters under real clients.
let everyday = { ordinary with habits = EverydayFaults.everyday }

let error = EverydayFaults.error

/// Refuses this percentage of the requests at random. The same seed and order of requests give the same refusals.
let refusing (percent: float) (seed: int) (status, code) =
    let random = Random seed

    fun (_: S3Request) ->
        if lock random random.NextDouble * 100.0 < percent then
            Refuse(status, code)
        else
            Serve

/// Version of an object. A version without content marks a deletion.
type private Version = {
    number: int64
    origin: int
    written: DateTimeOffset
    timestamp: int64
    content: byte array option
    eTag: string
}

/// Objects of all regions. Not thread-safe.
type private Objects(options: S3MockOptions) =
    /// Versions of each object, newest first.
    let objects = SortedDictionary<string, Version list>(StringComparer.Ordinal)
    let mutable number = 0L

    let isEverywhere version =
        options.regions = 1 || Stopwatch.GetElapsedTime version.timestamp >= options.lag

    let seenBy region isConsistent versions =
        versions
        |> List.tryFind (fun version -> isConsistent || version.origin = region || isEverywhere version)
        |> Option.bind (fun version -> version.content |> Option.map (fun body -> version, body))

    member _.Find(region, isConsistent, key) =
        match objects.TryGetValue key with
        | true, versions -> seenBy region isConsistent versions
        | false, _ -> None

    member _.Write(region, key, body) =
        number <- number + 1L

        let written = {
            number = number
            origin = region
            written = DateTimeOffset.UtcNow
            timestamp = Stopwatch.GetTimestamp()
            content = body
            eTag =
                match options.tagOf with
                | Some tagOf -> tagOf number
                | None -> $"\"{Convert.ToHexStringLower(MD5.HashData(body |> Option.defaultValue [||]))}\""
        }

        let before =
            match objects.TryGetValue key with
            | true, versions -> versions
            | false, _ -> []

        // Forget versions that are older than one that all regions see.
        let recent = before |> List.takeWhile (isEverywhere >> not)
        objects[key] <- written :: recent @ List.truncate 1 (List.skip recent.Length before)
        written

    /// Lists objects in the order of their keys.
    member _.List(region, isConsistent, prefix: string, after: string) = [
        for entry in objects do
            if
                entry.Key.StartsWith(prefix, StringComparison.Ordinal)
                && String.CompareOrdinal(entry.Key, after) > 0
            then
                match seenBy region isConsistent entry.Value with
                | Some(version, body) -> entry.Key, version, body
                | None -> ()
    ]

let private parseQuery (text: string) =
    text.Split('&', StringSplitOptions.RemoveEmptyEntries)
    |> Array.map (fun pair ->
        let parts = pair.Split('=', 2)

        WebUtility.UrlDecode parts[0],
        (if parts.Length = 2 then
             WebUtility.UrlDecode parts[1]
         else
             ""))
    |> Map.ofArray

/// Returns the sort key of an object in a directory bucket, whose lists have no useful order.
let private placeInDirectory (key: string) =
    if key = "" then
        ""
    else
        Convert.ToHexString(MD5.HashData(Encoding.UTF8.GetBytes key)) + key

let private escape (text: string) = Security.SecurityElement.Escape text

/// The content of an upload. Java's driver sends it in signed chunks, each after a line with its length.
let private contentOf (request: S3Request) =
    let rec chunksFrom start =
        let first = Array.IndexOf(request.body, '\n'B, start) + 1

        match Convert.ToInt32(Encoding.ASCII.GetString(request.body[start .. first - 1]).Split(';')[0], 16) with
        | 0 -> []
        | length -> Array.sub request.body first length :: chunksFrom (first + length + 2)

    if request.headers.TryFind "x-amz-content-sha256" = Some "STREAMING-AWS4-HMAC-SHA256-PAYLOAD" then
        Array.concat (chunksFrom 0)
    else
        request.body

/// Requests and bytes that a server has handled. Reads are GET and HEAD, including listings.
type Traffic = { reads: int64; writes: int64; bytesRead: int64; bytesWritten: int64 }

/// Sends every request to an endpoint. The Host header keeps the name that the request had.
type private Redirect(endpoint: string, inner: HttpMessageHandler) =
    inherit DelegatingHandler(inner)

    override _.SendAsync(request, token) =
        let asked = request.RequestUri
        request.Headers.Host <- asked.Authority
        request.RequestUri <- Uri(endpoint + asked.PathAndQuery)
        base.SendAsync(request, token)

type S3Mock(options: S3MockOptions) =
    let objects = Objects options
    let requests = ConcurrentQueue<S3Request>()
    let lastWrites = Dictionary<string, int64>()
    let header name (request: S3Request) = request.headers |> Map.tryFind name

    let parse region (request: HttpRequest) =
        let host = request.headers["host"]
        let target = request.target.Split('?', 2)
        let path = Uri.UnescapeDataString(target[0]).TrimStart '/'

        let style, bucket, key =
            match options.buckets |> List.tryFind (fun bucket -> host.StartsWith(bucket + ".")) with
            | Some bucket -> VirtualHost, bucket, path
            | None ->
                let parts = path.Split('/', 2)
                Path, parts[0], (if parts.Length = 2 then parts[1] else "")

        {
            region = region
            method = request.method
            host = host
            style = style
            bucket = bucket
            key = key
            query =
                if target.Length = 2 then
                    parseQuery target[1]
                else
                    Map.empty
            headers = request.headers
            body = request.body
        }

    let isConsistent request =
        header "x-tigris-consistent" request = Some "true"

    /// Headers with the version of an object, which conditional writes can name.
    let namesOf version = [
        "ETag", version.eTag
        if options.dialect.IsGoogle then
            "x-goog-generation", $"{version.number}"
    ]

    let get request =
        match objects.Find(request.region, isConsistent request, request.key) with
        | None -> error 404 "NoSuchKey"
        | Some(version, body) ->
            let headers = ("Last-Modified", version.written.ToString "R") :: namesOf version

            match header "range" request with
            | None -> Reply(200, headers, body)
            | Some range ->
                let bounds = Regex.Match(range, @"^bytes=(\d*)-(\d*)$").Groups
                let isSuffix = bounds[1].Value = ""

                let first =
                    if isSuffix then
                        max 0L (body.LongLength - Int64.Parse bounds[2].Value)
                    else
                        Int64.Parse bounds[1].Value

                let last =
                    if isSuffix || bounds[2].Value = "" then
                        int64 body.Length - 1L
                    else
                        min (Int64.Parse bounds[2].Value) (int64 body.Length - 1L)

                if first >= body.Length then
                    error 416 "InvalidRange"
                else
                    let range = "Content-Range", $"bytes {first}-{last}/{body.Length}"
                    Reply(206, range :: headers, body[int first .. int last])

    let list request =
        let asked name = request.query |> Map.tryFind name
        let after = asked "continuation-token" |> Option.orElse (asked "start-after")
        let most = asked "max-keys" |> Option.map int |> Option.defaultValue 1000
        let prefix = asked "prefix" |> Option.defaultValue ""

        let after = after |> Option.defaultValue ""

        let found =
            if options.dialect = DirectoryBucket then
                objects.List(request.region, isConsistent request, prefix, "")
                |> List.filter (fun (key, _, _) -> placeInDirectory key > placeInDirectory after)
                |> List.sortBy (fun (key, _, _) -> placeInDirectory key)
            else
                objects.List(request.region, isConsistent request, prefix, after)

        let page = found |> List.truncate most
        let text = StringBuilder("<?xml version=\"1.0\"?><ListBucketResult>")
        text.Append($"<KeyCount>{page.Length}</KeyCount>") |> ignore

        if found.Length > page.Length && not page.IsEmpty then
            let key, _, _ = List.last page

            text.Append($"<IsTruncated>true</IsTruncated><NextContinuationToken>{escape key}</NextContinuationToken>")
            |> ignore
        else
            text.Append "<IsTruncated>false</IsTruncated>" |> ignore

        for key, version, body in page do
            let written = version.written.UtcDateTime.ToString "yyyy-MM-ddTHH:mm:ss.fffZ"

            text
                .Append($"<Contents><Key>{escape key}</Key><LastModified>{written}</LastModified>")
                .Append($"<ETag>{escape version.eTag}</ETag><Size>{body.Length}</Size></Contents>")
            |> ignore

        Reply(
            200,
            [ "Content-Type", "application/xml" ],
            Encoding.UTF8.GetBytes(text.Append("</ListBucketResult>").ToString())
        )

    let isTooSoon request =
        let now = Stopwatch.GetTimestamp()

        match lastWrites.TryGetValue request.key with
        | true, last when Stopwatch.GetElapsedTime(last, now) < TimeSpan.FromSeconds 1.0 -> true
        | _ ->
            lastWrites[request.key] <- now
            false

    let put request =
        let isNew, version =
            if options.honoursConditions then
                conditions options.dialect request.headers
            else
                None, None

        let stored = objects.Find(request.region, isConsistent request, request.key)

        match isNew, version, stored with
        | _ when options.limitsWritesOfOneKey && isTooSoon request -> error 429 "TooManyRequests"
        | Some "*", _, Some _ -> error 412 "PreconditionFailed"
        | _, Some _, None when options.dialect.IsGoogle -> error 412 "PreconditionFailed"
        | _, Some _, None -> error 404 "NoSuchKey"
        | _, Some expected, Some(version, _) when expected.Trim '"' <> (namesOf version |> List.last |> snd).Trim '"' ->
            error 412 "PreconditionFailed"
        | _ ->
            let version = objects.Write(request.region, request.key, Some(contentOf request))
            Reply(200, namesOf version, [||])

    let delete request =
        if
            options.dialect.IsGoogle
            && (objects.Find(request.region, true, request.key)).IsNone
        then
            error 404 "NoSuchKey"
        else
            objects.Write(request.region, request.key, None) |> ignore
            Reply(204, [], [||])

    let deleteMany request =
        for key in Regex.Matches(Encoding.UTF8.GetString request.body, "<Key>([^<]*)</Key>") do
            objects.Write(request.region, WebUtility.HtmlDecode key.Groups[1].Value, None)
            |> ignore

        Reply(200, [ "Content-Type", "application/xml" ], "<?xml version=\"1.0\"?><DeleteResult></DeleteResult>"B)

    let refused request =
        let path =
            match request.style with
            | Path -> $"/{request.bucket}/{request.key}"
            | VirtualHost -> $"/{request.key}"

        refusal options.dialect request.method path request.query request.headers

    let serve request =
        lock objects (fun () ->
            match request.method with
            | _ when not (List.contains request.bucket options.buckets) -> error 404 "NoSuchBucket"
            | _ when (refused request).IsSome -> refused request |> Option.get ||> error
            | "GET" when request.query.ContainsKey "session" ->
                Reply(200, [ "Content-Type", "application/xml" ], Encoding.UTF8.GetBytes(session ()))
            | "GET" when request.query.ContainsKey "list-type" -> list request
            | "GET"
            | "HEAD" -> get request
            | "PUT" -> put request
            | "DELETE" -> delete request
            | "POST" when request.query.ContainsKey "delete" -> deleteMany request
            | _ -> error 501 "NotImplemented")

    let mutable rule: S3Request -> Verdict = fun _ -> Serve

    let mutable traffic = { reads = 0L; writes = 0L; bytesRead = 0L; bytesWritten = 0L }

    let count (request: S3Request) reply =
        lock requests (fun () ->
            traffic <-
                match request.method, reply with
                | "GET", Reply(_, _, body) -> {
                    traffic with
                        reads = traffic.reads + 1L
                        bytesRead = traffic.bytesRead + body.LongLength
                  }
                | ("GET" | "HEAD"), _ -> { traffic with reads = traffic.reads + 1L }
                | _ -> {
                    traffic with
                        writes = traffic.writes + 1L
                        bytesWritten = traffic.bytesWritten + request.body.LongLength
                  })

    let decide request =
        task {
            if options.delay > TimeSpan.Zero then
                do! Task.Delay options.delay

            match rule request with
            | Serve -> return serve request
            | Refuse(status, code) -> return error status code
            | ServeAndSay(status, code) ->
                serve request |> ignore
                return error status code
            | ServeAndClose ->
                serve request |> ignore
                return Close
            | ServeWith added ->
                match serve request with
                | Reply(status, headers, body) -> return Reply(status, added @ headers, body)
                | other -> return other
            | Instead reply -> return reply
        }

    let answer region (request: HttpRequest) =
        task {
            let request = parse region request
            requests.Enqueue request
            let! reply = decide request
            count request reply
            return reply
        }

    let servers = [
        for region in 0 .. options.regions - 1 ->
            new LoopbackHttp(EverydayFaults.inFrontOf options.habits (answer region))
    ]

    /// Sets the function that decides about every request, from many threads. At first all requests are served.
    member _.Rule
        with set value = rule <- value

    /// Returns the URL of a region, from 0.
    member _.Endpoint region =
        $"http://127.0.0.1:{servers[region].Port}"

    /// Requests so far, in their order.
    member _.Requests = List.ofSeq requests

    /// Totals since the server started.
    member _.Traffic = traffic

    /// Forgets the requests so far.
    member _.Forget() = requests.Clear()

    /// Keys that exist in any region.
    member _.Keys =
        lock objects (fun () -> objects.List(0, true, "", "") |> List.map (fun (key, _, _) -> key))

    /// The bytes of all objects.
    member _.Contents =
        lock objects (fun () -> objects.List(0, true, "", "") |> List.map (fun (_, _, body) -> body))

    /// Sends every request to this region, so that a store can be opened with a provider's host name. The Host header
    /// keeps that name. For `Opening.wrap`.
    member this.InPlaceOfAllHosts(region: int) : HttpMessageHandler -> HttpMessageHandler =
        fun inner -> new Redirect(this.Endpoint region, inner)

    interface IDisposable with
        member _.Dispose() =
            for server in servers do
                (server :> IDisposable).Dispose()
