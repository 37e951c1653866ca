/// The check reads the chunks of an entry together, and still names each corrupt one.
module Tansu.PropertyTests.Damage.Requests

open System
open System.Threading
open Expecto
open Tansu.Adapters.Stores
open Tansu.Domain
open Tansu.Engine.Checking
open Tansu.Log
open Tansu.PropertyTests
open Tansu.PropertyTests.Replica.Rig

let private entries, partitions = 20, 50

/// Commits one batch for each partition in each entry, and checks them. The store gets the bytes from `change`.
let private check (change: int -> int -> byte[] -> byte[]) =
    task {
        let! one = openWith options 0L (MemorySpace())
        let batch = recordBatch 1 100

        let batches =
            Array.init partitions (fun number -> batchToAppend (partition number) 1 batch)

        for entry in 0 .. entries - 1 do
            let stored =
                Array.init partitions (fun number -> ReadOnlyMemory(change entry number batch))

            let! _ =
                one.replica.SubmitAsync(AppendBatches batches, Payload(stored, Array.init partitions id), patience)

            ()

        let checker = StoreChecker(null, StorePatience.None)

        let! finding =
            checker.CheckRecordsAsync(one.replica.Current.State, one.reader, CancellationToken.None)

        return Option.ofObj finding, one.log.PayloadReads, checker.CheckedBytes / int64 batch.Length
    }

let tests =
    testList "requests of the check" [
        testCaseTask "each entry is read once, however many partitions it has" (fun () ->
            task {
                let! found = check (fun _ _ batch -> batch)
                Expect.equal found (None, entries, int64 (entries * partitions)) "findings, reads and batches"
            })

        testCaseTask "a corrupt chunk is named among its intact neighbours" (fun () ->
            task {
                for place in [ 0, 0; 7, 23; entries - 1, partitions - 1 ] do
                    let! finding, _, _ =
                        check (fun entry number batch ->
                            if (entry, number) = place then
                                Chunks.flipped 800 batch
                            else
                                batch)

                    let named =
                        finding
                        |> Option.map (fun one -> int one.Chunk.Value.BaseOffset, one.Key.Partition)

                    Expect.equal named (Some place) "the offset and the partition"
            })
    ]
