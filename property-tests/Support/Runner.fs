/// Chooses tests by name, runs them, and reports to ./test.
module Tansu.PropertyTests.Runner

open System
open System.Collections.Generic
open System.IO
open System.Threading
open Expecto

[<NoComparison; NoEquality>]
type private Arguments = { countsFile: string option; names: string list; without: string list }

let rec private parse arguments (rest: string list) =
    match rest with
    | [] -> { arguments with names = List.rev arguments.names }
    | "--seed" :: _ :: tail
    | "--quick" :: tail -> parse arguments tail
    | "--counts" :: file :: tail -> parse { arguments with countsFile = Some file } tail
    | "--without" :: name :: tail -> parse { arguments with without = name :: arguments.without } tail
    | name :: tail -> parse { arguments with names = name :: arguments.names } tail

let private isWanted (names: string list) (path: string list) =
    let full = String.Join(".", path)

    let has (text: string) =
        full.Contains(text, StringComparison.OrdinalIgnoreCase)

    List.isEmpty names
    || names
       |> List.exists (fun name ->
           // `LIST.TEXT` finds the text anywhere in the names of that outermost list.
           match name.Split('.', 2) with
           | [| list; text |] when full.StartsWith($".{list}.", StringComparison.Ordinal) -> has text
           | _ -> has name)

let private report countsFile (passed: int) (failed: int) =
    let line = $"{passed} passed, {failed} failed"

    match countsFile with
    | Some(file: string) -> File.WriteAllText(file, line + "\n")
    | None -> Console.Out.WriteLine line

let private faults = Collections.Concurrent.ConcurrentQueue<string>()

/// Fails the run for a fault that belongs to no test. Any thread may call this.
let failRun (reason: string) = faults.Enqueue reason

/// The number of slowest tests that are named at the end.
[<Literal>]
let private SlowestTold = 25

/// Names the slowest tests. Tests that ran beside others have waited for them as well.
let private tellSlowest results =
    let slowest =
        results
        |> List.sortByDescending (fun (_, result: Impl.TestSummary) -> result.duration)
        |> List.truncate SlowestTold
        |> List.filter (fun (_, result) -> result.duration >= TimeSpan.FromSeconds 1.)

    for test: FlatTest, result in slowest do
        Console.Out.WriteLine $"{result.duration.TotalSeconds, 6:F1} s  {String.Join('.', test.name)}"

/// The number of lines of each failure that are repeated at the end.
[<Literal>]
let private FailureLinesTold = 12

/// Repeats the failed and the skipped tests, since a long run has printed much after them.
let private tellFailed results =
    for test: FlatTest, result: Impl.TestSummary in results do
        match result.result with
        | Impl.Passed -> ()
        | Impl.Ignored reason -> Console.Out.WriteLine $"SKIPPED {String.Join('.', test.name)}: {reason}"
        | _ ->
            let lines = (string result.result).Split '\n' |> Seq.truncate FailureLinesTold
            Console.Out.WriteLine $"FAILED  {String.Join('.', test.name)}"

            for line in lines do
                Console.Out.WriteLine $"        {line.TrimEnd()}"

/// Says how many tests a quick run has left out, and why.
let private tellLeft (slow: int) (needs: string list) =
    let reasons = [
        if slow > 0 then
            $"marked as slow: {slow}"
        for need, count in List.countBy id needs |> List.sort do
            $"{need}: {count}"
    ]

    if not reasons.IsEmpty then
        Console.Out.WriteLine $"""left to ./test all: {slow + needs.Length} tests ({String.Join(", ", reasons)})"""

/// Keeps a printer from reporting the tests that `Layer.needs` has ended as failed.
let private withoutNeeds (printer: Impl.TestPrinters) =
    let unlessNeed (failure: string) print =
        if (Layer.needIn failure).IsSome then
            async.Zero()
        else
            print ()

    {
        printer with
            failed = fun name message took -> unlessNeed message (fun () -> printer.failed name message took)
            exn = fun name error took -> unlessNeed (string error) (fun () -> printer.exn name error took)
    }

