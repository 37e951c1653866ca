/// The objects that one collection deletes, and the entries and listings that it costs. Tests GarbageCollector.cs.
module Tansu.PropertyTests.Replica.Collecting

open System
open Expecto
open Tansu.Domain
open Tansu.Engine.Compaction
open Tansu.PropertyTests.Replica.CollectorScene

let private scene name (check: Scene -> unit) =
    testCase name (fun () -> check (Scene()))

let private expectIdle (message: string) (collected: Collected) =
    Expect.equal (collected.Entries, collected.Deleted) (0L, []) $"entries and deletions {message}"

let private holdOfEverything = {
    HoldId = Guid.Empty
    IsOfFork = true
    HeldFor = "fork"
    HeldBy = { ActingPrincipal = "User:a"; ActingAddress = "" }
    HeldMomentMs = 0L
    HeldFromMs = [||]
    NewestHeldMs = 0L
    HeldUntilMs = Int64.MaxValue
}

/// Files parts of four needed objects, a second apart. Returns a stray in each part's range, and one after them all.
let private ledgerWithStrays (scene: Scene) (partCount: int) (isListingStored: bool) =
    let startOf part =
        scene.NowMs - 100_000L + 1000L * int64 part

    let parts = [
        for part in 0 .. partCount - 1 ->
            (if part = 0 then 0L else startOf part), [ for row in 1L .. 4L -> scene.Upload(startOf part + row), 1 ]
    ]

    let strays = [ for part in 0..partCount -> scene.Upload(startOf part + 500L) ]
    let listedMs = startOf partCount
    scene.File(parts, (if isListingStored then listedMs else 0L))
    scene.Pass graceMs
    strays, (if isListingStored then 0L else listedMs)

let private grace =
    testList "the grace period" [
        scene "costs no entry and no list of holds until its last moment has passed" (fun scene ->
            let needed = scene.Segment(0, 0L)
            let garbage = scene.Segment(1, 0L)
            scene.Pass 10L
            scene.Submit(ShardCommand.DeleteRecords [| { Partition = Rig.partition 1; BeforeOffset = 1L } |])
            scene.Pass graceMs
            let early = scene.Collect StraySearch.Recent
            expectIdle "at the end of the grace" early
            Expect.equal (early.Needed, scene.HoldListings) ([ needed ], 0) "measured objects, and lists of holds"
            scene.Pass 1L
            Expect.equal (scene.Collect StraySearch.Recent).Deleted [ garbage ] "after it")

        scene "also counts from the time in the name, which a leading clock has given" (fun scene ->
            let garbage = scene.Garbage(0, 5000L)
            scene.Pass(graceMs + 5000L)
            expectIdle "while a writer may still name the object" (scene.Collect StraySearch.None)
            scene.Pass 1L
            Expect.equal (scene.Collect StraySearch.None).Deleted [ garbage ] "afterwards")

        scene "passes before new references to an object are forbidden" (fun scene ->
            let oldestMs = scene.NowMs - graceMs
            Expect.equal [ scene.Forbid oldestMs; scene.Forbid(oldestMs - 1L) ] [ 0L; 1L ] "entries")

        scene "does not end while the clock is in doubt" (fun scene ->
            let garbage = scene.Garbage(0, 0L)
            scene.Pass(2L * graceMs)
            scene.DoubtsClock <- true
            let doubtful = scene.Collect StraySearch.Recent
            expectIdle "in doubt" doubtful
            Expect.isFalse doubtful.HasListed "the listing is repeated"
            scene.DoubtsClock <- false
            Expect.equal (scene.Collect StraySearch.Recent).Deleted [ garbage ] "afterwards")

        scene "begins for a stray that is committed and released after the listing" (fun scene ->
            let late = scene.Upload(scene.NowMs - 2L * graceMs)
            scene.AfterPlan <- fun () -> scene.File([ 0L, [ late, 0 ] ], 0L)
            Expect.isEmpty (scene.Collect StraySearch.All).Deleted "deletions")
    ]

