// The bucket of a client run, with the faults that its plan injects.
namespace Tansu.PropertyTests.Simulation.ClientRuns

open System
open System.Collections.Generic
open Tansu.PropertyTests.Simulation

/// `isActive` returns whether a broker currently has a fault.
[<Sealed>]
type FaultyStore(scheduler: Scheduler, findings: Findings, isActive: FaultKind -> int -> bool) =
    let bucket, random =
        Bucket("s3://cluster", scheduler, findings.Count), scheduler.Random

    let bytesPerSecond = 2000.0

    let errors = {
        Faults.none with
            FailsBefore = 0.1
            AnswerLost = 0.1
            RequestLost = 0.05
            LandsLate = 0.1
            IsBusy = 0.1
            ReadFails = 0.2
            IsSlow = 0.1
    }

    /// Effects of the late writes that are still in transit, by key.
    let detained = Dictionary<string, unit -> unit>()

    /// Corrupt and missing objects, by the ETag of the intact version.
    let damaged = Dictionary<string, StoredObject option>()

    /// The content of objects before they were corrupted, by key.
    let intact = Dictionary<string, byte[]>()

    let mutable hasRolledBack = false

    let applyAfter (maxMs: int) name key =
        let apply () =
            match detained.TryGetValue key with
            | true, effect ->
                detained.Remove key |> ignore
                findings.Count name
                findings.Note $"a late write of {key} arrives"
                effect ()
            | _ -> ()

        scheduler.After(bucket.Process, TimeSpan.FromMilliseconds(float (random.Next maxMs)), apply)

    let detain key effect =
        match key with
        | EntryKey _ -> ((bucket.Find key).IsSome || random.Next 3 = 0) && detained.TryAdd(key, effect)
        | _ when random.Next 3 = 0 && detained.TryAdd(key, effect) ->
            applyAfter 60_000 "late writes of objects" key
            true
        | _ -> false

    let read (found: StoredObject) =
        match damaged.TryGetValue found.ETag with
        | true, instead ->
            findings.Count(
                if instead.IsSome then
                    "reads of corrupt objects"
                else
                    "reads of missing objects"
            )

            instead
        | _ -> Some found

    let flipBit (found: StoredObject) =
        let content, position = Array.copy found.Content, random.Next found.Content.Length
        content[position] <- content[position] ^^^ (1uy <<< random.Next 8)
        intact[found.Key] <- found.Content
        findings.Note $"byte {position} of {found.Key} is corrupt"
        { found with Content = content }

    do
        bucket.OnStored <-
            fun key content ->
                findings.RememberTime()
                findings.Note $"stored {key}, {content.Length} bytes"

        bucket.OnDeleted <-
            fun key ->
                findings.Note $"deleted {key}"

                if detained.ContainsKey key then
                    applyAfter 500 "late writes after the trim" key

    member _.Bucket = bucket
    member val Data = Bucket("s3://data", scheduler, findings.Count)

    /// Whether a restore is in progress. No broker reaches the bucket meanwhile.
    member val IsRestoring = false with get, set

    /// Returns the connection of a broker's process to the bucket.
    member this.LineOf(broker: int, owner: Process) =
        let busyUntil = ref TimeSpan.Zero

        let faults () =
            if this.IsRestoring then
                { Faults.away with Delay = TimeSpan.FromSeconds 4.0 }
            elif isActive StoreOutage broker then
                Faults.away
            elif isActive StoreErrors broker then
                errors
            else
                Faults.none

        let transferTime (bytes: int) =
            if isActive LowBandwidth broker then
                findings.Count "transfers with limited bandwidth"

                busyUntil.Value <-
                    max busyUntil.Value scheduler.Now
                    + TimeSpan.FromSeconds(float bytes / bytesPerSecond)

                busyUntil.Value - scheduler.Now
            else
                TimeSpan.Zero

        {
            Line.Of(owner, faults) with
                Detains = fun key effect -> isActive LateWrites broker && detain key effect
                TransferTime = transferTime
                Read = read
        }

    /// Reads an object in the data store. The operator repairs the copies of corrupt objects too.
    member _.ReadData(found: StoredObject) =
        Some { found with Content = intact.GetValueOrDefault(found.Key, found.Content) }

    /// Damages half of the objects. No entry goes missing, since that is `LostTail` at the end of a log.
    member _.Damage kind =
        for found in bucket.List "" |> Seq.filter (fun _ -> random.Next 2 = 0) do
            match kind, found.Key with
            | CorruptObjects, (EntryKey _ | ObjectKey _ | SnapshotKey _) -> damaged[found.ETag] <- Some(flipBit found)
            | MissingObjects, (ObjectKey _ | SnapshotKey _) -> damaged[found.ETag] <- None
            | _ -> ()

    /// Puts the intact objects back, as an operator does from a backup.
    member _.Repair() = damaged.Clear()

    /// Returns to an earlier content. Requests in transit are lost with the old server.
    member _.RollBack backup =
        detained.Clear()
        hasRolledBack <- true
        bucket.Restore backup

    /// Accepts the loss of entries, as an operator does when brokers reject a log that ends before its recorded end.
    member _.AcceptLoss() =
        bucket.Restore(
            bucket.List ""
            |> Seq.filter (fun one -> not (one.Key.StartsWith "marks/shard"))
            |> List.ofSeq
        )

    member _.HasRolledBack = hasRolledBack
