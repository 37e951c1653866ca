/// Runs a protocol once for each of its store requests and each fault. See docs/internals/simulation.md.
module Tansu.PropertyTests.Simulation.Sweeps.Sweep

open System
open System.Threading.Tasks
open Expecto
open Microsoft.FSharp.Reflection
open Tansu.PropertyTests
open Tansu.PropertyTests.Simulation

let private allFaults = [
    for case in FSharpType.GetUnionCases typeof<Fault> -> FSharpValue.MakeUnion(case, [||]) :?> Fault
]

/// Whether a fault is tried at a request. After a read, a crash leaves the same store as after the last write.
let private applies (isLong: bool) (request: Request) (fault: Fault) =
    match fault with
    | Fault.Crash
    | Fault.LateWrite -> request.IsWrite
    | Fault.LostResponse
    | Fault.VeryLateWrite -> request.IsWrite && isLong
    | Fault.Pause -> request.IsWrite || isLong
    | Fault.Failure
    | Fault.Stall
    | Fault.Outage -> isLong

let private run (seed: int) (isTold: bool) chosen isPostponed (script: Stage -> Task<unit>) =
    let scheduler = Scheduler(Random seed, 500_000)
    let findings = Findings((fun () -> scheduler.Now), isTold)
    let trap = Trap(scheduler, findings, chosen, isPostponed)

    let outcome =
        Harness.run (Trial.ofSeed "Sound" seed) Map.empty scheduler findings Harness.isBug ignore (fun main ->
            script (Stage(scheduler, findings, trap, main)))

    outcome, trap.Requests

/// Prepares the buckets, and returns a script that continues from a copy of them.
let private prepare (seed: int) (protocol: Protocol) =
    let prepared = ref None

    let fill (first: Stage) =
        task {
            let! script = protocol.Prepare first
            let nowMs = first.NowMs

            // A new bucket counts its ETags from 1 again.
            let contents = [
                for bucket in first.Buckets ->
                    bucket.Url,
                    [
                        for found in bucket.List "" -> { found with ETag = $"prepared-{found.ETag}" }
                    ]
            ]

            let resume (stage: Stage) =
                task {
                    contents |> List.iter (fun (url, objects) -> stage.Bucket(url).Restore objects)
                    stage.Acknowledged.AddRange first.Acknowledged
                    do! stage.Sleep(float (nowMs - stage.NowMs) / 1000.0 + 1.0)
                    do! script stage
                }

            prepared.Value <- Some resume
        }

    // Another seed, since the run's brokers would otherwise draw the same ids again.
    let outcome, _ = run ~~~seed false None (fun _ -> false) fill
    Expect.isEmpty outcome.Violations $"""{protocol.Name}: {String.concat "\n" outcome.Violations}"""
    prepared.Value.Value

/// A run takes over its process, so the tests start this command.
let command = "sweep-faults"

/// Yields each run's description and outcome, beginning with the undisturbed one.
let private sweep (isLong: bool) (seed: int) isPostponed (name: string) script =
    seq {
        let undisturbed, requests = run seed false None isPostponed script
        yield $"{name}, undisturbed, seed {seed}", undisturbed

        for index, request in List.indexed requests do
            for fault in List.filter (applies isLong request) allFaults do
                let again = $"./test {command} --tell \"{name}\" {seed} {fault} {index}"

                let outcome, sent = run seed false (Some(fault, index)) isPostponed script
                Expect.equal (List.tryItem index sent) (Some request) $"the run repeats itself up to its fault: {again}"
                yield $"{fault} at {request.Verb} {request.Url}/{request.Key} (again: {again})", outcome
    }

let private firstViolation (outcome: RunOutcome) =
    outcome.Violations.Head.Split '\n' |> Seq.truncate 12 |> String.concat "\n"

/// Sweeps a protocol and its control, and prints the failures. Returns whether there were none.
let private check (isLong: bool) (seed: int) (protocol: Protocol) =
    let began = Environment.CpuUsage.TotalTime
    let script = prepare seed protocol
    let hasFailed (_, outcome: RunOutcome) = not outcome.Violations.IsEmpty
    let runs = List.ofSeq (sweep isLong seed (fun _ -> false) protocol.Name script)
    let failed = List.filter hasFailed runs

    let caught =
        sweep isLong seed protocol.Control protocol.Name script
        |> Seq.indexed
        |> Seq.tryFind (snd >> hasFailed)

    let successes =
        runs |> List.filter (fun (_, outcome) -> outcome.Counts.ContainsKey "successes")

    Console.Out.WriteLine(
        $"{protocol.Name}: {runs.Length} runs, {successes.Length} report success, {failed.Length} fail, "
        + $"{(Environment.CpuUsage.TotalTime - began).TotalSeconds:F1} s of CPU time"
    )

    for description, outcome in List.truncate 3 failed do
        Console.Out.WriteLine $"  FAILED {description}\n  {firstViolation outcome}"

    match caught with
    | Some(0, (_, outcome)) -> Console.Out.WriteLine $"  FAILED: the control needs no fault: {firstViolation outcome}"
    | Some _ -> ()
    | None -> Console.Out.WriteLine "  FAILED: the control is not caught"

    failed.IsEmpty && caught |> Option.exists (fun (index, _) -> index > 0)

/// Command `./test sweep-faults [--long] [NAME]`, or `--tell NAME SEED FAULT INDEX` for the story of one run.
let main (arguments: string list) =
    let named (parts: string list) =
        Recovering.protocols @ Serving.protocols
        |> List.filter (fun protocol -> parts |> List.forall protocol.Name.Contains)

    let checkAll isLong seed parts =
        let results = List.map (check isLong seed) (named parts)

        if not results.IsEmpty && List.forall id results then
            0
        else
            1

    match arguments with
    | "--tell" :: name :: seed :: fault :: index :: _ ->
        let chosen = allFaults |> List.find (string >> (=) fault), int index
        let script = prepare (int seed) (named [ name ]).Head
        let outcome, _ = run (int seed) true (Some chosen) (fun _ -> false) script
        outcome.Violations |> List.iter Console.Out.WriteLine
        min 1 outcome.Violations.Length
    | "--long" :: parts -> checkAll true 1 parts
    | parts -> checkAll false 1 parts

let tests =
    let expect (arguments: string list) () =
        Machine.expectSuccess ([ "chrt"; "--idle"; "0"; "dotnet"; Machine.runner; command ] @ arguments)
        |> ignore

    testList "simulation" [
        testList "sweeps" [
            Tier.ci (testCase "each protocol keeps its promise through a fault at any write" (expect []))
            Tier.all (testCase "so it does through every kind of fault at any request" (expect [ "--long" ]))
        ]
    ]
