/// Garbage collection on a store that deletes or lists slowly. Tests ObjectDeleter.cs and GarbageCollector.cs.
module Tansu.PropertyTests.Replica.SlowGarbage

open System
open System.Collections.Generic
open System.Linq
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.Domain
open Tansu.Engine.Compaction
open Tansu.Log
open Tansu.PropertyTests
open Tansu.PropertyTests.Host
open Tansu.PropertyTests.Stores.Helpers
open Tansu.PropertyTests.Replica.Rig

let private grace = TimeSpan.FromHours 1.0

/// A shard whose store takes 30 ms of the test's clock to delete an object.
type private Scene(shelving: ShelvingLimits) =
    let time = ManualTime()
    let deleted = List<string>()
    let mutable hasMarkers = false
    let mutable wakes = 0

    let slow (inner: IBlobStore) = {
        new IBlobStore with
            member _.PutAsync(name, content, token) = inner.PutAsync(name, content, token)

            member _.ReadAsync(name, position, destination, token) =
                inner.ReadAsync(name, position, destination, token)

            member _.DeleteAsync(names, token) =
                deleted.AddRange names
                time.Advance(TimeSpan.FromMilliseconds(30.0 * float names.Count))
                inner.DeleteAsync(names, token)

            member _.ListAsync(prefix, token) =
                if hasMarkers && prefix = DataObjectName.Prefix "shard-0" then
                    time.Advance(TimeSpan.FromMinutes 2.0)
                    token.ThrowIfCancellationRequested()

                inner.ListAsync(prefix, token)
    }

    let one =
        (openThrough slow (ReplicaOptions(TimeProvider = time)) 0L (MemorySpace())).Result

    // Without a time to rest, a run deletes for one second.
    let options =
        CompactorOptions(
            TimeProvider = time,
            Grace = grace,
            MostRest = TimeSpan.Zero,
            Limits = { CompactionLimits.Default with MergeWidth = 100_000 },
            Shelving = shelving
        )

    let compactor = Compacting.compactorWith options Compacting.kept one
    do compactor.OnBacklog <- fun () -> wakes <- wakes + 1

    member _.Time = time
    member _.Wakes = wakes
    member _.Deleted = List.ofSeq deleted
    member _.State = one.replica.Current.State
    member _.AddMarkers() = hasMarkers <- true
    member _.Run() = compactor.Maintain none

    /// Tells the compactor of a commit with this many bytes of records.
    member _.NoteRecords(bytes: int) =
        let appended =
            ShardEvent.BatchAppended {
                Partition = partition 0
                BaseOffset = 0L
                LastOffsetDelta = 0
                DataObject = "data/shard-0/1"
                Position = 0
                Length = bytes
                MaxTimestampMs = 1L
                ProducerId = -1L
                ProducerEpoch = -1s
                BaseSequence = -1
                Transaction = 0L
            }

        compactor.OnCommitted(1L, [| appended |])

    member _.EstimateGarbage() =
        Tansu.Engine.Restoring.HistoryCost.OfGarbageAsync("shard-0", one.replica.Current, one.blobs, time, none)

    member _.Exists(name: string) =
        one.blobs.ListAsync(name, none).ToBlockingEnumerable().Any()

    /// Writes a segment for each batch, and deletes all records.
    member this.MakeGarbage(count: int) =
        task {
            let names = HashSet<string>()

            for _ in 1..count do
                let! _ = append one (partition 0) 1
                let! _ = this.Run()

                names.Add (Seq.last (Shard.partition (partition 0) this.State).Chunks).Source.ObjectName
                |> ignore

            let stop = (Shard.partition (partition 0) this.State).HighWatermark

            let deletion =
                ShardCommand.DeleteRecords [| { Partition = partition 0; BeforeOffset = stop } |]

            let! _ = one.replica.SubmitAsync(deletion, Payload.None, patience)
            let! _ = this.Run()
            return List.ofSeq names
        }

    member _.MakeStrays(count: int) =
        task {
            let nowMs = time.GetUtcNow().ToUnixTimeMilliseconds()

            let names = [
                for number in 1..count -> DataObjectName.Make("shard-0", nowMs, Guid.Empty, int64 number)
            ]

            for name in names do
                do! one.blobs.PutAsync(name, sequence [| 1uy |], none)

            return names
        }

    /// Does runs while the last one asks for another. Returns the longest one's time.
    member this.RunUntilQuiet() =
        task {
            let mutable longest, seen = TimeSpan.Zero, -1

            while seen <> wakes do
                seen <- wakes
                let begun = time.GetUtcNow()
                let! _ = this.Run()
                longest <- max longest (time.GetUtcNow() - begun)

            return longest
        }

