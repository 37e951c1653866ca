/// Tests of the runner: which tests run, beside which others, and what it reports.
module Tansu.PropertyTests.RunnerTests

open System
open System.Collections.Concurrent
open System.Diagnostics
open System.IO
open Expecto

/// Tests that note when they run.
type private Sample() =
    let started = ConcurrentQueue<string>()
    let journal = Path.GetTempFileName()

    member val Output = ResizeArray<string>()
    member _.Journal = journal

    member _.Case(name: string, ?body: unit -> unit) =
        testCase name (fun () ->
            started.Enqueue name
            defaultArg body ignore ())

    /// Returns the names of the tests that have run, and the counts of passed and failed ones.
    member this.Run(tests: Test list, arguments: string) =
        started.Clear()
        let words = arguments.Split(' ', StringSplitOptions.RemoveEmptyEntries)

        let passed, failed =
            Runner.runTests this.Output.Add ignore tests [ "--journal"; journal; yield! words ]

        String.concat "" (Seq.sort started), passed, failed

    interface IDisposable with
        member _.Dispose() = File.Delete journal

let private sampleCase name (body: Sample -> unit) =
    testCase name (fun () -> using (new Sample()) body)

let private choosing = [
    sampleCase "a tier includes the earlier ones, and the innermost mark counts" (fun sample ->
        let later = [ sample.Case "b"; Tier.ci (sample.Case "c"); Tier.quick (sample.Case "d") ]

        let tests = [
            sample.Case "a"
            Tier.all (testList "list" later)
            Tier.release (sample.Case "e")
        ]

        Expect.equal (sample.Run(tests, "--tier quick")) ("ad", 2, 0) "quick"
        Expect.equal (sample.Run(tests, "--tier ci")) ("acd", 3, 0) "ci"
        Expect.equal (sample.Run(tests, "--tier all")) ("abcd", 4, 0) "all"
        Expect.equal (sample.Run(tests, "--tier release")) ("abcde", 5, 0) "release"
        Expect.equal (sample.Run(tests, "list --without list.c")) ("bd", 2, 0) "by name")

    sampleCase "a name fails the run if it has no test, or none that runs" (fun sample ->
        let tests = [
            sample.Case "a"
            sample.Case("b", fun () -> skiptest "no jars")
            Tier.all (sample.Case "c")
        ]

        Expect.equal (sample.Run(tests, "")) ("abc", 2, 0) "a skipped test among others"
        Expect.contains sample.Output "SKIPPED b: no jars" "the reason"
        Expect.equal (sample.Run(tests, "a b")) ("ab", 1, 1) "skipped"
        Expect.equal (sample.Run(tests, "--tier ci c")) ("", 0, 1) "in a later tier"
        Expect.equal (sample.Run(tests, "a --part 2/2")) ("", 0, 1) "in another part"
        Expect.equal (sample.Run(tests, "--without .")) ("", 0, 1) "none at all"
        Expect.equal (sample.Run(tests, "a zebra")) ("", 0, 1) "unknown"
        Expect.equal (sample.Run(tests @ [ sample.Case "a" ], "")) ("", 0, 1) "ambiguous")

    sampleCase "a test fails if it needs more than its tier provides" (fun sample ->
        let tests = [
            sample.Case("a", fun () -> Machine.need "postgres")
            Tier.ci (sample.Case("b", Machine.nativeProgram >> ignore))
        ]

        Expect.equal (sample.Run(tests, "")) ("ab", 0, 2) "even in a run of all tiers"
        Expect.exists sample.Output _.Contains("mark it with Tier.ci") "the remedy")

    sampleCase "a resumed run repeats only what has not passed" (fun sample ->
        let tests = [
            sample.Case "a"
            sample.Case("b", fun () -> Expect.equal [ 1 ] [ 2 ] "a bug")
            sample.Case "c"
        ]

        Expect.equal (sample.Run(tests, "--resume 1 a b")) ("ab", 1, 1) "until the interruption"
        Expect.exists sample.Output _.EndsWith("expected: [2]") "the failure, as plain text"
        File.AppendAllText(sample.Journal, "\n0.00\tc\t1\tpas")
        Expect.equal (sample.Run(tests, "--resume 1")) ("bc", 2, 1) "on the same sources"
        Expect.equal (sample.Run(tests, "--resume 2 --failed")) ("b", 2, 1) "only the failures"
        Expect.equal (sample.Run(tests, "--resume 2")) ("abc", 2, 1) "on other sources"
        Expect.equal (sample.Run(tests, "--tier ci")) ("abc", 2, 1) "the gate")

    Check.property
        "the parts have each test once, and differ by at most the longest"
        (fun (seconds: byte list) (n: byte) ->
            let jobs =
                Job.ofTests (seconds |> List.mapi (fun index _ -> testCase $"{index}" ignore))

            let secondsOf (job: Job) = float seconds[int job.Name]
            let count = int n % 8 + 1
            let parts = [ for part in 1..count -> Durations.part secondsOf (part, count) jobs ]
            let totals = List.map (List.sumBy secondsOf) parts
            let namesOf = List.map (fun (job: Job) -> job.Name) >> List.sort
            Expect.equal (namesOf (List.concat parts)) (namesOf jobs) "the tests"
            Expect.isLessThanOrEqual (List.max totals - List.min totals) (float (List.max (0uy :: seconds))) "seconds")

    sampleCase "a part that does not exist is rejected" (fun sample ->
        for part in [ "0/2"; "3/2"; "2"; "a/b" ] do
            Expect.equal (sample.Run([ sample.Case "a" ], $"--part {part}")) ("", 0, 1) part)
]

