/// The steps of a history for TransactionLaws.fs, and the producers, consumers and brokers that take them.
module Tansu.PropertyTests.Domain.TransactionClients

open System.Collections.Generic
open FsCheck.FSharp
open Tansu.Domain
open Tansu.PropertyTests.Histories
open Tansu.PropertyTests.Domain.Given
open Tansu.PropertyTests.Domain.TransactionGiven
open Tansu.PropertyTests.Domain.TransactionModel

let partitionCount = 4

/// The clients 0 and 2 take the first id from each other, and the clients 1 and 3 the second.
let private transactionalIds = [| "first"; "second" |]

/// A step of a client, a broker or the network. Each client is a transactional producer and a consumer of one group.
type TransactionStep =
    /// Sends InitProducerId as a new producer. A broker then aborts an open transaction.
    | Initializes of client: int * bumpsEpoch: bool
    /// Sends InitProducerId with the producer's id and epoch (KIP-360).
    | Recovers of client: int
    | Adds of client: int * partitions: int list
    | Produces of client: int * partition: int
    /// Sends TxnOffsetCommit, with the member id and generation that the client has learned last.
    | CommitsOffset of client: int * offset: int
    | Ends of client: int * isCommit: bool
    /// Joins the group, and learns its generation. The other members rejoin, but their producers do not notice.
    | JoinsGroup of client: int * isAssigned: bool
    | LeavesGroup of client: int
    | TimesOut of id: int
    | MarkersAreWritten of id: int * shard: int
    | BrokerFinishes of id: int
    | ProducersExpire of shard: int
    /// The network holds the next command back, so that its sender times out.
    | NextIsDelayed
    /// An earlier command arrives, late or once more. The newest one has the age 0.
    | Arrives of age: int

/// Generates histories of about this length. Each has only some kinds of faults, so that many transactions get far.
let histories (length: int) =
    let work = [
        6, Gen.map Initializes (Gen.zip (below 2) (oneIn 2))
        70, Gen.map Adds (Gen.zip (below 2) (Gen.subListOf [ 0 .. partitionCount - 1 ]))
        80, Gen.map Produces (Gen.zip (below 2) (below partitionCount))
        50, Gen.map CommitsOffset (Gen.zip (below 2) (below 100))
        40, Gen.map Ends (Gen.zip (below 2) (Gen.map not (oneIn 3)))
        15, Gen.map MarkersAreWritten (Gen.zip (below 2) (below 3))
        50, Gen.map BrokerFinishes (below 2)
    ]

    let rival = Gen.choose (2, 3)

    let faults = [
        [
            15, Gen.map Initializes (Gen.zip (below 4) (oneIn 2))
            20, Gen.map Adds (Gen.zip rival (Gen.subListOf [ 0 .. partitionCount - 1 ]))
            20, Gen.map Produces (Gen.zip rival (below partitionCount))
            10, Gen.map CommitsOffset (Gen.zip rival (below 100))
            10, Gen.map Ends (Gen.zip rival (oneIn 2))
        ]
        [ 20, Gen.map Recovers (below 4); 8, Gen.map TimesOut (below 2) ]
        [
            20, Gen.map JoinsGroup (Gen.zip (below 4) (oneIn 2))
            5, Gen.map LeavesGroup (below 4)
            2, Gen.map ProducersExpire (below 3)
        ]
        [
            15, Gen.constant NextIsDelayed
            30, Gen.map Arrives (Gen.oneof [ below 4; below 30 ])
        ]
    ]

    gen {
        let! first, second = Gen.two (oneIn 2)
        let! chosen = Gen.subListOf faults
        let! steps = ofLength length (work @ List.concat chosen)
        return Initializes(0, first) :: Initializes(1, second) :: steps
    }

/// Client with its own view of the transaction and the group. A fenced client goes on, because it does not know.
type private Client(transactionalId: string) =
    member _.TransactionalId = transactionalId
    member val Id = -1L with get, set
    member val Epoch = -1s with get, set
    /// Number of the transaction that the producer believes to be open.
    member val Number = 0L with get, set
    /// Partitions that the producer has added to that transaction.
    member val Partitions = Set.empty<int> with get, set
    member val BumpsEpoch = false with get, set
    member val MemberId = "" with get, set
    member val Generation = -1 with get, set

