/// Garbage stays for its grace period, because readers with an older state may still need it.
module Tansu.PropertyTests.Replica.GarbageGrace

open System
open Expecto
open Tansu.Engine.Compaction
open Tansu.Log
open Tansu.Adapters.Stores
open Tansu.Domain
open Tansu.PropertyTests
open Tansu.PropertyTests.Clocks
open Tansu.PropertyTests.Stores.Helpers
open Tansu.PropertyTests.Replica.Rig

let tests =
    testCaseTask "garbage stays for its grace after its last reference, and a stray object after its upload" (fun () ->
        task {
            let time = Calendar(DateTimeOffset.FromUnixTimeSeconds 1_900_000_000L)
            let grace = TimeSpan.FromHours 1.0
            let! one = openWith (ReplicaOptions(TimeProvider = time)) 0L (MemorySpace())

            let options =
                CompactorOptions(TimeProvider = time, Grace = grace, MostRest = TimeSpan.Zero)

            let compactor = Compacting.compactorWith options Compacting.kept one

            let expectObjectsAfter (wait: TimeSpan) (count: int) message =
                task {
                    time.Now <- time.Now + wait
                    let! _ = compactor.Maintain none
                    let! names = namesOf one.blobs ""
                    Expect.hasLength names count message
                }

            let! _ = append one (partition 0) 3
            do! expectObjectsAfter TimeSpan.Zero 1 "a segment"
            do! expectObjectsAfter (grace * 2.0) 1 "the segment is old, but needed"

            let deletion =
                ShardCommand.DeleteRecords [| { Partition = partition 0; BeforeOffset = 3L } |]

            let! _ = one.replica.SubmitAsync(deletion, Payload.None, patience)

            let stray = DataObjectName.Make(logName, time.NowMs, Guid.Empty, 1L)

            do! one.blobs.PutAsync(stray, sequence [| 1uy |], none)
            do! expectObjectsAfter grace 2 "both stay to the end of the grace"
            do! expectObjectsAfter (TimeSpan.FromMilliseconds 1.0) 1 "the segment goes right after it"
            do! expectObjectsAfter (grace / 4.0) 0 "the stray object goes with the next listing"
        })
