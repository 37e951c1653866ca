/// PostgreSQL behind a slow link, or a NAT that drops connections.
module Tansu.PropertyTests.Stores.PostgresSlowLinks

open System
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.PropertyTests.Stores.Helpers
open Tansu.PropertyTests.Stores.PostgresRetries
open Tansu.PropertyTests.Stores.PostgresServer

let private relayed name (timeout: TimeSpan) body =
    testCaseTask name (fun () -> relayedWith (StoreOptions(RequestTimeout = timeout)) (fun () -> false) body)

/// Without detection, a dropped connection would stall for this timeout.
let private patient = TimeSpan.FromMinutes 2.0

let private downloads =
    relayed "downloads that outlast the timeout complete" (TimeSpan.FromSeconds 3.0) (fun one ->
        task {
            let bytes = content 1 500_000
            let! _ = tryAppend one.log 4L bytes bytes
            do! one.log.SaveSnapshotAsync(4L, sequence bytes, none)
            do! one.store.Blobs.PutAsync("large", sequence bytes, none)

            // A quick read makes the store expect a fast link, so that only progress keeps the others alive.
            let! _ = readPayload one.log 4L 0 bytes.Length
            one.relay.BytesPerSecond <- 100_000.0
            let snapshot = one.log.LoadSnapshotAsync(Int64.MaxValue, none).AsTask()
            let heads = readHeads one.log 3L 1

            let! records =
                Task.WhenAll(readPayload one.log 4L 0 bytes.Length, readBlob one.store.Blobs "large" 0L bytes.Length)

            let! snapshot = snapshot
            let! heads = heads
            let _, head, _ = heads.Head
            Expect.isTrue (Array.forall ((=) bytes) [| head; snapshot.Content.ToArray(); yield! records |]) "contents"
        })

let private uploads =
    relayed "uploads whose sessions look idle are not cancelled" (TimeSpan.FromSeconds 10.0) (fun one ->
        task {
            let bytes = content 1 1_000_000
            one.relay.BytesPerSecond <- 200_000.0
            let upload = one.store.Blobs.PutAsync("large", sequence bytes, none).AsTask()
            let! outcome = tryAppend one.log 4L (headOf 4L) bytes
            Expect.equal outcome AppendOutcome.Appended "the append"
            do! upload
        })

let private waiting =
    relayed "a statement that waits for a lock is not taken for lost" patient (fun one ->
        task {
            let! appending =
                shared.Value.Holding(
                    one.database,
                    "SELECT tail FROM tansu_log FOR UPDATE",
                    fun () ->
                        task {
                            let appending = tryAppend one.log 4L (headOf 4L) [||]
                            do! Task.Delay(TimeSpan.FromSeconds 5.0)
                            return appending
                        }
                )

            let! outcome = appending
            Expect.equal outcome AppendOutcome.Appended "the append"
        })

let private dropped =
    relayed "a dropped pool is noticed within seconds, even by a statement that may take long" patient (fun one ->
        task {
            let limit = TimeSpan.FromSeconds 40.0
            one.relay.DropConnections()
            do! one.store.Blobs.PutAsync("other", sequence [| 1uy |], none).AsTask().WaitAsync limit
            one.relay.DropConnections()
            do! one.log.TrimAsync(2L, none).AsTask().WaitAsync limit
            do! expectEntries one.log 2L 3L
        })

let tests = testList "postgres slow links" [ downloads; uploads; waiting; dropped ]