let private others =
    testList "a collection" [
        scene "writes one entry for held garbage, and keeps it" (fun scene ->
            scene.Holds <- [| holdOfEverything |]

            for number in 0..1 do
                scene.Garbage(number, 0L) |> ignore
                scene.Pass 1L

            scene.Pass(graceMs - 1L)

            for garbage in [ "first"; "second" ] do
                let due = scene.Collect StraySearch.None
                Expect.equal (due.Entries, due.Deleted) (1L, []) $"when the {garbage} object is due"
                expectIdle "after its entry" (scene.Collect StraySearch.None)
                scene.Pass 1L

            expectIdle "later" (scene.Collect StraySearch.None))

        scene "leaves garbage to the broker that has forgotten it meanwhile" (fun scene ->
            let garbage = scene.Garbage(0, 0L)
            scene.Pass(2L * graceMs)
            scene.AfterPlan <- fun () -> scene.Submit(ShardCommand.ForgetGarbage [| garbage |])
            Expect.isEmpty (scene.Collect StraySearch.None).Deleted "deletions")

        scene "deletes the ledger's garbage when it is due, unless the ledger rests" (fun scene ->
            let filed = scene.Upload scene.NowMs
            scene.File([ 0L, [ filed, 0 ] ], 0L)
            scene.Pass graceMs
            expectIdle "before it is due" (scene.Collect StraySearch.None)
            scene.Pass 1L
            expectIdle "while the ledger rests" (scene.Collect(StraySearch.Recent, ledgerRests = true))
            let stray = scene.Upload(scene.NowMs - 2L * graceMs)
            Expect.equal (scene.Collect(StraySearch.All, ledgerRests = true)).Deleted [ stray ] "beside other work"
            Expect.equal (scene.Collect StraySearch.Recent).Deleted [ filed ] "after the rest")

        scene "notes the end of a complete listing of recent objects" (fun scene ->
            let outcome search hasTime =
                let collected = scene.Collect(search, hasTime = hasTime, listedMs = 7L)
                collected.HasListed, collected.ListedMs

            scene.Garbage(0, 0L) |> ignore
            scene.Pass(2L * graceMs)
            Expect.equal (outcome StraySearch.None false) (false, 7L) "without a listing"
            Expect.equal (outcome StraySearch.All false) (true, 7L) "on request"
            Expect.equal (outcome StraySearch.Recent false) (true, scene.NowMs - graceMs) "if only garbage is left"
            scene.Upload(scene.NowMs - 2L * graceMs) |> ignore
            Expect.equal (outcome StraySearch.Recent false) (false, 7L) "if a stray is left"
            Expect.equal (outcome StraySearch.Recent true) (true, scene.NowMs - graceMs) "if nothing is left")

        scene "keeps the objects of an unreadable part of the ledger, and lists again" (fun scene ->
            let strays, _ = ledgerWithStrays scene 4 true
            scene.Lose scene.State.Ledger.Parts[0].ObjectName
            let collected = scene.Collect StraySearch.Recent
            Expect.equal (collected.Deleted, collected.HasListed) ([ List.last strays ], false) "the outcome")

        scene "waits for a slow listing only on request" (fun scene ->
            scene.Forbid 0L |> ignore
            let old = scene.Upload(scene.NowMs - 9L * graceMs)
            scene.ListsSlowly <- true
            Expect.isEmpty (scene.Collect StraySearch.Recent).Deleted "by itself"
            Expect.equal (scene.Collect StraySearch.All).Deleted [ old ] "on request")

        for name, search, partCount, sampled, found in
            [
                "all objects of a small ledger", StraySearch.Recent, 2, 1, [ 0; 1; 2 ]
                "all objects on request", StraySearch.All, 5, 1, [ 0..5 ]
                "recent objects and the first parts", StraySearch.Recent, 5, 0, [ 0; 1; 5 ]
                "recent objects and parts in the middle", StraySearch.Recent, 5, 1, [ 1; 2; 5 ]
                "recent objects and the last part", StraySearch.Recent, 5, 4, [ 4; 5 ]
            ] do
            testCase $"lists {name}" (fun () ->
                for isListingStored in [ true; false ] do
                    let scene = Scene(SampledPart = sampled)
                    let strays, listedMs = ledgerWithStrays scene partCount isListingStored
                    let deleted = scene.Collect(search, listedMs = listedMs).Deleted
                    Expect.equal deleted [ for index in found -> strays[index] ] "the strays that go")
    ]

let tests = testList "garbage collector" [ grace; others ]
