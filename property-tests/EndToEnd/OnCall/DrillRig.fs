/// Three real brokers, and the places where an operator looks during an incident.
module Tansu.PropertyTests.EndToEnd.DrillRig

open System
open System.Text.Json
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.CommandLine.Running
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.Waiting

/// Measures time in short sleeps, so that a stalled or overloaded machine does not use up a limit.
type SteadyWatch() =
    let mutable steps = 0
    let mutable isRunning = true

    let count () =
        while isRunning do
            Thread.Sleep 5
            steps <- steps + 1

    do Thread(count, IsBackground = true).Start()

    member _.Seconds = float steps / 200.0

    interface IDisposable with
        member _.Dispose() = isRunning <- false

/// Runs actions concurrently, and reports all their failures.
let concurrently (actions: (unit -> unit) list) =
    Task.WaitAll [| for action in actions -> Clients.onOwnThread action :> Task |]

/// Repeats a check until it passes. Fails if an attempt after the limit does not, or if the last one hung.
let private within (watch: SteadyWatch) (seconds: float) (complain: unit -> string) (isSo: unit -> bool) =
    let mutable askedAt = 0.0

    // An overloaded broker may drop an HTTP response at its deadline.
    let passes () =
        try
            isSo ()
        with :? AggregateException as error when (error.InnerException :? Net.Http.HttpRequestException) ->
            false

    while not (passes ()) do
        if askedAt > seconds then
            failtest (complain ())

        Thread.Sleep 400
        askedAt <- watch.Seconds

    if watch.Seconds - askedAt > 2.0 * seconds then
        failtest $"a request hung: {complain ()}"

let rows path document =
    List.ofSeq ((at path document).EnumerateArray())

/// The log of a broker that runs with `--log-format json`.
let eventsOf (broker: FlaggedBroker) = [ for line in broker.Process.Log.Split '\n' -> json line ]

/// A problem's kind and cause. The cause is empty unless a store has failed.
type Symptom = string * string

let private symptomOf (problem: JsonElement) : Symptom =
    text "kind" problem, string (at "cause" problem)

let private inLog (broker: FlaggedBroker) =
    let apply active line =
        match text "event" line with
        | "problem.started" -> symptomOf (at "fields" line) :: active
        | "problem.cleared" -> active |> List.filter (fst >> (<>) (text "fields.kind" line))
        | _ -> active

    List.fold apply [] (eventsOf broker)

let private inMetrics (broker: FlaggedBroker) = [
    for line in (snd (broker.Page "/metrics")).Split '\n' do
        if line.StartsWith "tansu_problem_start_time_seconds{" then
            line.Split('"').[1], line.Split('"').[3]
]

/// Clusters start one at a time, because a start needs far more CPU than a drill.
let private starting = obj ()

type DrillCluster(flags: string list, variables: (string * string) list, ?command: string list) =
    let ports = [| for _ in 1..3 -> Machine.freePort () |]
    // Twelve brokers with spinning thread pools would starve each other on two cores.
    let variables = ("DOTNET_ThreadPool_UnfairSemaphoreSpinLimit", "0") :: variables
    let started = ResizeArray<IDisposable>()

    let stopAll () =
        started |> Seq.iter _.Dispose()
        started.Clear()

    let start index =
        let own =
            $"--log-format json --link-url tcp://127.0.0.1:0 --listener-url tcp://127.0.0.1:{ports[index]}"

        try
            let broker =
                new FlaggedBroker(List.ofArray (own.Split ' ') @ flags, variables, ?command = command)

            started.Add broker
            broker
        with _ ->
            stopAll ()
            reraise ()

    let brokers = lock starting (fun () -> Array.init 3 start)

    /// The third broker may hang or be dead.
    let mutable observed = 3

    let tool (line: string) =
        let ran = (run brokers[0].Process.Bootstrap (List.ofArray (line.Split ' '))).Result
        Expect.notEqual ran.Output "" $"tansu {line}: {ran.Error}"
        ran

    let places: (string * (unit -> Symptom list)) list =
        let listed = json >> rows "problems" >> List.map symptomOf

        let ofAll read () =
            brokers |> Seq.take observed |> Seq.collect read |> List.ofSeq

        [
            "the log", ofAll inLog
            "the metrics", ofAll inMetrics
            "tansu cluster", (fun () -> listed (tool "cluster --json").Output)
            "the support bundle", (fun () -> listed (tool "support-bundle --json").Output)
            "the console", (fun () -> listed (snd (brokers[0].Page "/api/overview")))
        ]

    let logs () =
        String.Join("\n\n", brokers |> Array.map _.Process.Log)

    let everywhere (what: string) (isSo: Symptom list -> bool) =
        use watch = new SteadyWatch()

        concurrently [
            for place, read in places do
                fun () -> within watch 10.0 (fun () -> $"{what} in {place}: {read ()}\n{logs ()}") (read >> isSo)
        ]

    member _.Item
        with get (index: int) = brokers[index]

    member _.Tool(line: string) = tool line

    /// Leaves the third broker's log and metrics out of the drills.
    member _.IgnoreThird() = observed <- 2

    member _.RestartThird() = brokers[2] <- start 2

    /// Sends one record to each broker without waiting. No other client traffic follows.
    member _.Produce() =
        for broker in brokers do
            broker.Connect().Send(RawClients.produceFrame "t" 0 100)

    member _.AwaitHealthy() =
        let isHealthy (ran: Ran) =
            ran.ExitCode = 0 && ran.Output.Contains "no problems on 3 brokers"

        askUntil RealBroker.patience (fun () -> tool "cluster --check") isHealthy (fun ran -> $"{ran}\n{logs ()}")
        |> ignore

    /// Injects a fault and removes it. Each change must show everywhere within ten seconds.
    /// Returns the output of `tansu cluster --json` during the fault, and the problem in it.
    member this.Drill(symptom: Symptom, inject: unit -> unit, recover: unit -> unit) =
        this.AwaitHealthy()

        for broker in brokers do
            until "a record is accepted" (fun () -> isServed (fun () -> broker.Connect().Produce 10))

        let earliest = DateTimeOffset.UtcNow.AddSeconds(-10.0).ToUnixTimeMilliseconds()
        inject ()
        everywhere $"{symptom} is not reported" (List.contains symptom)

        let find (ran: Ran) =
            rows "problems" (json ran.Output) |> List.tryFind (symptomOf >> (=) symptom)

        let diagnose () =
            use watch = new SteadyWatch()
            let ran = tool "cluster --check --json"
            ran, watch.Seconds

        let isQuick (ran, seconds) = seconds < 3.0 && (find ran).IsSome
        let ran, _ = askUntil RealBroker.patience diagnose isQuick string
        let problem = (find ran).Value
        Expect.equal ran.ExitCode 1 $"{symptom}: the exit code of --check"
        Expect.isGreaterThan (number "sinceMs" problem) earliest $"{symptom}: the start time"
        recover ()
        everywhere $"{symptom} has not cleared" (List.forall (fst >> (<>) (fst symptom)))
        json ran.Output, problem

    interface IDisposable with
        member _.Dispose() = stopAll ()
