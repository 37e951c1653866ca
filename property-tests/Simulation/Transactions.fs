/// Transactional producers in the simulated cluster. Several take each transactional id, one after another, and do
/// not wait for each other. Some are zombies, which pause for longer than their transactions may be open.
module Tansu.PropertyTests.Simulation.Transactions

open System
open System.Threading.Tasks
open Tansu.Codec
open Tansu.Domain

/// Response as a client understands it.
[<NoComparison; NoEquality>]
type private Answer<'Response> =
    | Said of 'Response
    /// The client asks again.
    | Again
    /// The client aborts the transaction and begins a new one.
    | Abortable
    /// Another producer has taken the transactional id.
    | Fenced
    | Unexpected of error: ErrorCode

let private classify (error: ErrorCode) (response: 'Response) =
    match error with
    | ErrorCode.None -> Said response
    | ErrorCode.ProducerFenced
    | ErrorCode.InvalidProducerEpoch
    | ErrorCode.InvalidProducerIdMapping -> Fenced
    | ErrorCode.InvalidTxnState
    | ErrorCode.TransactionAbortable -> Abortable
    | _ when Requests.isRetriable error -> Again
    | _ -> Unexpected error

/// Raised with the reason why a producer stops.
exception private StopException of reason: string with
    override this.Message = this.reason

/// Producer from its InitProducerId to its end.
type private Producer(cluster: Cluster, idNumber: int, takeover: int) =
    let scheduler = cluster.Scheduler
    let random = scheduler.Random
    let settings = cluster.Settings
    let judge = cluster.Judge
    let transactionalId = $"transactional-{idNumber}"
    let groupId = $"input of {transactionalId}"
    let name = $"{transactionalId}.{takeover}"
    let client = scheduler.NewProcess(name, TimeSpan.Zero)
    /// Number of this producer in its batches, which no other producer has.
    let number = 1000 * idNumber + takeover

    /// Two controls need late requests of transactions v1, whose epoch stays the same.
    let leavesLateRequests =
        settings.Control = NumbersIgnored || settings.Control = AnyTransactionEnds

    let bumpsEpoch = not leavesLateRequests && random.Next 2 = 0
    /// Partition whose committed offset the producer moves. The simulation does not read its records.
    let input = cluster.Partition(idNumber % settings.Partitions)

    let inputTopic = Topics.name input.Partition
    /// The versions of Produce, and of TxnOffsetCommit and EndTxn, select transactions v1 or v2.
    let produceVersion, commitVersion = if bumpsEpoch then 12, 5 else 9, 3
    let mutable producer = Producers.noProducer
    let mutable sequences: Map<int, int> = Map.empty
    let mutable position = 0L

    let rest (longest: TimeSpan) =
        Task.Delay(longest * random.NextDouble(), client.Time)

    let mutable connection = Connection(cluster, client, cluster.AnyBroker())

    let reconnect () =
        connection.Close()
        connection <- Connection(cluster, client, cluster.AnyBroker())

    /// Some producers give up long before the broker does.
    let patience =
        let longest =
            if leavesLateRequests then
                TimeSpan.FromSeconds 1.0
            else
                settings.BrokerPatience * 1.5

        TimeSpan.FromMilliseconds 300.0 + longest * random.NextDouble() ** 2.0

    let once (request: unit -> Task<'Reply>) : Task<'Reply voption> =
        task {
            if random.Next 8 = 0 then
                reconnect ()

            try
                let! reply = request ()
                return ValueSome reply
            with failure when Actors.isRetriable failure ->
                judge.Note $"{name}: no answer: {failure.GetType().Name}"
                reconnect ()
                do! rest (TimeSpan.FromMilliseconds 400.0)
                return ValueNone
        }

    /// Repeats a request until there is an answer, at most this many times.
    let ask (most: int) (version: int) (request: 'Request) : Task<Answer<'Response>> =
        task {
            let what = typeof<'Request>.Name
            let mutable answer = Again
            let mutable tries = 0

            while answer.IsAgain && tries < most do
                tries <- tries + 1

                match! once (fun () -> connection.Send<'Request, 'Response>(patience, version, request)) with
                | ValueSome response ->
                    answer <- classify (Requests.errorOf response) response

                    if answer.IsAgain then
                        do! rest (TimeSpan.FromMilliseconds 100.0)
                | ValueNone -> ()

            match answer with
            | Fenced -> judge.Note $"{name}: {what}: fenced"
            | Abortable -> judge.Note $"{name}: {what}: to be aborted"
            | Unexpected error -> judge.Violation $"wrongly refused: {what} of {name}: {error}"
            | Said _
            | Again -> ()

            return answer
        }

    let goOn (next: int64 * int16) =
        if next <> producer then
            sequences <- Map.empty

        producer <- next
        judge.Note $"{name}: has the producer id and epoch {next}"

    let initialize () =
        task {
            match! ask 1000 4 (Requests.initProducerId transactionalId settings.TransactionTimeout producer) with
            | Said response -> goOn (response.ProducerId, response.ProducerEpoch)
            | _ -> raise (StopException "InitProducerId")
        }

    let fetchPosition () =
        task {
            let acknowledged = judge.CommitsAcknowledged groupId

            match! ask 1000 7 (Requests.stableOffset groupId inputTopic input.Partition) with
            | Said response ->
                let offset = max 0L response.Topics[0].Partitions[0].CommittedOffset
                judge.OnOffsetsFetched(name, groupId, acknowledged, Map.ofList [ input.Partition, offset ])
                position <- offset
            | _ -> raise (StopException "OffsetFetch")
        }

    /// Sends batches until each has an answer. Returns false if the transaction has to be aborted.
    let send (transaction: ClientTransaction) (fresh: SentBatch list) =
        task {
            transaction.Batches.AddRange fresh
            let mutable left = fresh
            let mutable isWell = true
            let mutable tries = 0
            let most = if random.Next 3 = 0 then 1 else 12

            while isWell && not left.IsEmpty do
                let sending = left

                for batch in sending do
                    batch.Tries <- batch.Tries + 1


                let request () =
                    Producers.send cluster connection patience produceVersion transactionalId producer sending

                match! once request with
                | ValueNone -> ()
                | ValueSome response ->
                    for batch, outcome in Producers.outcomes sending response do
                        match classify outcome.ErrorCode outcome.BaseOffset with
                        | Said offset ->
                            judge.OnAcked(batch, offset)
                            left <- List.except [ batch ] left
                        | Again -> ()
                        | Abortable -> isWell <- false
                        | Fenced -> raise (StopException "fenced by Produce")
                        | Unexpected error ->
                            judge.Violation
                                $"wrongly refused: batch {batch.Id} (sequence {batch.Sequence}) of {name}: {error}"

                            raise (StopException "Produce")

                tries <- tries + 1

                if not left.IsEmpty then
                    isWell <- isWell && tries < most
                    do! rest (TimeSpan.FromMilliseconds 100.0)

            return isWell
        }

    let newBatches () =
        let partitions =
            [ 0 .. settings.Partitions - 1 ]
            |> List.filter (fun _ -> random.Next 2 = 0)
            |> function
                | [] -> [ random.Next settings.Partitions ]
                | some -> some

        [
            for partition in partitions do
                let timestamp = client.Time.GetUtcNow().ToUnixTimeMilliseconds()

                let batch =
                    judge.NewBatch(number, cluster.Partition partition, random.Next(1, 4), true, true, timestamp)

                batch.Sequence <- Map.tryFind partition sequences |> Option.defaultValue 0
                sequences <- Map.add partition (batch.Sequence + batch.Records) sequences
                batch
        ]

    /// Writes records in a transaction. Returns false if the transaction has to be aborted.
    let write (transaction: ClientTransaction) =
        task {
            let mutable isWell = true
            let mutable left = random.Next(1, 4)

            while isWell && left > 0 do
                left <- left - 1
                let batches = newBatches ()

                let partitions = [
                    for batch in batches -> Topics.name batch.Partition.Partition, batch.Partition.Partition
                ]

                if not bumpsEpoch then
                    match! ask 12 3 (Requests.addPartitions transactionalId producer partitions) with
                    | Said _ -> ()
                    | Fenced -> raise (StopException "fenced by AddPartitionsToTxn")
                    | _ -> isWell <- false

                if isWell then
                    let! isSent = send transaction batches
                    isWell <- isSent

                do! rest (min settings.LongestThought (TimeSpan.FromSeconds 1.0))

            return isWell
        }

    /// Commits the offset of the input in the transaction. Returns false if the transaction has to be aborted.
    let moveOffset (transaction: ClientTransaction) =
        task {
            let mutable isWell = true
            transaction.Until <- position + int64 (random.Next(1, 4))

            if not bumpsEpoch then
                match! ask 12 3 (Requests.addOffsets transactionalId producer groupId) with
                | Said _ -> ()
                | Fenced -> raise (StopException "fenced by AddOffsetsToTxn")
                | _ -> isWell <- false

            let mutable moves = if random.Next 3 = 0 then 2 else 1

            while isWell && moves > 0 do
                moves <- moves - 1
                let reached = transaction.Until
                let offsets = [ inputTopic, input.Partition, reached ]

                match! ask 12 commitVersion (Requests.txnOffsetCommit transactionalId producer groupId offsets) with
                | Said _ when moves > 0 -> transaction.Until <- reached + 1L
                | Said _ -> ()
                | Fenced -> raise (StopException "fenced by TxnOffsetCommit")
                | _ -> isWell <- false

            return isWell
        }

    /// Ends a transaction, and repeats the request until there is an answer.
    let rec finish (transaction: ClientTransaction) isCommit : Task<unit> =
        task {
            transaction.MayCommit <- isCommit

            if settings.Control = MarkersFirst && isCommit then
                do! Actors.insist cluster client (EarlyMarkers.write settings.BrokerPatience transactionalId producer)

            match! ask 1000 commitVersion (Requests.endTxn transactionalId producer isCommit) with
            | Said response ->
                judge.Note $"{name}: transaction {transaction.Id} has ended, committed is {isCommit}"
                transaction.Told <- ValueSome isCommit

                if bumpsEpoch then
                    goOn (response.ProducerId, response.ProducerEpoch)

                if isCommit && transaction.Until > transaction.From then
                    judge.OnCommitAcknowledged(groupId, input, transaction.Until)
                    position <- transaction.Until
            // The transaction was given up before anything was added to it, so there is nothing to abort.
            | Abortable when not isCommit -> ()
            // A broker aborted the transaction, because it took too long or another producer is taking the
            // transactional id.
            | Abortable when bumpsEpoch -> do! finish transaction false
            | Abortable -> judge.Violation $"wrongly refused: the commit of {name}"
            | _ -> raise (StopException "fenced by EndTxn")
        }

    let transact isLast =
        task {
            let transaction = judge.NewTransaction(transactionalId, groupId, input, position)
            judge.Note $"{name}: begins transaction {transaction.Id}"
            let! isWritten = write transaction

            // Some transactions also commit the offset of an input.
            let! isMoved =
                if isWritten && random.Next 2 = 0 then
                    moveOffset transaction
                else
                    Task.FromResult isWritten

            let isWell = isWritten && isMoved

            if random.Next 8 = 0 then
                judge.Note $"{name}: is away"

                scheduler.Pause(client, settings.TransactionTimeout * 2.0 * random.NextDouble(), random.Next 2 = 0)

                do! rest (TimeSpan.FromMilliseconds 1.0)

            match random.Next 12 with
            | 0 -> raise (StopException "it gives up")
            | choice when isLast && choice < 5 -> raise (StopException "it gives up in the end")
            | choice ->
                do! finish transaction (isWell && choice > 2)

                // Requests of an aborted transaction may still be under way. So a producer of transactions v1
                // continues with a new epoch.
                if not isWell && not bumpsEpoch then
                    do! initialize ()
        }

    /// Runs all transactions. Ends early if the producer is fenced or gives up.
    member _.Run() =
        scheduler.Spawn(
            client,
            fun () ->
                task {
                    try
                        do! initialize ()
                        do! fetchPosition ()

                        for count in 1 .. settings.TransactionsPerProducer do
                            do! transact (count = settings.TransactionsPerProducer)
                            do! rest settings.LongestThought
                    with :? StopException as stop ->
                        judge.Note $"{name} stops: {stop.Message}"

                    connection.Close()
                }
        )

/// Runs the producers of one transactional id. The next one may start while the one before still runs.
let takeovers (cluster: Cluster) (idNumber: int) =
    let client = cluster.Scheduler.NewProcess($"takeovers {idNumber}", TimeSpan.Zero)
    let random = cluster.Scheduler.Random

    let body () =
        task {
            let running = ResizeArray<Task<unit>>()

            for takeover in 1 .. cluster.Settings.Takeovers do
                let producer = Producer(cluster, idNumber, takeover)
                running.Add(producer.Run())

                if random.Next 2 = 0 then
                    do! running[running.Count - 1]
                else
                    do! Task.Delay(TimeSpan.FromSeconds(random.NextDouble() * 30.0), client.Time)

            for one in running do
                do! one
        }

    cluster.Scheduler.Spawn(client, body)
