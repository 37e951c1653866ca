/// Effects of the flags for tables.
module Tansu.PropertyTests.EndToEnd.LakeFlags

open System
open System.Collections.Concurrent
open System.IO
open System.Threading.Tasks
open Expecto
open Tansu.PropertyTests.CommandLine
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Stores.LoopbackHttp

let private feed (broker: FlaggedBroker) =
    broker.Connect().Produce 1
    (Running.succeed broker.Process.Bootstrap [ "config"; "set"; "--topic"; "t"; "tansu.lake=iceberg" ]).Wait()

/// Returns the first request that a broker sends to an external catalog.
let private firstRequest (flags: string -> string list) variables =
    use scratch = new Scratch()
    let requests = ConcurrentQueue<HttpRequest>()

    use catalog =
        new LoopbackHttp(fun request ->
            requests.Enqueue request
            Task.FromResult(Reply(503, [], [||])))

    use broker =
        new FlaggedBroker(
            flags $"http://127.0.0.1:{catalog.Port}/api",
            ("LAKE_URL", $"file://{scratch.Path}") :: variables
        )

    feed broker
    soon "the catalog is asked" (fun () -> not requests.IsEmpty)
    Seq.head requests

let rows = [
    row "--lake-url" "gets the tables"
    <| fun given ->
        use scratch = new Scratch()
        use broker = new FlaggedBroker(given $"file://{scratch.Path}")
        feed broker
        soon "a commit" (fun () -> File.Exists $"{scratch.Path}/t/metadata/version-hint.text")

    row "--lake-catalog-url" "is asked for the table"
    <| fun given -> Expect.stringStarts (firstRequest given []).target "/api/v1/config" "the request"

    row "--lake-catalog-properties" "sign the requests to the catalog"
    <| fun given ->
        let flags url =
            [ "--lake-catalog-url"; url ]
            @ given "warehouse=shop,rest.signing-region=eu-west-1,rest.signing-name=glue"

        let request =
            firstRequest flags [ "AWS_ACCESS_KEY_ID", "id"; "AWS_SECRET_ACCESS_KEY", "secret" ]

        Expect.stringContains request.target "warehouse=shop" "the query"
        Expect.isMatch request.headers["authorization"] "Credential=id/.*/eu-west-1/glue/" "the signature"
]
