/// Consumers without a group, which read one partition from its start and change brokers on the way.
module Tansu.PropertyTests.Simulation.Readers

open System
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Domain
open Tansu.PropertyTests.Simulation.Actors

/// Number of consecutive storage errors that indicates missing records after the faults have ended.
let private maxStorageErrors = 100

/// After this time, a fetch responds with the records that have arrived, which may be none. See fetching.md.
let private fetchDeadline = TimeSpan.FromSeconds 8.0

type private Reader(cluster: Cluster, client: Process, key: TopicPartition, isCommitted: bool) =
    let random, judge = cluster.Scheduler.Random, cluster.Judge
    let topic = cluster.CatalogJudge.State.TopicsById[key.TopicId].Name
    let asksCommitted = isCommitted && cluster.Settings.Control <> StableOffsetIgnored
    let mutable connection = Connection(cluster, client, cluster.AnyBroker())
    let mutable offset = 0L
    let mutable isAtEnd = false
    let mutable storageErrors = 0
    let mutable given = []

    let place () =
        $"{client.Name} at {connection.Broker.Name}, offset {offset} of partition {key.Partition}"

    let reconnect () =
        connection.Close()
        connection <- Connection(cluster, client, cluster.AnyBroker())

    let fail (error: ErrorCode) : unit =
        if error = ErrorCode.KafkaStorageError && cluster.IsHealed then
            storageErrors <- storageErrors + 1

        if storageErrors = maxStorageErrors || not (Requests.isRetriable error) then
            judge.Violation $"lost data: {error} for {place ()}"

        raise (NotThereException())

    let listOffset (timestamp: int64) =
        task {
            let request = Requests.listOffsets asksCommitted topic key.Partition timestamp
            let! response = connection.Send(clientPatience cluster, 7, request)
            let found = response.Topics[0].Partitions[0]

            if found.ErrorCode <> ErrorCode.None then
                fail found.ErrorCode

            return found.Offset
        }

    let skipTo (next: int64) =
        judge.OnPassedOver(client.Name, key, isCommitted, offset, next)
        offset <- max offset next

    let consume (took: TimeSpan) (data: FetchResponse.PartitionData) =
        let found, next = Fetched.records asksCommitted offset data
        let endOffset = Fetched.endOffset asksCommitted data

        if next > max offset endOffset then
            judge.Violation $"records up to {next}, past the end {endOffset}, for {place ()}"
        elif next = offset && offset < endOffset && took < fetchDeadline then
            judge.Violation $"no records below the end for {place ()}"

        for struct (at, record) in found do
            if at < offset then
                judge.Violation $"non-monotonic poll: offset {at} for {place ()}"

            skipTo at

            if isCommitted then
                judge.OnReadCommitted(client.Name, key, at, record)
            else
                judge.OnRead(client.Name, key, at, record)

            given <- struct (at, record) :: given
            offset <- at + 1L

        skipTo next
        isAtEnd <- offset >= endOffset
        storageErrors <- 0

    let fetch () =
        task {
            let maxWait = TimeSpan.FromMilliseconds(if random.Next 2 = 0 then 0.0 else 200.0)
            let request = Requests.fetch asksCommitted maxWait 400 topic key.Partition offset
            let sentAt = cluster.Scheduler.Now
            let! response = connection.Send(clientPatience cluster, 12, request)

            match Requests.errorOf response with
            | ErrorCode.None -> consume (cluster.Scheduler.Now - sentAt) response.Responses[0].Partitions[0]
            | ErrorCode.OffsetOutOfRange when judge.IsDeleted(key, offset) ->
                let! logStart = listOffset -2L
                skipTo logStart
            | error -> fail error
        }

    /// Asks for the end, which must include everything that was committed before the request.
    let lookForMore () =
        task {
            let truth = Shard.partition key (judge.LogOf key).State

            let knownEnd =
                if isCommitted then
                    Partition.lastStableOffset truth
                else
                    truth.HighWatermark

            let! endOffset = listOffset -1L

            if endOffset < knownEnd then
                judge.Violation $"the end is {endOffset}, and was {knownEnd} before, for {place ()}"

            isAtEnd <- offset >= endOffset
        }

    member _.Run(isLast: unit -> bool) =
        task {
            while not (isAtEnd && isLast () && offset = int64 (judge.RecordsOf key).Count) do
                if isAtEnd then
                    do! rest cluster client (TimeSpan.FromSeconds 2.0)

                if random.Next 4 = 0 then
                    reconnect ()

                try
                    connection.Broker.CountRequestFor key

                    do!
                        if isAtEnd && random.Next 8 > 0 then
                            lookForMore ()
                        else
                            fetch ()
                with failure when isRetriable failure ->
                    reconnect ()
                    do! rest cluster client retryRest

            connection.Close()
            judge.OnReadAll(client.Name, key, given)
        }

/// Reads a partition until `isLast` holds and the reader has everything.
let read (cluster: Cluster) (name: string) (key: TopicPartition) isCommitted (isLast: unit -> bool) =
    let client = newProcess cluster name
    cluster.Scheduler.Spawn(client, (fun () -> Reader(cluster, client, key, isCommitted).Run isLast))
