/// Draws the plan of a client run from its seed.
module Tansu.PropertyTests.Simulation.ClientRuns.Planner

open System
open FSharp.Reflection
open Tansu.PropertyTests.Simulation.Clients

/// Lists the cases of a union without fields.
let casesOf<'Union> () = [
    for case in FSharpType.GetUnionCases typeof<'Union> -> FSharpValue.MakeUnion(case, [||]) :?> 'Union
]

/// The later features and `DataStoreOutage` have seeds of their own, so that older seeds keep their plans.
let private laterFeatures = [ TinyState; Tiered; SkewedStore; StartupFile ]

let features =
    casesOf<ClusterFeature>()
    |> List.except (SlowStore :: TwoTopics :: laterFeatures)

let faultKinds = casesOf<FaultKind>() |> List.except [ DataStoreOutage; Restart ]

let private producers =
    List.map Produces [
        Idempotent
        Idempotent
        AtLeastOnce
        AtLeastOnce
        TransactionsV1
        TransactionsV2
    ]

let private roles =
    producers
    @ [ Consumes true; Consumes true; Consumes false; Consumes false; Deletes ]

let private drawClient (random: Random) brokers number =
    let role = List.randomChoiceWith random (if number = 1 then producers else roles)

    {
        Number = number
        Role = role
        Library =
            if role = Produces TransactionsV2 || random.Next 2 = 0 then
                Java
            else
                Librdkafka
        PinnedTo =
            if random.Next 3 = 0 then
                Some(1 + random.Next brokers)
            else
                None
        TimeoutSeconds = List.randomChoiceWith random [ 3; 4; 8; 30 ]
        IsShortLived = random.Next 4 = 0
    }

let private drawDurationMs (random: Random) kind =
    match kind with
    | IdleHours
    | Reset -> 0
    | LostTail -> random.Next(100, 3000)
    // Long enough for the other brokers to trim and delete the entries that this one knows.
    | Pause
    | Freeze when random.Next 3 = 0 -> random.Next(30_000, 60_000)
    | _ -> random.Next(200, 14_000)

/// Half of the faults begin near the start or the end of another, since most bugs need two.
let private addFault (random: Random) brokers (earlier: Fault list) _ =
    // Two restores that overlap could bring a lost tail back.
    let kind =
        faultKinds @ [ Crash; Pause; Freeze; Freeze; StoreOutage; LateWrites ]
        |> List.filter (fun kind -> kind <> LostTail || earlier |> List.forall (fun fault -> fault.Kind <> kind))
        |> List.randomChoiceWith random

    let fromMs =
        if earlier.IsEmpty || random.Next 2 = 0 then
            random.Next 6000
        else
            max
                0
                (List.randomChoiceWith random (List.collect Plan.edgesOf earlier)
                 + random.Next(-500, 500))

    {
        Kind = kind
        Broker = 1 + random.Next brokers
        FromMs = fromMs
        UntilMs = fromMs + drawDurationMs random kind
    }
    :: earlier

let private drawUniform (random: Random) =
    let brokers = List.randomChoiceWith random [ 1; 2; 2; 2; 3 ]

    {
        BrokerCount = brokers
        PartitionCount = random.Next(1, 4)
        Enabled =
            features
            |> List.filter (fun feature -> random.Next(if feature = Links then 2 else 3) = 0)
            |> Set
        Clients = List.map (drawClient random brokers) [ 1 .. random.Next(2, 6) ]
        Injected =
            List.fold (addFault random brokers) [] [ 1 .. random.Next(1, 5) ]
            |> List.sortBy _.FromMs
    }

let draw (random: Random) =
    let plan = drawUniform random

    if random.Next 8 = 0 then
        List.randomChoiceWith random Scenarios.all random plan
    else
        plan

let drawWithTinyState (random: Random) =
    let plan = draw random
    { plan with Enabled = plan.Enabled.Add TinyState }

let drawWithLaterFeatures (random: Random) =
    let plan = draw random
    let added = laterFeatures |> List.filter (fun _ -> random.Next 2 = 0) |> Set
    let enabled = plan.Enabled + added
    let fromMs = random.Next 12_000

    // The guarantees for a rollback assume one store, with one clock.
    let isKept (fault: Fault) =
        fault.Kind <> LostTail
        || not (added.Contains Tiered || added.Contains SkewedStore)

    let committer = { drawClient random plan.BrokerCount 9 with Role = CommitsAsync; Library = Librdkafka }

    let plan = {
        plan with
            Enabled = enabled
            Clients = committer :: plan.Clients
            Injected = [
                yield! List.filter isKept plan.Injected
                if added.Contains Tiered then
                    { Kind = DataStoreOutage; Broker = 1; FromMs = fromMs; UntilMs = fromMs + random.Next 20_000 }
            ]
    }

    if random.Next 8 = 0 then
        Scenarios.dataStoreOutage random plan
    else
        plan
