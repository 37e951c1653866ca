/// Random properties: each run has one seed, which the runner prints. `--seed N` runs the same cases again.
module Tansu.PropertyTests.Check

open System
open Expecto

let private argumentAfter (flag: string) =
    Environment.GetCommandLineArgs()
    |> Array.pairwise
    |> Array.tryPick (fun (name, value) -> if name = flag then Some value else None)

/// Seed of all properties in this run.
let seed: uint64 =
    match argumentAfter "--seed" with
    | None -> uint64 (Random.Shared.NextInt64())
    | Some text ->
        match UInt64.TryParse text with
        | true, value -> value
        | false, _ -> failwith $"--seed {text}: expected a whole number"

/// The gamma of SplitMix, FsCheck's generator, which has to be odd.
let gamma = 0x9E3779B97F4A7C15UL

/// Runs 100 cases with this run's seed. For another number: `{ Check.config with maxTest = … }`.
let config = { FsCheckConfig.defaultConfig with replay = Some(seed, gamma, None) }

/// Property whose name is a sentence.
let property name check =
    testPropertyWithConfig config name check

/// Property with this number of cases.
let propertyTimes (cases: int) name check =
    testPropertyWithConfig { config with maxTest = cases } name check

/// Returns the number of bytes that this thread allocates during the action.
let allocatedBy (action: unit -> unit) =
    let before = GC.GetAllocatedBytesForCurrentThread()
    action ()
    GC.GetAllocatedBytesForCurrentThread() - before
