/// Fetch: limits, long polls, fetch sessions and the memory for replies.
module Tansu.PropertyTests.Handlers.Fetching

open System
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.Broker.Fetching
open Tansu.Broker.Memory
open Tansu.Broker.Settings
open Tansu.PropertyTests.Host
open Tansu.PropertyTests.Handlers.Desk

let private test name (body: Desk -> Task<unit>) =
    deskTest name (fun desk ->
        task {
            let! _ = desk.Create("a", 3, [])
            do! body desk
        })

let private ask (desk: Desk) (request: FetchRequest) = desk.Ask<_, FetchResponse>(request, 11)

let private filled (desk: Desk) partition count =
    task {
        for _ in 1..count do
            let! _ = desk.Produce("a", [ partition, batch 3 ])
            ()
    }

let private batchBytes = (batch 3).Length

/// Returns partition and base offsets of every partition in the answer.
let private answered (response: FetchResponse) = [
    for topic in response.Responses do
        for partition in topic.Partitions -> partition.PartitionIndex, baseOffsets partition
]

let private errors (response: FetchResponse) = [
    for topic in response.Responses do
        for partition in topic.Partitions -> partition.ErrorCode
]

let private limits =
    testList "limits" [
        test "whole batches from the one that holds the offset, with the watermarks" (fun desk ->
            task {
                do! filled desk 0 4
                let! response = ask desk (fetch "a" [ wanted 0 4L 100_000 ])
                Expect.equal (answered response) [ 0, [ 3L; 6L; 9L ] ] "batches"
                let data = response.Responses[0].Partitions[0]
                Expect.equal (data.HighWatermark, data.LastStableOffset, data.LogStartOffset) (12L, 12L, 0L) "offsets"
            })

        test "a batch larger than every limit comes all the same, but only one" (fun desk ->
            task {
                do! filled desk 0 2
                do! filled desk 1 1
                let request = fetch "a" [ wanted 0 0L 1; wanted 1 0L 1 ]
                request.MaxBytes <- 1
                let! response = ask desk request
                Expect.equal (answered response) [ 0, [ 0L ]; 1, [] ] "progress, and no more"
            })

        test "each partition keeps its limit, and all together theirs" (fun desk ->
            task {
                do! filled desk 0 5
                do! filled desk 1 5
                let request = fetch "a" [ wanted 0 0L (2 * batchBytes); wanted 1 0L 100_000 ]
                request.MaxBytes <- 5 * batchBytes
                let! response = ask desk request
                Expect.equal (answered response) [ 0, [ 0L; 3L ]; 1, [ 0L; 3L; 6L ] ] "batches"
            })

        test "offsets outside of the log are OFFSET_OUT_OF_RANGE, its end is not" (fun desk ->
            task {
                do! filled desk 0 2

                let! _ =
                    desk.Ask<_, DeleteRecordsResponse>(
                        DeleteRecordsRequest(
                            Topics = [|
                                DeleteRecordsRequest.DeleteRecordsTopic(
                                    Name = "a",
                                    Partitions = [|
                                        DeleteRecordsRequest.DeleteRecordsPartition(PartitionIndex = 0, Offset = 3L)
                                    |]
                                )
                            |]
                        ),
                        2
                    )

                for offset, error in
                    [
                        2L, ErrorCode.OffsetOutOfRange
                        3L, ErrorCode.None
                        6L, ErrorCode.None
                        7L, ErrorCode.OffsetOutOfRange
                    ] do
                    let! response = ask desk (fetch "a" [ wanted 0 offset 1000 ])
                    Expect.equal (errors response) [ error ] $"offset {offset}"
            })

        test "an unknown topic or partition fails alone" (fun desk ->
            task {
                do! filled desk 0 1
                let request = fetch "a" [ wanted 0 0L 1000; wanted 9 0L 1000 ]

                request.Topics <-
                    Array.append request.Topics [|
                        FetchRequest.FetchTopic(Topic = "missing", Partitions = [| wanted 0 0L 1000 |])
                    |]

                let! response = ask desk request
                let unknown = ErrorCode.UnknownTopicOrPartition
                Expect.equal (errors response) [ ErrorCode.None; unknown; unknown ] "errors"
            })

        test "topic ids from version 13 on" (fun desk ->
            task {
                do! filled desk 0 1
                let topic = desk.Broker.Topics.Find "a"

                let request (id: Guid) =
                    FetchRequest(
                        MinBytes = 1,
                        Topics = [| FetchRequest.FetchTopic(TopicId = id, Partitions = [| wanted 0 0L 1000 |]) |]
                    )

                let! known = desk.Ask<_, FetchResponse>(request topic.Id.Value, 17)
                Expect.equal (answered known) [ 0, [ 0L ] ] "known"
                let! unknown = desk.Ask<_, FetchResponse>(request (Guid.NewGuid()), 17)
                Expect.equal (errors unknown) [ ErrorCode.UnknownTopicId ] "unknown"
            })

        test "a leader epoch that never was is refused" (fun desk ->
            task {
                for epoch, error in [ 0, ErrorCode.None; 1, ErrorCode.UnknownLeaderEpoch ] do
                    let partition = wanted 0 0L 1000
                    partition.CurrentLeaderEpoch <- epoch
                    let! response = ask desk (fetch "a" [ partition ])
                    Expect.equal (errors response) [ error ] $"epoch {epoch}"
            })
    ]

