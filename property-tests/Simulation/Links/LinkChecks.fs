// Checks of commands that one simulated broker hands to another: each takes effect at most once, and in the order of
// its connection.
namespace Tansu.PropertyTests.Simulation

open System
open System.Collections.Generic
open Tansu.Domain

/// Commands that brokers have submitted for one batch.
type private Submissions() =
    member val Submitted = 0 with get, set
    member val Stored = 0 with get, set
    /// Numbers of the brokers that the batch was sent to.
    member val Brokers = HashSet<int>()

/// Compares the batches in entries with the commands that brokers have submitted, and counts what the links have done.
[<Sealed>]
type LinkChecks(judge: Judge) =
    let findings = judge.Findings
    let linked = Dictionary<Guid, int>()
    let submissions = Dictionary<int64, Submissions>()

    /// Batch before each batch on its connection, for clients that never repeat one.
    let predecessors = Dictionary<int64, int64>()

    /// Writer of each log's newest entry.
    let writers = Dictionary<string, Guid>()

    let isStored id =
        match submissions.TryGetValue id with
        | true, known -> known.Stored > 0
        | _ -> false

    /// Checks a stored batch. Returns whether another broker than its writer has submitted it.
    let onStored (writer: Guid) (batch: BatchAppended) =
        let records = judge.RecordsOf batch.Partition

        // The judge of the log reports an entry whose records are not there.
        let id =
            if batch.BaseOffset < int64 records.Count then
                records[int batch.BaseOffset].Id
            else
                -1L

        match predecessors.TryGetValue id with
        | true, before when not (isStored before) ->
            findings.Violation $"out of order: batch {id} is stored, and batch {before} of its connection is not"
        | _ -> ()

        match submissions.TryGetValue id with
        | true, known ->
            known.Stored <- known.Stored + 1

            if known.Stored > known.Submitted then
                findings.Violation $"duplicate: {known.Submitted} commands store batch {id} {known.Stored} times"

            writer <> Guid.Empty && not (known.Brokers.Contains linked[writer])
        | _ -> false

    /// Runs when the store has created an entry with forwarded batches, before its writer knows that.
    member val OnForwarded: Guid -> unit = ignore with get, set

    /// Notes the id of a broker with links.
    member _.OnLinked(id: Guid, number: int) = linked[id] <- number

    /// Notes that a client sends this batch to a broker, which may submit one command for it.
    member _.OnSubmitted(batch: SentBatch, broker: int) =
        submissions.TryAdd(batch.Id, Submissions()) |> ignore
        let known = submissions[batch.Id]
        known.Submitted <- known.Submitted + 1
        known.Brokers.Add broker |> ignore

    /// Notes that a client sends one batch behind another on a connection, and will repeat neither.
    member _.OnSentBehind(batch: SentBatch, before: SentBatch) = predecessors[batch.Id] <- before.Id

    /// Checks an entry of a shard that the store is about to create.
    member this.OnEntry(logName: string, nonce: Guid, events: IReadOnlyList<ShardEvent>) =
        let writer = if linked.ContainsKey nonce then nonce else Guid.Empty
        let mutable isForwarded = false

        for event in events do
            match event with
            | BatchAppended batch when onStored writer batch ->
                isForwarded <- true

                findings.Count(
                    if isNull batch.DataObject then
                        "forwarded batches in entries"
                    else
                        "forwarded batches in data objects"
                )
            | _ -> ()

        match writers.TryGetValue logName with
        | true, before when before <> writer && before <> Guid.Empty ->
            if writer = Guid.Empty then
                findings.Count "logs that a broker without links takes from a linked one"
            elif events.Count = 0 then
                findings.Count "writers that are fenced"
            else
                findings.Count "logs that a linked broker takes from another one"
        | _ -> ()

        writers[logName] <- writer

        if isForwarded then
            this.OnForwarded writer
