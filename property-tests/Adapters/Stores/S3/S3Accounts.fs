/// Stores with variables of their own, encryption, and Google's workload identity. All servers are on loopback.
module Tansu.PropertyTests.Stores.S3Accounts

open System
open System.Collections.Concurrent
open System.Text
open System.Threading.Tasks
open Expecto
open Tansu.Lake.Storage
open Tansu.Adapters.Stores
open Tansu.PropertyTests.Stores.Helpers
open Tansu.PropertyTests.Stores.LoopbackHttp
open Tansu.PropertyTests.Stores.S3Dialects
open Tansu.PropertyTests.Stores.S3Mock

let private opening url variables = { S3Server.at url with change = fun usual -> Map(Map.toList usual @ variables) }

/// Sends every kind of request.
let private exercise (opened: Task<S3Store>) =
    task {
        use! store = opened
        do! StoreVerifier.VerifyAsync(store, 1, StorePatience.None, none)
        do! DataStoreVerifier.VerifyAsync(store, 1, StorePatience.None, none)
    }

let private expectRefusal (text: string) (act: unit -> 'result) =
    let message = Expect.throwsC (act >> ignore) _.Message
    Expect.stringContains message text "the refusal"

let private ownKeys = [ "EU_AWS_ACCESS_KEY_ID", "european"; "EU_AWS_SECRET_ACCESS_KEY", "other" ]

/// Sets variables of this process under a new prefix, which it returns.
let private published variables =
    let name = "T" + Guid.NewGuid().ToString("N").ToUpperInvariant()

    for variable, value in variables do
        Environment.SetEnvironmentVariable($"{name}_%s{variable}", (value: string))

    name

let private prefixes = [
    for credentials, key in [ ownKeys, "european"; [ "EU_SHARED_CREDENTIALS", "true" ], "testaccess" ] do
        testCaseTask $"a store with a prefix uses its own server and the key {key}" (fun () ->
            task {
                use usual = new S3Mock(ordinary)
                use own = new S3Mock(ordinary)
                let others = [ "AWS_SESSION_TOKEN", "session"; "S3_HEADERS", "X-Secret: usual" ]
                let variables = ("EU_AWS_ENDPOINT_URL", own.Endpoint 0) :: credentials @ others
                do! exercise (S3Server.openFrom (usual.Endpoint 0) (opening "test/x/?env=eu" variables))
                Expect.isEmpty usual.Requests "requests to the other server"

                for request in own.Requests do
                    Expect.stringContains request.headers["authorization"] $"Credential={key}/" "the key"
                    Expect.equal (request.headers.ContainsKey "x-amz-security-token") (key = "testaccess") "a session"
                    Expect.isFalse (request.headers.ContainsKey "x-secret" || request.key.Contains "env") "leaked"
            })

    testCase "refusals name the variables with their prefix, and no other credentials step in" (fun () ->
        use mock = new S3Mock(ordinary)
        let endpoint = "EU_AWS_ENDPOINT_URL", mock.Endpoint 0

        let refused text url variables =
            expectRefusal text (fun () ->
                (S3Server.openFrom (mock.Endpoint 0) { opening url variables with wrap = mock.InPlaceOfAllHosts 0 })
                    .GetAwaiter()
                    .GetResult())

        refused "set EU_AWS_ACCESS_KEY_ID and" "test?env=EU" [ endpoint ]
        refused "Only one of EU_AWS_ACCESS_KEY_ID" "test?env=EU" [ endpoint; ownKeys.Head ]
        refused "?env=NAME" "test?env=EU&key=x" []
        refused "us-east-1, in EU_AWS_REGION" "test?env=EU" (("EU_AWS_REGION", "my_region") :: endpoint :: ownKeys)
        Expect.isEmpty mock.Requests "requests"
        mock.Rule <- fun _ -> Refuse(403, "InvalidAccessKeyId")
        refused "check EU_AWS_ACCESS_KEY_ID" "test?env=EU" (endpoint :: ownKeys)
        refused "check AWS_ACCESS_KEY_ID" "test?env=EU" [ endpoint; "EU_SHARED_CREDENTIALS", "true" ]
        expectRefusal "EU_AWS_REGION" (fun () -> S3Settings.Parse("test?env=EU", fun _ -> null))
        expectRefusal "EU_AZURE_STORAGE_KEY" (fun () -> AzureSettings.Parse("mine/test?env=EU", fun _ -> null)))

    testCase "Azure and PostgreSQL take a prefix, and a kept URL has it" (fun () ->
        let name =
            published [ "AZURE_STORAGE_KEY", "c2VjcmV0"; "PGUSER", "anna"; "PGPASSWORD", "hers " ]

        let azure =
            AzureSettings.Parse($"mine/test/x?env={name}", fun name -> Environment.GetEnvironmentVariable name)

        Expect.equal (azure.Prefix, azure.Credential :? AzureKey) ("x/", true) "Azure"
        let postgres = PostgresUrl.Parse $"postgres://host/db?env={name}"
        Expect.equal (postgres.User, postgres.Driver.Password) ("anna", "hers ") "PostgreSQL"

        for place in [ "s3://test/x"; "azure://mine/test"; "postgres://anna@host/db" ] do
            Expect.equal (StoreUrl.ToKeep $"{place}?env=EU") $"{place}?env=EU" "kept"
            Expect.equal (StoreUrl.PlaceOf $"{place}?env=EU") $"{place}/" "compared")

    testCaseTask "the prefix of a lake is in no location, and hides no overlap with the store" (fun () ->
        task {
            use mock = new S3Mock(ordinary)

            let url =
                $"s3://test/tables?env={published (Map.toList (S3Server.environment (mock.Endpoint 0)))}"

            use lake = LakeConnection.Open(url, [], null, StoreOptions.Default)
            do! lake.Files.PutAsync("a", sequence [| 1uy |], none)
            Expect.equal (lake.Files.Url, mock.Keys) ("s3://test/tables", [ "tables/a" ]) "the location"

            expectRefusal "overlaps" (fun () ->
                LakeConnection.Open(url, [ "s3://test?env=US" ], null, StoreOptions.Default))
        })
]

let private google = Google "testsecretkey"

let private encryption = [
    let isWrite (request: S3Request) =
        request.method = "PUT" || request.query.ContainsKey "session"

    let hasContent (request: S3Request) =
        request.key <> "" && request.method <> "DELETE"

    for dialect, bucket, header, belongs in
        [
            Amazon, "test", "X-Amz-Server-Side-Encryption", isWrite
            DirectoryBucket, "test--usw2-az1--x-s3", "x-amz-server-side-encryption-aws-kms-key-id", isWrite
            Amazon, "test", "x-amz-server-side-encryption-customer-algorithm", hasContent
            google, "test", "x-goog-encryption-kms-key-name", isWrite
        ] do
        testCaseTask $"{header} goes only with the requests that take it" (fun () ->
            task {
                use mock = new S3Mock({ ordinary with dialect = dialect; buckets = [ bucket ] })

                let host =
                    if dialect.IsGoogle then
                        "storage.googleapis.com"
                    else
                        "s3.example.com"

                let given = opening $"{bucket}/x" [ "S3_HEADERS", $"{header}: aws:kms" ]
                do! exercise (S3Server.openFrom $"https://{host}" { given with wrap = mock.InPlaceOfAllHosts 0 })

                for request in mock.Requests do
                    let value = request.headers.TryFind(header.ToLowerInvariant())
                    Expect.equal (value = Some "aws:kms") (belongs request) $"{request.method} {request.key}"
            })
]

let private identity =
    testCaseTask "Google's metadata server is asked only on demand, and again when its token is rejected" (fun () ->
        task {
            let asked = ConcurrentQueue<string * string>()

            use metadata =
                new LoopbackHttp(fun request ->
                    asked.Enqueue(request.target, request.headers["metadata-flavor"])

                    let body =
                        $"""{{"access_token":"t{asked.Count}","expires_in":3599,"token_type":"Bearer"}}"""

                    Task.FromResult(Reply(200, [], Encoding.UTF8.GetBytes body)))

            use mock = new S3Mock({ ordinary with dialect = google })

            let openWith endpoint isOn =
                let variables = [
                    "GCE_METADATA_HOST", $"127.0.0.1:{metadata.Port}"
                    "GOOGLE_WORKLOAD_IDENTITY", isOn
                ]

                S3Server.openFrom endpoint { opening "test/x" variables with wrap = mock.InPlaceOfAllHosts 0 }

            let accept token =
                mock.Rule <-
                    fun request ->
                        if request.headers["authorization"] = $"Bearer %s{token}" then
                            Serve
                        else
                            Refuse(401, "AuthenticationRequired")

            use! _withKey = openWith "https://storage.googleapis.com" ""
            Expect.isEmpty asked "requests for tokens"
            accept "t1"
            do! exercise (openWith "" "true")
            let path = "/computeMetadata/v1/instance/service-accounts/default/token"
            Expect.equal (List.ofSeq asked) [ path, "Google" ] "requests for tokens"
            Expect.all mock.Requests (fun request -> request.host = "storage.googleapis.com") "the host"
            accept "t2"
            use! store = openWith "" "true"
            accept "t3"

            let put () =
                store.Blobs.PutAsync("a", sequence [| 1uy |], none).AsTask().Wait()

            Expect.stringContains (Expect.throwsC put _.Message) "roles/storage.objectUser" "the cure"
            do! Task.Delay 1100 // The pause between two requests for a token.
            put ()
        })

let private tokenService = [
    for status, fault in [ 403, S3Fault.Denied; 499, S3Fault.NotSent; 503, S3Fault.NotSent ] do
        testCaseTask $"HTTP {status} from a credential service is {fault}" (fun () ->
            task {
                let response =
                    Amazon.Runtime.AmazonServiceException("failed", StatusCode = enum<Net.HttpStatusCode> status)

                let source = S3NamedCredentials((fun () -> raise response), "No keys", "try again")

                let! error =
                    failure<ObjectServerException> "loading" (fun () -> source.GetCredentialsAsync())

                Expect.equal error.Fault fault "the fault"
            })
]

let tests = testList "accounts" (identity :: prefixes @ encryption @ tokenService)
