/// Runs of a cluster with a standby. An operator switches, loses stores and promotes, while brokers crash and sleep.
module Tansu.PropertyTests.Simulation.Moves

open System
open System.Threading
open System.Threading.Tasks
open Tansu.Adapters.Stores
open Tansu.Domain
open Tansu.Engine.Restoring
open Tansu.Engine.Standby

/// The seeds from this one on have a standby.
let firstSeed = 2_000_000_000

let hasStandby control seed =
    seed >= firstSeed || control = ObjectsNotFollowed || control = ShardsLeftOpen

type private Scenario(cluster: Cluster, main: Process) =
    let scheduler, settings, random =
        cluster.Scheduler, cluster.Settings, cluster.Scheduler.Random

    let pair = Pair cluster
    let findings, clients = pair.Findings, PairClients pair
    let brokers = Array.init settings.Brokers (fun index -> PairBroker(index + 1, pair))
    let tools = ResizeArray<Process>()
    let mutable isOver = false

    let upTo (seconds: float) =
        TimeSpan.FromSeconds(seconds * random.NextDouble())

    let rest seconds = Task.Delay(upTo seconds, main.Time)
    let anyBroker () = Array.randomChoiceWith random brokers

    let ask request () =
        PairConnection(pair, main, anyBroker ()).Try request

    let groups, table = PairGroups(cluster, pair, anyBroker), PairTable pair
    let deletions = PairDeletions(pair, clients)

    let createTopics =
        ask (fun connection ->
            task {
                do! PairAdmin.createTopics pair connection
                do! table.Create connection
            })

    /// Repeats a step until it succeeds. After 30 s the trouble rests, and then it must.
    let insist (what: string) (step: unit -> Task<bool>) =
        task {
            let began = scheduler.Now
            let mutable isDone = false
            findings.Note $"the operator waits until {what}"

            while not isDone do
                let! hasSucceeded = step ()
                isDone <- hasSucceeded
                let seconds = (scheduler.Now - began).TotalSeconds
                cluster.IsHealed <- isOver || (seconds > 30.0 && not isDone)
                cluster.Wires.Faults <- settings.Links.LinkFaults

                if cluster.IsHealed then
                    cluster.Wires.Heal()
                    brokers |> Array.iter (fun broker -> scheduler.Resume broker.Process)

                if seconds > 200.0 && not isDone then
                    findings.Violation $"it never happens that {what}"

                do! rest 0.5
        }

    let until what holds = insist what (holds >> Task.FromResult)

    let repeat seconds (step: unit -> unit) =
        task {
            while not isOver do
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

            match random.Next(4 + 2 * settings.Shards), Seq.tryLast tools with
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

    /// Runs `tansu promote`, and waits some time for it. A command that sleeps may meet the next one.
    let promote (site: Site) () =
        let tool, none = pair.NewProgram "tool", CancellationToken.None
        let actor = { ActingPrincipal = "operator"; ActingAddress = "simulation" }
        let promotion = Promotion(pair.PlaceOf(site, tool, (fun _ -> false)), actor)

        let patience =
            StorePatience(StorePatience.OfCommand, (fun text -> findings.Note $"promote: {text}"), tool.Time)

        let epoch = site.Epoch
        tools.Add tool

        let run () =
            task {
                try
                    let! plan = patience.RunAsync((fun () -> promotion.PlanAsync none), none)

                    // The operator declines a plan that comes only after another command has promoted the store.
                    if plan.Seen.Epoch = epoch then
                        let! report = patience.RunAsync((fun () -> promotion.RunAsync(plan, none)), none)
                        findings.Note $"{report}"
                with
                | :? RestoreException
                | :? StoreUnavailableException as failure -> findings.Note $"promote: {failure.Message}"
                | failure -> findings.Violation $"the promotion fails: {failure}"
            }

        task {
            let! _ = Task.WhenAny(scheduler.Spawn(tool, run) :> Task, rest 20.0)
            return site.IsOpen
        }

    let isAtSource (broker: PairBroker) =
        not (isNull broker.Engine)
        && broker.Engine.Standby.Stores.Own.Url = pair.Source.Url
        && pair.Source.IsOpen

    /// Gives the brokers an empty store in place of one from before a promotion.
    let replaceOld () =
        task {
            if pair.Standby.Epoch < pair.Source.Epoch && pair.Standby.Ends[0] > 0L then
                do! until "all brokers are on the promoted store" (fun () -> Array.forall isAtSource brokers)
                do! until "the old store is fenced" (fun () -> pair.Standby.IsAway || not pair.Standby.IsOpen)
                do! rest 5.0
                pair.Given[Array.IndexOf(pair.Given, pair.Standby)] <- pair.Judge.NewSite()
                brokers |> Array.iter _.Restart()

            pair.Given |> Array.iter (fun site -> site.IsAway <- false)
        }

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
                do! insist $"{left.Url} is promoted" (promote left)

                if random.Next 2 = 0 then
                    scheduler.After(main, upTo 10.0, (fun () -> lost.IsAway <- false))

                do! replaceOld ()
        }

    let isCurrent () =
        let source, standby = pair.Source, pair.Standby

        Array.forall isAtSource brokers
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

            for _ in 1..4 do
                do! act ()
                groups.Start()
                createTopics () |> ignore

            isOver <- true
            Seq.iter scheduler.Resume tools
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
