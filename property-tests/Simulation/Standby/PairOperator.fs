namespace Tansu.PropertyTests.Simulation

open System
open System.Threading
open System.Threading.Tasks
open Tansu.Adapters.Stores
open Tansu.Domain
open Tansu.Engine.Restoring
open Tansu.Engine.Standby

/// The brokers of a pair, and the waits and commands of their operator.
[<Sealed>]
type PairOperator(pair: Pair, main: Process) =
    let world, findings = pair.World, pair.Findings
    let scheduler, random = world.Scheduler, world.Scheduler.Random

    let brokers =
        Array.init world.Settings.Brokers (fun index -> PairBroker(index + 1, pair))

    let placeOf (tool: Process) (site: Site) =
        let opener = pair.OpenerOf(tool, (fun _ -> false), pair.IsCopy site)
        StorePlace(site.Url, null, StoreOptions(TimeProvider = tool.Time), opener)

    /// Runs `tansu standby lost`. Its report must cover each record of topic 0 that only the old store has.
    let countLosses (old: Site) (promoted: Site) =
        let tool = pair.NewProgram "tool"
        let lost = List.except promoted.Readable old.Readable

        let run () =
            task {
                try
                    let! reported =
                        LostRecords.FindAsync(placeOf tool old, placeOf tool promoted, CancellationToken.None)

                    for topic, partition, offset, _ in lost do
                        let covers (one: LostRecords) =
                            (one.Topic, one.Partition) = (topic, partition)
                            && one.FirstOffset <= offset
                            && offset <= one.LastOffset

                        if Array.exists covers reported then
                            findings.Count "lost records reported"
                        elif topic = Topics.name 0 then
                            findings.Violation $"unreported loss: offset {offset} of partition {partition} in {old.Url}"
                with :? StoreUnavailableException as failure ->
                    findings.Note $"standby lost: {failure.Message}"
            }

        if old.IsAway then
            Task.FromResult()
        else
            scheduler.Spawn(tool, run)

    member _.Brokers = brokers

    /// The processes of `tansu promote`.
    member val Tools = ResizeArray<Process>()

    /// Whether the last action is done, so that the trouble has ended for good.
    member val IsOver = false with get, set

    member _.UpTo(seconds: float) =
        TimeSpan.FromSeconds(seconds * random.NextDouble())

    member this.Rest(seconds: float) =
        Task.Delay(this.UpTo seconds, main.Time)

    member _.AnyBroker() = Array.randomChoiceWith random brokers

    member this.Ask requests () =
        PairConnection(pair, main, this.AnyBroker()).Try requests

    /// Repeats a step until it succeeds. After 30 s the trouble rests, and then it must.
    member this.Insist (what: string) (step: unit -> Task<bool>) =
        task {
            let began = scheduler.Now
            let mutable isDone = false
            findings.Note $"the operator waits until {what}"

            while not isDone do
                let! hasSucceeded = step ()
                isDone <- hasSucceeded
                let seconds = (scheduler.Now - began).TotalSeconds
                world.IsHealed <- this.IsOver || (seconds > 30.0 && not isDone)
                world.Wires.Faults <- world.Settings.Links.LinkFaults

                if world.IsHealed then
                    world.Wires.Heal()
                    brokers |> Array.iter (fun broker -> scheduler.Resume broker.Process)

                if seconds > 200.0 && not isDone then
                    findings.Violation $"it never happens that {what}"

                do! this.Rest 0.5
        }

    member this.Until what holds =
        this.Insist what (holds >> Task.FromResult)

    /// Runs `tansu promote`, and waits some time for it. A command that sleeps may meet the next one.
    member this.Promote (site: Site) () =
        let tool, none = pair.NewProgram "tool", CancellationToken.None
        let actor = { ActingPrincipal = "operator"; ActingAddress = "simulation" }
        let promotion = Promotion(placeOf tool site, actor)

        let patience =
            StorePatience(StorePatience.OfCommand, (fun text -> findings.Note $"promote: {text}"), tool.Time)

        let epoch = site.Epoch
        this.Tools.Add tool

        let run () =
            task {
                try
                    let! plan = patience.RunAsync((fun () -> promotion.PlanAsync none), none)

                    // The operator declines a plan that comes only after another command has promoted the store.
                    if plan.Seen.Epoch = epoch then
                        let! report = patience.RunAsync((fun () -> promotion.RunAsync(plan, none)), none)
                        findings.Note $"{report}"

                        if pair.IsCopy site then
                            findings.Count "copies promoted"
                with
                | :? RestoreException
                | :? StoreUnavailableException as failure -> findings.Note $"promote: {failure.Message}"
                | failure -> findings.Violation $"the promotion fails: {failure}"
            }

        task {
            let! _ = Task.WhenAny(scheduler.Spawn(tool, run) :> Task, this.Rest 20.0)
            return site.IsOpen
        }

    member _.IsAtSource(broker: PairBroker) =
        not (isNull broker.Engine)
        && not (isNull broker.Engine.Standby)
        && broker.Engine.Standby.Stores.Own.Url = pair.Source.Url
        && pair.Source.IsOpen

    /// Gives the brokers an empty store in place of one from before a promotion.
    member this.ReplaceOld() =
        task {
            if pair.Standby.Epoch < pair.Source.Epoch && pair.Standby.Ends[0] > 0L then
                do! this.Until "all brokers are on the promoted store" (fun () -> Array.forall this.IsAtSource brokers)
                do! this.Until "the old store is fenced" (fun () -> pair.Standby.IsAway || not pair.Standby.IsOpen)
                do! this.Rest 5.0
                do! countLosses pair.Standby pair.Source
                pair.Given[Array.IndexOf(pair.Given, pair.Standby)] <- pair.Judge.NewSite()
                brokers |> Array.iter _.Restart()

            pair.Given |> Array.iter (fun site -> site.IsAway <- false)
        }
