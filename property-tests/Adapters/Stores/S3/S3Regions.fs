/// Brokers of two racks check that the store's conditional writes hold between them.
module Tansu.PropertyTests.Stores.S3Regions

open System
open System.Threading.Tasks
open Expecto
open Tansu.Engine
open Tansu.Engine.Checking
open Tansu.Adapters.Stores
open Tansu.PropertyTests.Stores.Helpers
open Tansu.PropertyTests.Stores.S3Mock
open Tansu.PropertyTests.Waiting

let private lag = TimeSpan.FromMilliseconds 400.0

/// Brokers on a mock with two regions. With the header of Tigris, the mock is a safe store.
type private Scene(isSafe: bool) =
    let mock = new S3Mock({ ordinary with regions = 2; lag = lag })
    let opened = ResizeArray<Cluster>()
    let stores = ResizeArray<S3Store>()
    let notices = Collections.Concurrent.ConcurrentQueue<string>()

    member _.Mock = mock
    member val IsOnFly = false with get, set
    member _.Notices = String.Join("\n", notices)

    /// Keys of the checks, up to their first dot.
    member _.Kept = [
        for key in mock.Keys do
            if key.Contains "/regions/" || key.Contains "/verify-" then
                key.Split('.')[0]
    ]

    /// Starts a broker, and completes when it may serve. A broker waits for an answer for a little more than its lease.
    member this.Start(region: int, rack: string, port: int, leaseSeconds: float) =
        task {
            let headers =
                if isSafe then
                    Map.add "S3_HEADERS" "X-Tigris-Consistent: true"
                else
                    id

            let change =
                if this.IsOnFly then
                    Map.add "FLY_REGION" rack >> headers
                else
                    headers

            let! store =
                S3Server.openFrom (mock.Endpoint region) {
                    S3Server.at "test/x" with
                        change = change
                        options = StoreOptions(OnNotice = Action<string> notices.Enqueue)
                }

            stores.Add store
            let lease = TimeSpan.FromSeconds leaseSeconds

            let optionsWith (regions: RegionWatch) =
                ClusterOptions(
                    AdvertisedHost = "127.0.0.1",
                    AdvertisedPort = port,
                    Rack = rack,
                    Regions = regions,
                    NodeLease = lease,
                    OnNotice = Action<string> notices.Enqueue
                )

            let regions = RegionWatch.Begin(store, rack, lease, optionsWith null, none)
            let! cluster = Cluster.OpenAsync(store, optionsWith regions, none)
            opened.Add cluster
            do! regions.AwaitStartAsync none
            return cluster
        }

    interface IAsyncDisposable with
        member _.DisposeAsync() =
            ValueTask(
                task {
                    for cluster in opened do
                        do! cluster.DisposeAsync()

                    for store in stores do
                        do! store.DisposeAsync()

                    (mock :> IDisposable).Dispose()
                }
            )

let private scene name isSafe (body: Scene -> Task<unit>) =
    testCaseTask name (fun () ->
        task {
            use scene = new Scene(isSafe)
            do! body scene
        })

/// Starts the first broker, and waits until the other region sees its writes.
let private startInLondon (scene: Scene) =
    task {
        let! cluster = scene.Start(0, "lhr", 9092, 0.5)
        do! Task.Delay(lag * 1.5)
        return cluster
    }

let private requestsOfChecks (scene: Scene) = [
    for request in scene.Mock.Requests do
        if (defaultArg (request.query.TryFind "prefix") request.key).Contains "regions/" then
            request.region, request.method
]

let private answerLocation (scene: Scene) status (metadata: string) =
    scene.Mock.Rule <-
        fun request ->
            if
                request.query.ContainsKey "metadata"
                && request.headers.TryFind "accept" = Some "application/json"
            then
                Instead(LoopbackHttp.Reply(status, [], Text.Encoding.UTF8.GetBytes metadata))
            else
                Serve

