/// Consumers that share a quota: what they read, what the store is asked for, and how long they are throttled.
module Tansu.PropertyTests.Host.FetchQuotaTests

open System
open System.Threading.Tasks
open Expecto
open Tansu.Broker.Quotas
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.Domain
open Tansu.PropertyTests
open Tansu.PropertyTests.Handlers.Desk

/// Gives each user a quota.
let limitUsers (desk: Desk) (name: string) (value: float) =
    task {
        let entry =
            AlterClientQuotasRequest.EntryData(
                Entity = [|
                    AlterClientQuotasRequest.EntityData(EntityType = "user", EntityName = null)
                |],
                Ops = [| AlterClientQuotasRequest.OpData(Key = name, Value = value) |]
            )

        let! altered =
            desk.Ask<_, AlterClientQuotasResponse>(AlterClientQuotasRequest(Entries = [| entry |]), 1)

        Expect.equal altered.Entries[0].ErrorCode ErrorCode.None "the quota is set"
    }

/// Lets consumers with a backlog fetch for ten minutes under 100 kB/s, always in the same order. Returns the bytes of
/// each, and the longest pause.
let private backfill (consumers: int) (batchBytes: int) =
    let time = ManualTime()

    let quota =
        QuotaUse(QuotaKind.ConsumerByteRate, QuotaSettings(), QuotaCounts(), time, Limit = 100_000.0)

    let bytes = Array.zeroCreate<int64> consumers
    let dueMs = Array.zeroCreate<int> consumers
    let mutable longest = TimeSpan.Zero

    for nowMs in 0..50..600_000 do
        let reserved = [
            for index in 0 .. consumers - 1 do
                if dueMs[index] <= nowMs then
                    index, quota.Reserve(max batchBytes quota.MostAtOnce)
        ]

        for index, granted in reserved do
            let read =
                if granted = 0 then
                    0
                else
                    max 1 (granted / batchBytes) * batchBytes

            let pause = quota.Settle(granted, read)
            bytes[index] <- bytes[index] + int64 read
            dueMs[index] <- nowMs + int pause.TotalMilliseconds
            longest <- max longest pause

        time.Advance(TimeSpan.FromMilliseconds 50.0)

    bytes, longest

let private rates =
    testCase "any number of consumers read the quota, also in batches above it, and pause for at most ten seconds"
    <| fun () ->
        for consumers in [ 1; 3; 24; 200 ] do
            for batchBytes in [ 1000; 65_536; 5_000_000 ] do
                let bytes, longest = backfill consumers batchBytes
                let name = $"{consumers} consumers, batches of {batchBytes}"
                Expect.isGreaterThan (Array.sum bytes) 59_000_000L name
                Expect.isLessThan (Array.sum bytes) (61_200_000L + int64 batchBytes) name
                Expect.isLessThanOrEqual longest (TimeSpan.FromSeconds 10.0) name

let private turns =
    testCase "the quickest consumer does not take the whole quota"
    <| fun () ->
        let bytes, _ = backfill 5 1000
        Expect.isGreaterThan (Array.min bytes) (Array.sum bytes / 20L) $"%A{bytes}"

/// Makes a broker whose topic `t` has two batches of 20 kB, which a quota of 1 kB/s covers in 20 s each.
let private withBacklog (time: ManualTime) =
    task {
        let! desk = Desk.Open(time = time)
        let! topicId = desk.Create("t", 1, [])

        for _ in 1..2 do
            let! _ = desk.Produce("t", [ 0, batchAt CompressionCodec.None 0L 10 2000 ])
            ()

        do! limitUsers desk "consumer_byte_rate" 1000.0
        return desk, topicId
    }

let private recordBytes (response: FetchResponse) =
    response.Responses |> Seq.collect _.Partitions |> Seq.sumBy _.Records.Length