let private polls =
    testList "long polls" [
        test "wake on the commit that brings enough bytes" (fun desk ->
            task {
                let request = fetch "a" [ wanted 0 0L 100_000 ]
                request.MaxWaitMs <- 60_000
                request.MinBytes <- batchBytes + 1
                let polling = ask desk request
                do! filled desk 0 1
                Expect.isFalse polling.IsCompleted "one batch is not enough"
                do! filled desk 0 1
                let! response = polling.WaitAsync patience
                Expect.equal (answered response) [ 0, [ 0L; 3L ] ] "both batches"
            })

        testCaseTask "wait for no more than a fetch may give" (fun () ->
            task {
                let! desk = Desk.Open(settings = BrokerSettings(FetchMaxBytes = 2 * batchBytes))

                let! _ = desk.Create("a", 1, [])
                do! filled desk 0 3

                for maxBytes, offsets in [ batchBytes, [ 0L ]; Int32.MaxValue, [ 0L; 3L ] ] do
                    let request = fetch "a" [ wanted 0 0L 100_000 ]
                    request.MaxWaitMs <- 60_000
                    request.MinBytes <- 100_000
                    request.MaxBytes <- maxBytes
                    let! response = (ask desk request).WaitAsync patience
                    Expect.equal (answered response) [ 0, offsets ] $"at most {maxBytes} bytes"
            })

        testCaseTask "end with their time" (fun () ->
            task {
                let time = ManualTime()
                let! desk = Desk.Open(time = time)
                let! _ = desk.Create("a", 1, [])
                let request = fetch "a" [ wanted 0 0L 100_000 ]
                request.MaxWaitMs <- 500
                let polling = ask desk request
                time.Advance(TimeSpan.FromMilliseconds 499.0)
                Expect.isFalse polling.IsCompleted "not yet"
                time.Advance(TimeSpan.FromMilliseconds 1.0)
                let! response = polling.WaitAsync patience
                Expect.equal (answered response) [ 0, [] ] "empty"
            })

        test "are answered when the broker stops" (fun desk ->
            task {
                let request = fetch "a" [ wanted 0 0L 100_000 ]
                request.MaxWaitMs <- 60_000
                let polling = ask desk request
                desk.Stop()
                let! response = polling.WaitAsync patience
                Expect.equal (answered response) [ 0, [] ] "empty"
            })

        test "are answered when their topic is deleted" (fun desk ->
            task {
                let request = fetch "a" [ wanted 0 0L 100_000 ]
                request.MaxWaitMs <- 60_000
                let polling = ask desk request

                let! _ =
                    desk.Ask<_, DeleteTopicsResponse>(
                        DeleteTopicsRequest(TopicNames = [| "a" |], TimeoutMs = 20000),
                        5
                    )

                let! response = polling.WaitAsync patience
                Expect.equal (errors response) [ ErrorCode.UnknownTopicOrPartition ] "gone"
            })

        // Consumers send such a request when they close, to end their fetch session.
        test "do not wait without a partition" (fun desk ->
            task {
                let request = FetchRequest(MaxWaitMs = 60_000, MinBytes = 1, SessionEpoch = -1)
                let! response = (ask desk request).WaitAsync patience
                Expect.isEmpty (answered response) "at once"
            })

        test "do not wait when nothing is asked to be waited for" (fun desk ->
            task {
                let request = fetch "a" [ wanted 0 0L 100_000 ]
                request.MaxWaitMs <- 60_000
                request.MinBytes <- 0
                let! response = (ask desk request).WaitAsync patience
                Expect.equal (answered response) [ 0, [] ] "at once"
            })
    ]