/// Leaves a Global bucket as 0.5.0 did after a move from lhr to syd. That version did not ask for the location.
let private moveToSydney (scene: Scene) =
    task {
        for region, rack in [ 0, "lhr"; 1, "syd" ] do
            let! cluster = scene.Start(region, rack, 9092, 30.0)
            do! cluster.LeaveAsync(TimeSpan.FromMinutes 1.0)
            do! cluster.StopAsync TimeSpan.Zero

        scene.IsOnFly <- true
        answerLocation scene 200 """{"name":"test"}"""
    }

/// Responses to Tigris's `GET /?metadata`, each with the location type that the error must name.
let private locations: (string * bool * int * string * string option) list = [
    "Global", true, 200, """{"name":"test","object_regions":""}""", Some "Global"
    "Global without the field", true, 200, """{"name":"test"}""", Some "Global"
    "Dual-region", true, 200, """{"name":"test","object_regions":"lhr,fra"}""", Some "Dual-region"
    "Multi-region", true, 200, """{"name":"test","object_regions":"eur"}""", None
    "racks that may be zones", false, 200, """{"name":"test","object_regions":""}""", None
    "no permission", true, 403, "<Error><Code>AccessDenied</Code></Error>", None
    "another server's XML", true, 200, "<ListBucketResult/>", None
    "another server's JSON", true, 200, "{}", None
]

