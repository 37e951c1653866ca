/// Tests RetryingStore.cs, by which commands outlast an outage of their store.
module Tansu.PropertyTests.Stores.RetryingStores

open System
open System.Collections.Generic
open System.Linq
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.PropertyTests
open Tansu.PropertyTests.Stores.Helpers

let private outage () = StoreUnavailableException "timed out."

/// Objects whose listings each fail after the next of the given numbers of names, and then succeed.
let private failingAfter (counts: int list) (inner: IBlobStore) =
    let left = Queue counts

    {
        new IBlobStore with
            member _.PutAsync(name, content, token) = inner.PutAsync(name, content, token)
            member _.DeleteAsync(names, token) = inner.DeleteAsync(names, token)
            member _.ReadAsync(_, _, _, _) = raise (outage ())

            member _.ListAsync(prefix, token) =
                let count = if left.Count > 0 then left.Dequeue() else -1

                let pass (found: BlobInfo) (index: int) =
                    if index = count then raise (outage ()) else found

                inner.ListAsync(prefix, token).Select(Func<BlobInfo, int, BlobInfo> pass)
    }

let tests =
    testList "a retrying store" [
        testCaseTask "lists each object once, wherever its listings fail" (fun () ->
            task {
                use store = new MemoryStore()
                let names = [ for number in 1..5 -> $"data/{number}" ]
                let patience = StorePatience(TimeSpan.FromSeconds 60.0, null, TimeProvider.System)

                for name in names do
                    do! store.Blobs.PutAsync(name, sequence [| 1uy |], none)

                for counts in [ [ 0 ]; [ 4 ]; [ 3; 1; 3 ]; [ 1; 2; 4 ] ] do
                    let blobs: IBlobStore = RetryingBlobs(failingAfter counts store.Blobs, patience)
                    let! found = blobs.ListAsync("data/", none).ToListAsync()
                    Expect.equal [ for one in found -> one.Name ] names $"failures after {counts}"
            })

        testCaseTask "gives its advice once if a step around it fails too" (fun () ->
            task {
                use store = new MemoryStore()
                let brief = StorePatience(TimeSpan.FromMilliseconds 1.0, null, TimeProvider.System)
                let blobs: IBlobStore = RetryingBlobs(failingAfter [] store.Blobs, brief)

                let read () =
                    blobs.ReadAsync("data/1", 0L, Memory.Empty, none).AsTask()

                let! error =
                    failure<StoreUnavailableException> "the read" (fun () -> brief.DoAsync(read, none))

                Expect.equal
                    error.Message
                    "timed out. Still failing after 0 s: try again when the store is available."
                    "the message"
            })
    ]
