/// Changes that the console's API makes only if the cluster is still as a preview saw it.
module Tansu.PropertyTests.EndToEnd.ConsolePlans

open Expecto
open Tansu.PropertyTests.EndToEnd.ConsoleRig
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.EndToEnd.RealBroker

let private rejects (api: Api) (status: int) (reason: string) (method: string, path: string, body: string) =
    let actual, json = api.Send(method, path, body)
    Expect.equal actual status $"{method} {path}: {json}"
    Expect.stringContains (string (json["errors"].[0])) reason path

let private resets () =
    use broker = new FlaggedBroker([])
    let api = Api(broker, []).WithToken()
    api.Must("POST", "topics?topic=t&partitions=1") |> ignore

    for _ in 1..9 do
        api.Must("POST", "records?topic=t", "{}") |> ignore

    let reset = "reset?group=g&topic=t&rejoin=true"
    api.Must("POST", $"{reset}&to=offset&value=3") |> ignore

    let counts target =
        let plan = api.Get $"{reset}&to={target}"
        List.collect (fun name -> column "groups" name plan) [ "skippedRecords"; "repeatedRecords"; "expiredRecords" ]

    Expect.equal (counts "latest", counts "earliest") ([ "6"; "0"; "0" ], [ "0"; "3"; "0" ]) "the previews"
    let confirmed = $"{reset}&to=latest&seen=0"
    rejects api 422 "has moved on to offset 3" ("POST", confirmed, """{"t":[[0,2,5]]}""")

    for body in
        [
            ""
            "[]"
            """{"t":[[0,3]]}"""
            """{"t":[[0,3,-1]]}"""
            """{"t":[[0,3,4],[0,3,5]]}"""
        ] do
        rejects api 400 "the body must be" ("POST", confirmed, body)

    let made = api.Must("POST", confirmed, """{"t":[[0,3,5]]}""")
    Expect.equal (column "partitions" "new" (made["groups"].[0])) [ "5" ] "the offset of the preview, not the end"

    let seen = string (api.Get("deletion-plan?topic=t").["seen"])
    rejects api 400 "the body must be" ("POST", $"empty?topic=t&seen={seen}", "[-1]")
    api.Must("POST", $"empty?topic=t&seen={seen}", "[7]") |> ignore
    Expect.equal (counts "latest") [ "2"; "0"; "2" ] "after a deletion"
    rejects api 422 "offset 6 of t:0 has been deleted" ("POST", confirmed, """{"t":[[0,5,6]]}""")

let private afterRestart () =
    use scratch = new Scratch()

    let withApi (body: Api -> 'Result) =
        use broker = new FlaggedBroker([ "--storage-engine"; scratch.Store ])
        body (Api(broker, []).WithToken())

    let seen =
        withApi (fun api ->
            api.Must("POST", "topics?topic=t") |> ignore
            string (api.Get("topics?use=true").["seen"]))

    withApi (fun api ->
        rejects api 409 "t may have been used" ("DELETE", $"topics?seen={seen}", """["t"]""")
        let seen = string (api.Get("topics?use=true").["seen"])
        api.Must("DELETE", $"topics?seen={seen}", """["t"]""") |> ignore)

let tests =
    testList "the console's previews" [
        testCase "a reset counts its records, and sets the offsets that it showed or none" resets
        testCase "a cleanup stops at a broker that has forgotten the fetches since its preview" afterRestart
    ]
