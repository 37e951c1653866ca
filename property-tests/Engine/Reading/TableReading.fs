/// The records that a table reads from its topic. Tests CommittedRecords.cs and RecordMerge.cs.
module Tansu.PropertyTests.Replica.TableReading

open System
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.Domain
open Tansu.Engine.Lake
open Tansu.PropertyTests
open Tansu.PropertyTests.Replica.Rig

/// Each rejection ends a commit, and the next one resumes at the returned offsets.
let private takesEachOnce (isMerged: bool) () =
    task {
        let random = Random(int Check.seed)
        let! one = openMember (MemorySpace())

        for _ in 1..40 do
            do! append one (partition (random.Next 3)) (random.Next(1, 9)) :> Task

        let states =
            Array.init 3 (fun index -> Shard.partition (partition index) one.replica.Current.State)

        let next, ends = Array.zeroCreate<int64> 3, states |> Array.map _.HighWatermark

        let records =
            CommittedRecords((fun index -> struct (states[index], one.reader)), 1_000_000)

        let taken = ResizeArray()

        let take =
            RecordTaker(fun record _ ->
                let hasSpace = random.Next 5 > 0

                if hasSpace then
                    taken.Add(record.Partition, record.Offset)

                ValueTask<bool> hasSpace)

        while Array.exists2 (<) next ends do
            let index = random.Next 3

            if isMerged then
                do! RecordMerge(records, random.Next 5000, take).RunAsync(next, ends, ends, CancellationToken.None)
            elif next[index] < ends[index] then
                let! after =
                    records.ReadAsync(index, next[index], ends[index], 0L, take, CancellationToken.None)

                next[index] <- after

        let all = [
            for index in 0..2 do
                for offset in 0L .. ends[index] - 1L -> index, offset
        ]

        Expect.equal (List.sortBy fst (List.ofSeq taken)) all "the records of each partition, in their order"
    }

let tests =
    testList "a table gets each record once, wherever its commits fill up" [
        testCaseTask "from one partition at a time" (takesEachOnce false)
        testCaseTask "from partitions that are merged by time" (takesEachOnce true)
    ]
