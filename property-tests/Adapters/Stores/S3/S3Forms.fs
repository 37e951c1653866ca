/// Form of the requests for each S3 provider. A server in this process answers for all hosts, so no test reaches a
/// provider.
module Tansu.PropertyTests.Stores.S3Forms

open System
open System.Collections.Concurrent
open System.Net.Http
open System.Security.Cryptography
open System.Text.RegularExpressions
open Expecto
open Tansu.Adapters.Stores
open Tansu.PropertyTests.Stores.Helpers
open Tansu.PropertyTests.Stores.S3Mock

/// Opens a store with this endpoint in its settings, while the mock answers all requests. `variables` are added to
/// the environment.
let private openAt (mock: S3Mock) endpoint variables =
    S3Server.openFrom endpoint {
        S3Server.at "test/x" with
            change = fun known -> List.fold (fun map (name, value) -> Map.add name value map) known variables
            wrap = mock.InPlaceOfAllHosts 0
    }

/// Sends requests of every kind and returns them.
let private requestsOf (mock: S3Mock) endpoint variables =
    task {
        use! store = openAt mock endpoint variables
        let! _ = store.GetOrCreateClusterAsync(ReadOnlyMemory [| 1uy |], none)
        let! log = store.OpenLogAsync("shard-0", none)
        do! appendRange log 1L 3L
        do! expectEntries log 1L 3L
        do! log.SaveSnapshotAsync(2L, sequence (content 1 100), none)
        let bytes = content 2 300_000
        do! store.Blobs.PutAsync("a", inPieces 7_000 bytes, none)
        do! store.Blobs.PutAsync("b", sequence [||], none)
        let read = Array.zeroCreate<byte> bytes.Length
        do! store.Blobs.ReadAsync("a", 0L, Memory read, none)
        Expect.equal read bytes "what was put"
        do! store.Blobs.ReadAsync("b", 0L, Memory.Empty, none)
        let! names = namesOf store.Blobs ""
        Expect.equal names [ "a"; "b" ] "a list"
        do! store.Blobs.DeleteAsync([| "a" |], none)
        do! store.Blobs.DeleteAsync([| "b"; "c" |], none)

        let methods = mock.Requests |> List.map _.method |> List.distinct |> List.sort
        Expect.equal methods [ "DELETE"; "GET"; "HEAD"; "POST"; "PUT" ] "every kind"
        return mock.Requests
    }

let private header name (request: S3Request) = request.headers |> Map.tryFind name

let private isSigned (name: string) (request: S3Request) =
    let signed =
        Regex.Match(request.headers["authorization"], "SignedHeaders=([^,]*)").Groups[1].Value

    signed.Split ';' |> Array.contains name

let private withRequests name endpoint variables (expect: S3Request -> unit) =
    testCaseTask name (fun () ->
        task {
            use mock = new S3Mock(ordinary)
            let! requests = requestsOf mock endpoint variables
            List.iter expect requests
        })

let private isRefused name text (parts: string list) =
    testCase name (fun () ->
        let parse () = S3Header.Parse text |> ignore

        let error =
            try
                parse ()
                failtest "it was taken"
            with :? StoreRefusedException as error ->
                error

        for part in "S3_HEADERS" :: parts do
            Expect.stringContains error.Message part "what is wrong"

        Expect.isFalse (error.Message.Contains "secret") "no value")

let private headers =
    testList "headers" [
        for endpoint in [ "https://fly.storage.tigris.dev"; "https://t3.storage.dev" ] do
            withRequests $"Tigris is asked for what was written last anywhere ({endpoint})" endpoint [] (fun request ->
                Expect.equal (header "x-tigris-consistent" request) (Some "true") $"{request.method} {request.key}"
                Expect.isTrue (isSigned "x-tigris-consistent" request) "signed")
        withRequests "others are not" "https://s3.example.com" [] (fun request ->
            Expect.isNone (header "x-tigris-consistent" request) "no header")
        withRequests
            "S3_HEADERS go with every request, and win over what a provider gets by itself"
            "https://fly.storage.tigris.dev"
            [ "S3_HEADERS", " X-First: one: and two ;x-tigris-consistent:false;" ]
            (fun request ->
                Expect.equal (header "x-first" request) (Some "one: and two") "the first"
                Expect.equal (header "x-tigris-consistent" request) (Some "false") "the second")
        isRefused "a header without a colon" "X-First: one; secret" [ "':'"; "header 2"; "'Name: value'" ]
        isRefused "a header without a name" ": secret" [ "name of header 1"; "is invalid" ]
        isRefused "a name that is none" "my secret: 1" [ "name of header"; "is invalid" ]
        isRefused "a header without a value" "X-First:" [ "empty" ]
        isRefused "a value of several lines" "X-First: secret\r\nX-Second: secret" [ "characters" ]
        isRefused "a header that every request has" "authorization: secret" [
            "Authorization cannot be set"
            "remove it"
        ]
    ]