let private inPortions name shelving (make: Scene -> Task<string list>) =
    testCaseTask $"many {name} go over several early runs, each object once" (fun () ->
        task {
            let scene = Scene shelving
            let! names = make scene
            Expect.hasLength names 200 "objects"
            let inLedger = scene.State.Ledger.Parts |> Array.sumBy _.GarbageCount
            Expect.equal (inLedger > 64) (shelving.FiledAtObjects < 200) "garbage in the ledger"

            // The last lost references enter the ledger with a listing, and their grace begins only then.
            for _ in 1..2 do
                scene.Time.Advance(grace * 1.5)
                let! longest = scene.RunUntilQuiet()
                Expect.isLessThan longest (TimeSpan.FromSeconds 3.0) "all at once would take 6 s"

            Expect.isGreaterThanOrEqual scene.Wakes 2 "early runs"
            Expect.isEmpty (List.filter scene.Exists names) "objects that are left"
            Expect.equal scene.Deleted (List.distinct scene.Deleted) "deletions"
        })

let tests =
    testList "slow garbage" [
        inPortions "unreferenced objects" ShelvingLimits.Default (fun scene -> scene.MakeGarbage 200)

        inPortions "objects of the ledger" { ShelvingLimits.Default with FiledAtObjects = 8 } (fun scene ->
            scene.MakeGarbage 200)

        inPortions "orphaned objects" ShelvingLimits.Default (fun scene -> scene.MakeStrays 200)

        testCaseTask "a busy shard deletes an object for each new MiB, however long that takes" (fun () ->
            task {
                let scene = Scene ShelvingLimits.Default
                let! _ = scene.MakeStrays 400
                scene.Time.Advance(grace * 1.5)
                scene.NoteRecords(190 <<< 20)
                let! busy = scene.Run()
                let! quiet = scene.Run()
                Expect.equal (busy.ObjectsDeleted, quiet.ObjectsDeleted) (192L, 64L) "objects of each run"
            })

        testCaseTask "the size of garbage is estimated although the oldest objects are listed late" (fun () ->
            task {
                let scene = Scene ShelvingLimits.Default
                let! _ = scene.MakeGarbage 3
                let! exact = scene.EstimateGarbage()
                scene.AddMarkers()
                let! sampled = scene.EstimateGarbage()
                Expect.isGreaterThan exact 0L "bytes"
                Expect.equal sampled exact "bytes from the recent objects"
            })

        testCaseTask "a listing that is late past delete markers narrows to recent objects" (fun () ->
            task {
                let scene = Scene ShelvingLimits.Default
                let! _ = scene.MakeGarbage 1
                scene.Time.Advance(grace * 1.5)
                let! _ = scene.Run()
                Expect.isGreaterThan scene.State.ObjectsCollectedBeforeMs 0L "garbage was collected"
                scene.AddMarkers()
                let! strays = scene.MakeStrays 3
                scene.Time.Advance(grace * 30.0)
                let! _ = scene.Run()
                Expect.isEmpty (List.filter scene.Exists strays) "orphans that are left"
            })
    ]
