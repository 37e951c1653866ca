/// Draws mutants, finds the tests that reach each, and runs those until one fails. See docs/contributing/mutants.md.
module Tansu.Tests.Mutants.Campaign

open System
open System.Collections.Concurrent
open System.IO
open System.Threading.Tasks
open Tansu.PropertyTests
open Tansu.Tests.Mutants.Worker

type private Options = {
    Count: int
    /// The time after which a mutant gets no further test.
    Seconds: int
    OnlySurvivors: bool
    Names: string list
}

let rec private parse options arguments =
    match arguments with
    | [] -> options
    | "--count" :: count :: rest -> parse { options with Count = int count } rest
    | "--seconds" :: seconds :: rest -> parse { options with Seconds = int seconds } rest
    | "--survivors" :: rest -> parse { options with OnlySurvivors = true } rest
    | name :: rest -> parse { options with Names = name :: options.Names } rest

let private folder = Path.Combine(Machine.repository, "artifacts", "mutants")
let private survivorsFile = Path.Combine(folder, "survivors.txt")

let private choose (options: Options) (all: Sites.Mutant list) =
    let chosen =
        if options.OnlySurvivors then
            let names = Set(File.ReadAllLines survivorsFile)
            all |> List.filter (fun mutant -> names.Contains mutant.Name)
        else
            let random = Random(int (Check.seed % uint64 Int32.MaxValue))

            all
            |> List.randomShuffleWith random
            |> List.truncate (min options.Count Switch.MaxMutants)

    Console.Out.WriteLine $"{chosen.Length} of {all.Length} mutants, with seed {Check.seed}"
    chosen |> List.sortBy _.Name

/// Gives each item to the next free worker.
let private share (workers: Worker list) (work: Worker -> 'Item -> 'Result) (items: 'Item list) =
    let waiting, results = ConcurrentQueue items, ConcurrentQueue()

    let rec drain worker =
        match waiting.TryDequeue() with
        | true, item ->
            results.Enqueue(item, work worker item)
            drain worker
        | _ -> ()

    Task.WaitAll [|
        for one in workers -> Task.Factory.StartNew((fun () -> drain one), TaskCreationOptions.LongRunning)
    |]

    List.ofSeq results

/// Runs each test without a mutant. Returns those that pass, shortest first.
let private survey workers (jobs: (int * Job) list) =
    let run (worker: Worker) (position: int, (test: int, job: Job)) =
        if position % 200 = 0 then
            Console.Out.WriteLine $"running test {position + 1} of {jobs.Length} without a mutant"

        let trial = worker.Run(0, test, TimeSpan.FromMinutes 5.0)

        if not trial.HasPassed then
            Console.Out.WriteLine $"left out, since it fails without a mutant: {job.Name}"

        trial

    [
        for (_, (test, job)), trial in share workers run (List.indexed jobs) do
            if trial.HasPassed then
                test, job, trial
    ]
    |> List.sortBy (fun (_, _, trial) -> trial.Duration)

/// Whether a test fails because of a mutant, and not because an earlier one has damaged its process.
let private catches (worker: Worker) (mutant: int) (test: int, _, usual: Trial) =
    let passes number =
        worker.Run(number, test, 4.0 * usual.Duration + TimeSpan.FromSeconds 10.0).HasPassed

    if passes mutant then
        false
    elif passes 0 then
        true
    else
        worker.Stop()
        passes 0 && not (passes mutant)

let private isCaught (options: Options) surveyed (worker: Worker) (mutant: int, name: string) =
    let deadline = DateTime.UtcNow.AddSeconds options.Seconds

    // The domain's laws are slower than most other tests, but catch the most.
    let reaching =
        surveyed
        |> List.filter (fun (_, _, trial) -> List.contains mutant trial.Reached)
        |> List.sortBy (fun (_, job: Job, _) -> not (job.Name.StartsWith "domain."))

    let rec tryEach tests =
        match tests with
        | (_, job: Job, _) as test :: rest when DateTime.UtcNow < deadline ->
            if catches worker mutant test then
                Console.Out.WriteLine $"caught   {name}\n         by {job.Name}"
                true
            else
                tryEach rest
        | _ ->
            let passed = reaching.Length - tests.Length
            Console.Out.WriteLine $"SURVIVED {name}\n         {passed} of the {reaching.Length} tests that reach it"
            false

    tryEach reaching

let run (jobs: Job list) (arguments: string list) =
    let options =
        parse { Count = 100; Seconds = 60; OnlySurvivors = false; Names = [] } arguments

    let copy = Path.Combine(folder, "bin")

    let mutants =
        Rewriter.copyWith (choose options) copy
        |> List.mapi (fun index name -> index + 1, name)

    let workers = [ for number in 0 .. Environment.ProcessorCount -> Worker(copy, number) ]

    let isNamed (_, job: Job) =
        options.Names.IsEmpty || options.Names |> List.exists job.Name.Contains

    try
        let surveyed = survey workers (List.indexed jobs |> List.filter isNamed)

        let survivors = [
            for (_, name), isCaught in share workers (isCaught options surveyed) mutants do
                if not isCaught then
                    name
        ]

        File.WriteAllLines(survivorsFile, List.sort survivors)

        Console.Out.WriteLine
            $"{mutants.Length - survivors.Length} of {mutants.Length} caught; the rest are in {survivorsFile}"

        0
    finally
        workers |> List.iter _.Stop()
