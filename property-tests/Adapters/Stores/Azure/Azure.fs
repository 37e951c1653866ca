/// Azure Blob Storage: URLs and environment variables, signatures and identities, and the messages for refused
/// requests. The log over it is that of the S3 store, which S3Logs.fs and its neighbours test.
module Tansu.PropertyTests.Stores.Azure

open System
open System.IO
open System.Net
open System.Net.Http
open System.Text
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.PropertyTests
open Tansu.PropertyTests.Stores.Helpers

let private expectMessage (parts: string list) (error: exn) =
    for part in parts do
        Expect.stringContains error.Message part "the message"

    Expect.isFalse (error.Message.Contains '\n') "one line"
    Expect.isFalse (error.Message.Contains "c2VjcmV0") "no secrets"

/// Parses a URL in an environment that has only `variables`.
let private understood name url variables expected =
    testCase name (fun () ->
        let settings = AzureServer.settings url (Map.ofList variables)

        Expect.equal
            $"{settings.Account} {settings.Container} {settings.Prefix} {settings.Endpoint} {settings.Credential.GetType().Name}"
            expected
            "what was understood")

let private misunderstood name url variables parts =
    testCase name (fun () ->
        let parse () =
            AzureServer.settings url (Map.ofList variables) |> ignore

        match
            (try
                parse ()
                None
             with :? StoreRefusedException as refused ->
                 Some refused)
        with
        | Some refused -> expectMessage parts refused
        | None -> failtest "it was accepted")

let private secret = "AZURE_STORAGE_KEY", "c2VjcmV0"

let private parsing = [
    understood
        "an account of Azure with its key"
        "mine/data"
        [ secret ]
        "mine data  https://mine.blob.core.windows.net/ AzureKey"
    understood
        "a prefix, and the key by its other name"
        "mine/data/a/b/"
        [ "AZURE_STORAGE_ACCOUNT_KEY", "c2VjcmV0"; "AZURE_STORAGE_ACCOUNT", "mine" ]
        "mine data a/b/ https://mine.blob.core.windows.net/ AzureKey"
    understood
        "a signature counts more than a key"
        "mine/data"
        [ secret; "AZURE_STORAGE_SAS_TOKEN", "?sv=1&sig=c2VjcmV0" ]
        "mine data  https://mine.blob.core.windows.net/ AzureSignature"
    understood
        "a connection string of another cloud"
        "mine/data"
        [
            "AZURE_STORAGE_CONNECTION_STRING",
            "DefaultEndpointsProtocol=https;AccountName=mine;AccountKey=c2VjcmV0;EndpointSuffix=core.chinacloudapi.cn"
        ]
        "mine data  https://mine.blob.core.chinacloudapi.cn/ AzureKey"
    understood
        "the emulator's connection string"
        "devstoreaccount1/data"
        [ "AZURE_STORAGE_CONNECTION_STRING", "UseDevelopmentStorage=true" ]
        "devstoreaccount1 data  http://127.0.0.1:10000/devstoreaccount1 AzureKey"
    understood
        "an emulator in a container, without encryption if that is allowed"
        "mine/data"
        [
            secret
            "AZURE_STORAGE_ENDPOINT", "http://azurite:10000"
            "AZURE_ALLOW_HTTP", "true"
        ]
        "mine data  http://azurite:10000/mine AzureKey"
    understood
        "nothing but the URL: a managed identity"
        "mine/data"
        []
        "mine data  https://mine.blob.core.windows.net/ AzureIdentity"
    misunderstood "no container" "mine" [ secret ] [ "or container name"; "azure://account/container/prefix" ]
    misunderstood "an account that cannot exist" "My-Account/data" [ secret ] [ "invalid account name" ]
    misunderstood "a container that cannot exist" "mine/a--b" [ secret ] [ "or container name" ]
    misunderstood "a prefix that could leave the store" "mine/data/a/../b" [ secret ] [ "prefix"; "is invalid" ]
    misunderstood "credentials in the URL" "mine:c2VjcmV0@host/data" [] [ "AZURE_STORAGE_KEY" ]
    misunderstood "a key that is none" "mine/data" [ "AZURE_STORAGE_KEY", "*" ] [
        "key for account mine"
        "access keys"
    ]
    misunderstood "another account's environment" "mine/data" [ secret; "AZURE_STORAGE_ACCOUNT", "yours" ] [
        "for the account yours"
        "specifies mine"
    ]
    misunderstood "http to another machine" "mine/data" [ secret; "AZURE_STORAGE_ENDPOINT", "http://192.0.2.1:1" ] [
        "AZURE_ALLOW_HTTP=true"
    ]
    misunderstood "half of a workload identity" "mine/data" [
        "AZURE_FEDERATED_TOKEN_FILE", "/x"
        "AZURE_CLIENT_ID", "me"
    ] [ "AZURE_TENANT_ID" ]
]

