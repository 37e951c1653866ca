// The buckets and processes of one run of a sweep.
namespace Tansu.PropertyTests.Simulation.Sweeps

open System
open System.Collections.Generic
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.Codec
open Tansu.Engine.Restoring
open Tansu.Lake
open Tansu.Log
open Tansu.PropertyTests.Simulation

/// Raised if a response has an error code.
exception RejectedException of code: ErrorCode with
    override this.Message = string this.code

/// A record whose producer has been told its offset.
type Acknowledged = { Topic: string; Partition: int; Offset: int64; Id: int64 }

/// The world of one run. Its scripts run in the process `main`.
[<Sealed>]
type internal Stage(scheduler: Scheduler, findings: Findings, trap: Trap, main: Process) =
    let buckets = Dictionary<string, Bucket>()
    let mutable hasRivalRun = false

    member _.Scheduler = scheduler
    member _.Findings = findings
    member _.Main = main
    member _.Buckets = buckets.Values
    member val Tcp = Tcp scheduler
    member val Wires = Wires(scheduler, findings, LinkFaults.none)
    member val LinkPorts = Dictionary<string, LinkPort>()
    member val Acknowledged = ResizeArray<Acknowledged>()
    member val BrokerCount = 0 with get, set
    member _.NowMs = main.Time.GetUtcNow().ToUnixTimeMilliseconds()

    /// Whether the rival has run, or an outage has left time for the brokers' own maintenance.
    member _.HasRivalRun = hasRivalRun

    member _.Sleep(seconds: float) =
        Task.Delay(TimeSpan.FromSeconds seconds, main.Time)

    member _.Bucket(url: string) =
        buckets.TryAdd(url, Bucket(url, scheduler, ignore)) |> ignore
        buckets[url]

    member _.NewProcess(name: string) =
        scheduler.NewProcess(name, TimeSpan.Zero, HasContext = false)

    member this.PlaceOf(url: string, owner: Process) : ObjectPlace =
        TrappedPlace(this.Bucket url, owner, trap)

    /// Opens stores with limits that a few records reach. Without retries, each fault reaches the operation itself.
    member this.OpenerOf(owner: Process) =
        StoreOpener(fun url given token ->
            task {
                let options =
                    Determinism.set (given.``<Clone>$`` ()) [
                        nameof given.TimeProvider, box owner.Time
                        nameof given.MaxAttempts, 1
                        nameof given.Hedges, false
                        nameof given.S3TrimGrace, TimeSpan.FromSeconds 20.0
                    ]

                let! store = S3Store.OpenAsync(this.PlaceOf(url, owner), options, null, token)
                let limits = store.Limits

                Determinism.set limits [
                    nameof limits.NeedsVerification, box false
                    nameof limits.InlinePayloadBytes, 300
                    nameof limits.SnapshotEveryEntries, 4
                ]
                |> ignore

                return store :> IStore
            })

    /// Runs work that may fail as the product documents it. Returns the failure, if any.
    member _.Try(work: unit -> Task) : Task<exn option> =
        task {
            try
                do! work ()
                return None
            with
            | :? StoreException
            | :? RestoreException
            | :? LakeException
            | :? ClusterMovedException
            | :? TimeoutException
            | :? NotThereException
            | :? RejectedException as failure ->
                findings.Note $"failed: {failure.Message}"
                return Some failure
        }

    /// Repeats work until it succeeds, for at most a minute.
    member this.Insist(what: string, work: unit -> Task) : Task =
        task {
            let deadline = scheduler.Now + TimeSpan.FromMinutes 1.0
            let mutable isDone = false

            while not isDone do
                match! this.Try work with
                | None -> isDone <- true
                | Some failure when scheduler.Now > deadline -> failtest $"{what} never completes: {failure.Message}"
                | Some _ -> do! this.Sleep 1.0
        }

    /// Runs the operation, in which the victim meets the run's fault. Returns whether it has reported success.
    member this.Sweep(victim: Process, operation: unit -> Task, rival: unit -> Task) : Task<bool> =
        let interfere () =
            task {
                do! trap.Sprung
                hasRivalRun <- true

                do!
                    if trap.Fault = Some Fault.Outage then
                        this.Sleep 40.0
                    else
                        rival ()

                trap.Release()
            }

        task {
            trap.Arm victim
            let interfering, running = interfere (), this.Try operation
            let! _ = Task.WhenAny(running, trap.Died)

            if trap.Sprung.IsCompleted then
                do! interfering

            trap.Disarm()

            if victim.IsDead then
                return false
            else
                match! running with
                | Some failure when trap.Fault.IsNone -> return failtest $"the undisturbed operation fails: {failure}"
                | Some _ -> return false
                | None ->
                    findings.Count "successes"
                    return true
        }

    /// Delivers the write of `Fault.VeryLateWrite`. Call it between the repeat and the last check.
    member _.LandVeryLateWrite() = trap.LandVeryLateWrite()

/// A protocol whose safety lies in the order of its store requests.
[<NoComparison; NoEquality>]
type internal Protocol = {
    Name: string
    /// Fills the buckets, once for all runs. Returns the script of a run, which calls `Stage.Sweep`.
    Prepare: Stage -> Task<Stage -> Task<unit>>
    /// The writes that the control moves to the end of the operation, and so out of their order.
    Control: Request -> bool
}
