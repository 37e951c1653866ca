/// Replica and compactor on a file store that loses power at every step.
module Tansu.PropertyTests.Replica.WithoutPower

open System
open System.Collections.Concurrent
open Expecto
open Tansu.Engine.Compaction
open Tansu.Log
open Tansu.Adapters.Stores
open Tansu.PropertyTests
open Tansu.PropertyTests.Replica.Rig
open Tansu.PropertyTests.Stores.PowerLoss

let private none = Threading.CancellationToken.None

let private withMember (root: string) (body: Member -> Threading.Tasks.Task<'Result>) =
    task {
        let options =
            ReplicaOptions(
                IsShared = false,
                InlinePayloadBytes = 5_000,
                SnapshotEveryEntries = 4,
                SnapshotLeastShareOfState = 0.0
            )

        use! store = FileStore.OpenAsync(root, StoreOptions(FileRollBytes = 16_000L), none)
        let! one = openOn store id options 0L
        use _replica = one.replica
        return! body one
    }

/// Appends and compacts. Returns all record batches, and each moment with the count of acknowledged records.
let private record (random: Random) =
    task {
        let acknowledged = ref 0L
        let moments = ConcurrentQueue<Moment * int64>()

        use recorder =
            new Recorder(emptyDisk, (fun moment -> moments.Enqueue((moment, acknowledged.Value))))

        let options =
            CompactorOptions(Grace = TimeSpan.Zero, MostRest = TimeSpan.Zero, SnapshotAfterBytes = 1L)

        let! written =
            withMember recorder.Path (fun one ->
                task {
                    let compactor = Compacting.compactorWith options Compacting.kept one

                    for number in 1..30 do
                        // Every seventh batch is too large for an entry.
                        let valueBytes = if number % 7 = 0 then 6_000 else random.Next(2_000, 4_000)
                        do! Compacting.appendLarge one (partition 0) valueBytes
                        acknowledged.Value <- int64 number
                        recorder.Look() |> ignore

                        if number % 6 = 0 then
                            let! _ = compactor.Maintain none
                            ()

                    return! Compacting.readAll one (partition 0)
                })

        return written, List.ofSeq moments
    }

let private expectRecords (written: byte array) (acknowledged: int64) (one: Member) =
    task {
        let! found = Compacting.readAll one (partition 0)
        Expect.isTrue (found = Array.truncate found.Length written) "the records are those that were written"
        let! next = append one (partition 0) 1
        Expect.contains [ acknowledged; acknowledged + 1L ] next "the next offset"
    }

let tests =
    testCaseTask "a power failure at any step leaves every acknowledged record at its offset" (fun () ->
        task {
            let random = Random(int Check.seed)
            let! written, moments = record random

            let cases = [
                for moment, acknowledged in moments do
                    for kept, left in losses random moment do
                        $"after {acknowledged} records the disk keeps {kept}", (left, acknowledged)
            ]

            for name, (left, acknowledged) in List.distinctBy snd cases do
                do! inspect name left (fun root -> withMember root (expectRecords written acknowledged))
        })
    |> Tier.all
