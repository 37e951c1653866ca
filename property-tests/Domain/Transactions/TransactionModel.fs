/// A model of transactions. It follows only the commands, and predicts which of them take effect.
module Tansu.PropertyTests.Domain.TransactionModel

open System.Collections.Generic
open Expecto
open Tansu.Domain

type private Phase =
    | Idle
    | Running
    /// The end is decided, and other shards still need their markers.
    | Ending

/// A participant of a transaction. All transactions commit offsets for one partition in one group.
type private Part =
    | PartitionPart of number: int
    | GroupPart

/// The model of a transactional id.
type private Holder() =
    member val Id = -1L with get, set
    member val Epoch = -1s with get, set
    /// The epoch from which the same producer may still recover; -1 after another producer has taken the id.
    member val PreviousEpoch = -1s with get, set
    member val Number = 0L with get, set
    member val Phase = Idle with get, set
    member val HasCommitted = false with get, set
    /// The shard of each participant.
    member val Parts = Dictionary<Part, int>()

    member this.Is(producerId: int64, epoch: int16) =
        producerId = this.Id && epoch = this.Epoch

    member this.RaiseEpoch() =
        this.PreviousEpoch <- this.Epoch
        this.Epoch <- this.Epoch + 1s

let private partsOf (markers: MarkersToWrite) = [
    for key in markers.Partitions do
        PartitionPart key.Partition
    for _ in markers.Groups do
        GroupPart
]

let private offsetIn (offsets: IReadOnlyDictionary<TopicPartition, CommittedOffset>) =
    offsets.Values |> Seq.map _.Offset |> Seq.fold max -1L

/// Whether a commit names no member, or a member with the group's generation (KIP-447).
let private isOfCurrentMember (commit: TransactionalCommit) (group: Group) =
    commit.MemberId = ""
    || (group.Members.ContainsKey commit.MemberId
        && commit.Generation = group.Generation)

/// Whether the rules have accepted a command. An accepted InitProducerId or addition may have nothing to store.
let private isAccepted (decision: Decision<ShardEvent, ShardReply>) =
    match decision.Reply with
    | TransactionAnswered(ProducerReady _ | InTransaction _) -> true
    | _ -> decision.Events.Length > 0

