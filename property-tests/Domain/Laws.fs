/// Properties of a shard's state that hold for every history of appends and deletions.
module Tansu.PropertyTests.Domain.Laws

open System
open Expecto
open FsCheck.FSharp
open Tansu.Domain
open Tansu.PropertyTests
open Tansu.PropertyTests.Histories
open Tansu.PropertyTests.Domain.Given

/// A step of a producer, an administrator or the clock. A batch has one record and `more`.
type ShardStep =
    /// Sends one request without idempotence, with a partition and `more` for each batch.
    | SendPlain of batches: (int * int) list
    /// Sends the batch that follows the producer's last one.
    | SendNext of producer: int * partition: int * more: int
    | SendAny of producer: int * partition: int * more: int * epoch: int * sequence: int
    /// Repeats the command that has this many later ones, or the first.
    | Repeat of back: int
    | DeleteBefore of partition: int * offset: int
    | Forget
    | RemoveTopic of topic: int
    | Wait of milliseconds: int

let private shardHistories =
    // Most batches are of one producer and partition, so that it gets beyond the five that a partition remembers.
    let mostlyFirst = Gen.frequency [ 2, Gen.constant 0; 1, below 3 ]
    let plain = Gen.zip (below 3) (below 5)

    ofLength 60 [
        20,
        Gen.choose (1, 3)
        |> Gen.bind (fun count -> Gen.listOfLength count plain)
        |> Gen.map SendPlain
        40, Gen.map SendNext (Gen.zip3 mostlyFirst mostlyFirst (below 3))
        20,
        gen {
            let! producer, number, more = Gen.zip3 (below 3) (below 3) (below 3)
            let! epoch, sequence = Gen.zip (below 2) (below 12)
            return SendAny(producer, number, more, epoch, sequence)
        }
        20, Gen.map Repeat (below 30)
        10, Gen.map DeleteBefore (Gen.zip (below 3) (Gen.choose (-2, 39)))
        10, Gen.constant Forget
        1, Gen.map RemoveTopic (below 3)
        10, Gen.map Wait (below 600)
    ]

/// Returns the command of a step, given the model and the earlier commands, newest first.
let private commandOf (logs: PartitionModel.Log[]) (sent: ShardCommand list) (step: ShardStep) =
    let send producer number more (epoch, sequence) =
        let sent = { idempotent epoch sequence (more + 1) with Partition = partition number }
        Some(AppendBatches [| { sent with ProducerId = int64 (producer: int) } |])

    match step with
    | SendPlain batches -> Some(AppendBatches [| for number, more in batches -> batch (partition number) (more + 1) |])
    | SendNext(producer, number, more) -> send producer number more (PartitionModel.next (int64 producer) logs[number])
    | SendAny(producer, number, more, epoch, sequence) -> send producer number more (int16 epoch, sequence)
    | Repeat back -> List.tryLast (List.truncate (back + 1) sent)
    | DeleteBefore(number, offset) ->
        Some(DeleteRecords [| { Partition = partition number; BeforeOffset = int64 offset } |])
    | Forget -> Some ForgetExpired
    | RemoveTopic topic -> Some(RemoveTopics [| topicId topic |])
    | Wait _ -> None

/// Applies a command to the model, and compares its replies and offsets with those of the shard.
let private compareWithModel (logs: PartitionModel.Log[]) nowMs command decision (state: ShardState) =
    let change (update: PartitionModel.Log -> PartitionModel.Log) number = logs[number] <- update logs[number]

    match command with
    | AppendBatches batches ->
        for batch, actual in Seq.zip batches (replies decision) do
            let expected, log =
                PartitionModel.append nowMs batch logs[batch.Partition.Partition]

            logs[batch.Partition.Partition] <- log
            Expect.equal actual expected "the model's reply"
    | DeleteRecords [| request |] ->
        change (PartitionModel.deleteBefore request.BeforeOffset) request.Partition.Partition
    | ForgetExpired -> Seq.iter (change (PartitionModel.forgetExpired nowMs)) [ 0..2 ]
    | RemoveTopics [| topic |] when topic = topicId 1 ->
        Array.fill logs 0 logs.Length { PartitionModel.empty with IsRemoved = true }
    | _ -> ()

    for number, log in Array.indexed logs do
        let actual = Shard.partition (partition number) state
        Expect.equal (actual.LogStartOffset, actual.HighWatermark) (log.Start, log.End) "the model's offsets"

