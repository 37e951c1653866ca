/// Runs the broker's own scheduler of maintenance on a single compactor.
[<AutoOpen>]
module Tansu.PropertyTests.Maintenance

open System
open System.Threading
open System.Threading.Tasks
open Tansu.Engine
open Tansu.Engine.Background
open Tansu.Engine.Compaction
open Tansu.Engine.Housekeeping

/// A cluster that has only the records of one shard. `beforeRun` is called for each run, also for one inside another.
let private clusterOf (compactor: Compactor) (beforeRun: unit -> unit) = {
    new IClusterDuties with
        member _.Compactors = [ compactor ]

        member _.OnRunBegins() =
            compactor.ForgetBacklog()
            beforeRun ()

        member _.FinishChanges() = []
        member _.ExpireClients() = []
        member _.ArchiveClients() = []
        member _.MoveObjects() = []
        member _.KeepHistory() = []
        member _.MarkLogsAsync() = Task.CompletedTask
}

let private since (before: CompactionCounts) (after: CompactionCounts) =
    CompactionCounts(
        Passes = after.Passes - before.Passes,
        Reads = after.Reads - before.Reads,
        ReadBytes = after.ReadBytes - before.ReadBytes,
        ObjectsWritten = after.ObjectsWritten - before.ObjectsWritten,
        WrittenBytes = after.WrittenBytes - before.WrittenBytes,
        ChunksReplaced = after.ChunksReplaced - before.ChunksReplaced,
        ChunksMade = after.ChunksMade - before.ChunksMade,
        PartitionsCleaned = after.PartitionsCleaned - before.PartitionsCleaned,
        RecordsRemoved = after.RecordsRemoved - before.RecordsRemoved,
        PartitionsCut = after.PartitionsCut - before.PartitionsCut,
        ObjectsDeleted = after.ObjectsDeleted - before.ObjectsDeleted
    )

type Compactor with
    /// Does a maintenance run of a broker whose runs are due at this interval, and returns the work of all runs
    /// meanwhile. With a zero interval, a long duty gives way to another run at each of its steps.
    member this.Maintain(interval: TimeSpan, beforeRun: unit -> unit, token: CancellationToken) =
        task {
            let options, before = CommonOptions(), this.Counts

            let housekeeper =
                Housekeeper(
                    clusterOf this beforeRun,
                    PassTurn(interval, token),
                    options,
                    Ended = TaskCompletionSource().Task,
                    Clock = WakeClock(options, false)
                )

            do! housekeeper.RunInTurnAsync()
            return since before this.Counts
        }

    /// Does a maintenance run of a broker with the default interval.
    member this.Maintain(token: CancellationToken) =
        this.Maintain(TimeSpan.FromMinutes 5.0, ignore, token)
