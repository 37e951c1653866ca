/// Brokers of two racks check that the store's conditional writes hold between them.
module Tansu.PropertyTests.Stores.S3Regions

open System
open System.Threading.Tasks
open Expecto
open Tansu.Engine
open Tansu.Adapters.Stores
open Tansu.PropertyTests.Stores.Helpers
open Tansu.PropertyTests.Stores.S3Mock

let private lag = TimeSpan.FromMilliseconds 400.0

/// Brokers on a mock with two regions. With the header of Tigris, the mock is a safe store.
type private Scene(isSafe: bool) =
    let mock = new S3Mock({ ordinary with regions = 2; lag = lag })
    let opened = ResizeArray<Cluster * S3Store>()
    let notices = Collections.Concurrent.ConcurrentQueue<string>()

    member _.Mock = mock
    member _.Notices = String.Join("\n", notices)

    /// Keys of the checks, up to their first dot.
    member _.Kept = [
        for key in mock.Keys do
            if key.Contains "/regions/" || key.Contains "/verify-" then
                key.Split('.')[0]
    ]

    /// Starts a broker, and completes when it may serve. A broker waits for an answer for a little more than its lease.
    member _.Start(region: int, rack: string, port: int, leaseSeconds: float) =
        task {
            let headers =
                if isSafe then
                    Map.add "S3_HEADERS" "X-Tigris-Consistent: true"
                else
                    id

            let! store =
                S3Server.openFrom (mock.Endpoint region) { S3Server.at "test/x" with change = headers }

            let options =
                ClusterOptions(
                    AdvertisedHost = "127.0.0.1",
                    AdvertisedPort = port,
                    Rack = rack,
                    NodeLease = TimeSpan.FromSeconds leaseSeconds,
                    OnNotice = Action<string> notices.Enqueue
                )

            let opening = Cluster.OpenAsync(store, options, none)
            let passing = Cluster.CheckRegionsAsync(store, options, opening, none)
            let! cluster = opening
            opened.Add((cluster, store))
            do! passing
            return cluster
        }

    interface IAsyncDisposable with
        member _.DisposeAsync() =
            ValueTask(
                task {
                    for cluster, store in opened do
                        do! cluster.DisposeAsync()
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

let tests =
    testList "regions" [
        for address, port in [ "the same address", 9092; "an address of its own", 9093 ] do
            scene $"if both brokers win one write, the later one at {address} refuses and says why" false (fun scene ->
                task {
                    let! first = startInLondon scene

                    try
                        let! _ = scene.Start(1, "syd", port, 30.0)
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
                Expect.equal scene.Kept [ "x/regions/passed"; "x/regions/rack"; "x/regions/rack" ] scene.Notices
                scene.Mock.Forget()
                let! _ = scene.Start(1, "syd", 9094, 30.0)
                Expect.all (requestsOfChecks scene) (snd >> (=) "GET") "nothing is written"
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
                Expect.stringContains scene.Notices "was inconclusive" "the broker serves, and says so"
                Expect.isFalse (List.contains "x/regions/passed" scene.Kept) "no pass is remembered"
            })

        scene "a rack without brokers delays only one start" true (fun scene ->
            task {
                let! first = scene.Start(0, "lhr", 9092, 0.5)
                do! first.StopAsync TimeSpan.Zero
                do! Task.Delay 300
                let! _ = scene.Start(1, "syd", 9092, 0.5)
                Expect.stringContains scene.Notices "no broker in rack lhr responded" "the notice"
                Expect.equal scene.Kept [ "x/regions/rack" ] "the rack is forgotten"
            })

        scene "a broker without a rack sends no request, and a lone one with a rack one list" true (fun scene ->
            task {
                let! plain = scene.Start(0, null, 9092, 0.5)
                Expect.isEmpty (requestsOfChecks scene) "without a rack"
                do! plain.StopAsync TimeSpan.Zero
                let! first = scene.Start(0, "lhr", 9092, 0.5)
                do! first.StopAsync TimeSpan.Zero
                let! _ = scene.Start(1, "lhr", 9092, 0.5)
                do! Task.Delay 700
                Expect.equal (requestsOfChecks scene |> List.filter (fst >> (=) 1)) [ 1, "GET" ] "with a known rack"
            })
    ]
