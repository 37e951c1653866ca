/// The steps of a history for TransactionLaws.fs, and a model of the records that its producers have committed.
module Tansu.PropertyTests.Domain.TransactionClients

open System.Collections.Generic
open FsCheck.FSharp
open Tansu.Domain
open Tansu.PropertyTests.Histories
open Tansu.PropertyTests.Domain.TransactionGiven

let partitionCount = 4

/// A step of one of two producers that take one transactional id from each other, or of a broker.
type TransactionStep =
    /// Sends InitProducerId. A broker then aborts an open transaction.
    | Initializes of client: int * bumpsEpoch: bool
    | Adds of client: int * partitions: int list
    /// Sends a record. The network holds a delayed one back, and may deliver it more than once.
    | Produces of client: int * partition: int * isDelayed: bool
    | CommitsOffset of client: int * offset: int
    | Ends of client: int * isCommit: bool
    | DelayedArrives of place: int
    | MarkersAreWritten of shard: int
    | BrokerFinishes
    | ProducersExpire of shard: int

/// Generates histories with this many steps.
let histories (length: int) =
    let client = below 2

    ofLength length [
        30, Gen.map Initializes (Gen.zip client (oneIn 2))
        60, Gen.map Adds (Gen.zip client (Gen.subListOf [ 0 .. partitionCount - 1 ]))
        80, Gen.map Produces (Gen.zip3 client (below partitionCount) (oneIn 5))
        20, Gen.map CommitsOffset (Gen.zip client (below 100))
        40, Gen.map Ends (Gen.zip client (oneIn 2))
        20, Gen.map DelayedArrives (below 10)
        20, Gen.map MarkersAreWritten (below 3)
        20, Gen.constant BrokerFinishes
        2, Gen.map ProducersExpire (below 3)
    ]

/// Producer with its own view of the transaction. A fenced producer goes on, because it does not know.
type private Client() =
    member val Id = -1L with get, set
    member val Epoch = -1s with get, set
    /// Number of the transaction that the producer believes to be open.
    member val Number = 0L with get, set
    /// Partitions that the producer has added to that transaction.
    member val Partitions = Set.empty<int> with get, set
    member val BumpsEpoch = false with get, set
    member val Sequences = Dictionary<int, int>()

/// Takes steps on some shards, and remembers what the producers were told.
type History(shards: Shards) =
    let clients = [| Client(); Client() |]
    let mutable nextId = 100L
    let late = List<BatchToAppend>()

    /// The model: the partition, offset and transaction of each acknowledged record, and the acknowledged commits.
    let acknowledged, committed = SortedSet<int * int64 * int64>(), HashSet<int64>()

    let isKnown () =
        (shards.State 0).Transactions.ContainsKey transactionalId

    let initialize (client: Client) bumpsEpoch =
        nextId <- nextId + 1L

        match shards.Initialize(nextId, -1L, -1s) with
        | ProducerReady(producerId, epoch) ->
            client.Id <- producerId
            client.Epoch <- epoch
            client.Number <- 0L
            client.BumpsEpoch <- bumpsEpoch
            client.Sequences.Clear()
        | TransactionIsOpen -> shards.Fence() |> ignore
        | _ -> ()

    let add (client: Client) (partitions: int list) =
        let addition =
            shards.Addition(client.Id, client.Epoch, client.BumpsEpoch, List.distinct partitions, [ "group" ])

        match shards.Ask(AddToTransaction addition) with
        | InTransaction number ->
            client.Partitions <-
                if number = client.Number then
                    Set.union client.Partitions (Set.ofList partitions)
                else
                    Set.ofList partitions

            client.Number <- number
        | _ -> ()

    let tryAppend (batch: BatchToAppend) =
        match shards.Append batch with
        | Appended(offset, _) ->
            acknowledged.Add((batch.Partition.Partition, offset, batch.Transaction))
            |> ignore

            true
        | Refused _ -> false

    let produce (client: Client) number isDelayed =
        let sequence = client.Sequences.GetValueOrDefault number

        // The broker that handles the request knows no newer transaction of this producer.
        if client.Number > 0L && client.Partitions.Contains number then
            let batch = shards.Batch(client.Id, client.Epoch, sequence, client.Number, number)

            if isDelayed then
                late.Add batch
            elif tryAppend batch then
                client.Sequences[number] <- sequence + 1

    let finish (client: Client) isCommit =
        nextId <- nextId + 1L

        match
            shards.End(client.Id, client.Epoch, isCommit, client.BumpsEpoch, number = client.Number, nextId = nextId)
        with
        | TransactionDecided(producerId, epoch) ->
            if isCommit then
                committed.Add client.Number |> ignore

            if epoch <> client.Epoch || producerId <> client.Id then
                client.Sequences.Clear()

            client.Id <- producerId
            client.Epoch <- epoch
            client.Number <- 0L
        | _ -> ()

    member _.Shards = shards

    /// Takes a step, unless it needs an earlier one that is missing.
    member _.Take(step: TransactionStep) =
        match step with
        | Initializes(index, bumpsEpoch) -> initialize clients[index] bumpsEpoch
        | Adds(index, partitions) when clients[index].Id >= 0L -> add clients[index] partitions
        | Produces(index, number, isDelayed) -> produce clients[index] number isDelayed
        | CommitsOffset(index, offset) when clients[index].Number > 0L ->
            shards.Commit(clients[index].Id, clients[index].Epoch, clients[index].Number, int64 offset)
            |> ignore
        | Ends(index, isCommit) when clients[index].Id >= 0L -> finish clients[index] isCommit
        | DelayedArrives place when late.Count > 0 -> tryAppend late[late.Count - 1 - place % late.Count] |> ignore
        | MarkersAreWritten shard when isKnown () && Transaction.isPrepared shards.Transaction ->
            shards.Mark(shard % shards.Count) |> ignore
        | BrokerFinishes when isKnown () -> shards.Finish()
        | ProducersExpire shard -> shards.Submit(shard % shards.Count, ForgetExpired) |> ignore
        | _ -> ()

    /// Ends the transaction as brokers do, whether it is decided or open. Then the late batches arrive.
    member _.Settle() =
        if isKnown () then
            shards.Finish()
            shards.Fence() |> ignore
            shards.Finish()

        for batch in late do
            tryAppend batch |> ignore

    /// The offsets that the model expects a read_committed consumer to get from a partition.
    member _.Committed(partition: int) = [
        for number, offset, transaction in acknowledged do
            if number = partition && committed.Contains transaction then
                offset
    ]
