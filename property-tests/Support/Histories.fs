/// Properties of histories. FsCheck generates a list of steps, and shrinks a failing one to the steps that it needs.
module Tansu.PropertyTests.Histories

open Expecto
open FsCheck
open FsCheck.FSharp

/// Generates a number from 0 to `count - 1`. Shrinking moves numbers towards 0, so a step must accept that too.
let below (count: int) = Gen.choose (0, count - 1)

/// Generates true once in `count` times.
let oneIn (count: int) = below count |> Gen.map ((=) 0)

/// Generates the steps of a history, each kind in proportion to its weight.
let ofLength (length: int) (kinds: (int * Gen<'Step>) list) =
    Gen.listOfLength length (Gen.frequency kinds)

/// Lists simpler histories: without a run of steps, without two distant steps, or with smaller numbers in one step.
let private shrink (simplify: 'Step -> 'Step seq) (steps: 'Step list) =
    let last = steps.Length - 1

    seq {
        for length in [ 32; 16; 8; 4; 2; 1 ] do
            for start in 0..length .. steps.Length - length do
                List.removeManyAt start length steps

        for first in 0..last do
            for second in first + 1 .. last do
                steps |> List.removeAt second |> List.removeAt first

        for index in 0..last do
            for simpler in simplify steps[index] do
                List.updateAt index simpler steps
    }

/// Runs a law on random histories. Returns the first failing history after shrinking, with its failure.
let findFailure (cases: int) (histories: Gen<'Step list>) (law: 'Step list -> unit) =
    let simplest = ref None

    let holds steps =
        try
            law steps
            true
        with failure ->
            simplest.Value <- Some(steps, failure)
            false

    let simplify = (ArbMap.arbitrary<'Step> ArbMap.defaults).Shrinker

    let silent = {
        new IRunner with
            member _.OnStartFixture _ = ()
            member _.OnArguments(_, _, _) = ()
            member _.OnShrink(_, _) = ()
            member _.OnFinished(_, _) = ()
    }

    let replay = { Rnd = Rnd(Check.seed, Check.gamma); Size = None }

    let config =
        Config.Quick.WithMaxTest(cases).WithReplay(Some replay).WithRunner(silent)

    FsCheck.Check.One(config, Prop.forAll (Arb.fromGenShrink (histories, shrink simplify)) holds)
    simplest.Value

/// Writes a history as an F# list.
let toSource (steps: 'Step list) =
    String.concat "\n" [
        "["
        for step in steps do
            sprintf "    %0A" step
        "]"
    ]

/// A law that holds for every history. A failure prints steps that can be pasted into a test as the law's argument.
let property (cases: int) (name: string) (histories: Gen<'Step list>) (law: 'Step list -> unit) =
    testCase name (fun () ->
        match findFailure cases histories law with
        | None -> ()
        | Some(steps, failure) -> failtest $"These {steps.Length} steps fail:\n{toSource steps}\n{failure}")

/// Expects that a law finds a planted bug, and that the failing history shrinks to at most ten steps.
let findsBug (name: string) (histories: Gen<'Step list>) (law: 'Step list -> unit) =
    testCase $"a planted bug shrinks to ten steps: {name}" (fun () ->
        match findFailure 1000 histories law with
        | None -> failtest "no history fails"
        | Some(steps, failure) ->
            Expect.isTrue (failure :? AssertException) $"a check of the law has failed, not {failure}"
            Expect.isLessThanOrEqual steps.Length 10 (toSource steps))
