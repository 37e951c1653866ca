/// Writers that are killed, suspended or race each other.
module Tansu.PropertyTests.Lake.ExactlyOnce

open System
open System.IO
open System.Threading
open Expecto
open Tansu.Lake
open Tansu.PropertyTests
open Tansu.PropertyTests.Lake.MemoryLake
open Tansu.PropertyTests.Lake.TableRig

exception private Killed

/// Runs a scene once for each write of a writer's step, with an action just before that write. A run of deletions
/// counts as one. The step has a dead letter, and its upkeep merges, expires and sweeps.
let private atEachWrite kind settings history (action: Lake -> unit) (check: Lake -> string -> unit) =
    let start = Lake()
    Writer(start, kind, settings).Steps(history, 3, 0.0)
    start.Clock.Now <- start.Clock.Now.AddHours 1.0

    let rec run number =
        let lake = Lake()
        lake.CopyFrom start
        let requests = ResizeArray()

        let last = ref ""

        let gate (request: string) =
            let verb = request.Split(' ')[0]

            if
                List.contains verb [ "put"; "create"; "POST" ]
                || (verb = "delete" && last.Value <> verb)
            then
                requests.Add request

                if requests.Count = number then
                    action lake

            last.Value <- verb

        try
            Writer(lake, kind, settings, gate).Step(8, 1.0)
        with Killed ->
            ()

        if requests.Count >= number then
            check lake $"before {requests[number - 1]}"
            run (number + 1)

    run 1

/// Commits until the versions that another writer knew are deleted, and its files are removed as orphans.
let private overtake kind settings (lake: Lake) =
    let other = Writer(lake, kind, settings)
    other.Step(1, 0.0)

    for _ in 1..11 do
        other.Commit [] |> ignore

    lake.Clock.Now <- lake.Clock.Now.AddDays 4.0
    other.Maintain()

/// Two writers on threads of which only one runs. Before each request, the seed may kill or suspend the running one.
let private race kind (settings: TableSettings) (seed: int) =
    let lake, random = Lake(), Random seed
    let turns = [| new SemaphoreSlim 1; new SemaphoreSlim 0 |]
    let isDone = [| false; false |]
    let failures = ResizeArray<exn>()
    let undisturbed = ref 0

    let gate me _ =
        undisturbed.Value <- undisturbed.Value - 1
        let dice = if undisturbed.Value > 0 then 1000 else random.Next 1000

        if dice < 10 then
            raise Killed
        elif dice < 60 && not isDone[1 - me] then
            undisturbed.Value <- if dice < 13 then 500 else 0
            turns[1 - me].Release() |> ignore
            turns[me].Wait()

    let run me () =
        turns[me].Wait()

        try
            let writer = Writer(lake, kind, settings, gate me)

            for step in 1..24 do
                try
                    writer.Step(random.Next(1, 6), float (random.Next 10))
                with
                | Killed -> writer.Forget()
                // The other writer's upkeep may delete a file between two reads. A broker then opens the table again.
                | :? LakeException as failure when (failure.InnerException :? FileNotFoundException) -> writer.Forget()

                if kind <> Plain && step % 8 = 0 then
                    expectRows lake kind settings $"seed {seed}, step {step}"
        with failure ->
            failures.Add failure

        isDone[me] <- true
        turns[1 - me].Release() |> ignore

    let threads = [ for me in 0..1 -> Thread(ThreadStart(run me)) ]
    threads |> List.iter _.Start()
    threads |> List.iter _.Join()
    Expect.isEmpty failures $"seed {seed}: {Seq.tryHead failures}"
    expectWhole lake kind settings $"seed {seed}"

let tests =
    testList "exactly once" [
        forKinds "of two writers at one version, only the first commits" (fun kind ->
            let lake, settings = Lake(), settingsOf kind false

            for offset in 0L .. 1L do
                let writers = [ for _ in 1..2 -> Writer(lake, kind, settings) ]
                writers |> List.iter (fun writer -> ignore writer.Table)
                let record = order 0 offset lake.Clock.Now "k" None
                Expect.equal [ for writer in writers -> writer.Commit [ record, null ] ] [ true; false ] "the commits"

            expectWhole lake kind settings "at the end")

        forKinds "a table whose commit has failed commits nothing more" (fun kind ->
            let lake, settings, isDown = Lake(), settingsOf kind false, ref false

            let gate (request: string) =
                if isDown.Value && (request.StartsWith "create" || request.StartsWith "POST") then
                    raise (IOException "down")

            let writer = Writer(lake, kind, settings, gate)
            writer.Step(2, 0.0)
            isDown.Value <- true
            Expect.throws (fun () -> writer.Step(2, 0.0)) "the failure"
            isDown.Value <- false
            Expect.isFalse (writer.Commit [ order 0 2L lake.Clock.Now "k" None, null ]) "the next commit"
            expectWhole lake kind settings "at the end")

        forKinds "a suspended writer does not bring back a deleted table" (fun kind ->
            let lake, settings = Lake(), settingsOf kind false
            Writer(lake, kind, settings).Steps(2, 1, 0.0)

            let gate (request: string) =
                if request.StartsWith "create" || request.StartsWith "POST" then
                    lake.Clear()

            Writer(lake, kind, settings, gate).Step(1, 0.0)
            Expect.isEmpty lake.Paths "the files")

        Tier.all (
            forKinds "a writer is killed before each of its writes" (fun kind ->
                for history, settings in [ 0, settingsOf kind true; 10, settingsOf kind false ] do
                    atEachWrite kind settings history (fun _ -> raise Killed) (fun lake place ->
                        Writer(lake, kind, settings).Step(2, 1.0)
                        expectWhole lake kind settings place))
        )

        Tier.all (
            forKinds "a writer is suspended before each of its writes, until its version is deleted" (fun kind ->
                let settings = settingsOf kind false

                atEachWrite kind settings 10 (overtake kind settings) (fun lake place ->
                    expectRows lake kind settings place
                    expectWhole lake kind settings place))
        )

        Tier.all (
            forModes "two writers race, and are killed and suspended at random" (fun kind settings ->
                race kind settings (int (Check.seed % 1_000_000_000UL)))
        )
    ]
