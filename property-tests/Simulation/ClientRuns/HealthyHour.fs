/// The opposite of the incident drills: an hour of routine operation must raise no alert, problem or warning.
module Tansu.PropertyTests.Simulation.ClientRuns.HealthyHour

open System
open System.Collections.Generic
open System.IO
open System.Text.Json
open System.Threading.Tasks
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd
open Tansu.PropertyTests.Simulation
open Tansu.PropertyTests.Simulation.Clients

let private minutes = 60
let private rules = $"{Machine.repository}/docs/alerts.yml"

/// A store that never fails. Requests take about 35 ms, one in a hundred 0.3 s, and one in a thousand a second.
/// One in 25 takes effect on time but responds late, so that a hedged write gets 412.
let private lineWithTail (random: Random) (owner: Process) =
    let faults () =
        let oneWayMs =
            match random.Next 1000 with
            | 0 -> 500.0
            | drawn when drawn <= 10 -> 150.0
            | _ -> 10.0

        { Faults.none with Delay = TimeSpan.FromMilliseconds oneWayMs }

    {
        Line.Of(owner, faults) with
            ResponseDelay = fun () -> TimeSpan.FromSeconds(if random.Next 25 = 0 then 0.3 else 0.0)
    }

/// Runs clients that are idle from minute 45 to 55. The producers pause earlier, so that no record is left unread.
let private runClients (bed: Testbed) =
    let partitions = Applications.partitionsOf bed

    let produce delivery context =
        Workloads.produce context {
            Delivery = delivery
            Partitions = partitions
            DeliveryTimeout = TimeSpan.FromMinutes 2.0
            MaxBatchesPerRound = 2
            MaxValueBytes = 200
            RestartChance = 0.01
        }

    let start name pauseMs idleMinute work =
        let next () =
            task {
                do!
                    if bed.NowMs / 60_000 = idleMinute then
                        bed.Until(55 * 60_000)
                    else
                        bed.Sleep pauseMs

                return bed.NowMs < minutes * 60_000
            }

        Applications.start bed name None (fun context -> work { context with Continue = next })

    Task.WhenAll [
        start "producer" 1000 42 (produce Idempotent)
        start "transactions" 10_000 42 (produce TransactionsV2)
        start "consumer" 1000 45 (fun context -> Workloads.consume context partitions true)
    ]

/// Restarts three brokers in turn, scales to five and then to two, and scrapes each every minute.
let private operate (bed: Testbed) (onSample: int -> string * string -> unit) () =
    let standby = Bucket("s3://standby", bed.Scheduler, ignore)
    let brokers = SortedDictionary<int, MonitoredBroker>()

    let start number =
        brokers[number] <- MonitoredBroker(bed, standby, number, BrokerSetup.Of(fun _ -> lineWithTail bed.Random))
        brokers[number].Serving

    let stop number =
        let broker = brokers[number]
        brokers.Remove number |> ignore
        broker.ShutDown()

    task {
        do! Task.WhenAll(List.map start [ 1; 2; 3 ])
        do! Applications.setUp bed
        bed.StartTimeline()
        let clients = runClients bed

        for minute in 1..minutes do
            do! bed.Until(minute * 60_000)
            let! scraped = Task.WhenAll [| for broker in brokers.Values -> broker.Scrape() |]
            Array.concat scraped |> Array.iter (onSample minute)

            if minute = 10 then
                for number in 1..3 do
                    do! stop number
                    do! start number
                    do! bed.Sleep 5000
            elif minute = 20 then
                do! Task.WhenAll(start 4, start 5)
            elif minute = 25 then
                do! Task.WhenAll(List.map stop [ 1; 4; 5 ]) :> Task

        do! clients
    }

/// A run takes over its process, so the test starts this command.
let command = "healthy-hour"

/// Runs the hour with a seed. Prints each alarm, and writes the metrics as a test for promtool.
let record (arguments: string list) =
    let seed, path = int arguments[0], arguments[1]
    let scheduler = Scheduler(Random seed, 20_000_000)
    let findings = Findings((fun () -> scheduler.Now), false)
    let plan = { BrokerCount = 3; PartitionCount = 6; Enabled = set [ Links ]; Clients = []; Injected = [] }
    let bed = Testbed(scheduler, findings, plan, None, false)
    let series, ruleText = Dictionary<string, string[]>(), File.ReadAllText rules

    let onSample minute (name: string, value) =
        if name.StartsWith "tansu_store_errors_total" && value <> "0" then
            findings.Violation $"{name} is {value}"

        if ruleText.Contains(name.Split('{')[0]) then
            series.TryAdd(name, Array.create (minutes + 1) "stale") |> ignore
            series[name][minute] <- value

    let live _ =
        task { do! bed.Spawn(bed.Director, operate bed onSample) }

    let outcome =
        Harness.run (Trial.ofSeed "Sound" seed) Map.empty scheduler findings Harness.isBug ignore live

    let expect (query: string) (values: int list) = {|
        expr = query
        eval_time = $"{minutes}m"
        exp_samples = [ for value in values -> {| labels = "{}"; value = value |} ]
    |}

    let test = {|
        input_series = [
            for one in series -> {| series = one.Key; values = String.concat " " one.Value |}
        ]
        interval = "1m"
        promql_expr_test = [
            expect "count_over_time(ALERTS{alertstate='firing'}[1h])" []
            expect "count(tansu_standby_lag_seconds)" [ 1 ]
            expect "sum(increase(tansu_commit_seconds_count[1h])) > bool 2000" [ 1 ]
        ]
    |}

    File.WriteAllText(path, JsonSerializer.Serialize {| rule_files = [ rules ]; tests = [ test ] |})

    let failures = [
        yield! outcome.Violations
        yield! outcome.Counts.Keys |> Seq.filter _.StartsWith(MonitoredBroker.Alarm)
        if outcome.Counts.GetValueOrDefault "twins of writes" < 100 then
            "too few writes were hedged"
    ]

    failures |> List.iter Console.Out.WriteLine
    min 1 failures.Length

let tests =
    testList "simulation" [
        testCase "a healthy hour with tail latency, restarts and scaling raises no alert, problem or warning"
        <| fun () ->
            let promtool = Machine.promtool ()
            use scratch = new RealBroker.Scratch()

            for line in [ [ "dotnet"; Machine.runner; command; "1" ]; [ promtool; "test"; "rules" ] ] do
                let start =
                    Diagnostics.ProcessStartInfo(line.Head, line.Tail @ [ $"{scratch.Path}/hour.yml" ])

                start.RedirectStandardOutput <- true
                use child = Diagnostics.Process.Start start
                let output = child.StandardOutput.ReadToEnd()
                child.WaitForExit()
                Expect.equal child.ExitCode 0 output
    ]
