/// Servers that accept the ETag in If-Match only with quotes, or only without.
module Tansu.PropertyTests.Stores.S3ETags

open System
open System.Net.Http
open Expecto
open Tansu.Adapters.Stores
open Tansu.PropertyTests
open Tansu.PropertyTests.Stores.Helpers
open Tansu.PropertyTests.Stores.S3Mock

let private isQuoted (request: S3Request) =
    request.headers.TryFind "if-match" |> Option.map _.StartsWith('"')

let private accepting quotes (status, code) request =
    if isQuoted request = Some(not quotes) then
        Refuse(status, code)
    else
        Serve

let private mismatch = 412, "PreconditionFailed"
let private malformed = 400, "InvalidArgument"

let private clientOf endpoint (wrap: HttpMessageHandler -> HttpMessageHandler) =
    let variables = S3Server.environment endpoint

    let place =
        S3Settings.Parse(S3Server.freshPlace (), Func<string, string>(variables.TryFind >> Option.toObj))

    new S3Client(place, StoreOptions.Default, Func<HttpMessageHandler, HttpMessageHandler> wrap)

/// Loses a race with the client's first overwrite, as a command may, and then overwrites twice.
let private overwrite (client: S3Client) =
    task {
        let key = client.Settings.Prefix + "hint"
        let! outdated = client.PutAsync(key, sequence [| 1uy |], none)
        let! current = client.PutAsync(key, sequence [| 2uy |], none)
        let! lost = client.ReplaceAsync(key, outdated, [| 3uy |], none)
        Expect.equal (lost.IsDone, lost.Fault) (false, S3Fault.ConditionFailed) "an outdated ETag"
        let! first = client.ReplaceAsync(key, current, [| 4uy |], none)
        let before = client.Requests.Snapshot().Put
        let! second = client.ReplaceAsync(key, first.ETag, [| 5uy |], none)
        let! late = client.ReplaceAsync(key, first.ETag, [| 6uy |], none)
        Expect.equal (first.IsDone, second.IsDone, late.Fault) (true, true, S3Fault.ConditionFailed) "outcomes"
        Expect.equal (client.Requests.Snapshot().Put - before) 2L "one request each, once the form is known"
        let! stored = client.GetAsync(key, 10L, none)
        Expect.equal stored.Bytes [| 5uy |] "the content"
    }

let tests =
    testList "the form of If-Match" [
        for quotes in [ true; false ] do
            for rejection in [ mismatch; malformed ] do
                for endpoint in [ "https://s3.example.com"; "https://account.r2.cloudflarestorage.com" ] do
                    testCaseTask $"quotes: {quotes}, otherwise {fst rejection}, at {endpoint}" (fun () ->
                        task {
                            use mock = new S3Mock(ordinary)
                            mock.Rule <- accepting quotes rejection
                            use client = clientOf endpoint (mock.InPlaceOfAllHosts 0)
                            do! overwrite client

                            Expect.equal
                                (List.pick isQuoted mock.Requests)
                                (endpoint.Contains "r2")
                                "only R2 gets quotes first"
                        })

        for rejection in [ mismatch; malformed ] do
            for honoursConditions in [ true; false ] do
                testCaseTask
                    $"the check at startup tests quotes after {fst rejection}; safe: {honoursConditions}"
                    (fun () ->
                        task {
                            use mock = new S3Mock({ ordinary with honoursConditions = honoursConditions })
                            mock.Rule <- accepting true rejection
                            use! store = S3Server.openFrom (mock.Endpoint 0) (S3Server.at "test/x")

                            let! isSafe =
                                (store :> IScratchLogs).ReplacesOnlyWhatWasReadAsync("verify-1", 1, none)

                            Expect.equal isSafe honoursConditions "the verdict"
                        })

        for name, verdict in [ "first", ServeAndSay(499, "ClientDisconnected"); "second", ServeAndClose ] do
            testCaseTask $"an unknown outcome of the {name} form is not reported as a conflict" (fun () ->
                task {
                    use mock = new S3Mock(ordinary)
                    use client = clientOf (mock.Endpoint 0) id
                    let! eTag = client.PutAsync("a", sequence [| 1uy |], none)

                    mock.Rule <-
                        fun request ->
                            if isQuoted request = Some(name = "second") then
                                verdict
                            else
                                Refuse(412, "PreconditionFailed")

                    let! put = client.ReplaceAsync("a", eTag, [| 2uy |], none)
                    Expect.equal (put.IsDone, put.Fault) (false, S3Fault.Unsure) "the outcome"
                })

        for first in [ "bare"; "quoted" ] do
            testCaseTask $"Ceph works if the first ETag is {first}" (fun () ->
                task {
                    let! endpoint = S3Server.endpoint ()
                    use usual = clientOf endpoint id
                    let place = usual.Settings :?> S3Settings
                    let provider = S3Provider(QuotesETags = (first = "quoted"))

                    let settings =
                        S3Settings(
                            place.Bucket,
                            place.Prefix,
                            place.Endpoint,
                            place.Region,
                            place.Credentials,
                            provider
                        )

                    use client = new S3Client(settings, StoreOptions.Default, null)
                    do! overwrite client
                })
            |> Tier.ci
    ]
