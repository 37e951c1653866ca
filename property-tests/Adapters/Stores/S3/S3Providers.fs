/// Contract of the stores at providers whose S3 differs from Amazon's in more than a header.
module Tansu.PropertyTests.Stores.S3Providers

open System
open System.Collections.Concurrent
open System.Diagnostics
open System.Text
open Expecto
open Tansu.Adapters.Stores
open Tansu.PropertyTests
open Tansu.PropertyTests.Stores.Helpers
open Tansu.PropertyTests.Stores.LoopbackHttp
open Tansu.PropertyTests.Stores.S3Dialects
open Tansu.PropertyTests.Stores.S3Mock

let private secret = (S3Server.environment "")["AWS_SECRET_ACCESS_KEY"]
let private google = { ordinary with dialect = Google secret }
let private directory = "test--usw2-az1--x-s3"
let private express = { ordinary with dialect = DirectoryBucket; buckets = [ directory ] }

/// Environment for AWS itself, which is used when no endpoint is given.
let private amazon =
    Map.remove "AWS_ENDPOINT_URL" >> Map.add "AWS_REGION" "us-west-2"

let private toGoogle = Map.add "AWS_ENDPOINT_URL" "https://storage.googleapis.com"

let private openAt (mock: S3Mock) change bucket =
    let place = (S3Server.freshPlace ()).Replace("test/", bucket + "/")

    S3Server.openFrom "" {
        S3Server.at place with
            options = StoreOptions(S3TrimGrace = TimeSpan.Zero)
            change = change
            wrap = mock.InPlaceOfAllHosts 0
    }

/// Runs the contract of the stores and the broker's check at a start.
let private keeps name options change bucket =
    let mock = lazy (new S3Mock(options))

    testList name [
        Contract.contract (
            name,
            fun () ->
                task {
                    let! store = openAt mock.Value change bucket
                    return store :> IStore
                }
        )
        testCaseTask $"{name}: of racing writers of an entry one wins" (fun () ->
            task {
                use! store = openAt mock.Value change bucket
                do! StoreVerifier.VerifyAsync(store, 3, StorePatience.None, none)
            })
    ]

let private unknownGoogle =
    testCaseTask "who does not speak Google's way is refused there: If-None-Match is ignored" (fun () ->
        task {
            use mock = new S3Mock(google)
            use! store = openAt mock (Map.add "AWS_ENDPOINT_URL" "https://s3.example.com") "test"

            do!
                failsWith<StoreRefusedException> "conditions" (fun () ->
                    StoreVerifier.VerifyAsync(store, 1, StorePatience.None, none))
        })

/// Google's signature of a sample request. The expected value comes from another program, written after Google's
/// description.
let private signature =
    testCase "a request to Google is signed as others sign it" (fun () ->
        let headers =
            Map [
                "host", "storage.googleapis.com"
                "x-goog-content-sha256", "UNSIGNED-PAYLOAD"
                "x-goog-date", "20261221T040000Z"
                "x-goog-if-generation-match", "0"
            ]

        let signed = String.Join(';', headers.Keys)
        let scope = "20261221/auto/storage/goog4_request"

        Expect.equal
            (googleSignature "testsecretkey" "PUT" "/test/x/cluster" scope signed headers)
            "c659fa409e7de8d6cc203f2426dfda070567158f5f52464b4a9aac20a1446997"
            "the signature")

let private limited =
    testCaseTask "where an object may be written once a second, a hint is" (fun () ->
        task {
            use mock = new S3Mock(ordinary)

            use! store =
                openAt mock (Map.add "AWS_ENDPOINT_URL" "https://account.r2.cloudflarestorage.com") "test"

            let! log = store.OpenLogAsync("shard-0", none)
            do! appendRange log 1L 5L

            // A delayed write arrives close to the next one, so all arrivals count from before the first write.
            let watch = Stopwatch.StartNew()
            let arrivals = ConcurrentQueue<float>()

            mock.Rule <-
                fun (request: S3Request) ->
                    if request.method = "PUT" && request.key.EndsWith "/hint" then
                        arrivals.Enqueue watch.Elapsed.TotalSeconds

                    Serve

            do! log.SaveSnapshotAsync(3L, sequence (content 1 100), none)
            do! log.SaveSnapshotAsync(5L, sequence (content 2 100), none)
            do! log.TrimAsync(3L, none)
            let seconds = arrivals.ToArray()
            Expect.equal seconds.Length 3 "one for each change"
            Expect.isGreaterThan seconds[1] 1.0 "seconds until the second write"
            Expect.isGreaterThan seconds[2] 2.0 "seconds until the third write"

            let others =
                mock.Requests
                |> List.filter (fun request -> request.method = "PUT" && not (request.key.EndsWith "/hint"))
                |> List.map _.key

            Expect.equal others (List.distinct others) "no other object is written twice"
        })

let private lacksChecksum (request: S3Request) =
    request.method = "PUT"
    && not (request.headers.ContainsKey "content-md5")
    && not (request.headers.ContainsKey "x-amz-checksum-crc32c")

