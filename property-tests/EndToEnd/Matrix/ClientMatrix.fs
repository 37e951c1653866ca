/// Every real client gets through every routine event. See docs/internals/client-matrix.md.
module Tansu.PropertyTests.EndToEnd.ClientMatrix

open System
open System.IO
open System.Text.RegularExpressions
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.MatrixChecker
open Tansu.PropertyTests.EndToEnd.MatrixClients
open Tansu.PropertyTests.EndToEnd.MatrixCluster
open Tansu.PropertyTests.EndToEnd.MatrixEvents
open Tansu.PropertyTests.EndToEnd.MatrixRun

/// The longest pause in a planned event, beyond the client's own backoff.
let private plannedPauseSeconds = 3.0

/// Returns a client's lines of the report. Those of findings that are not known to be its own fault begin with "FAULT".
let private describe (cell: string) (event: RoutineEvent) (run: Run) (client: Client) = [
    let limitsPauses = event.IsPlanned && isNative
    let roles = run.Roles |> List.filter (fun role -> role.Client = client.Name)

    let pauses = [
        for kind, ofKind in List.groupBy (fun (role: Role) -> role.Kind) roles ->
            $"{kind} %.1f{ofKind |> List.map run.LongestPause |> List.max} s"
    ]

    client.Name + ": " + String.concat ", " pauses

    for role in roles do
        let findings =
            match run.Checker.Findings role, run.LongestPause role with
            | [], pause when limitsPauses && pause > plannedPauseSeconds + client.BackoffSeconds -> [
                $"pauses for %.1f{pause} s"
              ]
            | findings, _ -> findings

        for finding in findings do
            let line = $"{role.Name} {finding}"

            if event.Expected |> Option.exists (fun pattern -> Regex.IsMatch(line, pattern)) then
                $"expected {line}"
            elif isKnown client cell line then
                $"known {line}"
            else
                $"FAULT {line}"
]

let private play (cell: string) (event: RoutineEvent) (store, addresses) () =
    let clients = install ()

    let folder =
        defaultArg (OptIn.tryValue "MATRIX_REPORTS") $"{Machine.repository}/artifacts/matrix"

    let path =
        Path.Combine(Directory.CreateDirectory(folder).FullName, Regex.Replace(cell, @"\W+", "-"))

    use cluster = new Cluster(store, addresses)
    List.iter cluster.Start [ 0 .. event.Brokers - 1 ]
    use run = new Run(cell, cluster, clients)

    try
        event.Play run
        run.Finish()
    finally
        File.WriteAllText($"{path}.log", $"{run.Log}\n{cluster.Log}")

    let report = List.collect (describe cell event run) clients
    File.WriteAllLines($"{path}.txt", report)

    if report |> List.exists _.StartsWith("FAULT") then
        failtest (String.Join('\n', report @ [ $"All output is in {path}.log" ]))

let private checkerFindsFaults () =
    let role kind : Role = { Client = "c"; Kind = kind; Name = kind; IntervalMs = 1000; Topics = [ "t" ] }
    let producer, consumer, pipeline = role "producer", role "consumer", role "pipeline"
    let checker = Checker [ producer; consumer; pipeline ]
    checker.Read("producer sent a", 1.0)
    checker.Read("producer sent b", 6.0)
    checker.Read("consumer received t 0 1 b", 7.0)
    Expect.isFalse (checker.HasPassed(consumer, 5.0)) "a record is missing"

    for name in [ "consumer"; "consumer"; "pipeline" ] do
        checker.Read($"{name} received t 0 0 a", 8.0)

    Expect.isTrue (checker.HasPassed(consumer, 5.0)) "both have arrived"
    Expect.isEmpty (checker.Findings consumer) "an uncommitted record may repeat"
    Expect.isEmpty (checker.Done pipeline) "before the commit"
    Expect.equal [ for one in [ producer; consumer ] -> checker.LongestPause(one, 0.0, 8.0) ] [ 4.0; 7.0 ] "pauses"
    checker.Commit("consumer", ("t", 0), 1L)
    checker.Read("consumer received t 0 0 a", 9.0)
    checker.Read("consumer failed badly", 9.0)
    Expect.equal (checker.Findings consumer) [ "replays t"; "failed badly" ] "the consumer"

    let findings =
        Checker.Compare(pipeline, [ "t", "a"; "t", "b" ], [ "t 0 0 a"; "t 0 0 a" ])

    Expect.equal findings [ "duplicates its output"; "loses output" ] "the pipeline"

let tests =
    testList "client matrix" [
        Tier.ci (testCase "the checker finds losses, replays, failures and pauses" checkerFindsFaults)
        Tier.ci (Jars.omittedWithoutKafka "Java")

        for event in MatrixEvents.all do
            for store, addresses in event.Layouts do
                let cell = $"{event.Name}, {store}, {addresses}".ToLowerInvariant()

                let tier =
                    if cell = "rolling restart, s3, mixed" then Tier.ci
                    elif (store, addresses) = List.head event.Layouts then id
                    else Tier.release

                // Default timeouts, such as KafkaJS's one second to connect, need a machine without other tests.
                testCase cell (play cell event (store, addresses)) |> testSequenced |> tier
    ]