/// Opens a fetch session on partitions 0 to 2. Returns its id.
let private openSession (desk: Desk) =
    task {
        let request = fetch "a" [ for partition in 0..2 -> wanted partition 0L 1000 ]
        request.SessionEpoch <- 0
        let! response = ask desk request
        Expect.equal (List.length (answered response)) 3 "a full answer"
        Expect.notEqual response.SessionId 0 "a session"
        return response.SessionId
    }

let private next sessionId epoch (partitions: FetchRequest.FetchPartition list) =
    let request = fetch "a" partitions
    request.SessionId <- sessionId
    request.SessionEpoch <- epoch

    if List.isEmpty partitions then
        request.Topics <- [||]

    request

let private sessions =
    testList "sessions" [
        test "answers carry only what has changed" (fun desk ->
            task {
                let! session = openSession desk
                let! nothing = ask desk (next session 1 [])
                Expect.isEmpty (answered nothing) "nothing has changed"
                do! filled desk 1 1
                let! one = ask desk (next session 2 [])
                Expect.equal (answered one) [ 1, [ 0L ] ] "what was written"
                let! after = ask desk (next session 3 [ wanted 1 3L 1000 ])
                Expect.isEmpty (answered after) "its high watermark is known"
            })

        test "partitions are added, moved on and forgotten" (fun desk ->
            task {
                let request = fetch "a" [ wanted 0 0L 1000 ]
                request.SessionEpoch <- 0
                let! opened = ask desk request
                do! filled desk 1 1
                let! added = ask desk (next opened.SessionId 1 [ wanted 1 0L 1000 ])
                Expect.equal (answered added) [ 1, [ 0L ] ] "the added one"
                let forget = next opened.SessionId 2 []
                forget.ForgottenTopicsData <- [| FetchRequest.ForgottenTopic(Topic = "a", Partitions = [| 1 |]) |]
                let! forgotten = ask desk forget
                Expect.isEmpty (answered forgotten) "it is not fetched any more"
            })

        test "a partition that was served goes behind the others" (fun desk ->
            task {
                let! session = openSession desk

                for partition in 0..2 do
                    do! filled desk partition 2

                let limited epoch =
                    let request = next session epoch []
                    request.MaxBytes <- 1
                    request

                let served (response: FetchResponse) =
                    answered response |> List.filter (snd >> List.isEmpty >> not) |> List.map fst

                let! first = ask desk (limited 1)
                let! second = ask desk (limited 2)
                let! third = ask desk (limited 3)
                Expect.equal (List.collect served [ first; second; third ]) [ 0; 1; 2 ] "each in its turn"
            })

        test "errors of a partition are told again until they are over" (fun desk ->
            task {
                let request = fetch "a" [ wanted 0 5L 1000 ]
                request.SessionEpoch <- 0
                let! opened = ask desk request
                let! again = ask desk (next opened.SessionId 1 [])

                Expect.equal
                    (errors opened @ errors again)
                    [ ErrorCode.OffsetOutOfRange; ErrorCode.OffsetOutOfRange ]
                    "both"
            })

        test "a wrong epoch, an unknown id and a change from names to ids are refused" (fun desk ->
            task {
                let! session = openSession desk
                let! epoch = ask desk (next session 7 [])
                Expect.equal epoch.ErrorCode ErrorCode.InvalidFetchSessionEpoch "epoch"
                let! unknown = ask desk (next (session + 1) 1 [])
                Expect.equal unknown.ErrorCode ErrorCode.FetchSessionIdNotFound "id"
                let! switched = desk.Ask<_, FetchResponse>(next session 1 [], 13)
                Expect.equal switched.ErrorCode ErrorCode.FetchSessionTopicIdError "names to ids"
            })

        test "a final epoch ends a session" (fun desk ->
            task {
                let! session = openSession desk
                let! final = ask desk (next session -1 [])
                Expect.equal final.SessionId 0 "no session"
                let! gone = ask desk (next session 1 [])
                Expect.equal gone.ErrorCode ErrorCode.FetchSessionIdNotFound "gone"
            })

        testCaseTask "are not made when there is no room" (fun () ->
            task {
                let! desk = Desk.Open(settings = BrokerSettings(MaxFetchSessions = 1))
                let! _ = desk.Create("a", 3, [])
                let! _ = openSession desk
                let request = fetch "a" [ wanted 0 0L 1000 ]
                request.SessionEpoch <- 0
                let! second = ask desk request
                Expect.equal second.SessionId 0 "fetches without one"
            })
    ]

