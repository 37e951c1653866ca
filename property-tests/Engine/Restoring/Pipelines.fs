/// The order in which a follower copies objects, reads payloads and appends entries.
module Tansu.PropertyTests.Restoring.Pipelines

open System
open System.Collections.Concurrent
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.Engine.Standby
open Tansu.PropertyTests.Replica.ScriptedLog
open Tansu.PropertyTests.Restoring.World
open Tansu.PropertyTests.Stores.Helpers
open Tansu.PropertyTests.Waiting

/// Writes four entries to some logs, each after the one before. The test ends each copy and each append.
type private Pipeline(memoryBytes: int64, logs: int list) =
    let options = FollowOptions memoryBytes
    let copies = Array.init 4 (fun _ -> TaskCompletionSource())
    let appends = Array.init 4 (fun _ -> TaskCompletionSource())
    let copied, appended = ConcurrentQueue<int>(), ConcurrentQueue<int>()

    let source =
        ScriptedLog(wait ((new MemoryStore()).OpenLogAsync("shard-0", none).AsTask()))

    let entry index =
        let number, payload = int64 index + 1L, PayloadPlan()

        wait (tryAppend source number [| 1uy |] (Array.create 99 (byte index)))
        |> ignore

        payload.Add(number, 0, 99) |> ignore

        let copy () : Task =
            task {
                do! copies[index].Task
                do! options.Memory.HoldAsync(100L, none)
                options.Memory.Release 100L
                copied.Enqueue index
            }

        let append (bytes: ReadOnlyMemory<byte>) =
            appended.Enqueue(int bytes.Span[0])
            Expect.contains copied index "the entry's objects are there"
            Expect.isTrue (index = 0 || appends[index - 1].Task.IsCompletedSuccessfully) "so is its predecessor"
            appends[index].Task

        PlannedEntry(payload, 1L, (fun () -> copy ()), (fun bytes -> append bytes))

    let failures = ConcurrentQueue<exn>()

    let writing =
        let pipelines =
            Array.init 2 (fun _ -> EntryPipeline(source, options, (fun failure -> failures.Enqueue failure)))

        let add (before: EntryProgress) (index, log) =
            let pipeline: EntryPipeline = Array.item log pipelines
            pipeline.Add(entry index, [| before |], 200L, none)
            pipeline.Last

        (List.fold add EntryProgress.Done (List.indexed logs)).Written

    member _.Copies = copies
    member _.Appends = appends
    member _.Progress = copied.Count, source.PayloadReads, appended.Count

    /// Returns whether all went well, and the entries whose appends began.
    member _.Finish() =
        wait (Task.WhenAny [| writing |]) |> ignore
        Expect.equal options.Memory.HeldBytes 0L "held memory"

        if writing.IsFaulted then
            Expect.hasLength failures 1 "only the entry that failed reports it"
            Expect.isTrue (writing.Exception.InnerException :? TimeoutException) $"{writing.Exception}"

        writing.IsCompletedSuccessfully, List.ofSeq appended

let tests =
    testList "standby pipeline" [
        testCase "later objects and the next payload do not wait for an append" (fun () ->
            let pipeline = Pipeline(1000L, [ 0; 0; 0; 0 ])
            pipeline.Copies |> Array.iter _.SetResult()
            until "four copies, two reads and one append" (fun () -> pipeline.Progress = (4, 2, 1))
            pipeline.Appends |> Array.iter _.SetResult()
            Expect.equal (pipeline.Finish()) (true, [ 0..3 ]) "entries")

        testCase "entries follow their objects and stop at a failure, with any timing and memory" (fun () ->
            for seed in 1..300 do
                let random = Random seed

                let pipeline =
                    Pipeline(random.NextInt64(1L, 400L), List.init 4 (fun _ -> random.Next 2))

                let steps = Array.indexed (Array.append pipeline.Copies pipeline.Appends)
                let failing = random.Next 12
                random.Shuffle steps

                for index, step in steps do
                    if index = failing then
                        step.SetException(TimeoutException())
                    else
                        step.SetResult()

                let begun = if failing < 4 then failing else min 4 (failing - 3)
                Expect.equal (pipeline.Finish()) (failing >= 8, [ 0 .. begun - 1 ]) $"seed {seed}")
    ]