let private refused name url change parts =
    testCaseTask name (fun () ->
        task {
            let! error =
                failure<StoreRefusedException> name (fun () -> AzureServer.openWith url StoreOptions.Default change id)

            expectMessage parts error
        })

/// Answers every request instead of Azure and Microsoft Entra; no request leaves the process.
let private answering (answer: HttpRequestMessage -> Task<HttpResponseMessage>) =
    S3Server.intercept (fun request _ _ -> answer request)

let private answerOf (status: int) (code: string) (body: string) =
    let response =
        new HttpResponseMessage(enum<HttpStatusCode> status, Content = new StringContent(body, Encoding.UTF8))

    if code <> "" then
        response.Headers.Add("x-ms-error-code", code)

    response

let private atPlaceWith (options: StoreOptions) variables wrap =
    S3Store.OpenAsync(
        AzureServer.settings "mine/data/x" (Map.ofList variables),
        options,
        Func<HttpMessageHandler, HttpMessageHandler> wrap,
        CancellationToken.None
    )

let private atPlace variables wrap =
    atPlaceWith StoreOptions.Default variables wrap

let private says (status: int) code parts =
    testCaseTask $"{status} {code} says what to do" (fun () ->
        task {
            let! error =
                failure<StoreRefusedException> code (fun () ->
                    atPlace [ secret ] (answering (fun _ -> Task.FromResult(answerOf status code ""))))

            expectMessage parts error
        })

let private refusals = [
    refused "no such container" $"{AzureServer.account}/nosuch/x" id [ "container nosuch does not exist"; "create it" ]
    |> Tier.ci
    refused "a wrong key" $"{AzureServer.account}/test/x" (Map.add "AZURE_STORAGE_KEY" "c2VjcmV0") [
        "AZURE_STORAGE_KEY"
    ]
    |> Tier.ci
    says 403 "AuthorizationPermissionMismatch" [ "Storage Blob Data Contributor" ]
    says 403 "KeyBasedAuthenticationNotPermitted" [ "does not allow Shared Key" ]
    says 409 "BlobImmutableDueToPolicy" [ "immutability policy" ]
    for status, code in [ 499, ""; 425, ""; 409, "NewCode"; 503, "ServerBusy" ] do
        testCaseTask $"{status} {code} is not final" (fun () ->
            failsWith<StoreUnavailableException> "opening" (fun () ->
                atPlace [ secret ] (answering (fun _ -> Task.FromResult(answerOf status code "")))))
    testCaseTask "a clock that is wrong is said to be that" (fun () ->
        task {
            let answer _ =
                let response = answerOf 403 "AuthenticationFailed" ""
                response.Headers.Date <- DateTimeOffset.UtcNow.AddHours -1.0
                Task.FromResult response

            let! error =
                failure<StoreRefusedException> "clock" (fun () -> atPlace [ secret ] (answering answer))

            expectMessage [ "clock skew" ] error
        })
    testCaseTask "an account that has no address may be misspelt" (fun () ->
        task {
            let answer _ : Task<HttpResponseMessage> =
                raise (HttpRequestException(HttpRequestError.NameResolutionError, "no such name"))

            let! error =
                failure<StoreUnavailableException> "no address" (fun () -> atPlace [ secret ] (answering answer))

            expectMessage [ "check the account name (mine)" ] error
        })
    testCaseTask "an entry whose connection is lost after it was sent is unknown: it is not sent again" (fun () ->
        task {
            let written = ResizeArray<string>()

            let answer (request: LoopbackHttp.HttpRequest) =
                Task.FromResult(
                    if request.method <> "PUT" then
                        LoopbackHttp.Reply(404, [ "x-ms-error-code", "BlobNotFound" ], [||])
                    else
                        written.Add(request.target.Substring(request.target.LastIndexOf '/'))
                        // Close the reused connection at the second PUT. HTTP clients like to resend such a request,
                        // which must not happen with an entry.
                        if written.Count = 1 then
                            LoopbackHttp.Reply(201, [], [||])
                        else
                            LoopbackHttp.Close
                )

            use server = new LoopbackHttp.LoopbackHttp(answer)

            use! store =
                atPlaceWith
                    (StoreOptions(MaxAttempts = 1))
                    [ secret; "AZURE_STORAGE_ENDPOINT", $"http://127.0.0.1:{server.Port}" ]
                    id

            let! log = store.OpenLogAsync("shard-0", none)
            do! appendNext log 1L
            let! outcome = tryAppend log 2L [| 1uy |] [||]
            Expect.equal outcome AppendOutcome.Unknown "entry 2"
            Expect.equal (List.ofSeq written) [ "/00000000000000000001"; "/00000000000000000002" ] "what was sent"
        })
    for status, code in [ 500, "InternalError"; 500, "OperationTimedOut"; 503, "ServerBusy" ] do
        testCaseTask $"one {status} {code} reaches no caller" (fun () ->
            task {
                let count = ref 0

                let answer _ =
                    let isFirst = Interlocked.Increment &count.contents = 1

                    Task.FromResult(
                        if isFirst then
                            answerOf status code ""
                        else
                            answerOf 404 "BlobNotFound" ""
                    )

                use! _store = atPlace [ secret ] (answering answer)
                Expect.equal count.Value 2 "requests"
            })
    testCaseTask "a 404 that is not the store's own may pass" (fun () ->
        task {
            let answer _ = Task.FromResult(answerOf 404 "" "")
            do! failsWith<StoreUnavailableException> "a proxy's 404" (fun () -> atPlace [ secret ] (answering answer))
        })
]

