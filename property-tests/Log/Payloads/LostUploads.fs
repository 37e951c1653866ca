/// A restore of the store between an upload and its entry.
module Tansu.PropertyTests.Replica.LostUploads

open System
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.Log
open Tansu.PropertyTests.Clocks
open Tansu.PropertyTests.Replica.Rig
open Tansu.PropertyTests.Replica.ScriptedLog
open Tansu.PropertyTests.Stores.Helpers

/// Appends an uploaded batch through an outage. `onLookup` runs before each read of an object.
let private appendAfterOutage (outageMs: int64) (onLookup: IBlobStore -> string -> unit) =
    let clock = Calendar DateTimeOffset.UtcNow

    let watch (inner: IBlobStore) = {
        new IBlobStore with
            member _.ReadAsync(name, position, destination, token) =
                onLookup inner name
                inner.ReadAsync(name, position, destination, token)

            member _.PutAsync(name, content, token) = inner.PutAsync(name, content, token)
            member _.DeleteAsync(names, token) = inner.DeleteAsync(names, token)
            member _.ListAsync(prefix, token) = inner.ListAsync(prefix, token)
    }

    let uploading =
        ReplicaOptions(FirstBackoff = options.FirstBackoff, InlinePayloadBytes = 1, TimeProvider = clock)

    task {
        let! one = openThrough watch uploading 1_000_000L (MemorySpace())
        one.log.Script [ LostThen(fun () -> Task.FromResult(clock.Pass outageMs)) ]
        let! _ = Task.WhenAny(append one (partition 0) 1).WaitAsync patience
        return one
    }

let tests =
    testList "an upload" [
        testCaseTask "that is lost in an outage gets no entry" (fun () ->
            task {
                let lose (blobs: IBlobStore) name =
                    blobs.DeleteAsync([| name |], CancellationToken.None).AsTask().Wait()

                let! one = appendAfterOutage 62_000L lose

                do!
                    failsWith<StoreRolledBackException> "the replica" (fun () ->
                        task { do! one.replica.Completion.WaitAsync patience })

                Expect.equal one.log.Appends 1 "only the attempt before the outage"
            })

        for title, outageMs, isDown, expected in
            [
                "is not looked up after a short outage", 5000L, false, 0
                "is looked up after a long outage", 62_000L, false, 1
                "in an unavailable data store does not block the log", 62_000L, true, 3
            ] do
            testCaseTask title (fun () ->
                task {
                    let lookups = ref 0

                    let count _ _ =
                        lookups.Value <- lookups.Value + 1

                        if isDown then
                            raise (StoreUnavailableException "down")

                    let! one = appendAfterOutage outageMs count
                    Expect.equal (one.replica.Current.EntryNumber, lookups.Value) (1L, expected) "entries and lookups"
                })
    ]
