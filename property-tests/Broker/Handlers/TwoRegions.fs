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
let private join (mock: S3Mock) level headers region =
    task {
        let! store =
            S3Server.openFrom "https://fly.storage.tigris.dev" {
                S3Server.at "test/cluster" with
                    change = Map.add "S3_HEADERS" headers
                    wrap = mock.InPlaceOfAllHosts region
            }

        let options =
            ClusterOptions(
                AdvertisedHost = "localhost",
                AdvertisedPort = 9092 + region,
                CommitInterval = TimeSpan.Zero,
                NewClusterLevel = level
            )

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

let private withTwoRegions name level headers (judge: int64 list -> int64 list -> unit) =
    testCaseTask name (fun () ->
        task {
            use mock = new S3Mock({ ordinary with regions = 2; lag = lag })
            let! first = join mock level "" 0
            let! _ = first.Create("visits", 1, [])
            do! (first :> IAsyncDisposable).DisposeAsync()
            // Wait until both regions have the topic.
            do! Task.Delay(2.0 * lag)
            let! near = join mock level headers 0
            let! far = join mock level headers 1
            let! acknowledged = Task.WhenAll(produce near, produce far)
            do! (near :> IAsyncDisposable).DisposeAsync()
            do! (far :> IAsyncDisposable).DisposeAsync()
            let! reader = join mock level "" 0
            let! stored = stored reader
            do! (reader :> IAsyncDisposable).DisposeAsync()
            judge (acknowledged |> List.concat |> List.sort) stored
        })

let tests =
    testList "two regions" [
        withTwoRegions
            "no acknowledged record is lost on Tigris"
            Tansu.Domain.FormatLevel.Highest
            ""
            (fun acknowledged stored ->
                Expect.hasLength acknowledged (2 * batches) "all were acknowledged"
                Expect.equal stored acknowledged "every record where it was acknowledged")
        // Control: without Tigris' header for consistent requests, records must get lost. Otherwise the test above
        // proves nothing. From level 4 on, the reader would reject the mixed log before it could count the records.
        withTwoRegions
            "some are when the leading region is not asked"
            3
            "X-Tigris-Consistent: false"
            (fun acknowledged stored -> Expect.isLessThan stored.Length acknowledged.Length "records that are gone")
    ]