/// Keeps a file with the number of finished tests and the names of the running ones. `./test` shows it as progress, and
/// if the process dies.
type private Running(path: string) =
    let names = ResizeArray<string>()
    let mutable finished = 0

    let update (change: unit -> unit) =
        async {
            lock names (fun () ->
                change ()
                File.WriteAllLines($"{path}.new", [ $"{finished} tests finished, running:"; yield! names ])
                File.Move($"{path}.new", path, true))
        }

    member _.Begin name = update (fun () -> names.Add name)

    member _.End name =
        update (fun () ->
            names.Remove name |> ignore
            finished <- finished + 1)

    /// Adds the writing of the file to a printer of test results.
    member this.In(printer: Impl.TestPrinters) =
        let both (first: Async<unit>) (second: Async<unit>) =
            async {
                do! first
                do! second
            }

        {
            printer with
                beforeEach = fun name isVerbose -> both (this.Begin name) (printer.beforeEach name isVerbose)
                passed = fun name took -> both (this.End name) (printer.passed name took)
                failed = fun name message took -> both (this.End name) (printer.failed name message took)
                ignored = fun name reason -> both (this.End name) (printer.ignored name reason)
                exn = fun name error took -> both (this.End name) (printer.exn name error took)
        }

/// Many tests block a thread of the pool, which begins with one for each processor and adds only two a second. Replies
/// and timers of other tests would wait meanwhile, and time out.
let private addSpareThreads () =
    let workers, completions = ThreadPool.GetMinThreads()
    ThreadPool.SetMinThreads(workers + 8, completions) |> ignore

let private runTests (all: Test) arguments =
    addSpareThreads ()
    Console.Out.WriteLine $"seed {Check.seed} (the same cases again: ./test --seed {Check.seed})"
    let summaries = List<Impl.TestRunSummary>()

    let printer =
        Impl.TestPrinters.withSummary
            (fun _ summary -> async { summaries.Add summary })
            (match arguments.countsFile with
             | Some counts -> Running($"{counts}.running").In(withoutNeeds Impl.TestPrinters.defaultPrinter)
             | None -> withoutNeeds Impl.TestPrinters.defaultPrinter)

    let run options tests =
        let before = summaries.Count

        if not (Seq.isEmpty (Test.toTestCodeList tests)) then
            runTestsWithCLIArgs (options @ [ No_Spinner; Printer printer; JoinWith "."; Colours 0 ]) [||] tests
            |> ignore

            if summaries.Count = before then
                failwith "Expecto has refused to run the tests; its output above says why"

    let isLeftOut path =
        arguments.without |> List.exists (fun name -> isWanted [ name ] path)

    let wanted onlyQuick =
        Layer.select onlyQuick all
        |> Test.filter "." (fun path -> isWanted arguments.names path && not (isLeftOut path))

    let others, inLanes, lanes = Lane.split (wanted Layer.isQuickRun)
    run [] others
    // Run all lanes at once, however few processors there are: their tests mostly wait.
    run [ Parallel_Workers lanes ] inLanes
    // Expecto leaves a colour reset on its last line.
    Console.Out.WriteLine()

    let needOf (_, result: Impl.TestSummary) =
        match result.result with
        | Impl.Failed message -> Layer.needIn message
        | Impl.Error error -> Layer.needIn (string error)
        | _ -> None

    let begun = summaries |> Seq.collect _.results |> List.ofSeq
    let results = begun |> List.filter (needOf >> Option.isNone)
    tellSlowest results
    tellFailed results
    tellLeft ((Test.toTestCodeList (wanted false)).Length - begun.Length) (List.choose needOf begun)

    let count (isCounted: Impl.TestResult -> bool) =
        results
        |> List.filter (fun (_, result) -> isCounted result.result)
        |> List.length

    for fault in Seq.truncate 3 faults do
        Console.Out.WriteLine $"FAILED  {fault}"

    let failed =
        count (fun result -> result.IsFailed || result.IsError) + min 1 faults.Count

    report arguments.countsFile (count _.IsPassed) failed
    if failed = 0 then 0 else 1

/// Runs the tests or the command that the arguments name. Returns the exit code.
let run (makeTests: unit -> Test list) (commands: Map<string, string list -> int>) (argv: string[]) =
    // `./test` gives this process a larger youngest generation of the heap, which makes the simulation a third faster.
    // The brokers that tests start must not inherit it.
    Environment.SetEnvironmentVariable("DOTNET_GCgen0size", null)

    let arguments =
        parse { countsFile = None; names = []; without = [] } (List.ofArray argv)

    match arguments.names with
    | name :: rest when commands.ContainsKey name ->
        let exitCode = commands[name] rest
        report arguments.countsFile (if exitCode = 0 then 1 else 0) (if exitCode = 0 then 0 else 1)
        exitCode
    | names ->
        let all = testList "" (makeTests ())
        let paths = Test.toTestCodeList (Layer.select false all) |> List.map _.name

        match names |> List.filter (fun name -> not (List.exists (isWanted [ name ]) paths)) with
        | [] -> runTests all arguments
        | unknown ->
            for name in unknown do
                Console.Out.WriteLine $"FAILED  no test has '{name}' in its name"

            report arguments.countsFile 0 unknown.Length
            1
