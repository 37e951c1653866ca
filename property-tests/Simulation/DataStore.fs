// The second store of a simulated cluster, which fails independently of the first.
namespace Tansu.PropertyTests.Simulation

open System
open System.Threading
open System.Threading.Tasks
open Tansu.Log
open Tansu.Adapters.Stores

/// The objects of a run in the first store and, if the run has one, in the data store.
[<Sealed>]
type StoredObjects(scheduler: Scheduler, settings: Settings, first: ObjectSpace) =
    let data = ObjectSpace()

    /// The data store is away for 20 s of each minute, while the trouble lasts.
    let isAway () =
        int scheduler.Now.TotalSeconds % 60 / 20 = 1

    /// Returns the content of an object in either store; null if there is none.
    member _.TryGet(name: string) =
        match first.TryGet name with
        | null -> data.TryGet name
        | content -> content

    /// Lists the objects of both stores.
    member _.List(prefix: string) =
        Array.append (first.List(scheduler.NowTicks, prefix)) (data.List(scheduler.NowTicks, prefix))

    /// Names the objects that have yet to move to the data store.
    member _.Unmoved = [
        if settings.DataStoreFaults.IsSome then
            for found in first.List(scheduler.NowTicks, "data/") -> $"{found.Name} in the first store"
    ]

    /// Shows the judge every deletion, except that of an object which has moved. Call it after setting `OnDeleted`.
    member _.Watch(findings: Findings) =
        let onDeleted = first.OnDeleted
        data.OnDeleted <- onDeleted

        first.OnDeleted <-
            fun name ->
                match data.TryGet name with
                | null -> onDeleted name
                | moved when moved = first.TryGet name -> findings.Count "objects moved to the data store"
                | _ -> findings.Violation $"{name} has other bytes in the data store"

    /// Returns all objects as a broker sees them, given its way to those of the first store. Also returns the place
    /// for its data objects.
    member _.Connect
        (firstBlobs: IBlobStore, store: Process, broker: Process, isHealed: unit -> bool, findings: Findings)
        : IBlobStore * IBlobStore =
        match settings.DataStoreFaults with
        | ValueNone -> firstBlobs, firstBlobs
        | ValueSome drawn ->
            let connect (onRequest: unit -> unit) =
                let faults () =
                    onRequest ()
                    if isHealed () then Faults.none else drawn

                FaultyObjects(scheduler, data, store, broker, faults, (fun () -> isAway () && not (isHealed ())))
                |> ObjectBlobs

            let direct = connect (fun () -> findings.Count "payloads for the data store")

            TwoStoreBlobs(firstBlobs, connect ignore), LargePayloadBlobs(firstBlobs, direct, broker.Time, 300)

    /// Moves some of a log's objects to the data store, as a broker does after a pass. Any age has to be safe.
    static member Move(blobs: IBlobStore, logName: string) : Task =
        match blobs with
        | :? TwoStoreBlobs as both ->
            both.MoveAsync(DataObjectName.Prefix logName, DateTimeOffset.MaxValue, 4000L, CancellationToken.None)
        | _ -> Task.CompletedTask
