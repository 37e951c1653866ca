/// Sample values and shorthands for the tests of Tansu.Domain: given a state, when a command comes, expect events and
/// a reply.
module Tansu.PropertyTests.Domain.Given

open System
open Expecto
open Tansu.Domain

let shardSettings = {
    ProducerIdExpirationMs = 1000L
    Groups = GroupSettings.Default
    Transactions = TransactionSettings.Default
}

let catalogSettings = { ShardCount = 3; MaxPartitionsPerTopic = 100 }

/// Positions of batches of 100 bytes that lie side by side.
let private endToEnd = Array.init 100 (fun index -> index * 100)

let at (nowMs: int64) = { NowMs = nowMs; DataObject = null; PayloadPositions = ReadOnlyMemory endToEnd }

let topicId (number: int) =
    TopicId(Guid(number, 0s, 0s, 0uy, 0uy, 0uy, 0uy, 0uy, 0uy, 0uy, 0uy))

let partition (number: int) = { TopicId = topicId 1; Partition = number }

/// Applies events as a replica does, and checks that the growth which it is told is the change of the whole size.
let private evolveBy (decider: IDecider<'State, _, 'Event, _>) (state: 'State) (events: 'Event[]) context =
    let struct (after, growth) = decider.Evolve(state, events, context)
    Expect.equal growth (decider.SizeOf after - decider.SizeOf state) "the growth of the state"
    after

/// Checks the shortcuts by which a coordinator avoids a walk over all members after an event.
let private expectShortcutsHold (before: Group) (event: GroupEvent) context =
    let after = Group.evolve before event context
    Expect.equal after.Tally (MemberTally.ofMembers after.Members) "the tally of the members"
    let named = GroupWatch.membersOf event after

    for memberId in Seq.append before.Members.Keys after.Members.Keys do
        let seenIn (group: Group) =
            group.Members.TryFind memberId |> Option.map _.SeenAtEntry

        if seenIn before <> seenIn after && not event.IsGroupDeleted then
            Expect.contains named memberId "the watch learns of the member"

let evolveShard (state: ShardState) (events: ShardEvent[]) context =
    let step (state: ShardState) event =
        match event with
        | GroupChanged(id, event) ->
            expectShortcutsHold (Shard.group id state |> ValueOption.defaultValue Group.initial) event context
        | _ -> ()

        Shard.evolve state event context

    if events |> Array.exists _.IsGroupChanged then
        Array.fold step state events |> ignore

    evolveBy (ShardDecider shardSettings) state events context

let evolveCatalog state events =
    evolveBy (CatalogDecider catalogSettings) state events { EntryNumber = 1L; TimeMs = 1L }

/// State after these events, each in its own entry and a millisecond after the one before.
let shard (events: ShardEvent list) =
    (Shard.initial, List.indexed events)
    ||> List.fold (fun state (index, event) ->
        Shard.evolve state event { EntryNumber = int64 index + 1L; TimeMs = int64 index + 1L })

let catalog (events: CatalogEvent list) =
    (Catalog.initial, events) ||> List.fold (Catalog.evolve catalogSettings)

/// Batch of a producer that is not idempotent.
let batch (key: TopicPartition) (records: int) : BatchToAppend = {
    Partition = key
    Length = 100
    LastOffsetDelta = records - 1
    MaxTimestampMs = 5L
    ProducerId = Absent.ProducerId
    ProducerEpoch = Absent.ProducerEpoch
    BaseSequence = Absent.Sequence
    Transaction = 0L
    BumpsEpoch = false
}

/// Batch of the idempotent producer 7 for partition 0.
let idempotent epoch sequence records : BatchToAppend = {
    batch (partition 0) records with
        ProducerId = 7L
        ProducerEpoch = epoch
        BaseSequence = sequence
}

let decideShard nowMs state command =
    Shard.decide shardSettings state command (at nowMs)

/// Decides a command and applies its events. Returns the decision and the new state.
let act nowMs (state: ShardState) command =
    let decision = decideShard nowMs state command

    let context = { EntryNumber = nowMs; TimeMs = nowMs }

    decision, evolveShard state decision.Events context

/// State after these batches, each appended by its own command.
let appended (batches: BatchToAppend list) =
    (Shard.initial, List.indexed batches)
    ||> List.fold (fun state (index, batch) -> act (int64 index + 1L) state (AppendBatches [| batch |]) |> snd)

let replies (decision: Decision<ShardEvent, ShardReply>) =
    match decision.Reply with
    | BatchesJudged replies -> List.ofArray replies
    | _ -> failtest "not the reply of an append"

/// Checks that the batch is answered with this offset. A new batch leads to one event, a repeated one to none.
let expectAppend (state: ShardState) nowMs batch (offset: int64) (isNew: bool) =
    let decision = decideShard nowMs state (AppendBatches [| batch |])

    match replies decision with
    | [ Appended(baseOffset, _) ] -> Expect.equal baseOffset offset "base offset"
    | other -> failtest $"expected it to be appended, got {List.length other} replies of another kind"

    Expect.equal decision.Events.Length (if isNew then 1 else 0) "events"

let expectRefused (state: ShardState) nowMs batch (refusal: Refusal) =
    let decision = decideShard nowMs state (AppendBatches [| batch |])

    match replies decision with
    | [ Refused actual ] -> Expect.equal actual refusal "why"
    | _ -> failtest "expected a refusal"

    Expect.isEmpty decision.Events "a refusal stores nothing"