/// Rules of servers that accept only another form of request.
let private wantsVirtualHost code (request: S3Request) =
    if request.style = Path then Refuse(403, code) else Serve

let private wantsSignedPayload (status, code) (request: S3Request) =
    if header "x-amz-content-sha256" request = Some "UNSIGNED-PAYLOAD" then
        Refuse(status, code)
    else
        Serve

/// Opens and uses a store at a server with this rule. Returns the notices and the requests.
let private noticesOf rule variables =
    task {
        use mock = new S3Mock(ordinary)
        mock.Rule <- rule
        let notices = ConcurrentQueue<string>()

        use! store =
            S3Server.openFrom "https://s3.example.com" {
                S3Server.at "test/x" with
                    options = StoreOptions(OnNotice = Action<string> notices.Enqueue)
                    change = fun known -> List.fold (fun map (name, value) -> Map.add name value map) known variables
                    wrap = mock.InPlaceOfAllHosts 0
            }

        let! log = store.OpenLogAsync("shard-0", none)
        do! appendRange log 1L 3L
        do! expectEntries log 1L 3L
        return List.ofSeq notices, mock.Requests
    }

let private isStyle expected (request: S3Request) =
    Expect.equal (request.style, request.bucket) (expected, "test") $"{request.method} {request.host} {request.key}"
    Expect.stringStarts request.key "x/" "the key"

let private styles =
    testList "styles" [
        withRequests "the bucket is in the path" "https://s3.example.com" [] (fun request ->
            if request.key <> "" then
                isStyle Path request)
        withRequests
            "the bucket is in the host if AWS_VIRTUAL_HOSTED_STYLE_REQUEST says so"
            "https://s3.example.com"
            [ "AWS_VIRTUAL_HOSTED_STYLE_REQUEST", "true" ]
            (fun request -> Expect.equal request.host "test.s3.example.com" "the host")
        withRequests
            "an endpoint with the bucket in it, as the Rust Tansu wants it then, is understood"
            "https://test.s3.example.com:8443"
            [ "AWS_VIRTUAL_HOSTED_STYLE_REQUEST", "true" ]
            (fun request -> Expect.equal request.host "test.s3.example.com:8443" "the host")
        withRequests "Tigris wants the bucket in the host" "https://t3.storage.dev" [] (fun request ->
            Expect.equal request.host "test.t3.storage.dev" "the host")
        withRequests
            "unless AWS_VIRTUAL_HOSTED_STYLE_REQUEST says otherwise"
            "https://t3.storage.dev"
            [ "AWS_VIRTUAL_HOSTED_STYLE_REQUEST", "False" ]
            (fun request -> Expect.equal request.host "t3.storage.dev" "the host")
        testCaseTask "a bucket with dots is in the path over https, for which there are certificates" (fun () ->
            task {
                use mock = new S3Mock({ ordinary with buckets = [ "my.bucket" ] })

                use! _ =
                    S3Server.openFrom "https://t3.storage.dev" {
                        S3Server.at "my.bucket/x" with
                            wrap = mock.InPlaceOfAllHosts 0
                    }

                Expect.equal (mock.Requests |> List.map _.host) [ "t3.storage.dev" ] "the host"
                mock.Rule <- fun _ -> Refuse(403, "AccessDenied")

                let! error =
                    failure<StoreRefusedException> "refused" (fun () ->
                        S3Server.openFrom "https://t3.storage.dev" {
                            S3Server.at "my.bucket/x" with
                                wrap = mock.InPlaceOfAllHosts 0
                        })

                Expect.stringContains error.Message "without dots" "what may be wrong"
            })
        for code in
            [
                "SecondLevelDomainForbidden"
                "PathStyleDomainForbidden"
                "VirtualHostDomainRequired"
            ] do
            testCaseTask
                $"a server that refuses the bucket in the path ({code}) gets it in the host, and that is said once"
                (fun () ->
                    task {
                        let! notices, requests = noticesOf (wantsVirtualHost code) []
                        Expect.hasLength notices 1 "notices"
                        Expect.stringContains notices.Head "virtual-hosted-style" "what is said"
                        let others = requests |> List.skipWhile (fun request -> request.style = Path)
                        Expect.equal (requests.Length - others.Length) 1 "requests in vain"
                        others |> List.iter (isStyle VirtualHost)
                    })
        testCaseTask "what the operator has said is not changed" (fun () ->
            task {
                let! error =
                    failure<StoreRefusedException> "refused" (fun () ->
                        noticesOf (wantsVirtualHost "PathStyleDomainForbidden") [
                            "AWS_VIRTUAL_HOSTED_STYLE_REQUEST", "false"
                        ])

                Expect.stringContains error.Message "AWS_VIRTUAL_HOSTED_STYLE_REQUEST" "what to do"
            })
        testCaseTask "a word that is neither yes nor no is refused" (fun () ->
            task {
                let! error =
                    failure<StoreRefusedException> "refused" (fun () ->
                        noticesOf (fun _ -> Serve) [ "AWS_VIRTUAL_HOSTED_STYLE_REQUEST", "maybe" ])

                Expect.stringContains error.Message "must be true or false" "what is wrong"
            })
    ]