let private sessionRoom =
    testList "session memory" [
        testCase "sessions have so many partitions together; old ones make room"
        <| fun () ->
            let time = ManualTime()
            let sessions = FetchSessions(1000, 10L, time)

            let create count =
                match sessions.Create(true, count) with
                | null -> false
                | session ->
                    for partition in 1..count do
                        session.Set(FetchKey("", Guid.Empty, partition)) |> ignore

                    true

            Expect.isFalse (create 11) "more than there may be"
            Expect.isTrue (create 6) "the first"
            Expect.isFalse (create 5) "no room"
            Expect.isTrue (create 4) "just enough"
            time.Advance(TimeSpan.FromMinutes 3.0)
            Expect.isTrue (create 5) "the oldest goes"
            Expect.isFalse (create 10) "one of them is in use"

        testCase "a reply that cannot be written gives back what it borrowed"
        <| fun () ->
            // A client may send a topic name that is not valid UTF-8. Each such byte becomes a character of three
            // bytes, so the name may be too long for a reply.
            let response =
                FetchResponse(Responses = [| FetchResponse.FetchableTopicResponse(Topic = String('\uFFFD', 11_000)) |])

            let mutable given = 0

            let borrowed = {
                new IDisposable with
                    member _.Dispose() = given <- given + 1
            }

            Expect.throws
                (fun () ->
                    Tansu.Broker.Requests.Handler<FetchRequest, FetchResponse>.Write(response, 12s, 1, borrowed)
                    |> ignore)
                "too long"

            Expect.equal given 1 "given back"
    ]

/// Runs a test on a broker with memory for a single reply, which is in use, and with a fetch that waits for it.
let private shortOfMemory (check: Desk -> ManualTime -> Task<FetchResponse> -> Task<unit>) =
    fun () ->
        task {
            let time = ManualTime()

            let! desk =
                Desk.Open(settings = BrokerSettings(FetchMemoryBytes = 1000L), time = time)

            let! _ = desk.Create("a", 1, [])
            do! filled desk 0 1
            Expect.isTrue (desk.Broker.FetchBudget.TryHold 1000L) "all of it"
            Expect.isTrue (desk.Broker.FetchMemory.Reserve.Budget.TryHold 250L) "and the reserve"
            let asked = ask desk (fetch "a" [ wanted 0 0L 1000 ])
            Expect.isTrue desk.Broker.FetchMemory.Reserve.Budget.HasWaiters "it waits"
            do! check desk time asked
        }

/// Asks for the memory of a lagging consumer's response, which its client then never reads.
let private stuck (desk: Desk) (batchBytes: int64) =
    let demand = FetchDemand(batchBytes, Int64.MaxValue, false)
    let none = CancellationToken.None
    desk.Broker.FetchMemory.GrantAsync(demand, patience, ManualTime(), none, none).AsTask()

/// Runs a test on a broker with 256 MiB and no cache, whose partition has some batches of one size.
let private withBacklog name count valueBytes (check: Desk -> Task<unit>) =
    testCaseTask name (fun () ->
        task {
            let options =
                Tansu.Engine.ClusterOptions(AdvertisedHost = "localhost", AdvertisedPort = 9092, CacheBytes = 0L)

            use! desk =
                Desk.Open(settings = BrokerSettings(FetchMemoryBytes = (16L <<< 20)), options = options)

            let! _ = desk.Create("a", 1, [ "max.message.bytes", "8000000" ])
            let now = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds()

            for _ in 1..count do
                let! _ = desk.Produce("a", [ 0, batchAt CompressionCodec.None now 1 valueBytes ])
                ()

            do! check desk
        })

