/// Shards without a store, and shorthands for producers that share one transactional id.
module Tansu.PropertyTests.Domain.TransactionGiven

open Expecto
open Tansu.Domain
open Tansu.PropertyTests.Domain.Given

let transactionalId = "tx"

let marker epoch : MarkerToAppend = { ProducerEpoch = epoch; Length = 78; TimestampMs = 1L }

/// Shards of a cluster. Shard 0 coordinates the transactions, and partition n is on shard n modulo their number.
type Shards(count: int) =
    let states = Array.create count Shard.initial
    let log = Array.init count (fun _ -> ResizeArray<ShardEvent>())

    member val NowMs = 1L with get, set
    member val Entry = 0L with get, set
    /// Changes each new state as a bug in the rules would.
    member val Plant: ShardState -> ShardState = id with get, set
    member _.Count = count
    member _.State shard = states[shard]
    member _.Log shard = log[shard]
    member _.ShardOf(key: TopicPartition) = key.Partition % count

    /// Decides a command and applies its events as one entry.
    member this.Submit(shard: int, command: ShardCommand) =
        this.NowMs <- this.NowMs + 1L
        this.Entry <- this.Entry + 1L

        let decision = Shard.decide shardSettings states[shard] command (at this.NowMs)

        let context = { EntryNumber = this.Entry; TimeMs = this.NowMs }

        states[shard] <- this.Plant(evolveShard states[shard] decision.Events context)
        log[shard].AddRange decision.Events

        decision

    member this.Ask(command: TransactionCommand) =
        match this.Submit(0, AskTransaction(transactionalId, command)).Reply with
        | TransactionAnswered reply -> reply
        | _ -> failtest "not the answer of a transactional id"

    member _.Transaction = states[0].Transactions[transactionalId]

    member this.Partition number =
        Shard.partition (partition number) states[this.ShardOf(partition number)]

    member _.Group(groupId: string) =
        Shard.group groupId states[count - 1] |> ValueOption.defaultValue Group.initial

    /// Sends InitProducerId. A new producer has the known id -1.
    member this.Initialize(newId: int64, knownId: int64, knownEpoch: int16) =
        this.Ask(
            InitializeProducer {
                NewProducerId = newId
                TimeoutMs = 1000
                KnownProducerId = knownId
                KnownProducerEpoch = knownEpoch
            }
        )

    member this.Addition(producerId, epoch, bumps, partitions: int list, groups: string list) : TransactionAddition = {
        ProducerId = producerId
        ProducerEpoch = epoch
        Partitions = [|
            for number in partitions -> struct (partition number, this.ShardOf(partition number))
        |]
        Groups = [| for group in groups -> struct (group, count - 1) |]
        BumpsEpoch = bumps
    }

    member this.Add(producerId, epoch, partitions, groups) =
        this.Ask(AddToTransaction(this.Addition(producerId, epoch, false, partitions, groups)))

    member this.End(producerId, epoch: int16, isCommit, bumps, ?number: int64, ?nextId: int64) =
        this.Ask(
            EndTransaction {
                Shard = 0
                ProducerId = producerId
                ProducerEpoch = epoch
                Number = defaultArg number -1L
                IsCommit = isCommit
                BumpsEpoch = bumps
                NextProducerId = defaultArg nextId -1L
                Marker = marker (if bumps then epoch + 1s else epoch)
            }
        )

    member this.Fence(?nextId: int64) =
        let transaction = this.Transaction

        this.Ask(
            FenceTransaction {
                Shard = 0
                ProducerId = transaction.ProducerId
                Number = transaction.Number
                NextProducerId = defaultArg nextId -1L
                Marker = marker (transaction.ProducerEpoch + 1s)
            }
        )

    /// Writes the transaction's markers on another shard than the coordinator's.
    member this.Mark(shard: int) =
        let transaction = this.Transaction
        this.Submit(shard, WriteMarkers(Transaction.markers shard (marker transaction.ProducerEpoch) transaction))

    member this.Complete() =
        this.Ask(CompleteTransaction this.Transaction.Number)

    /// Writes the missing markers and completes the transaction, if it has been decided.
    member this.Finish() =
        if Transaction.isPrepared this.Transaction then
            for shard in Transaction.otherShards 0 this.Transaction do
                this.Mark shard |> ignore

            this.Complete() |> ignore

    /// Batch of one record in a transaction.
    member _.Batch(producerId, epoch, sequence, transaction, number: int) : BatchToAppend = {
        batch (partition number) 1 with
            ProducerId = producerId
            ProducerEpoch = epoch
            BaseSequence = sequence
            Transaction = transaction
    }

    member this.Append(batch: BatchToAppend) =
        match this.Submit(this.ShardOf batch.Partition, AppendBatches [| batch |]).Reply with
        | BatchesJudged [| reply |] -> reply
        | _ -> failtest "one batch, one reply"

    /// Offsets that the producer's open transaction has committed in the group.
    member this.PendingOffsets(producerId: int64) =
        Shard.group "group" (this.State(count - 1))
        |> ValueOption.defaultValue Group.initial
        |> Group.transactionOf producerId
        |> _.Offsets

    /// Commits an offset in the transaction. `known` stands for the pending offsets as an outdated broker knows them.
    member this.Commit(producerId, epoch, number, offset: int64, ?known) =
        match
            this
                .Submit(
                    count - 1,
                    AskGroup(
                        "group",
                        CommitInTransaction {
                            MemberId = ""
                            InstanceId = null
                            Generation = -1
                            ProducerId = producerId
                            ProducerEpoch = epoch
                            Number = number
                            Known = defaultArg known (this.PendingOffsets producerId)
                            Offsets = [|
                                { Partition = partition 0; Offset = offset; LeaderEpoch = -1; Metadata = "" }
                            |]
                        }
                    )
                )
                .Reply
        with
        | GroupAnswered reply -> reply
        | _ -> failtest "not the answer of a group"

/// Shards on which producer 7 with epoch 0 has begun a transaction with these partitions and the group.
let opened count partitions =
    let shards = Shards count
    Expect.equal (shards.Initialize(7L, -1L, -1s)) (ProducerReady(7L, 0s)) "ready"
    Expect.equal (shards.Add(7L, 0s, partitions, [ "group" ])) (InTransaction 1L) "begun"
    shards

let expectAppended what (offset: int64) reply =
    match reply with
    | Appended(baseOffset, _) -> Expect.equal baseOffset offset what
    | Refused _ -> failtest $"{what}: refused"

let expectRefusal what (refusal: Refusal) reply =
    Expect.equal reply (Refused refusal) what