/// Answers as AWS does for a bucket with Object Lock and default retention: a PUT needs a checksum.
let private lockedBucket (request: S3Request) =
    if lacksChecksum request then
        let body =
            "<Error><Code>InvalidRequest</Code><Message>Content-MD5 OR x-amz-checksum- HTTP header is required for Put Object requests with Object Lock "
            + "parameters</Message></Error>"

        Instead(Reply(400, [ "Content-Type", "application/xml" ], Encoding.UTF8.GetBytes body))
    else
        Serve

/// Writes to such a bucket. Returns the number of PUTs without checksum, and the notices.
let private writeLocked change =
    task {
        use mock = new S3Mock(ordinary)
        mock.Rule <- lockedBucket
        let told = ConcurrentQueue<string>()

        use! store =
            S3Server.openFrom "" {
                S3Server.at (S3Server.freshPlace ()) with
                    options = StoreOptions(OnNotice = Action<string> told.Enqueue)
                    change = change
                    wrap = mock.InPlaceOfAllHosts 0
            }

        let! log = store.OpenLogAsync("shard-0", none)
        do! appendRange log 1L 5L
        do! log.SaveSnapshotAsync(2L, sequence (content 1 100), none)
        do! store.Blobs.PutAsync("a", inPieces 7_000 (content 2 300_000), none)
        do! expectEntries log 1L 5L
        return mock.Requests |> List.filter lacksChecksum |> List.length, List.ofSeq told
    }

let private objectLock =
    testList "Object Lock" [
        testCaseTask "AWS gets a checksum with every PUT" (fun () ->
            task {
                let! lacking, told = writeLocked amazon
                Expect.equal (lacking, told) (0, []) "PUTs without, and what was told"
            })
        testCaseTask "another server gets one as soon as it wants one, which is said once" (fun () ->
            task {
                let! lacking, told =
                    writeLocked (Map.add "AWS_ENDPOINT_URL" "https://s3.example.com")

                Expect.equal lacking 1 "PUTs without"
                Expect.equal told.Length 1 "told once"
                Expect.stringContains told[0] "checksum" "what was told"
            })
    ]

let private directories =
    testList "a directory bucket is listed in order" [
        for bucket in [ directory; "point--usw2-az1--xa-s3" ] do
            for endpoint in
                [
                    ""
                    "https://s3express-usw2-az1.us-west-2.amazonaws.com"
                    "https://s3.example.com"
                ] do
                testCaseTask $"{bucket} at '{endpoint}'" (fun () ->
                    task {
                        use mock = new S3Mock({ express with buckets = [ bucket ] })
                        use! store = openAt mock (amazon >> Map.add "AWS_ENDPOINT_URL" endpoint) bucket
                        let names = [ for number in 10..19 -> $"a{number}" ]

                        for name in names do
                            do! store.Blobs.PutAsync(name, sequence [| 1uy |], none)

                        let! listed = namesOf store.Blobs "a"
                        Expect.equal listed names "names"
                    })
    ]

let private withoutChecksums =
    testCaseTask "a server that refuses the checksum of a deletion gets none with a PUT" (fun () ->
        task {
            use mock = new S3Mock(ordinary)

            let refusal =
                "<Error><Code>InvalidArgument</Code><Message>Unsupported header x-amz-checksum-crc32</Message></Error>"

            mock.Rule <-
                fun (request: S3Request) ->
                    if request.headers |> Map.exists (fun name _ -> name.StartsWith "x-amz-checksum-") then
                        Instead(Reply(400, [ "Content-Type", "application/xml" ], Encoding.UTF8.GetBytes refusal))
                    else
                        Serve

            use! store = openAt mock (Map.add "AWS_ENDPOINT_URL" "https://s3.example.com") "test"
            do! store.Blobs.PutAsync("a", sequence [| 1uy |], none)
            do! store.Blobs.DeleteAsync([| "a"; "b" |], none)
            Expect.exists mock.Requests (fun request -> request.method = "DELETE") "the deletion was refused"
            do! store.Blobs.PutAsync("c", sequence [| 1uy |], none)
            let! names = namesOf store.Blobs ""
            Expect.equal names [ "c" ] "names"
        })

let private versions =
    testCaseTask "a version id shows versioning in a read, but not in a write, to which R2 adds one" (fun () ->
        task {
            use mock = new S3Mock(ordinary)
            use! store = openAt mock (Map.add "AWS_ENDPOINT_URL" "https://s3.example.com") "test"

            let versioned body =
                Instead(Reply(200, [ "ETag", "\"1\""; "x-amz-version-id", "3" ], body))

            mock.Rule <- fun request -> versioned (if request.method = "GET" then [| 1uy |] else [||])
            do! store.Blobs.PutAsync("a", sequence [| 1uy |], none)
            Expect.isFalse (Seq.head store.Buckets).KeepsVersions "after a write"
            let! _ = readBlob store.Blobs "a" 0L 1
            Expect.isTrue (Seq.head store.Buckets).KeepsVersions "after a read"
        })

let tests =
    testList "providers" [
        keeps "Google Cloud Storage" google toGoogle "test"
        keeps "S3 Express One Zone" express amazon directory
        unknownGoogle
        signature
        limited
        objectLock
        directories
        withoutChecksums
        versions
    ]
    |> Tier.ci
