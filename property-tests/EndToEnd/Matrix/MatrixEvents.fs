/// The routine events that every client must get through.
module Tansu.PropertyTests.EndToEnd.MatrixEvents

open System.Text.RegularExpressions
open System.Threading
open Tansu.PropertyTests.EndToEnd.MatrixChecker
open Tansu.PropertyTests.EndToEnd.MatrixCluster
open Tansu.PropertyTests.EndToEnd.MatrixRun
open Tansu.PropertyTests.Stores

[<NoComparison; NoEquality>]
type RoutineEvent = {
    Name: string
    Brokers: int
    /// `./test all` runs only the first layout, which is the one that users have by default.
    Layouts: (Store * Addresses) list
    /// Whether pauses are limited, as for a planned restart.
    IsPlanned: bool
    /// A pattern for the findings that the event must cause in any correct client.
    Expected: string option
    /// Starts the clients, and causes the event.
    Play: Run -> unit
}

let private writeThin (run: Run) =
    run.Write([ List.init 30 (fun number -> "thin", number % 3, 10) ], true)
    |> ignore

let private rollingRestart (run: Run) =
    run.Start()

    for number in 0..2 do
        run.Cluster.Stop number
        Thread.Sleep 2000
        run.Cluster.Start number
        run.Settle()

let private scaling (run: Run) =
    run.Start()
    run.Cluster.Stop 0
    run.Settle()
    List.iter run.Cluster.Start [ 3; 4 ]
    run.Settle()
    run.Cluster.Stop 1
    run.Settle()

/// Returns a function that gives each of four brokers' sum of the metrics whose name and labels match a pattern.
let private readMetrics (cluster: Cluster) =
    let pages = [ for number in 0..3 -> snd (cluster.Broker(number).Page "/metrics") ]

    fun (pattern: string) -> [
        for page in pages do
            Regex.Matches(page, $@"(?m)^{pattern} (\S+)$")
            |> Seq.sumBy (fun (found: Match) -> float found.Groups[1].Value)
    ]

/// Java and librdkafka must move within 20 s. The others may stay until they refresh their metadata.
let private followingLoad (run: Run) =
    run.Start()
    List.iter run.Cluster.Start [ 2; 3 ]
    Thread.Sleep 20_000
    let before = readMetrics run.Cluster
    Thread.Sleep 15_000
    let after = readMetrics run.Cluster
    run.Settle()

    // The old librdkafka is left out, since its producer moves only with idempotence.
    let moving =
        run.Roles
        |> List.filter (fun role -> Regex.IsMatch(role.Client, "^(java|librdkafka)(-848)?$"))
        |> List.distinctBy _.Client

    let require (role: Role) (brokers: int list) (least: float) (pattern: string) =
        let counts =
            List.map2 (fun (now: float) earlier -> now - earlier) (after pattern) (before pattern)

        let share =
            List.sumBy (fun number -> List.item number counts) brokers
            / max 1.0 (List.sum counts)

        let finding = $"finds %.0f{100.0 * share}%% of {pattern} on the brokers {brokers}"
        run.Note $"{role.Name} {finding}"

        if share < least then
            run.Checker.Report(role, finding)

    let recordsOf (direction: string) (roles: Role list) =
        let clients = roles |> List.map _.Client |> String.concat "|"
        $"tansu_topic_{direction}_records_total{{topic=\"(?:{clients})-(?:busy|slow|idle)\"}}"

    for api, direction in [ "Produce", "in"; "Fetch", "out" ] do
        let requests = $"tansu_requests_total{{api=\"{api}\"}}"

        for role in List.truncate 1 moving do
            // Half of all clients are of those two kinds, and half of their requests should move.
            require role [ 2; 3 ] 0.125 requests
            require role [ 2 ] 0.02 requests
            require role [ 3 ] 0.02 requests

        // The added brokers lead one or two of each topic's three partitions. Behind a shared address, a client's few
        // connections may all return to the old brokers. Only the busy roles send enough records to compare.
        if run.Cluster.Addresses = Separate && isNative then
            for role in List.truncate 1 moving do
                require role [ 2; 3 ] 0.25 (recordsOf direction moving)

            for role in moving do
                require role [ 2; 3 ] 0.05 (recordsOf direction [ role ])

let private restart (stop: Cluster -> unit) (run: Run) =
    run.Start()
    stop run.Cluster
    Thread.Sleep 5000
    run.Cluster.Start 0
    run.Settle()

let private outage (run: Run) =
    run.Start()
    run.Cluster.Mock.Rule <- fun _ -> S3Mock.Refuse(503, "ServiceUnavailable")
    Thread.Sleep 10_000
    run.Cluster.Mock.Rule <- fun _ -> S3Mock.Serve
    run.Settle()