/// Answers as an identity provider and as an empty container that accepts only the token "good". `asked` collects the
/// requests for tokens.
let private withTokens (asked: ResizeArray<string>) (answer: unit -> HttpResponseMessage) =
    answering (fun request ->
        task {
            if request.RequestUri.Host = "mine.blob.core.windows.net" then
                return
                    if $"{request.Headers.Authorization}" <> "Bearer good" then
                        answerOf 401 "InvalidAuthenticationInfo" ""
                    elif request.RequestUri.Query.Contains "comp=list" then
                        answerOf 200 "" "<EnumerationResults><Blobs /><NextMarker /></EnumerationResults>"
                    else
                        answerOf 404 "BlobNotFound" ""
            else
                let! body =
                    match request.Content with
                    | null -> Task.FromResult ""
                    | content -> content.ReadAsStringAsync()

                let headers =
                    String.Join(
                        " ",
                        request.Headers
                        |> Seq.map (fun header -> header.Key + "=" + Seq.head header.Value)
                    )

                asked.Add $"{request.Method} {request.RequestUri} {headers}{body}"
                return answer ()
        })

/// Opens a store with an identity instead of a key. `variables` gets the path of a token file, in UTF-16 with a
/// byte-order mark.
let private identity name (variables: string -> (string * string) list) (answer: string) (expected: string list) =
    withDirectory name (fun directory ->
        task {
            let file = Path.Combine(directory, "token")
            File.WriteAllBytes(file, Text.Encoding.Unicode.GetBytes "\uFEFFfrom-kubernetes\r\n")
            let asked = ResizeArray<string>()

            use! store =
                atPlace (variables file) (withTokens asked (fun () -> answerOf 200 "" answer))
            // The store asks for a token once and uses it for all requests.
            let! names = namesOf store.Blobs ""
            Expect.isEmpty names "nothing is there"
            Expect.equal asked.Count 1 "how often a token was asked for"

            for part in expected do
                Expect.stringContains asked[0] part "how the token was asked for"
        })