let private isOrdered (partition: Partition) =
    let chunks = List.ofSeq partition.Chunks

    List.pairwise chunks
    |> List.forall (fun (earlier, later) -> earlier.LastOffset + 1L = later.BaseOffset)
    && chunks
       |> List.forall (fun chunk ->
           chunk.BaseOffset <= chunk.LastOffset
           && chunk.LastOffset >= partition.LogStartOffset)
    && (match List.tryLast chunks with
        | Some last -> last.LastOffset + 1L = partition.HighWatermark
        | None -> partition.LogStartOffset = partition.HighWatermark)

let private naiveIndex (offset: int64) (partition: Partition) =
    partition.Chunks
    |> Seq.tryFindIndex (fun chunk -> chunk.LastOffset >= offset)
    |> Option.defaultValue partition.Chunks.Count

/// Checks what must hold between the states before and after any step.
let private holds (before: ShardState) (after: ShardState) =
    for KeyValue(key, now) in after.Partitions do
        let earlier = Shard.partition key before
        Expect.isGreaterThanOrEqual now.HighWatermark earlier.HighWatermark "the high watermark never goes back"
        Expect.isGreaterThanOrEqual now.LogStartOffset earlier.LogStartOffset "nor does the log start offset"
        Expect.isLessThanOrEqual now.LogStartOffset now.HighWatermark "and the log does not start after its end"
        Expect.isTrue (isOrdered now) "chunks are contiguous up to the high watermark"

        for offset in now.LogStartOffset .. now.HighWatermark do
            Expect.equal (now.Chunks.IndexOf offset) (naiveIndex offset now) "the chunk of an offset"

        for KeyValue(_, producer) in now.Producers do
            Expect.isLessThanOrEqual producer.Batches.Length Partition.RememberedBatches "at most five batches"

let private acceptedBatchesFollow (before: ShardState) (decision: Decision<ShardEvent, ShardReply>) =
    let mutable next = Map.empty

    for event in decision.Events do
        match event with
        | BatchAppended batch ->
            let key = batch.Partition.TopicId.Value, batch.Partition.Partition

            let expected =
                Map.tryFind key next
                |> Option.defaultValue (Shard.partition batch.Partition before).HighWatermark

            Expect.equal batch.BaseOffset expected "it begins where the log ended"
            next <- Map.add key (expected + int64 batch.LastOffsetDelta + 1L) next
        | _ -> ()

/// Runs steps on a shard and on the model, and checks each. `plant` changes each new state as a bug would.
let private play
    (plant: ShardState -> ShardState)
    (check: ShardState -> Decision<ShardEvent, ShardReply> -> ShardState -> ShardCommand -> unit)
    (steps: ShardStep list)
    =
    let logs = Array.create 3 PartitionModel.empty
    let mutable sent = []
    let mutable state = Shard.initial
    let mutable nowMs = 1L

    for step in steps do
        nowMs <-
            match step with
            | Wait milliseconds -> nowMs + int64 milliseconds
            | _ -> nowMs + 1L

        for command in Option.toList (commandOf logs sent step) do
            let decision, next = act nowMs state command
            compareWithModel logs nowMs command decision next
            check state decision next command
            sent <- command :: sent
            state <- plant next

let private offsetsAreContiguous plant =
    play plant (fun before decision after _ ->
        acceptedBatchesFollow before decision
        holds before after)

let private repetitionAddsNothing =
    play id (fun _ first after command ->
        match command with
        | AppendBatches [| batch |] when batch.ProducerId >= 0L && first.Events.Length = 1 ->
            let again = decideShard 1L after command
            Expect.isEmpty again.Events "no event"

            match replies first, replies again with
            | [ Appended(one, _) ], [ Appended(other, _) ] -> Expect.equal other one "the same offset"
            | _ -> failtest "accepted once, accepted again"
        | _ -> ())