/// Shard 0 coordinates all transactional ids. A transaction is identified by its producer id and its number.
type Model() =
    let holders = Dictionary<string, Holder>()
    let commits = HashSet<int64 * int64>()
    let ended = HashSet<Part * int64 * int64>()
    let sequences = Dictionary<int * int64 * int16, int>()
    let records = List<BatchToAppend * int64>()

    /// Offsets with their place in the order of all commits: the pending ones by producer id, and the committed one.
    let pending = Dictionary<int64, int * int64>()
    let mutable committed = 0, -1L
    let mutable commitCount = 0

    let holderOf (id: string) =
        if not (holders.ContainsKey id) then
            holders[id] <- Holder()

        holders[id]

    let nextSequence (batch: BatchToAppend) =
        sequences.GetValueOrDefault((batch.Partition.Partition, batch.ProducerId, batch.ProducerEpoch))

    let coordinatorAccepts (holder: Holder) (command: TransactionCommand) =
        match command with
        | InitializeProducer init ->
            holder.Phase = Idle
            && (init.KnownProducerId = -1L
                || init.KnownProducerEpoch = holder.Epoch
                || init.KnownProducerEpoch = holder.PreviousEpoch)
        | AddToTransaction addition -> holder.Is(addition.ProducerId, addition.ProducerEpoch) && holder.Phase <> Ending
        | EndTransaction ending ->
            holder.Is(ending.ProducerId, ending.ProducerEpoch)
            && match holder.Phase with
               | Running -> ending.Number = holder.Number
               | Idle -> ending.BumpsEpoch && not ending.IsCommit
               | Ending -> false
        | FenceTransaction fencing -> holder.Phase = Running && fencing.Number = holder.Number
        | CompleteTransaction number -> holder.Phase = Ending && number = holder.Number

    let accepts (command: ShardCommand) (group: Group) =
        match command with
        | AskTransaction(id, asked) -> coordinatorAccepts (holderOf id) asked
        | AppendBatches [| batch |] ->
            not (ended.Contains((PartitionPart batch.Partition.Partition, batch.ProducerId, batch.Transaction)))
            && batch.BaseSequence = nextSequence batch
        | WriteMarkers markers ->
            partsOf markers
            |> List.exists (fun part -> not (ended.Contains((part, markers.ProducerId, markers.Number))))
        | AskGroup(_, CommitInTransaction commit) ->
            let _, current = pending.GetValueOrDefault(commit.ProducerId, (0, -1L))

            not (ended.Contains((GroupPart, commit.ProducerId, commit.Number)))
            && isOfCurrentMember commit group
            && (current = offsetIn commit.Known || current = commit.Offsets[0].Offset)
        | _ -> failtest "not a command of a transaction"

    let endPart (producerId: int64) (number: int64) (part: Part) =
        if ended.Add((part, producerId, number)) && part = GroupPart then
            if pending.ContainsKey producerId && commits.Contains((producerId, number)) then
                committed <- max committed pending[producerId]

            pending.Remove producerId |> ignore

    let decideEnd (holder: Holder) isCommit bumpsEpoch =
        if isCommit then
            commits.Add((holder.Id, holder.Number)) |> ignore

        if bumpsEpoch then
            holder.RaiseEpoch()

        for KeyValue(part, shard) in holder.Parts do
            if shard = 0 then
                endPart holder.Id holder.Number part

        holder.HasCommitted <- isCommit

        holder.Phase <-
            if Seq.exists ((<>) 0) holder.Parts.Values then
                Ending
            else
                Idle

        holder.Parts.Clear()

    let coordinate (holder: Holder) (command: TransactionCommand) =
        match command with
        | InitializeProducer init when init.KnownProducerId = -1L ->
            holder.Id <- if holder.Id = -1L then init.NewProducerId else holder.Id
            holder.RaiseEpoch()
            holder.PreviousEpoch <- -1s
        | InitializeProducer init when init.KnownProducerEpoch = holder.Epoch -> holder.RaiseEpoch()
        | InitializeProducer _ -> ()
        | AddToTransaction addition ->
            if holder.Phase = Idle then
                holder.Number <- holder.Number + 1L
                holder.Phase <- Running

            for struct (key, shard) in addition.Partitions do
                holder.Parts[PartitionPart key.Partition] <- shard

            for struct (_, shard) in addition.Groups do
                holder.Parts[GroupPart] <- shard
        | EndTransaction ending -> decideEnd holder ending.IsCommit ending.BumpsEpoch
        | FenceTransaction _ -> decideEnd holder false true
        | CompleteTransaction _ -> holder.Phase <- Idle

    let apply (command: ShardCommand) (reply: ShardReply) =
        match command, reply with
        | AskTransaction(id, asked), _ -> coordinate (holderOf id) asked
        | AppendBatches [| batch |], BatchesJudged [| Appended(offset, _) |] ->
            sequences[(batch.Partition.Partition, batch.ProducerId, batch.ProducerEpoch)] <- batch.BaseSequence + 1
            records.Add((batch, offset))
        | WriteMarkers markers, _ -> List.iter (endPart markers.ProducerId markers.Number) (partsOf markers)
        | AskGroup(_, CommitInTransaction commit), _ ->
            commitCount <- commitCount + 1
            pending[commit.ProducerId] <- (commitCount, commit.Offsets[0].Offset)
        | _ -> failtest "a rejected command has events"

    /// Checks the facts in a reply, also in that to a retry.
    let checkReply (command: ShardCommand) (reply: ShardReply) =
        match command, reply with
        | AskTransaction(id, asked), TransactionAnswered told ->
            let holder = holderOf id

            match asked, told with
            | _, ProducerReady(producerId, epoch) -> Expect.isTrue (holder.Is(producerId, epoch)) "the id and epoch"
            | _, InTransaction number -> Expect.equal number holder.Number "the number of the transaction"
            | EndTransaction ending, TransactionDecided(producerId, epoch) ->
                Expect.isTrue (holder.Is(producerId, epoch)) "the id and epoch after the end"
                Expect.equal ending.IsCommit holder.HasCommitted "the producer is told the true outcome"
                let raised = if ending.BumpsEpoch then 1s else 0s
                Expect.equal epoch (ending.ProducerEpoch + raised) "only the producer's own end is confirmed"
            | _ -> ()
        | _ -> ()

    /// Checks that the rules accept a command exactly if the model does. `group` is the state before the command.
    member _.Check(command: ShardCommand, group: Group, decision: Decision<ShardEvent, ShardReply>) =
        if isAccepted decision <> accepts command group then
            failtest $"accepted is {isAccepted decision} for %A{command}"

        match command, decision.Reply with
        | AskTransaction(id, InitializeProducer init), TransactionAnswered TransactionIsOpen ->
            let isEntitled =
                init.KnownProducerId = -1L || init.KnownProducerEpoch = (holderOf id).Epoch

            Expect.isTrue isEntitled "a fenced producer cannot abort its successor's transaction"
        | _ -> ()

    /// Checks a command that a shard has decided, and follows it.
    member this.Follow(command: ShardCommand, group: Group, decision: Decision<ShardEvent, ShardReply>) =
        this.Check(command, group, decision)

        if isAccepted decision then
            apply command decision.Reply

        checkReply command decision.Reply

    /// The sequence that the batch's producer has to send next.
    member _.NextSequence(batch: BatchToAppend) = nextSequence batch

    /// Checks the group's committed offset. Of two committed transactions, the one with the later offset commit counts.
    member _.CheckOffset(group: Group) =
        Expect.equal (offsetIn group.Offsets) (snd committed) "the committed offset"

    /// The offsets that a read_committed consumer has to get from a partition.
    member _.Committed(partition: int) = [
        for batch, offset in records do
            if
                batch.Partition.Partition = partition
                && commits.Contains((batch.ProducerId, batch.Transaction))
            then
                offset
    ]