let private identities = [
    identity
        "a workload identity"
        (fun file -> [
            "AZURE_CLIENT_ID", "me"
            "AZURE_TENANT_ID", "us"
            "AZURE_FEDERATED_TOKEN_FILE", file
            "AZURE_AUTHORITY_HOST", "https://login.example/"
        ])
        """{"access_token":"good","expires_in":3600}"""
        [
            "POST https://login.example/us/oauth2/v2.0/token"
            "client_id=me"
            "client_assertion=from-kubernetes"
            "scope=https%3A%2F%2Fstorage.azure.com%2F.default"
        ]
    testCaseTask "a secret that Entra refuses is said to be that" (fun () ->
        task {
            let variables = [
                "AZURE_CLIENT_ID", "me"
                "AZURE_TENANT_ID", "us"
                "AZURE_CLIENT_SECRET", "c2VjcmV0"
            ]

            let answer () =
                answerOf
                    401
                    ""
                    """{"error":"invalid_client","error_description":"AADSTS7000215: Invalid client secret provided.\r\nTrace"}"""

            let! error =
                failure<StoreRefusedException> "secret" (fun () ->
                    atPlace variables (withTokens (ResizeArray()) answer))

            expectMessage [ "AZURE_CLIENT_ID"; "AADSTS7000215" ] error
        })
]

let private onEmulator = [
    testCaseTask "the verifier finds nothing wrong with the emulator" (fun () ->
        task {
            use! store =
                AzureServer.openWith (AzureServer.freshPlace ()) StoreOptions.Default id id

            do! StoreVerifier.VerifyAsync(store, 20, StorePatience.None, none)
            let! names = namesOf store.Blobs ""
            Expect.isEmpty names "nothing is left"
        })
    testCaseTask "a shared access signature does as well as the key" (fun () ->
        task {
            // Sign for the whole account with every right, as Azure's portal does.
            let ends = DateTimeOffset.UtcNow.AddHours(1.0).ToString "yyyy-MM-ddTHH:mm:ssZ"

            let text =
                $"{AzureServer.account}\nrwdlac\nb\nsco\n\n{ends}\n\nhttps,http\n2019-12-12\n"

            let signature =
                Security.Cryptography.HMACSHA256.HashData(
                    Convert.FromBase64String AzureServer.key,
                    Encoding.UTF8.GetBytes text
                )
                |> Convert.ToBase64String
                |> Uri.EscapeDataString

            let token =
                $"?sv=2019-12-12&ss=b&srt=sco&sp=rwdlac&se={Uri.EscapeDataString ends}&spr=https,http&sig={signature}"

            let change =
                Map.remove "AZURE_STORAGE_KEY" >> Map.add "AZURE_STORAGE_SAS_TOKEN" token

            use! store =
                AzureServer.openWith (AzureServer.freshPlace ()) StoreOptions.Default change id

            let! log = store.OpenLogAsync("shard-0", none)
            do! appendRange log 1L 3L
            do! expectEntries log 1L 3L
        })
    testCaseTask "a listing comes page by page, from any key on, and what is there can be deleted" (fun () ->
        task {
            let! endpoint = AzureServer.endpoint ()

            let place =
                AzureServer.settings (AzureServer.freshPlace ()) (AzureServer.environment endpoint)

            use client = new S3Client(place, StoreOptions.Default, null)
            let keys = [ for number in 1..25 -> $"{place.Prefix}%02d{number}" ]

            for key in keys do
                let! _ = client.PutAsync(key, sequence [| 1uy; 2uy |], none)
                ()

            let list startAfter =
                task {
                    let found = ResizeArray<ListedObject>()

                    let listing =
                        client.ListAsync(place.Prefix, startAfter, 10, none).GetAsyncEnumerator()

                    let mutable more = true

                    while more do
                        let! next = listing.MoveNextAsync()
                        more <- next

                        if more then
                            found.Add listing.Current

                    return List.ofSeq found
                }

            let! found = list null
            Expect.equal (found |> List.map _.Key) keys "all, in order"
            Expect.all found (fun each -> each.Length = 2L) "lengths"
            let age = client.StoreTime - found[0].LastModified
            Expect.isTrue (age >= TimeSpan.Zero && age < TimeSpan.FromMinutes 1.0) "ages are by the store's clock"
            let! behind = list keys[14]
            Expect.equal (behind |> List.map _.Key) (List.skip 15 keys) "those after one"
            Expect.equal (client.Requests.Snapshot()) (S3RequestCounts(25L, 0L, 0L, 4L, 0L)) "requests"
            // Deleting an object that does not exist is no error.
            do! client.DeleteAsync(List.toArray (place.Prefix + "nothing" :: keys), none)
            let! left = list null
            Expect.isEmpty left "all are gone"
        })
]

let tests =
    testList "azure" [
        testList "settings" parsing
        testList "refusals" refusals
        testList "identities" identities
        testList "emulator" onEmulator |> Tier.ci
    ]