let private queueing = [
    testCase "tests overlap as far as their marks allow" (fun () ->
        let marks = [
            "alone", testSequenced
            "locked", testSequencedGroup "lock"
            "idle", JobQueue.background
            "any", id
        ]

        let jobs =
            Job.ofTests [
                for _ in 1..10 do
                    for name, mark in marks -> mark (testCase name ignore)
            ]

        let seen = ResizeArray<string list>()
        let results = JobQueue.run 2 (List.map _.Name >> seen.Add) jobs |> List.ofSeq

        let most names =
            seen
            |> Seq.map (List.filter (fun name -> List.contains name names) >> List.length)
            |> Seq.max

        Expect.hasLength results 40 "the results"

        Expect.equal
            (List.map most [ [ "alone" ]; [ "locked" ]; [ "idle" ]; [ "locked"; "any" ] ])
            [ 1; 1; 2; 4 ]
            "at once"

        for running in seen |> Seq.filter (List.contains "alone") do
            Expect.isEmpty (List.except [ "alone"; "idle" ] running) "beside a test that runs alone")

    testCase "each tier starts with its longest test" (fun () ->
        let jobs =
            Job.ofTests [ Tier.ci (testCase "3" ignore); testCase "1" ignore; testCase "2" ignore ]

        Expect.equal (JobQueue.order (fun job -> float job.Name) jobs |> List.map _.Name) [ "2"; "1"; "3" ] "the order")
]

/// A `dotnet` that hangs. It reports its start once the script's watcher runs, whose arguments name the process group.
let private hangingRunner =
    """#!/bin/sh
[ $1 = build ] && exit
sleep 100 &
for try in $(seq 100); do grep -qszx "[-]$$" /proc/[0-9]*/cmdline && break; sleep 0.1; done
echo started
wait"""

let private leavesNoProcess () =
    let scratch = Directory.CreateTempSubdirectory().FullName

    try
        File.WriteAllText($"{scratch}/dotnet", hangingRunner)
        File.SetUnixFileMode($"{scratch}/dotnet", UnixFileMode.UserRead ||| UnixFileMode.UserExecute)

        let info =
            ProcessStartInfo($"{Machine.repository}/test", [ "lint" ], RedirectStandardOutput = true)

        info.Environment["PATH"] <- scratch + ":" + info.Environment["PATH"]
        info.Environment["TMPDIR"] <- scratch
        use script = Process.Start info

        let lines =
            Seq.initInfinite (fun _ -> script.StandardOutput.ReadLine())
            |> Seq.takeWhile (isNull >> not)

        Expect.isTrue (Seq.contains "started" lines) "the runner starts"
        script.Kill()
        // The output ends only when every process that could write to it has ended.
        Expect.isTrue (script.StandardOutput.ReadToEndAsync().Wait(TimeSpan.FromMinutes 1.0)) "all have ended"
    finally
        Directory.Delete(scratch, true)

let tests =
    testList "runner" [
        yield! choosing
        yield! queueing
        Tier.ci (testCase "./test leaves no process behind when it is killed" leavesNoProcess)
    ]
