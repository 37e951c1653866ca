/// Command `./test compare`. Both clusters take each step at the same time, so a busy machine slows both alike.
module Tansu.PropertyTests.Compare.Comparison

open System
open System.Collections.Concurrent
open System.IO
open System.Threading
open Tansu.PropertyTests
open Tansu.PropertyTests.Compare.Checks
open Tansu.PropertyTests.Compare.LightLoad
open Tansu.PropertyTests.Compare.Programs
open Tansu.PropertyTests.Compare.Shell
open Tansu.PropertyTests.Compare.Stories
open Tansu.PropertyTests.EndToEnd.Clients
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Stores
open Tansu.PropertyTests.UsedCluster

/// Runs each job on a thread of its own, and waits for all of them even if one fails.
let private sideBySide (jobs: (unit -> 'result) list) =
    Tasks.Task.WhenAll(List.map onOwnThread jobs).GetAwaiter().GetResult()
    |> List.ofArray

let private onBoth (action: 'value -> 'result) (both: Both<'value>) =
    let results = sideBySide [ for value in Both.toList both -> fun () -> action value ]
    { ofRelease = results[0]; ofBuild = results[1] }

let private pause (seconds: float) =
    Thread.Sleep(TimeSpan.FromSeconds seconds)

/// Each line with the results of both programs, and each count.
let private transcriptPath =
    Path.Combine(Machine.repository, "artifacts", "compare.txt")

type private Run(programs: Both<Program>, showProgress: string list -> unit) =
    let began = DateTimeOffset.UtcNow

    /// A release may pass everyday errors on to its clients, at random. The build must hide them, and so look the same.
    let bucketOf (program: Program) =
        if program = programs.ofRelease then
            { S3Mock.everyday with habits = { EverydayFaults.everyday with errorShare = 0.0 } }
        else
            S3Mock.everyday

    let clusters =
        programs
        |> Both.map (fun program -> new UsedCluster(program.command, bucketOf program))

    let varying = varyingFields ()

    let transcript =
        TextWriter.Synchronized(new StreamWriter(transcriptPath, AutoFlush = true))

    let runningLines = ConcurrentDictionary<string, string>()

    let traffic () = clusters |> Both.map _.Mock.Traffic

    let trafficSince before =
        Both.zip before (traffic ())
        |> Both.map (fun (before, after) -> Counts.since before after)

    /// Waits until neither cluster reads much, so that background work counts for the step that caused it.
    let settle () =
        let isBusy _ =
            let before = traffic ()
            pause 2.5

            trafficSince before
            |> Both.toList
            |> List.exists (fun one -> one.bytesRead > 1_000_000L)

        Seq.init 40 isBusy |> Seq.takeWhile id |> Seq.iter ignore

    let noted (checks: Check list) =
        for check in checks do
            transcript.WriteLine $"{check.name}: {check.summary}"

        checks

    let runLine (shells: Both<Shell>) (name: string) (line: Line) =
        let before, time = traffic (), DateTimeOffset.UtcNow
        let runs = shells |> onBoth _.Run(line.command)

        transcript.WriteLine(
            String.concat "\n" [
                $"$ {name}"
                $"--- {(DateTimeOffset.UtcNow - time).TotalSeconds:F1} s"
                for who, run in [ "release", runs.ofRelease; "this build", runs.ofBuild ] do
                    let text = run.output + run.error
                    $"--- {who}, exit code {run.exitCode}\n{text.Substring(0, min 4000 text.Length)}"
            ]
        )

        let numbers = runs |> Both.map (fun run -> Double.TryParse run.output)
        let output = command name (Outputs.changes varying line.aspect.IsShape) runs

        match line.aspect, numbers.ofRelease, numbers.ofBuild with
        | Cost, _, _ -> output :: noted (Counts.ofStore name (trafficSince before))
        | Number slack, (true, _), (true, _) ->
            noted [ cost name { factor = 1.0; slack = slack } (Both.map snd numbers) ]
        | _ -> [ output ]

    let runStory (story: Story) =
        let shellOf (program, cluster) =
            new Shell(program, cluster, story.title, began)

        use ofRelease = shellOf (programs.ofRelease, clusters.ofRelease)
        use ofBuild = shellOf (programs.ofBuild, clusters.ofBuild)

        let show () =
            lock runningLines (fun () ->
                showProgress (
                    $"running stories: {runningLines.Count}, such as"
                    :: List.ofSeq runningLines.Values
                ))

        let checks = [
            for line in story.lines do
                let name = $"{story.title}: {line.command}"
                runningLines[story.title] <- name
                show ()
                yield! runLine { ofRelease = ofRelease; ofBuild = ofBuild } name line
        ]

        runningLines.TryRemove story.title |> ignore
        checks

    member _.Announce(step: string) =
        Console.WriteLine $"after {(DateTimeOffset.UtcNow - began).TotalSeconds:F0} s: {step}"
        showProgress [ step ]

    member _.Start() =
        clusters |> onBoth _.Start() |> ignore
        settle ()

    member _.Settle() = settle ()

    member _.StartScrapers() =
        clusters |> Both.map _.StartScraper() |> ignore

    /// Runs the stories, at most `atOnce` at a time.
    member _.Tell(stories: Story list, atOnce: int) =
        let waiting = ConcurrentQueue(List.indexed stories)

        let rec work () =
            match waiting.TryDequeue() with
            | true, (index, story) -> (index, runStory story) :: work ()
            | false, _ -> []

        sideBySide (List.replicate atOnce work)
        |> List.concat
        |> List.sortBy fst
        |> List.collect snd

    /// Counts store requests, warnings and series during an action, which may make checks of its own.
    member _.Count(name: string, action: unit -> Check list) =
        let time, before = DateTimeOffset.UtcNow, traffic ()
        let own = action ()
        settle ()

        noted [
            yield! own
            yield! Counts.ofStore name (trafficSince before)
            yield! Counts.ofWarnings name (clusters |> Both.map (Counts.warningsSince time))
            yield! Counts.ofScrapes name (clusters |> onBoth _.Scrape())
        ]

    /// Counts under a light load, which lasts as long as the action.
    member this.CountUnderLoad(name: string, action: unit -> unit) =
        let underLoad () =
            let topic = "live-" + name.Replace(' ', '-')
            let loads = clusters |> onBoth (fun cluster -> LightLoad(cluster.Bootstrap, topic))
            action ()
            Counts.ofClients name (loads |> onBoth _.Stop())

        this.Count(name, underLoad)

    member this.RestartEachBroker() =
        for index in 0 .. clusters.ofBuild.Ports.Length - 1 do
            pause 5.0
            clusters |> onBoth _.Restart(index) |> ignore
            this.Announce $"broker {index + 1} has restarted"

        pause 5.0

    interface IDisposable with
        member _.Dispose() =
            for cluster in Both.toList clusters do
                (cluster :> IDisposable).Dispose()

            transcript.Dispose()

/// Runs the stories and counts whose titles are chosen.
let private observe (run: Run) (isChosen: string -> bool) = [
    let stories file =
        load file |> List.filter (fun story -> isChosen story.title)

    // Reading all files first reports a mistake in them at once.
    let costs, signals, commands, effects =
        stories "costs", stories "signals", stories "commands", stories "effects"

    run.Announce "filling two clusters"
    run.Start()

    let scrapeWhileIdle () =
        run.StartScrapers()
        pause 32.0
        []

    if isChosen "idle" then
        run.Announce "idle, with a scraper"
        yield! run.Count("idle", scrapeWhileIdle)
    else
        run.StartScrapers()

    run.Announce "costs and timings"

    for story in costs do
        run.Settle()
        yield! run.Tell([ story ], 1)

    run.Settle()

    if isChosen "light load" then
        run.Announce "a light load"
        yield! run.CountUnderLoad("light load", (fun () -> pause 20.0))

    if isChosen "rolling restart" then
        run.Announce "a rolling restart under that load"
        yield! run.CountUnderLoad("rolling restart", run.RestartEachBroker)

    // Signals mostly wait, so they all run beside the commands.
    run.Announce "signals, commands and routes"

    yield!
        List.concat (
            sideBySide [
                (fun () -> run.Tell(signals, signals.Length))
                (fun () -> run.Tell(commands, 2))
            ]
        )

    run.Announce "stored effects"
    yield! run.Tell(effects, 2)
]

let private shorten (text: string) =
    if text.Length > 200 then $"{text[..199]}…" else text

let private print (release: string) (verdict: Intended.Verdict) =
    for entry in verdict.used do
        Console.WriteLine $"intended {entry.pattern} => {entry.reason}"

    for check in verdict.unintended do
        Console.WriteLine $"DIFFERS {check.name}"

        for change in List.truncate 8 check.changes do
            Console.WriteLine $"        at {change.place}"
            Console.WriteLine $"            {release, -11} {shorten change.released}"
            Console.WriteLine $"            this build  {shorten change.current}"

        if check.changes.Length > 8 then
            Console.WriteLine $"        and at {check.changes.Length - 8} more places"

        for note in check.notes do
            Console.WriteLine $"        {shorten note}"

    for entry in verdict.stale do
        Console.WriteLine $"STALE   {entry.release}: {entry.pattern}"
        Console.WriteLine "        This difference no longer occurs, or its release is outdated. Delete its line."

    if not (verdict.unintended.IsEmpty && verdict.stale.IsEmpty) then
        Console.WriteLine
            $"Fix each difference, or list it in property-tests/Compare/intended.txt. Details: {transcriptPath}"

let private compare showProgress (release: Program) (titles: string list) =
    let programs = { ofRelease = release; ofBuild = thisBuild () }

    Console.WriteLine
        $"comparing {List.last programs.ofBuild.command} with {release.version}, {List.last release.command}"

    // A program has no intended differences from itself.
    let entries =
        Intended.parse (File.ReadLines(pathOf "intended.txt"))
        |> List.filter (fun _ -> release <> programs.ofBuild)

    let isChosen (title: string) =
        titles.IsEmpty || titles |> List.exists (fun text -> title.Contains text)

    List.iter Machine.need [ "kcat"; "curl"; "jq" ]
    Directory.CreateDirectory(Path.GetDirectoryName transcriptPath) |> ignore
    use run = new Run(programs, showProgress)
    let checks = observe run isChosen

    if checks.IsEmpty then
        failwith $"no story has one of these texts in its title: {String.Join(',', titles)}"

    let verdict = Intended.judge (Version release.version) entries checks
    // The stories that did not run may need the other entries.
    let verdict =
        if titles.IsEmpty then
            verdict
        else
            { verdict with stale = [] }

    print release.version verdict
    checks.Length - verdict.unintended.Length, verdict.unintended.Length + verdict.stale.Length

/// Takes the arguments `[PROGRAM [STORY…]]`.
let suite: Runner.Suite =
    fun showProgress arguments ->
        try
            match arguments with
            | [] -> compare showProgress (lastRelease ()) []
            | program :: titles -> compare showProgress (at program) titles
        with error ->
            Console.WriteLine $"FAILED  the comparison ended early: {error.Message}"
            0, 1
