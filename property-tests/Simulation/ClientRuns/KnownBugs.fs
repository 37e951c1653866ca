/// The released bugs that client runs must find when a control puts them back.
module Tansu.PropertyTests.Simulation.ClientRuns.KnownBugs

open System
open Tansu.PropertyTests.Simulation
open Tansu.PropertyTests.Simulation.Clients

[<NoComparison; NoEquality>]
type KnownBug = {
    Title: string
    Cause: Regression
    /// Words of which a violation must contain one.
    Symptoms: string list
    /// Whether a plan has the clients and faults that the bug needs. Skipping the other seeds saves time.
    CanOccur: Plan -> bool
    FirstSeed: int
    IsWide: bool
}

let private losses = [ "Lost"; "InconsistentOffset"; "TornTransaction" ]

let private has kinds seconds (plan: Plan) (isHit: Fault -> bool) =
    plan.Injected
    |> List.exists (fun fault ->
        List.contains fault.Kind kinds
        && fault.UntilMs - fault.FromMs >= seconds * 1000
        && isHit fault)

let private isAt (fault: Fault) (client: PlannedClient) = client.PinnedTo = Some fault.Broker

/// Whether a broker is frozen through a trim, while one producer waits for it and another continues elsewhere.
let private sleepsThroughTrim (plan: Plan) =
    let producers = plan.Clients |> List.filter _.Role.IsProduces

    plan.BrokerCount > 1
    && has [ Freeze ] 40 plan (fun fault ->
        List.exists (isAt fault) producers && not (List.forall (isAt fault) producers))

let private readsAfterLateWrite (plan: Plan) =
    sleepsThroughTrim plan
    && List.forall plan.Has [ NoCache; LaggingReaders ]
    && not (List.exists plan.Has [ Links; DataObjects ])
    && has [ LateWrites ] 0 plan (fun late -> has [ Freeze ] 40 plan (fun sleep -> late.FromMs < sleep.FromMs))

let private movesOn role (plan: Plan) =
    plan.BrokerCount > 1
    && has [ Pause ] 10 plan (fun _ -> true)
    && plan.Clients
       |> List.exists (fun one -> one.Role = role && one.PinnedTo.IsNone && one.TimeoutSeconds < 5)

let private hasNewTransactions (plan: Plan) =
    plan.Clients
    |> List.exists (fun one ->
        one.Role = Produces TransactionsV1
        && one.Library = Librdkafka
        && one.TimeoutSeconds < 9
        && one.IsShortLived
        && one.PinnedTo.IsNone)

let private bug title cause symptoms canOccur = {
    Title = title
    Cause = cause
    Symptoms = symptoms
    CanOccur = canOccur
    FirstSeed = ClientRun.firstSeed
    IsWide = false
}

let private laterBug title cause symptom canOccur = {
    bug title cause [ symptom ] canOccur with
        FirstSeed = ClientRun.firstLaterSeed
}

let refusedTimestamp =
    bug "the first record after a freeze is rejected" TimestampByLocalClock [ "InvalidTimestamp" ] (fun plan ->
        plan.Injects IdleHours && not (plan.Has LogAppendTime))

/// Only a redirection to aliases responds with NOT_LEADER_OR_FOLLOWER while no broker stops.
let private leakyRedirection = {
    bug "a redirection to aliases loses a batch" RedirectionLeaks losses _.Injected.IsEmpty with
        IsWide = true
}

let all = [
    leakyRedirection
    refusedTimestamp
    bug "a resumed machine acknowledges lost records" LeaseByLocalClock losses sleepsThroughTrim
    bug "a late PUT serves a wrong record" TrimmedPayloadsRead [ "InconsistentOffset"; "Invented" ] readsAfterLateWrite
    bug "a failover corrupts later records" RollbackUnnoticed losses (fun plan -> plan.Injects LostTail)
    bug "a committed transaction lacks its first record" AnyFirstSequence losses (fun plan ->
        plan.BrokerCount > 1
        && not (plan.Has Links)
        && hasNewTransactions plan
        && has [ StoreOutage ] 2 plan (fun outage -> outage.UntilMs - outage.FromMs < 8000))
    bug "a hang-up drops only the first batch" AnyFirstSequence ("OutOfOrder" :: losses) (fun plan ->
        plan.BrokerCount = 1
        && plan.Has Recompression
        && hasNewTransactions plan
        && has [ HalfClose ] 5 plan (fun _ -> true))
    bug "a woken broker appends an old value" StaleRequestsRun [ "Reordered" ] (movesOn (Produces AtLeastOnce))
    bug "a woken broker deletes newer records" StaleRequestsRun [ "ExcessDeletion" ] (movesOn Deletes)
    bug "the append time goes backwards" AppendTimeOnArrival [ "AppendTimeRegression" ] (fun plan ->
        plan.Has LogAppendTime)
    bug
        "a bucket that rolls back at once loses later records"
        InstantRollback
        ("no progress" :: losses)
        _.Injects(LostTail)
    laterBug "a retry undoes a later commit" RetriesUnrecognized "offset regression" (fun _ -> true)
    laterBug "idle groups stay in memory" OffsetsPinned "no progress in archiving groups" _.Has(TinyState)
    laterBug "a data store outage stalls producers" ArchiveInDataStore "stalled" Plan.hasOnlyDataStoreOutage
    laterBug "a revoked ACL comes back" StartupUnrecorded "a revoked ACL" _.Has(StartupFile)
    laterBug "a skewed server makes the clock race" ClockFollowsEveryServer "racing clock" _.Has(SkewedStore)
]

let seedsFrom first isWide (condition: Plan -> bool) =
    Seq.initInfinite ((+) first)
    |> Seq.filter (fun seed ->
        ClientRun.isWide seed = isWide
        && condition (ClientRun.drawOf seed (Random seed)))

/// Returns the narrow seeds whose plans meet a condition.
let seedsWhere = seedsFrom ClientRun.firstSeed false

/// Returns the seeds that can show a bug. Plans with many faults are left out, since they take longer.
let seedsOf (known: KnownBug) =
    seedsFrom known.FirstSeed known.IsWide (fun plan -> plan.Injected.Length <= 2 && known.CanOccur plan)

let isFound (known: KnownBug) (outcome: RunOutcome) =
    List.allPairs outcome.Violations known.Symptoms
    |> List.exists (fun (found, words) -> found.Contains words)