let private rememberFourBatches (state: ShardState) =
    let first = Shard.partition (partition 0) state

    match first.Producers.TryGetValue 0L with
    | true, producer when producer.Batches.Length = 5 ->
        let producers =
            first.Producers.SetItem(0L, { producer with Batches = producer.Batches[1..] })

        {
            state with
                Partitions = state.Partitions.SetItem(partition 0, { first with Producers = producers })
        }
    | _ -> state

let private shardLaws =
    testList "of a shard" [
        property 100 "offsets are contiguous and nothing goes back" shardHistories (offsetsAreContiguous id)

        repetitionAddsNothing
        |> property 100 "a command that is repeated at once adds nothing for idempotent producers" shardHistories

        findsBug "a partition remembers only four batches" shardHistories (offsetsAreContiguous rememberFourBatches)

        testCase "a failing history is printed as source"
        <| fun () ->
            let steps = [ SendPlain [ (0, 1) ]; DeleteBefore(2, -1); Forget ]
            let source = "[\n    SendPlain [(0, 1)]\n    DeleteBefore (2, -1)\n    Forget\n]"
            Expect.equal (toSource steps) source "the text"
    ]

let private randomCatalogCommand (random: Random) =
    let names = [| "a"; "b"; "a.b"; "a_b"; "c"; "not valid" |]
    let name () = names[random.Next names.Length]

    match random.Next 7 with
    | 6 -> ChangeReplicationFactors [| { Topic = name (); ReplicationFactor = random.Next 4 } |]
    | 0
    | 1 ->
        CreateTopics(
            [|
                for _ in 0 .. random.Next 2 ->
                    {
                        Name = name ()
                        Id = topicId (random.Next())
                        PartitionCount = random.Next 4
                        ReplicationFactor = random.Next 4
                        Configs = Map.empty
                    }
            |],
            random.Next 5 = 0
        )
    | 2 -> DeleteTopics [| ByName(name ()) |]
    | 3 -> CreatePartitions([| { Topic = name (); Count = random.Next 8 } |], false)
    | 4 ->
        AlterTopicConfigs(
            [|
                {
                    Topic = name ()
                    ReplacesAll = random.Next 2 = 0
                    Changes = [| SetConfig("retention.ms", string (random.Next 10 - 5)) |]
                }
            |],
            false
        )
    | _ -> AllocateProducerIds(random.Next(1, 5))

let private catalogLaws =
    testList "of the catalog" [
        Check.property "its indexes agree, and ids are never given twice" (fun (seed: int) ->
            let random = Random seed
            let mutable state = Catalog.initial

            for _ in 1..40 do
                let before = state

                let decision =
                    Catalog.decide catalogSettings state (randomCatalogCommand random) (at 1L)

                state <- evolveCatalog state decision.Events

                let byName =
                    [ for topic in state.TopicsByName.Values -> topic.Id.Value ] |> List.sort

                let byId = [ for topic in state.TopicsById.Values -> topic.Id.Value ] |> List.sort
                Expect.equal byId byName "by name and by id"

                for KeyValue(name, topic) in state.TopicsByName do
                    Expect.equal topic.Name name "its own name"
                    Expect.equal state.NamesByCollisionKey[TopicName.collisionKey name] name "its collision key"

                Expect.equal state.NamesByCollisionKey.Count state.TopicsByName.Count "no other collision key"
                Expect.isGreaterThanOrEqual state.NextProducerId before.NextProducerId "producer ids only grow")
    ]

let private sequenceLaws =
    testList "of sequences" [
        Check.property "adding one at a time comes to the same" (fun (start: int) (increment: byte) ->
            let start = abs (max start (Int32.MinValue + 1))

            let expected =
                Seq.fold (fun sequence _ -> Sequence.add sequence 1) start [ 1 .. int increment ]

            Expect.equal (Sequence.add start (int increment)) expected "sum")

        testCase "after the largest comes 0"
        <| fun () ->
            Expect.equal (Sequence.add Int32.MaxValue 1) 0 "one step"
            Expect.isTrue (Sequence.follows Int32.MaxValue 0) "it follows"
    ]

let tests = testList "laws" [ shardLaws; catalogLaws; sequenceLaws ]
