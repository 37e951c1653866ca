/// Event log whose next appends, reads and trims fail as a test wants.
module Tansu.PropertyTests.Replica.ScriptedLog

open System
open System.Buffers
open System.Collections.Concurrent
open System.Threading
open System.Threading.Tasks
open Tansu.Adapters.Stores

/// Outcome of one append.
type Step =
    /// The append works as usual.
    | Honest
    /// The entry is stored, but the outcome is unknown to the caller.
    | StoredButUnknown
    /// The entry is not stored, and the outcome is unknown to the caller.
    | LostAndUnknown
    /// The store is unavailable for a moment.
    | Unavailable
    /// The store has no room.
    | Full
    /// The store refuses for good.
    | Refused
    /// The entry is stored, but the caller is told that another broker was first.
    | StoredButConflict
    /// The append waits for the task, then works as usual.
    | After of Task
    /// The entry is stored, then the function runs, and the outcome is unknown to the caller.
    | StoredThen of (unit -> Task)
    /// The entry is not stored, the function runs, and the outcome is unknown to the caller.
    | LostThen of (unit -> Task)
    /// The function gives the outcome. Its argument stores the entry.
    | Custom of ((unit -> Task<AppendOutcome>) -> Task<AppendOutcome>)

type ScriptedLog(inner: IEventLog) as this =
    let steps = ConcurrentQueue<Step>()
    let mutable appends = 0
    let mutable reads = 0
    let mutable payloadReads = 0
    let mutable loadsToFail = 0
    let mutable trims = 0
    let mutable trimsToFail = 0
    let mutable saves = Task.CompletedTask

    /// Sets the outcomes of the next appends. Later appends work as usual.
    member _.Script(script: Step list) =
        for step in script do
            steps.Enqueue step

    /// Log without failures, which holds the entries.
    member _.Inner = inner

    /// Number of appends that were tried.
    member _.Appends = Volatile.Read &appends

    /// Runs before every read of heads.
    member val BeforeRead: unit -> Task = (fun () -> Task.CompletedTask) with get, set

    /// Runs before every read of a payload.
    member val BeforePayload: unit -> Task = (fun () -> Task.CompletedTask) with get, set

    /// The error behind the last unknown outcome.
    member val AppendError: exn = null with get, set

    /// Number of reads of heads.
    member _.Reads = Volatile.Read &reads

    /// Number of reads of payloads.
    member _.PayloadReads = Volatile.Read &payloadReads

    /// Makes the next loads of a snapshot fail, as if the store were unavailable.
    member _.FailLoads(count: int) =
        Interlocked.Add(&loadsToFail, count) |> ignore

    /// Number of trims that were tried.
    member _.Trims = Volatile.Read &trims

    /// Makes the next trims fail, as if the store were unavailable.
    member _.FailTrims(count: int) =
        Interlocked.Add(&trimsToFail, count) |> ignore

    /// Holds the saving of snapshots until the task is done.
    member _.HoldSaves(gate: Task) = saves <- gate

    interface IEventLog with
        member _.Name = inner.Name
        member _.AppendError = this.AppendError

        member _.TryAppendAsync(number, head, payload, cancellationToken) =
            Interlocked.Increment &appends |> ignore

            let append () =
                inner.TryAppendAsync(number, head, payload, cancellationToken).AsTask()

            let step =
                match steps.TryDequeue() with
                | true, step -> step
                | _ -> Honest

            task {
                match step with
                | Honest -> return! append ()
                | StoredButUnknown ->
                    let! _ = append ()
                    return AppendOutcome.Unknown
                | LostAndUnknown -> return AppendOutcome.Unknown
                | Unavailable -> return raise (StoreUnavailableException "scripted")
                | Full -> return raise (StoreUnavailableException("scripted", IsFull = true))
                | Refused -> return raise (StoreRefusedException "scripted")
                | StoredButConflict ->
                    let! _ = append ()
                    return AppendOutcome.Conflict
                | After gate ->
                    do! gate
                    return! append ()
                | StoredThen happening ->
                    let! _ = append ()
                    do! happening ()
                    return AppendOutcome.Unknown
                | LostThen happening ->
                    do! happening ()
                    return AppendOutcome.Unknown
                | Custom attempt -> return! attempt append
            }
            |> ValueTask<AppendOutcome>

        member _.ReadHeadsAsync(after, maxEntries, cancellationToken) =
            Interlocked.Increment &reads |> ignore

            task {
                do! this.BeforeRead()
                return! inner.ReadHeadsAsync(after, maxEntries, cancellationToken)
            }
            |> ValueTask<EntryHeads>

        member _.ReadPayloadAsync(number, position, destination, cancellationToken) =
            Interlocked.Increment &payloadReads |> ignore

            task {
                do! this.BeforePayload()
                do! inner.ReadPayloadAsync(number, position, destination, cancellationToken)
            }
            |> ValueTask

        member _.SaveSnapshotAsync(number, content, cancellationToken) =
            task {
                do! saves
                do! inner.SaveSnapshotAsync(number, content, cancellationToken)
            }
            |> ValueTask

        member _.LoadSnapshotAsync(belowNumber, cancellationToken) =
            if Interlocked.Decrement &loadsToFail >= 0 then
                raise (StoreUnavailableException "scripted")

            inner.LoadSnapshotAsync(belowNumber, cancellationToken)

        member _.TrimAsync(below, cancellationToken) =
            Interlocked.Increment &trims |> ignore

            if Interlocked.Decrement &trimsToFail >= 0 then
                raise (StoreUnavailableException "scripted")

            inner.TrimAsync(below, cancellationToken)

        member _.DisposeAsync() = inner.DisposeAsync()

/// Creates a memory store in which the named log follows a script.
let scriptedStore (name: string) =
    task {
        let memory = new MemoryStore() :> IStore
        let! inner = memory.OpenLogAsync(name, CancellationToken.None)
        let log = ScriptedLog inner

        let store = {
            new IStore with
                member _.Description = memory.Description
                member _.Limits = memory.Limits
                member _.Blobs = memory.Blobs

                member _.OpenLogAsync(name, cancellationToken) =
                    if name = inner.Name then
                        ValueTask<IEventLog>(log :> IEventLog)
                    else
                        memory.OpenLogAsync(name, cancellationToken)

                member _.GetOrCreateClusterAsync(proposed, cancellationToken) =
                    memory.GetOrCreateClusterAsync(proposed, cancellationToken)

                member _.DisposeAsync() = memory.DisposeAsync()
        }

        return store, log
    }