let private switchover (run: Run) =
    run.Start()
    StandbyScene.awaitStandby run.Cluster.Running.Head
    StandbyScene.reopening run.Cluster.Running (fun () -> run.Cluster.Tool "standby switch --execute")
    run.Settle()

let private undelete (run: Run) =
    writeThin run
    run.Start()
    run.Settle()
    run.Cluster.Tool "topic delete thin"
    // A client may re-create it first. The consumers then get time to reset their positions.
    StandbyScene.attempt run.Cluster.Running.Head "topic create thin" |> ignore
    Thread.Sleep 15_000
    run.Cluster.Tool "topic undelete thin --execute"
    writeThin run
    run.Settle()

/// Consumers must read `thin` again. Pipelines only lose their membership, since they do not read that topic.
let private rejoin (run: Run) =
    let members =
        run.Roles
        |> List.filter (fun role -> role.Kind = "consumer" || role.Kind = "pipeline")

    // A rejoin is rejected between a partition's first record and its first commit.
    for role in members do
        run.Cluster.Tool $"group reset-offsets {role.Name} --topic {role.Topics.Head} --to-earliest --execute"

    writeThin run
    run.Start()

    for role in members do
        run.Checker.Rewind(role, "thin")

    let groups = members |> List.map _.Name |> String.concat " "
    run.Cluster.Tool $"group reset-offsets {groups} --topic thin --to-earliest --rejoin --execute"
    // The members notice their removal, and rejoin after up to ten seconds.
    Thread.Sleep 15_000
    run.Settle()

/// Classic members find new partitions only when their metadata expires, after five minutes or more.
let private addedPartitions (run: Run) =
    run.Start()
    run.Cluster.Tool "topic alter thin --partitions 6"
    let added = run.Write([ [ for partition in 3..5 -> "thin", partition, 10 ] ], false)
    writeThin run

    run.Await(fun role ->
        role.Kind <> "consumer"
        || not (role.Client.EndsWith "-848")
        || (List.except (run.Checker.Done role) added).IsEmpty)

    run.Settle()

let private backlog (run: Run) =
    run.Cluster.Tool "topic alter bulk --partitions 12"

    let round = [
        for partition in 0..2 -> "thin", partition, 10
        for partition in 0..11 -> "bulk", partition, 100_000
    ]

    run.Write(List.replicate 100 round, true) |> ignore
    run.Start()

    for role in run.Roles do
        let topics = run.Checker.Done role |> List.map fst |> List.rev
        let before = topics |> List.skipWhile ((<>) "thin") |> List.filter ((=) "bulk")

        if before.Length > 600 then
            run.Checker.Report(role, $"starves the thin topic for {before.Length / 10} of 120 MB")

/// Each client starts while the old pods of its user hold all connections, which they close four seconds later.
let private fullBroker (run: Run) =
    let broker = run.Cluster.Broker 0

    let rejected () =
        broker.Metric "tansu_connections_refused_total"

    run.Start(fun launch ->
        use _ = run.Cluster.Fill()
        let before = rejected ()
        launch ()

        Tansu.PropertyTests.Waiting.untilWithin (System.TimeSpan.FromMinutes 2.0) "the client connects" (fun () ->
            rejected () > before || run.Cluster.ConnectionCount > maxConnections)

        Thread.Sleep 4000)

let private everyAddress = [ S3, Separate; S3, Shared; S3, Mixed ]

let private event name brokers layouts play = {
    Name = name
    Brokers = brokers
    Layouts = layouts
    IsPlanned = false
    Expected = None
    Play = play
}

let all = [
    {
        event "rolling restart" 3 (everyAddress @ [ Postgres, Separate ]) rollingRestart with
            IsPlanned = true
    }
    { event "scaling" 3 everyAddress scaling with IsPlanned = true }
    {
        event "the load follows added brokers" 2 [ S3, Separate; S3, Shared ] followingLoad with
            IsPlanned = true
    }
    event "killed broker" 3 everyAddress (restart _.Kill(0))
    event "waking" 1 [ S3, Shared; Postgres, Separate ] (restart _.Stop(0))
    // The next events remove no address, and mixed addresses have clients of both kinds.
    event "store outage" 3 [ S3, Mixed ] outage
    event "switchover" 3 [ S3WithStandby, Mixed ] switchover
    event "undelete" 3 [ S3, Mixed ] undelete
    {
        event "reset with rejoin" 3 [ S3, Mixed ] rejoin with
            Expected = Some "pipeline failed .*(not aware of this member|UNKNOWN_MEMBER_ID)"
    }
    event "added partitions" 3 [ S3, Mixed ] addedPartitions
    event "briefly full broker" 1 [ S3, Sasl ] fullBroker
    // A single broker leads all partitions, so that they compete for each response.
    event "backlog" 1 [ S3, Separate ] backlog
]
