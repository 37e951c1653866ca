/// Two brokers in two regions of one bucket, which see each other's writes half a second late, as in Tigris' buckets
/// of type Global.
module Tansu.PropertyTests.Handlers.TwoRegions

open System
open System.Threading.Tasks
open Expecto
open Tansu.Engine
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Stores
open Tansu.PropertyTests.Stores.S3Mock

let private lag = TimeSpan.FromMilliseconds 500.0
let private batches = 50

/// Opens a broker in a region of the mock. The settings of its store name Tigris.
let private join (mock: S3Mock) headers region =
    task {
        let! store =
            S3Server.openFrom "https://fly.storage.tigris.dev" {
                S3Server.at "test/cluster" with
                    change = Map.add "S3_HEADERS" headers
                    wrap = mock.InPlaceOfAllHosts region
            }

        let options =
            ClusterOptions(AdvertisedHost = "localhost", AdvertisedPort = 9092 + region, CommitInterval = TimeSpan.Zero)

        return! Desk.Open(store = store, options = options)
    }

/// Produces one record after another. Returns the acknowledged offsets.
let private produce (desk: Desk) =
    task {
        let acknowledged = ResizeArray<int64>()

        for _ in 1..batches do
            let! answers = desk.Produce("visits", [ 0, batch 1 ])

            for answer in answers do
                if answer.ErrorCode = ErrorCode.None then
                    acknowledged.Add answer.BaseOffset

        return List.ofSeq acknowledged
    }

let private stored (desk: Desk) =
    task {
        let! response =
            desk.Ask<_, FetchResponse>(fetch "visits" [ wanted 0 0L 1_000_000 ], 12)

        return baseOffsets response.Responses[0].Partitions[0]
    }

/// Returns the acknowledged offsets, and the stored ones.
/// A broker that meets a log which mixes two histories rejects it instead.
let private inTwoRegions headers =
    task {
        use mock = new S3Mock({ ordinary with regions = 2; lag = lag })
        let! first = join mock "" 0
        let! _ = first.Create("visits", 1, [])
        do! (first :> IAsyncDisposable).DisposeAsync()
        // Wait until both regions have the topic.
        do! Task.Delay(2.0 * lag)
        let! near = join mock headers 0
        let! far = join mock headers 1
        let! acknowledged = Task.WhenAll(produce near, produce far)
        do! (near :> IAsyncDisposable).DisposeAsync()
        do! (far :> IAsyncDisposable).DisposeAsync()
        let! reader = join mock "" 0
        let! stored = stored reader
        do! (reader :> IAsyncDisposable).DisposeAsync()
        return acknowledged |> List.concat |> List.sort, stored
    }

let tests =
    testList "two regions" [
        testCaseTask "no acknowledged record is lost on Tigris" (fun () ->
            task {
                let! acknowledged, stored = inTwoRegions ""
                Expect.hasLength acknowledged (2 * batches) "all were acknowledged"
                Expect.equal stored acknowledged "every record where it was acknowledged"
            })

        // Control: without Tigris' header for consistent requests, the log must break. Otherwise the test above proves
        // nothing.
        testCaseTask "some are when the leading region is not asked" (fun () ->
            task {
                try
                    let! acknowledged, stored = inTwoRegions "X-Tigris-Consistent: false"
                    Expect.isLessThan stored.Length acknowledged.Length "records that are gone"
                with :? Tansu.Adapters.Stores.StoreException as mixed ->
                    Expect.stringContains mixed.Message "histor" "the reason"
            })
    ]
