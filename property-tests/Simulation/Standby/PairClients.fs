// Clients of a cluster with a standby. Each uses one connection, and gives up at its first error.
namespace Tansu.PropertyTests.Simulation

open System
open System.Collections.Generic
open System.Threading.Tasks
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Domain
open Tansu.Engine.Schemas

/// The judge learns of acknowledged records in topic 0, which keeps them all.
[<Sealed>]
type PairClients(pair: Pair) =
    let settings, random, findings =
        pair.World.Settings, pair.World.Scheduler.Random, pair.Findings

    let patience = settings.BrokerPatience
    let producerIds, schemaIds = HashSet<int64>(), HashSet<int>()
    let mutable lastId = 0L

    let nextId () =
        lastId <- lastId + 1L
        lastId

    let nowMs () =
        pair.World.First.Process.Time.GetUtcNow().ToUnixTimeMilliseconds()

    let kept, noProducer = Topics.name 0, (Absent.ProducerId, Absent.ProducerEpoch)

    /// Errors of a producer whose transaction a successor, a timeout or a failover has ended.
    let fenced = [
        ErrorCode.ProducerFenced
        ErrorCode.InvalidProducerEpoch
        ErrorCode.InvalidProducerIdMapping
        ErrorCode.InvalidTxnState
        ErrorCode.TransactionAbortable
    ]

    let acknowledge (connection: PairConnection) (id, offset) =
        pair.Judge.Receipts.Add {
            RecordId = id
            AtOffset = offset
            InEpoch = connection.Broker.Epoch
            ToldMs = nowMs ()
        }

    /// Produces one record, and returns its id and offset. The transactional id is null for a plain producer.
    let append (connection: PairConnection) (transactionalId: string) (producerId, epoch) topic (number: int) id =
        let isTransactional = not (isNull transactionalId)

        let sent =
            SentBatch(id, 0, Topics.partition number, 1, isTransactional, isTransactional, nowMs ())

        let bytes =
            Batches.build sent producerId epoch (if random.Next 3 = 0 then 120 else 8)

        let request = Requests.produce transactionalId patience topic number bytes

        let resultOf (response: ProduceResponse) =
            response.Responses[0].PartitionResponses[0]

        let onAccepted response =
            if topic = kept && not isTransactional then
                acknowledge connection (id, (resultOf response).BaseOffset)

        task {
            let expected = if isTransactional then fenced else []
            let! response = connection.Send(12, request, expected, onAccepted)
            return id, (resultOf response).BaseOffset
        }

    /// Writes to two partitions, commits an offset, and ends. Returns the producer of the next transaction.
    let transact (connection: PairConnection) (name: string) (partitionCount: int) (producer: int64 * int16) =
        task {
            let numbers = List.randomSampleWith random 2 [ 0 .. partitionCount - 1 ]
            let deal = { OfGroup = $"of {name}"; RecordIds = [ nextId (); nextId () ]; MayCommit = random.Next 4 > 0 }
            pair.Judge.Deals.Add deal
            let! first = append connection name producer kept numbers[0] deal.RecordIds[0]
            let! second = append connection name producer kept numbers[1] deal.RecordIds[1]
            let offsets = Requests.txnOffsetCommit name producer deal.OfGroup [ kept, 0, 0L ]
            offsets.Topics[0].Partitions[0].CommittedMetadata <- string (fst first)
            let! _ = connection.Send(5, offsets, fenced)

            let onEnded _ =
                if deal.MayCommit then
                    findings.Count "transactions beside a standby"
                    List.iter (acknowledge connection) [ first; second ]

            let request = Requests.endTxn name producer deal.MayCommit
            let! ended = connection.Send(5, request, fenced, onEnded)
            return ended.ProducerId, ended.ProducerEpoch
        }

    let initialize (connection: PairConnection) (transactionalId: string) (onAccepted: InitProducerIdResponse -> unit) =
        let request =
            Requests.initProducerId transactionalId settings.TransactionTimeout noProducer

        connection.Send(4, request, [], onAccepted)

    let expectNewProducerId (response: InitProducerIdResponse) =
        if not (pair.IsRewound || producerIds.Add response.ProducerId) then
            findings.Violation $"producer id {response.ProducerId} is given twice"

    let registerSchema (engine: Engine) =
        task {
            let name = $"r{nextId ()}"

            let request =
                SchemaRequest("AVRO", $"""{{"type":"record","name":"{name}","fields":[]}}""", [||])

            let! struct (version, _) = engine.Schemas.Registrar.RegisterAsync(name, request)

            if not (pair.IsRewound || schemaIds.Add version.Id) then
                findings.Violation $"schema id {version.Id} is given twice"
        }

    /// Adds the offsets of a partition's committed records by their ids. Gives up if a transaction is open.
    let read (connection: PairConnection) (found: Dictionary<int64, int64>) (number: int) =
        task {
            let! listed = connection.Send(7, Requests.listOffsets false kept number -1L)
            let mutable offset = 0L

            while offset < listed.Topics[0].Partitions[0].Offset do
                let request = Requests.fetch true TimeSpan.Zero 400 kept number offset
                let! response = connection.Send(12, request)
                let result = response.Responses[0].Partitions[0]

                if result.LastStableOffset < result.HighWatermark then
                    findings.Note $"partition {number} has an open transaction at offset {result.LastStableOffset}"
                    raise (NotThereException())

                let records, next = Fetched.records true offset result
                records |> List.iter (fun struct (at, record) -> found.Add(record.Id, at))
                offset <- next
        }

    /// Produces a record to any partition of a topic, and returns its id.
    member _.ProduceTo(connection: PairConnection, topic: string) =
        task {
            let number = random.Next(pair.PartitionCount topic)
            let! id, _ = append connection null noProducer topic number (nextId ())
            return id
        }

    member this.Produce(connection: PairConnection) =
        task { do! this.ProduceTo(connection, Topics.name (max 0 (random.Next 4 - 1))) :> Task }

    /// Takes a transactional id over, and runs two transactions.
    member _.Transact(connection: PairConnection) =
        task {
            let name = $"id-{random.Next 3}"
            let count = pair.PartitionCount kept
            let! ready = initialize connection name ignore
            let! next = transact connection name count (ready.ProducerId, ready.ProducerEpoch)
            do! transact connection name count next :> Task
        }

    /// Takes a producer id, registers a schema, or adds a shard and a partition.
    member _.Change(connection: PairConnection) =
        let shardCount = Catalog.shardCount pair.Source.Settings pair.Catalog

        match random.Next 3 with
        | 0 when settings.Has Feature.Schemas -> connection.Broker.Run(connection.Client, registerSchema)
        | 1 when shardCount < settings.Shards -> PairAdmin.grow pair connection (shardCount + 1)
        | _ -> task { do! initialize connection null expectNewProducerId :> Task }

    /// Reads all committed records of topic 0, once no transaction is open there.
    member _.ReadAll(connection: PairConnection) =
        task {
            let beganMs, found = nowMs (), Dictionary<int64, int64>()

            for number in 0 .. pair.PartitionCount kept - 1 do
                do! read connection found number

            pair.Judge.OnRead(pair.Source, beganMs, found)
        }