let tests =
    testList "regions" [
        for address, port in [ "the same address", 9092; "an address of its own", 9093 ] do
            scene $"if both brokers win one write, the later one at {address} refuses and says why" false (fun scene ->
                task {
                    let! first = startInLondon scene

                    try
                        let! second = scene.Start(1, "syd", port, 30.0)
                        do! second.Completion.WaitAsync(TimeSpan.FromMinutes 1.0)
                        failtest $"the broker serves; it said: {scene.Notices}"
                    with :? StoreRefusedException as refusal ->
                        Expect.stringContains refusal.Message "not safe for brokers in both lhr and syd" "the reason"

                    Expect.isFalse first.Completion.IsCompleted "the earlier broker goes on"
                    Expect.isFalse (List.contains "x/regions/passed" scene.Kept) "no pass is remembered"
                })

        scene "a safe store passes, and the next start only finds that noted" true (fun scene ->
            task {
                let! _ = startInLondon scene
                let! _ = scene.Start(1, "syd", 9093, 30.0)
                do! eventually "the pass is recorded" (fun () -> List.contains "x/regions/passed" scene.Kept)
                do! eventually "the invitations end" (fun () -> not (List.contains "x/regions/invited" scene.Kept))
                scene.Mock.Forget()
                let! _ = scene.Start(1, "syd", 9094, 30.0)

                let invitations =
                    scene.Mock.Requests
                    |> List.filter (fun one -> one.region = 1 && one.key.Contains "invited")

                Expect.isEmpty invitations "no further check"
            })

        scene "a safe store that loses its answers is not accused" true (fun scene ->
            task {
                let! _ = startInLondon scene

                scene.Mock.Rule <-
                    fun request ->
                        if
                            request.method = "PUT"
                            && Text.RegularExpressions.Regex.IsMatch(request.key, "-(3|30)/")
                        then
                            ServeAndSay(500, "InternalError")
                        else
                            Serve

                let! _ = scene.Start(1, "syd", 9093, 30.0)
                do! eventually "the broker serves, and says so" (fun () -> scene.Notices.Contains "was inconclusive")
                Expect.isFalse (List.contains "x/regions/passed" scene.Kept) "no pass is remembered"
            })

        for name, status, server in [ "an outage", 500, "any"; "Tigris's denial", 403, "Tigris OS" ] do
            scene $"a second region does not start without the bucket's location: {name}" true (fun scene ->
                task {
                    scene.IsOnFly <- true

                    scene.Mock.Rule <-
                        fun request ->
                            if request.query.ContainsKey "metadata" then
                                Refuse(status, "Failed")
                            else
                                ServeWith [ "Server", server ]

                    let! first = scene.Start(0, "lhr", 9092, 30.0)
                    do! first.LeaveAsync(TimeSpan.FromMinutes 1.0)
                    let second = scene.Start(1, "syd", 9093, 30.0)
                    let! _ = Task.WhenAny second
                    Expect.stringContains $"{second.Exception}" "location type" "the reason"

                    let writes =
                        scene.Mock.Requests
                        |> List.filter (fun one -> one.region = 1 && one.method = "PUT")

                    Expect.isEmpty writes "the second region has written nothing"
                })

        for name, isOnFly, status, metadata, unsafeType in locations do
            scene $"a second region is admitted or rejected by the location: {name}" true (fun scene ->
                task {
                    scene.IsOnFly <- isOnFly
                    answerLocation scene status metadata
                    let! first = scene.Start(0, "lhr", 9092, 30.0)
                    do! first.LeaveAsync(TimeSpan.FromMinutes 1.0)
                    let second = scene.Start(1, "syd", 9093, 30.0)
                    let! _ = Task.WhenAny second

                    let isSkipped = not (metadata.Contains "name")
                    Expect.equal (scene.Notices.Contains "Skipping the check") isSkipped scene.Notices

                    match unsafeType with
                    | None -> Expect.isNull second.Exception "the start succeeds"
                    | Some location ->
                        Expect.stringContains $"{second.Exception}" $"lhr and syd: a {location} bucket" "the reason"
                        Expect.stringContains $"{second.Exception}" "regions/ prefix" "the remedy after a move"

                        let writes =
                            scene.Mock.Requests
                            |> List.filter (fun one -> one.region = 1 && one.method = "PUT")

                        Expect.isEmpty writes "the second region has written nothing"

                    let! again = scene.Start(0, "lhr", 9092, 0.5)
                    Expect.isFalse again.Completion.IsCompleted "the first region still starts"
                })

        scene
            "an app that has moved starts on a Global bucket, even beside a live broker of its region"
            true
            (fun scene ->
                task {
                    do! moveToSydney scene
                    let! first = scene.Start(1, "syd", 9092, 30.0)
                    let! second = scene.Start(1, "syd", 9093, 0.5)

                    do!
                        eventually "the old region is silent" (fun () ->
                            scene.Notices.Contains "no broker in rack lhr")

                    Expect.isFalse (first.Completion.IsCompleted || second.Completion.IsCompleted) "both serve"
                })

        scene "of two known regions that are live on a Global bucket, the newer exits and stays out" true (fun scene ->
            task {
                do! moveToSydney scene
                let! first = startInLondon scene

                for _ in 1..2 do
                    try
                        let! second = scene.Start(1, "syd", 9093, 30.0)
                        do! second.Completion.WaitAsync(TimeSpan.FromMinutes 1.0)
                        failtest $"the broker serves; it said: {scene.Notices}"
                    with :? StoreRefusedException as refusal ->
                        Expect.stringContains refusal.Message "lhr and syd: a Global bucket" "the reason"

                    Expect.hasCountOf scene.Kept 1u ((=) "x/regions/rack") "the newer region counts as new"

                Expect.isFalse first.Completion.IsCompleted "the older region continues"
                Expect.isFalse (List.contains "x/regions/passed" scene.Kept) "no pass is remembered"
            })

        scene "a lone broker with a rack sends one list" true (fun scene ->
            task {
                let! first = scene.Start(0, "lhr", 9092, 0.5)
                do! first.StopAsync TimeSpan.Zero
                let! _ = scene.Start(1, "lhr", 9092, 0.5)
                do! Task.Delay 700
                Expect.equal (requestsOfChecks scene |> List.filter (fst >> (=) 1)) [ 1, "GET" ] "with a known rack"
            })
    ]