let private memory =
    testList "memory" [
        testCase "two simultaneous fetches get a half of the budget, and a third of the rest"
        <| fun () ->
            let pools = Array.init 2000 (fun _ -> FetchMemory(48L <<< 20).Shared)
            use barrier = new Barrier 2

            let fetchFromEach () =
                for pool in pools do
                    barrier.SignalAndWait()
                    pool.TryGrant(FetchDemand(1L, Int64.MaxValue, false)) |> ignore

            let other = Thread fetchFromEach
            other.Start()
            fetchFromEach ()
            other.Join()
            Expect.equal (pools |> Array.map _.Budget.HeldBytes |> Array.distinct) [| 32L <<< 20 |] "held"

        withBacklog "beside 20 stuck consumers a lagging one gets fewer records at once" 20 20_000 (fun desk ->
            task {
                let others = [ for _ in 1..20 -> stuck desk 20_000L ]
                Expect.all others _.IsCompleted "none waits, so none is disconnected"
                Expect.isLessThan desk.Broker.FetchBudget.HeldBytes (14L <<< 20) "a segment's chunk still fits"
                let! response = ask desk (fetch "a" [ wanted 0 0L 300_000 ])
                Expect.equal (answered response) [ 0, [ 0L .. 2L ] ] "its share"
                others |> List.iter _.Result.Dispose()
                let! alone = ask desk (fetch "a" [ wanted 0 0L 300_000 ])
                Expect.equal (answered alone) [ 0, [ 0L .. 13L ] ] "its limit"
            })

        withBacklog "a live consumer does not wait behind lagging ones that wait" 1 900_000 (fun desk ->
            task {
                let others = [ for _ in 1..20 -> stuck desk 1_000_000L ]
                Expect.isFalse (List.last others).IsCompleted "the budget is exhausted"
                let! response = ask desk (fetch "a" [ wanted 0 0L (1 <<< 20) ])
                Expect.equal (answered response) [ 0, [ 0L ] ] "its record"
            })

        withBacklog "a batch that exceeds the share gets through" 1 5_000_000 (fun desk ->
            task {
                use! _other = stuck desk 20_000L
                let! response = ask desk (fetch "a" [ wanted 0 0L (1 <<< 20) ])
                Expect.equal (answered response) [ 0, [ 0L ] ] "its record"
                Expect.equal desk.Broker.FetchBudget.HeldBytes (8L <<< 20) "only the other's memory is held"
            })

        testCaseTask "a lagging consumer leaves half of the budget to the others" (fun () ->
            task {
                let options = Tansu.CommandLine.BrokerOptions.Defaults
                let plan = MemoryPlan.For(options, 64L <<< 20)

                use! desk =
                    Desk.Open(settings = BrokerSettings.From(options, plan, Array.ofList options.Listeners))

                let! _ = desk.Create("a", 1, [])
                let now = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds()

                for _ in 1..9 do
                    let! _ = desk.Produce("a", [ 0, batchAt CompressionCodec.None now 1 1_000_000 ])
                    ()

                let request = fetch "a" [ wanted 0 0L Int32.MaxValue ]
                request.MaxBytes <- Int32.MaxValue
                let! response = ask desk request
                Expect.equal plan.FetchBytes 7_043_529L "the budget"
                Expect.equal (answered response) [ 0, [ 0L .. 2L ] ] "batches of 1 MB"
            })

        testCaseTask "a fetch waits until replies before it have been sent, and gives back what it took"
        <| shortOfMemory (fun desk _ asked ->
            task {
                desk.Broker.FetchMemory.Reserve.Budget.Release 250L
                let! response = asked.WaitAsync patience
                Expect.equal (answered response) [ 0, [ 0L ] ] "records"
                Expect.equal desk.Broker.FetchMemory.Reserve.Budget.HeldBytes 0L "given back"
            })

        testCaseTask "it does not wait for ever"
        <| shortOfMemory (fun desk time asked ->
            task {
                time.Advance(TimeSpan.FromSeconds 5.0)
                let! response = asked.WaitAsync patience

                Expect.equal
                    (answered response, errors response)
                    ([ 0, [] ], [ ErrorCode.None ])
                    "no records, no error"

                Expect.equal desk.Broker.FetchMemory.Reserve.Budget.HeldBytes 250L "it holds nothing"
            })

        testCaseTask "a broker that stops answers it"
        <| shortOfMemory (fun desk _ asked ->
            task {
                desk.Stop()
                let! response = asked.WaitAsync patience

                Expect.equal
                    (answered response, errors response)
                    ([ 0, [] ], [ ErrorCode.None ])
                    "no records, no error"
            })
    ]

let tests = testList "fetch" [ limits; polls; sessions; sessionRoom; memory ]
