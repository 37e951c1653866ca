/// Properties of transactions that hold for every history, in whatever order their steps arrive.
module Tansu.PropertyTests.Domain.TransactionLaws

open System.Collections.Generic
open Expecto
open Tansu.Domain
open Tansu.PropertyTests
open Tansu.PropertyTests.Domain.Given
open Tansu.PropertyTests.Domain.TransactionGiven
open Tansu.PropertyTests.Domain.TransactionClients

/// Returns the batches and markers of a partition in order.
let private written (shards: Shards) number =
    let key = partition number

    [
        for event in shards.Log(shards.ShardOf key) do
            match event with
            | BatchAppended batch when batch.Partition.Equals key ->
                Choice1Of2(batch.BaseOffset, batch.ProducerId, batch.ProducerEpoch, batch.Transaction)
            | MarkerAppended marker when marker.Partition.Equals key ->
                Choice2Of2(marker.Offset, marker.ProducerId, marker.ProducerEpoch, marker.IsCommit)
            | _ -> ()
    ]

/// Returns whether each transaction was committed, by its producer id and number.
let private decisions (shards: Shards) =
    let decided = Dictionary<int64 * int64, bool>()
    let transactions = Dictionary<string, Transaction>()

    for event in shards.Log 0 do
        match event with
        | TransactionChanged(id, event) ->
            let transaction = transactions.GetValueOrDefault(id, Transaction.initial)
            let key = transaction.ProducerId, transaction.Number

            match event with
            | TransactionPrepared prepared when Transaction.isOngoing transaction ->
                Expect.isFalse (decided.ContainsKey key) "decided once"
                decided[key] <- prepared.IsCommit
            | _ -> ()

            transactions[id] <- Transaction.evolve transaction event { EntryNumber = 0L; TimeMs = 0L }
        | _ -> ()

    decided

/// Reads committed records by the protocol's rules for consumers: skips an aborted producer's batches until its
/// marker.
let private readCommitted (shards: Shards) number =
    let state = shards.Partition number
    let stable = Partition.lastStableOffset state

    let pending =
        Partition.abortedBetween 0L stable state
        |> Seq.map (fun aborted -> aborted.FirstOffset, aborted.ProducerId)
        |> Seq.sort
        |> Queue

    let skipped = HashSet<int64>()

    [
        for one in written shards number do
            match one with
            | Choice1Of2(offset, producerId, _, transaction) when offset < stable ->
                while pending.Count > 0 && fst (pending.Peek()) <= offset do
                    skipped.Add(snd (pending.Dequeue())) |> ignore

                if not (skipped.Contains producerId) then
                    offset, (producerId, transaction)
            | Choice2Of2(_, producerId, _, false) -> skipped.Remove producerId |> ignore
            | _ -> ()
    ]

/// Takes the steps, and settles the last transactions. Calls `each` after every step.
let private play (each: History -> unit) (steps: TransactionStep list) (shards: Shards) =
    let history = History shards

    for step in steps do
        history.Take step
        each history

    history.Settle()
    each history
    history

let private nothingHangs steps (shards: Shards) =
    play ignore steps shards |> ignore

    for transaction in (shards.State 0).Transactions.Values do
        Expect.isFalse (Transaction.isOngoing transaction) "not open"
        Expect.isFalse (Transaction.isPrepared transaction) "not half ended"

    for number in 0 .. partitionCount - 1 do
        let state = shards.Partition number
        Expect.isEmpty state.OpenTransactions "none open"
        Expect.equal (Partition.lastStableOffset state) state.HighWatermark "all stable"

    Expect.isFalse (Group.hasPendingOffsets (shards.Group "group")) "no pending offsets"

let private readersSeeCommitted steps (shards: Shards) =
    let history = play ignore steps shards
    let decided = decisions shards

    for number in 0 .. partitionCount - 1 do
        let expected = [
            for one in written shards number do
                match one with
                | Choice1Of2(offset, id, _, transaction) when decided[(id, transaction)] -> offset, (id, transaction)
                | _ -> ()
        ]

        Expect.equal (readCommitted shards number) expected "all of them, and no other"
        Expect.equal (List.map fst expected) (history.Committed number) "those that the producers have committed"

let private stableOffsetRises steps (shards: Shards) =
    let stable = Array.zeroCreate<int64> partitionCount

    let check (_: History) =
        let decided = lazy (decisions shards)

        for number in 0 .. partitionCount - 1 do
            let now = Partition.lastStableOffset (shards.Partition number)
            Expect.isGreaterThanOrEqual now stable[number] "monotonic"

            if now > stable[number] then
                for _, transaction in readCommitted shards number do
                    Expect.isTrue (decided.Value.ContainsKey transaction) "decided"

            stable[number] <- now

    play check steps shards |> ignore

let private fencedStaysFenced steps (shards: Shards) =
    play ignore steps shards |> ignore

    for number in 0 .. partitionCount - 1 do
        let epochs = Dictionary<int64, int16>()

        for one in written shards number do
            match one with
            | Choice1Of2(_, producerId, epoch, _) ->
                match epochs.TryGetValue producerId with
                | true, newest -> Expect.isGreaterThanOrEqual epoch newest "not of an older epoch"
                | _ -> ()
            | Choice2Of2(_, producerId, epoch, _) -> epochs[producerId] <- epoch

let private partsEndAlike steps (shards: Shards) =
    play ignore steps shards |> ignore
    let decided = decisions shards

    for shard in 0 .. shards.Count - 1 do
        for event in shards.Log shard do
            match event with
            | MarkerAppended marker ->
                Expect.equal marker.IsCommit decided[(marker.ProducerId, marker.Number)] "a partition"
            | GroupChanged(_, PendingOffsetsEnded(producerId, _, number, isCommit)) ->
                Expect.equal isCommit decided[(producerId, number)] "the group"
            | _ -> ()

let private lateCommandsAreFenced steps (shards: Shards) =
    play (fun history -> history.CheckLateCommands()) steps shards |> ignore

/// Checks a law on one, two and three shards. Every history also compares each decision with TransactionModel.fs.
let private law name (check: TransactionStep list -> Shards -> unit) =
    Histories.property 30 name (histories 100) (fun steps ->
        for count in 1..3 do
            check steps (Shards count))

let private keepOnlyNewestAbort (state: ShardState) =
    match Shard.partition (partition 0) state with
    | first when first.AbortedTransactions.Count > 1 ->
        let forgetful = { first with AbortedTransactions = first.AbortedTransactions.RemoveAt 0 }
        { state with Partitions = state.Partitions.SetItem(partition 0, forgetful) }
    | _ -> state

let tests =
    testList "laws of transactions" [
        law "every transaction ends, and nothing hangs, not even what comes late" nothingHangs
        law "readers of committed records see exactly those of committed transactions" readersSeeCommitted
        law "the last stable offset never goes back, and nothing undecided is below it" stableOffsetRises
        law "who is fenced never writes again" fencedStaysFenced
        law "all parts of a transaction end alike" partsEndAlike
        law "a late or repeated command takes effect only for its own transaction and generation" lateCommandsAreFenced

        Histories.findsBug "a partition remembers only its newest abort" (histories 40) (fun steps ->
            readersSeeCommitted steps (Shards(1, Plant = keepOnlyNewestAbort)))
    ]
