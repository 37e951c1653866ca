/// Runs of a cluster with a standby. An operator switches, loses stores and promotes, while brokers crash and sleep.
module Tansu.PropertyTests.Simulation.Moves

open System
open System.Threading.Tasks
open Tansu.Domain

/// The seeds from this one on have a standby.
let firstSeed = 2_000_000_000

let hasStandby control seed =
    seed >= firstSeed || control = ObjectsNotFollowed || control = ShardsLeftOpen

type private Scenario(cluster: Cluster, main: Process) =
    let scheduler, settings, random =
        cluster.Scheduler, cluster.Settings, cluster.Scheduler.Random

    let pair = Pair cluster
    let operator = PairOperator(pair, main)
    let findings, clients, brokers = pair.Findings, PairClients pair, operator.Brokers
    let upTo, rest, anyBroker = operator.UpTo, operator.Rest, operator.AnyBroker
    let ask, insist, until = operator.Ask, operator.Insist, operator.Until
    let groups, table = PairGroups(cluster, pair, anyBroker), PairTable pair
    let deletions = PairDeletions(pair, clients)
    let mishaps = Mishaps(pair, operator, groups, deletions)

    let createTopics =
        ask (fun connection ->
            task {
                do! PairAdmin.createTopics pair connection
                do! table.Create connection
            })

    let repeat seconds (step: unit -> unit) =
        task {
            while not operator.IsOver do
                step ()
                do! rest seconds
        }
        |> ignore

    let strike (broker: PairBroker) =
        match random.Next 4 with
        | _ when cluster.IsHealed -> ()
        | 0 -> broker.Restart()
        | 1 ->
            broker.CutOffFrom <- pair.Given[random.Next 2].Url
            findings.Note $"{broker.Name} cannot reach {broker.CutOffFrom}"
            scheduler.After(main, upTo 20.0, (fun () -> broker.CutOffFrom <- ""))
        | kind ->
            findings.Note $"{broker.Name} is paused"
            scheduler.Pause(broker.Process, upTo settings.LongestPause.TotalSeconds, (kind = 2))

    /// Sends requests into the middle of a switch or a promotion, and strikes there.
    let onRole (role: StoreRole) =
        if not cluster.IsHealed then
            let requests =
                if random.Next 3 = 0 then
                    clients.Transact
                else
                    clients.Produce

            scheduler.Spawn(main, ask requests) |> ignore

            match random.Next(4 + 2 * settings.Shards), Seq.tryLast operator.Tools with
            | 0, Some tool when pair.Standby.Roles[0] = StoreRole.Promoting ->
                findings.Count "strikes in a promotion"

                if random.Next 2 = 0 then
                    scheduler.Kill tool
                else
                    scheduler.Pause(tool, upTo 40.0, true)
            | 0, _ ->
                findings.Count $"strikes when a log becomes {role}"
                brokers |> Array.filter (fun _ -> random.Next 3 > 0) |> Array.iter strike
            | _ -> ()

    let act () =
        task {
            do!
                until "the standby can take over" (fun () ->
                    pair.Source.IsOpen
                    && (not pair.Standby.Cut.IsEmpty || pair.Standby.Roles[0] = StoreRole.Closed))

            do! rest (if random.Next 3 = 0 then 0.5 else 12.0)
            let source, standby = pair.Source, pair.Standby

            // Brokers that start from now on may get the stores in the other order.
            if source.Url <> pair.Judge.Sites[0].Url && random.Next 2 = 0 then
                Array.Reverse pair.Given
                anyBroker().Restart()

            if settings.Has Feature.Erasure && random.Next 3 = 0 then
                do! Task.WhenAny(ask deletions.Erase (), rest 40.0) :> Task

            match random.Next 7 with
            | 0 ->
                findings.Note $"{standby.Url} is away"
                standby.IsAway <- true
                do! rest 60.0
                standby.IsAway <- false
            | 1
            | 2
            | 3 ->
                let step () =
                    if source.IsOpen then
                        ask (PairAdmin.switch pair source) ()
                    else
                        Task.FromResult true

                do! insist "a switch begins" step
                groups.OnSwitchover()
            | kind ->
                groups.OnFailover()

                if kind = 4 then
                    ask (PairAdmin.switch pair source) () |> ignore
                    do! rest 2.0

                // Either store may be lost in the middle of a switch.
                let lost, left =
                    if not source.IsOpen && random.Next 2 = 0 then
                        standby, source
                    else
                        source, standby

                lost.IsAway <- random.Next 3 > 0
                findings.Count $"""promotions while the other store {if lost.IsAway then "is lost" else "answers"}"""

                if
                    lost.IsAway
                    && Array.exists operator.IsAtSource brokers
                    && lost.IsOpen
                    && random.Next 2 = 0
                then
                    findings.Count "promotions during a reload"
                    lost.Timeline <- lost.Timeline + 1L
                    lost.FailedOver.Trigger()

                do! insist $"{left.Url} is promoted" (operator.Promote left)

                if random.Next 2 = 0 then
                    scheduler.After(main, upTo 10.0, (fun () -> lost.IsAway <- false))

                do! operator.ReplaceOld()
        }

    let isCurrent () =
        let source, standby = pair.Source, pair.Standby

        Array.forall operator.IsAtSource brokers
        && source.Places
           |> List.forall (fun place ->
               source.Facts(place, source.Ends[place]).SetEquals(standby.Facts(place, standby.Cut.EntryAt place)))

    let isSwept () =
        pair.Standby.Bucket.List "blobs/data/"
        |> Seq.tryFind (fun one -> (pair.Source.Bucket.Find one.Key).IsNone)
        |> Option.forall (fun one ->
            findings.Note $"only the standby has {one.Key}"
            false)

    member _.Live() =
        task {
            pair.Judge.OnRole <- onRole
            brokers |> Array.iter _.Start()
            do! insist "the topics exist" createTopics
            repeat 2.5 (ask clients.Produce >> ignore)
            repeat 12.0 (ask clients.Transact >> ignore)
            repeat 12.0 (ask clients.Change >> ignore)

            if settings.Has Feature.Restores || settings.Has Feature.Erasure then
                repeat 8.0 (ask deletions.Step >> ignore)

            if settings.MeanPeace > TimeSpan.Zero then
                repeat (settings.MeanPeace.TotalSeconds * 4.0) (anyBroker >> strike)

            groups.Start()

            let mishapAt = random.Next 4

            for turn in 0..3 do
                if turn = mishapAt && settings.Control = Sound then
                    do! mishaps.Around act
                else
                    do! act ()

                groups.Start()
                createTopics () |> ignore

            operator.IsOver <- true
            Seq.iter scheduler.Resume operator.Tools
            do! insist "the topics exist" createTopics
            do! insist "a transaction ends" (ask clients.Transact)
            do! until "the groups are stable" groups.TryFinish
            do! until "the standby is current" isCurrent
            do! insist "all is read" (ask clients.ReadAll)
            do! until "the table has exactly the committed records" table.IsExact

            if settings.Has Feature.Erasure then
                do! insist "an erasure succeeds" (ask deletions.Erase)

            do! until "the standby has only objects of the source" isSwept
        }

let live (cluster: Cluster) (main: Process) = Scenario(cluster, main).Live()