let private emptyFetches =
    testCaseTask "a fetch above the quota is empty and free, and its session continues"
    <| fun () ->
        task {
            for version in [ 4; 7; 12 ] do
                let time = ManualTime()
                let! opened, _ = withBacklog time
                use desk = opened
                let! first = desk.Ask<_, FetchResponse>(fetch "t" [ wanted 0 0L 1_000_000 ], version)
                Expect.equal (baseOffsets first.Responses[0].Partitions[0]) [ 0L ] "a batch above the quota"
                let other = desk.Connect()
                let request = fetch "t" [ wanted 0 10L 1_000_000 ]
                request.SessionEpoch <- if version >= 7 then 0 else -1

                let next () =
                    task {
                        let! response = other.Ask<_, FetchResponse>(request, version)
                        Expect.equal response.ErrorCode ErrorCode.None "no error"

                        if version >= 7 then
                            request.SessionId <- response.SessionId
                            request.SessionEpoch <- request.SessionEpoch + 1
                            request.Topics <- [||]

                        return response
                    }

                for _ in 1..30 do
                    let! empty = next ()
                    Expect.equal (recordBytes empty, empty.ThrottleTimeMs) (0, 1000) "empty, with a short pause"

                time.Advance(TimeSpan.FromSeconds 11.0)
                let! second = next ()
                Expect.equal (baseOffsets second.Responses[0].Partitions[0]) [ 10L ] "the empty ones cost nothing"
        }

let private longPolls =
    testCaseTask "long polls that wake together do not all spend the quota, and resume once it is raised"
    <| fun () ->
        task {
            let time = ManualTime()
            let! opened, _ = withBacklog time
            use desk = opened

            let poll () =
                let request = fetch "t" [ wanted 0 20L 1 ]
                request.MaxWaitMs <- 30_000
                desk.Connect().Ask<_, FetchResponse>(request, 12)

            let polls = [| for _ in 1..24 -> poll () |]
            let! _ = desk.Produce("t", [ 0, batchAt CompressionCodec.None 0L 10 2000 ])
            let! responses = Task.WhenAll polls
            Expect.equal (responses |> Array.filter (fun one -> recordBytes one > 0)).Length 1 "responses with records"
            do! limitUsers desk "consumer_byte_rate" 1e9
            time.Advance(TimeSpan.FromSeconds 1.0)
            let! resumed = poll ()
            Expect.isGreaterThan (recordBytes resumed) 0 "records"
        }

let private shares =
    testCaseTask "a share fetch above the quota is empty, and uses up no delivery"
    <| fun () ->
        task {
            let time = ManualTime()
            let! opened, topicId = withBacklog time
            use desk = opened

            let start =
                AlterShareGroupOffsetsRequest.Topic(
                    TopicName = "t",
                    Partitions = [| AlterShareGroupOffsetsRequest.Partition() |]
                )

            let reset = AlterShareGroupOffsetsRequest(GroupId = "g", Topics = [| start |])
            let! _ = desk.Ask<_, AlterShareGroupOffsetsResponse>(reset, 0)

            let acquire (memberId: string) =
                task {
                    let topic =
                        ShareFetchRequest.Topic(TopicId = topicId, Partitions = [| ShareFetchRequest.Partition() |])

                    let request =
                        ShareFetchRequest(GroupId = "g", MemberId = memberId, MaxRecords = 500, MaxWaitMs = 30_000)

                    request.Topics <- [| topic |]
                    let! response = desk.Connect().Ask<_, ShareFetchResponse>(request, 2)

                    let ranges =
                        response.Responses |> Seq.collect _.Partitions |> Seq.collect _.AcquiredRecords

                    return [ for one in ranges -> one.FirstOffset, one.DeliveryCount ], response.ThrottleTimeMs
                }

            let! first = acquire "a"
            Expect.equal first ([ 0L, 1s ], 10_000) "a batch above the quota"
            let! empty = acquire "b"
            Expect.equal empty ([], 1000) "empty"
            time.Advance(TimeSpan.FromSeconds 11.0)
            let! second, _ = acquire "c"
            Expect.equal second [ 10L, 1s ] "the next batch"
        }

let tests =
    testList "fetch quotas" [ rates; turns; emptyFetches; longPolls; shares ]