/// Takes steps on some shards, and compares each decision with the model.
type History(shards: Shards) =
    let clients = Array.init 4 (fun index -> Client transactionalIds[index % 2])
    let model = Model()
    let mutable nextId = 100L
    let mutable isNextDelayed = false

    /// All commands that were sent, with their shards.
    let sent = List<int * ShardCommand>()

    /// The aborts that a broker's timer could have sent.
    let timeouts = HashSet<int * ShardCommand>()

    let group () = shards.Group "group"

    let deliver (shard: int, command: ShardCommand) =
        let before = group ()
        let decision = shards.Submit(shard, command)
        model.Follow(command, before, decision)
        model.CheckOffset(group ())
        decision.Reply

    /// Returns the reply; none if the command is delayed.
    let send (shard: int) (command: ShardCommand) =
        sent.Add((shard, command))
        let isDelayed = isNextDelayed
        isNextDelayed <- false
        if isDelayed then None else Some(deliver (shard, command))

    let ask (id: string) (command: TransactionCommand) =
        match send 0 (AskTransaction(id, command)) with
        | Some(TransactionAnswered reply) -> Some reply
        | _ -> None

    let transactionOf (id: string) =
        Shard.transaction id (shards.State 0)
        |> ValueOption.defaultValue Transaction.initial

    /// The command that aborts the open transaction, if there is one.
    let fencingOf (id: string) =
        let known = transactionOf id

        let fencing: TransactionToFence = {
            Shard = 0
            ProducerId = known.ProducerId
            Number = known.Number
            NextProducerId = -1L
            Marker = marker (known.ProducerEpoch + 1s)
        }

        Some(AskTransaction(id, FenceTransaction fencing))
        |> Option.filter (fun _ -> Transaction.isOngoing known)

    let fence (id: string) =
        fencingOf id |> Option.iter (send 0 >> ignore)

    let mark (known: Transaction) (shard: int) =
        send shard (WriteMarkers(Transaction.markers shard (marker known.ProducerEpoch) known))
        |> Option.isSome

    let complete (id: string) =
        let known = transactionOf id

        if
            Transaction.isPrepared known
            && Array.forall (mark known) (Transaction.otherShards 0 known)
        then
            ask id (CompleteTransaction known.Number) |> ignore

    let initialize (client: Client) isRecovery bumpsEpoch =
        nextId <- nextId + 1L

        let init: ProducerToInitialize = {
            NewProducerId = nextId
            TimeoutMs = 1000
            KnownProducerId = if isRecovery then client.Id else -1L
            KnownProducerEpoch = if isRecovery then client.Epoch else -1s
        }

        match ask client.TransactionalId (InitializeProducer init) with
        | Some(ProducerReady(producerId, epoch)) ->
            client.Id <- producerId
            client.Epoch <- epoch
            client.Number <- 0L
            client.BumpsEpoch <- bumpsEpoch
        | Some TransactionIsOpen -> fence client.TransactionalId
        | _ -> ()

    let add (client: Client) (partitions: int list) =
        let addition =
            shards.Addition(client.Id, client.Epoch, client.BumpsEpoch, List.distinct partitions, [ "group" ])

        match ask client.TransactionalId (AddToTransaction addition) with
        | Some(InTransaction number) ->
            let before =
                if number = client.Number then
                    client.Partitions
                else
                    Set.empty

            client.Partitions <- Set.union before (Set.ofList partitions)
            client.Number <- number
        | _ -> ()

    let produce (client: Client) (number: int) =
        // The broker that handles the request knows no newer transaction of this producer.
        if client.Number > 0L && client.Partitions.Contains number then
            let batch = shards.Batch(client.Id, client.Epoch, 0, client.Number, number)
            let next = { batch with BaseSequence = model.NextSequence batch }
            send (shards.ShardOf batch.Partition) (AppendBatches [| next |]) |> ignore

    let commitOffset (client: Client) (offset: int) =
        let commit: TransactionalCommit = {
            MemberId = client.MemberId
            InstanceId = null
            Generation = client.Generation
            ProducerId = client.Id
            ProducerEpoch = client.Epoch
            Number = client.Number
            Known = shards.PendingOffsets client.Id
            Offsets = [| GroupGiven.offset 1 0 (int64 offset) |]
        }

        send (shards.Count - 1) (AskGroup("group", CommitInTransaction commit))
        |> ignore

    let finish (client: Client) isCommit =
        let ending: TransactionToEnd = {
            Shard = 0
            ProducerId = client.Id
            ProducerEpoch = client.Epoch
            Number = client.Number
            IsCommit = isCommit
            BumpsEpoch = client.BumpsEpoch
            NextProducerId = -1L
            Marker =
                marker (
                    if client.BumpsEpoch then
                        client.Epoch + 1s
                    else
                        client.Epoch
                )
        }

        match ask client.TransactionalId (EndTransaction ending) with
        | Some(TransactionDecided(_, epoch)) ->
            client.Epoch <- epoch
            client.Number <- 0L
        | _ -> ()

    let askGroup (command: GroupCommand) =
        shards.Submit(shards.Count - 1, AskGroup("group", command)) |> ignore

    let join (client: Client) isAssigned =
        if not (group().Members.ContainsKey client.MemberId) then
            nextId <- nextId + 1L
            client.MemberId <- $"member-{nextId}"
            askGroup (Join(GroupGiven.newcomer client.MemberId))

        for memberId in group().Members.Keys do
            if Group.isPreparing (group ()) then
                askGroup (Join(GroupGiven.known memberId))

        if Group.isPreparing (group ()) then
            askGroup (EndJoin(group().Classic.PhaseEntry, -1L))

        let joined = group ()
        client.Generation <- joined.Generation

        if isAssigned then
            let sync: GroupSync = {
                MemberId = joined.Classic.Leader
                InstanceId = null
                Generation = joined.Generation
                ProtocolType = null
                ProtocolName = null
                Assignments = [||]
            }

            askGroup (Sync sync)

    member _.Shards = shards

    /// Takes a step, unless it needs an earlier one that is missing.
    member _.Take(step: TransactionStep) =
        match step with
        | Initializes(index, bumpsEpoch) -> initialize clients[index] false bumpsEpoch
        | Recovers index when clients[index].Id >= 0L -> initialize clients[index] true clients[index].BumpsEpoch
        | Adds(index, partitions) when clients[index].Id >= 0L -> add clients[index] partitions
        | Produces(index, number) -> produce clients[index] number
        | CommitsOffset(index, offset) when clients[index].Number > 0L -> commitOffset clients[index] offset
        | Ends(index, isCommit) when clients[index].Id >= 0L -> finish clients[index] isCommit
        | JoinsGroup(index, isAssigned) -> join clients[index] isAssigned
        | LeavesGroup index when clients[index].MemberId <> "" ->
            askGroup (Leave [| { MemberId = clients[index].MemberId; InstanceId = null } |])
        | TimesOut id -> fence transactionalIds[id]
        | MarkersAreWritten(id, shard) when Transaction.isPrepared (transactionOf transactionalIds[id]) ->
            mark (transactionOf transactionalIds[id]) (shard % shards.Count) |> ignore
        | BrokerFinishes id -> complete transactionalIds[id]
        | ProducersExpire shard -> shards.Submit(shard % shards.Count, ForgetExpired) |> ignore
        | NextIsDelayed -> isNextDelayed <- true
        | Arrives age when sent.Count > 0 -> deliver sent[sent.Count - 1 - age % sent.Count] |> ignore
        | _ -> ()

    /// Compares with the model what each earlier command would do if it arrived now. Changes nothing.
    member _.CheckLateCommands() =
        let now = group ()

        for fencing in Array.choose fencingOf transactionalIds do
            timeouts.Add((0, fencing)) |> ignore

        for shard, command in Seq.append sent timeouts do
            model.Check(command, now, decideShard shards.NowMs (shards.State shard) command)

    /// Ends all transactions as brokers do, whether decided or open. Then all batches and offsets arrive again.
    member _.Settle() =
        isNextDelayed <- false

        for id in transactionalIds do
            fence id
            complete id

        for shard, command in sent do
            if not command.IsAskTransaction then
                deliver (shard, command) |> ignore

    /// The offsets that the model expects a read_committed consumer to get from a partition.
    member _.Committed(partition: int) = model.Committed partition