let private payloads =
    testList "payloads" [
        testCaseTask "what a PUT carries is signed where the provider wants it" (fun () ->
            task {
                use mock = new S3Mock(ordinary)
                let! requests = requestsOf mock "https://nyc3.digitaloceanspaces.com" []

                for put in requests |> List.filter (fun request -> request.method = "PUT") do
                    let hash = Convert.ToHexStringLower(SHA256.HashData put.body)
                    Expect.equal (header "x-amz-content-sha256" put) (Some hash) put.key
            })
        for status, code in [ 400, "XAmzContentSHA256Mismatch"; 403, "SignatureDoesNotMatch" ] do
            testCaseTask
                $"a server that refuses unsigned content ({code}) gets it signed, and that is said once"
                (fun () ->
                    task {
                        let! notices, requests = noticesOf (wantsSignedPayload (status, code)) []
                        Expect.hasLength notices 1 "notices"
                        Expect.stringContains notices.Head "signed" "what is said"
                        let puts = requests |> List.filter (fun request -> request.method = "PUT")
                        Expect.hasLength puts 4 "three entries, the first of them twice"
                    })
        testCaseTask "a wrong secret key is said to be that" (fun () ->
            task {
                let! error =
                    failure<StoreRefusedException> "refused" (fun () ->
                        noticesOf (fun _ -> Refuse(403, "SignatureDoesNotMatch")) [])

                Expect.stringContains error.Message "AWS_SECRET_ACCESS_KEY" "what to do"
            })
    ]

/// Creates a cluster in a bucket that already holds these keys. Returns the notices.
let private noticesBeside (keys: string list) =
    task {
        use mock = new S3Mock(ordinary)
        use client = new HttpClient()

        for key in keys do
            use! _ = client.PutAsync($"{mock.Endpoint 0}/test/{key}", new ByteArrayContent [||])
            ()

        let notices = ConcurrentQueue<string>()
        let options = StoreOptions(OnNotice = Action<string> notices.Enqueue)
        let opening = { S3Server.at "test/x" with options = options }
        use! store = S3Server.openFrom (mock.Endpoint 0) opening
        let! _ = store.GetOrCreateClusterAsync(ReadOnlyMemory [| 1uy |], none)
        use! again = S3Server.openFrom (mock.Endpoint 0) opening
        let! _ = again.GetOrCreateClusterAsync(ReadOnlyMemory [| 2uy |], none)
        return List.ofSeq notices
    }

let private predecessor =
    testList "the Rust Tansu's bucket" [
        testCaseTask "its data is noticed once, when a cluster is created beside it" (fun () ->
            task {
                let! notices =
                    noticesBeside [
                        "clusters/tansu/topics/visits/partitions/0000000000/records/00000000000000000000.batch"
                    ]

                Expect.hasLength notices 1 "notices"

                for part in [ "bucket test"; "Rust Tansu"; "clusters/"; "docs/guides/storage-s3.md" ] do
                    Expect.stringContains notices.Head part "what is said"
            })
        testCaseTask "nothing is said of other objects" (fun () ->
            task {
                let! notices = noticesBeside [ "clusters"; "other/clusters/a" ]
                Expect.isEmpty notices "notices"
            })
    ]

let tests = testList "forms" [ headers; styles; payloads; predecessor ]
