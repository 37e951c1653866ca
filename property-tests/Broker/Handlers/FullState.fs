/// A broker with little memory for its state: compaction goes first, producers wait, and new things are refused.
module Tansu.PropertyTests.Handlers.FullState

open System
open System.Collections.Concurrent
open System.Threading.Tasks
open Expecto
open Tansu.Engine
open Tansu.Adapters.Stores
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.Domain
open Tansu.PropertyTests
open Tansu.PropertyTests.Handlers.Desk

let private capacity = 1024L * 1024L

/// Keeps all clients in memory, even if the machine stalls between two requests.
type private NeverIdle() =
    inherit Tuning()
    override _.Archive limits = { limits with IdleMs = 3_600_000L }

let private openOn (space: MemorySpace) port stateBytes (notices: ConcurrentQueue<string>) =
    Desk.Open(
        store = new MemoryStore(space, StoreOptions.Default),
        options =
            ClusterOptions(
                AdvertisedHost = "localhost",
                AdvertisedPort = port,
                StateBytes = stateBytes,
                Tuning = NeverIdle(),
                OnNotice = Action<string> notices.Enqueue
            )
    )

let private smallTest name (body: Desk -> ConcurrentQueue<string> -> Task<unit>) =
    testCaseTask name (fun () ->
        task {
            let notices = ConcurrentQueue()
            use! desk = openOn (MemorySpace()) 9092 capacity notices
            do! body desk notices
        })

/// Writes a record to each partition of the topic "t", again and again, and reads those of one partition back.
let private flood (desk: Desk) partitions rounds =
    task {
        let batches = [ for partition in 0 .. partitions - 1 -> partition, batch 1 ]

        for round in 0L .. rounds - 1L do
            let! answers = desk.Produce("t", batches)

            let outcomes =
                answers |> List.map (fun answer -> answer.ErrorCode, answer.BaseOffset)

            Expect.equal (List.distinct outcomes) [ ErrorCode.None, round ] "every batch is taken"
            let size = desk.Broker.Cluster.StateBudget.Size
            Expect.isLessThanOrEqual (size.IndexBytes + size.LastingBytes) capacity "the state"

        let! read =
            desk.Ask<_, FetchResponse>(fetch "t" [ wanted (partitions - 1) 0L 1_000_000 ], 12)

        Expect.equal (baseOffsets read.Responses[0].Partitions[0]) [ 0L .. rounds - 1L ] "the records"
    }

let private commit (desk: Desk) (groupId: string) partition =
    task {
        let offset =
            OffsetCommitRequest.OffsetCommitRequestPartition(
                PartitionIndex = partition,
                CommittedMetadata = String('m', 4000)
            )

        let topic =
            OffsetCommitRequest.OffsetCommitRequestTopic(Name = "t", Partitions = [| offset |])

        let! response =
            desk.Ask<_, OffsetCommitResponse>(OffsetCommitRequest(GroupId = groupId, Topics = [| topic |]), 8)

        return response.Topics[0].Partitions[0].ErrorCode
    }

let private idempotent sequence =
    let builder =
        RecordBatchBuilder(ProducerId = 7L, ProducerEpoch = 0s, BaseSequence = sequence)

    builder.Append(DateTimeOffset.UtcNow.ToUnixTimeMilliseconds(), Nullable(), Nullable())
    builder.Build()

let private expectNotice (notices: ConcurrentQueue<string>) (text: string) =
    Expect.hasLength
        (notices
         |> Seq.filter (fun line -> line.Contains text && line.Contains "--memory-limit"))
        1
        text

let tests =
    testList "a full state" [
        smallTest "small batches for more partitions than usual merging allows are all taken" (fun desk _ ->
            task {
                let! _ = desk.Create("t", 1500, [])
                do! flood desk 1500 30L
            })
        |> Tier.ci

        testCaseTask "a broker shortens its index itself if the shard's leader has more memory" (fun () ->
            task {
                let space = MemorySpace()
                use! large = openOn space 9092 Int64.MaxValue (ConcurrentQueue())
                let! _ = large.Create("t", 500, [])
                use! small = openOn space 9093 capacity (ConcurrentQueue())
                do! flood small 500 60L
                do! large.Broker.Cluster.CatchUpAsync patience

                Expect.isGreaterThan
                    large.Broker.Cluster.StateBudget.Size.LastingBytes
                    150_000L
                    "it counts others' entries"
            })

        smallTest "no snapshot is made while the index is larger than its room" (fun desk _ ->
            task {
                let replica = desk.Broker.Cluster.Shards[0].Replica
                let budget = desk.Broker.Cluster.StateBudget

                // The second snapshot lets the log be trimmed.
                let trimsAfterSnapshots () =
                    task {
                        for _ in 1..3 do
                            replica.WantSnapshot()

                            let! _ =
                                replica.SubmitAsync(ClaimCompaction(1L, 0L), Tansu.Log.Payload.None, patience)

                            do! replica.LastSave

                        return replica.TrimBelow > 1L
                    }

                budget.Add { IndexBytes = 2L * capacity; LastingBytes = 0L }
                let! overdrawn = trimsAfterSnapshots ()
                budget.Add { IndexBytes = -2L * capacity; LastingBytes = 0L }
                let! afterwards = trimsAfterSnapshots ()
                Expect.equal (overdrawn, afterwards) (false, true) "snapshots"
            })

        testCaseTask "wide requests wait for room in the index, narrow ones go on, and the log says why" (fun () ->
            task {
                let notices = ConcurrentQueue()
                use! desk = openOn (MemorySpace()) 9092 capacity notices
                let! _ = desk.Create("t", 100, [])
                let budget = desk.Broker.Cluster.StateBudget
                let index = { IndexBytes = capacity * 6L / 10L; LastingBytes = 0L }
                budget.Add index
                let wide = desk.Produce("t", [ for partition in 0..99 -> partition, batch 1 ])
                let! narrow = desk.Connect().Produce("t", [ 0, batch 1 ])
                Expect.equal narrow.Head.BaseOffset 0L "the narrow request overtakes"
                budget.Add(StateSize.Zero - index)
                let! wide = wide
                Expect.equal (wide.Head.BaseOffset, budget.WaitCount) (1L, 1L) "the wide request has waited"
                expectNotice notices "Producers are throttled until compaction"
            })

        smallTest "new groups and topics are refused first, and are taken again when there is room" (fun desk notices ->
            task {
                let! _ = desk.Create("t", 2, [])
                let errors = ResizeArray()

                for number in 1..100 do
                    let! error = commit desk $"g{number}" 0
                    errors.Add error

                Expect.sequenceEqual
                    (Seq.distinct errors)
                    [ ErrorCode.None; ErrorCode.CoordinatorNotAvailable ]
                    "new groups"

                expectNotice notices "A request was rejected"

                let topic =
                    CreateTopicsRequest.CreatableTopic(Name = "u", NumPartitions = 5000, ReplicationFactor = -1s)

                let! created =
                    desk.Ask<_, CreateTopicsResponse>(CreateTopicsRequest(Topics = [| topic |]), 7)

                Expect.equal created.Topics[0].ErrorCode ErrorCode.PolicyViolation "a topic that exceeds the reserve"
                Expect.stringContains created.Topics[0].ErrorMessage "--memory-limit" "the remedy"
                let! running = commit desk "g1" 1
                let! produced = desk.Produce("t", [ 0, idempotent 0 ])
                Expect.equal (running, produced.Head.ErrorCode) (ErrorCode.None, ErrorCode.None) "running work"

                let! _ =
                    desk.Ask<_, DeleteGroupsResponse>(DeleteGroupsRequest(GroupsNames = [| "g1"; "g2" |]), 2)

                let! again = commit desk "g100" 0
                Expect.equal again ErrorCode.None "a new group"
            })

        smallTest "each loop leaves a part of the reserve for other names and kinds" (fun desk _ ->
            task {
                let budget = desk.Broker.Cluster.StateBudget
                let! _ = desk.Create("t", 1, [])

                let create (name: string) =
                    task {
                        let topic =
                            CreateTopicsRequest.CreatableTopic(
                                Name = name,
                                NumPartitions = 100,
                                ReplicationFactor = -1s
                            )

                        let! created =
                            desk.Ask<_, CreateTopicsResponse>(CreateTopicsRequest(Topics = [| topic |]), 7)

                        return created.Topics[0].ErrorCode
                    }

                // Takes a census after each topic, so that only the limits reject a topic.
                let fill (prefix: string) =
                    task {
                        let mutable number = 0
                        let mutable isAccepted = true

                        while isAccepted do
                            number <- number + 1
                            let! error = create $"{prefix}{number}"
                            isAccepted <- error = ErrorCode.None
                            let lasting = budget.Size.LastingBytes

                            budget.SetCensus(
                                StateHolders.census
                                    budget.LargeHolderBytes
                                    desk.Broker.Cluster.Catalog
                                    []
                                    Schemas.Registry.initial,
                                lasting
                            )

                        return float budget.Size.LastingBytes / float capacity
                    }

                let expectNear (share: float) (found: float) (what: string) =
                    Expect.isTrue (abs (found - share) < 0.015) $"{what}: {found}"

                let! first = fill "ads.job-"
                expectNear (5.0 / 8.0) first "the usual limit"
                let! second = fill "bi.job-"
                expectNear (23.0 / 32.0) second "a second loop gets half of the reserve"
                let! group = commit desk "ads.job-1" 0
                let! produced = desk.Produce("t", [ 0, idempotent 0 ])
                Expect.equal (group, produced.Head.ErrorCode) (ErrorCode.None, ErrorCode.None) "other kinds"
                let! third = fill "crm.job-"
                expectNear (49.0 / 64.0) third "a third gets half of the rest"
            })

        testCase "a fast loop leaves room for other teams before the next census" (fun () ->
            let budget = Tansu.Log.StateBudget(capacity, TimeProvider.System, null)
            budget.Add(StateSize.Lasting(capacity / 8L * 5L))
            let census = StateHolders.census 1L Catalog.initial [] Schemas.Registry.initial
            budget.SetCensus(census, budget.Size.LastingBytes)

            let tryAdd (groupId: string) bytes =
                let growth = StateSize.Lasting bytes

                let isAccepted =
                    isNull (budget.Judge(Precedence.NewWork, [| StatePart.Group groupId |], growth, StateSize.Zero))

                budget.Add(if isAccepted then growth else StateSize.Zero)
                isAccepted

            let accepted =
                [ 1..1000 ] |> List.filter (fun number -> tryAdd $"ads.run-{number}" 1000L)

            Expect.isTrue (abs (accepted.Length - 98) <= 1) $"half of the reserve: {accepted.Length} kB"
            Expect.isTrue (tryAdd "shop.app" 20_000L) "another team")

        smallTest "an operator can change settings when clients have taken all that they may" (fun desk _ ->
            task {
                let! _ = desk.Create("t", 1, [])
                let! _ = desk.Produce("t", [ 0, batch 1 ])
                desk.Broker.Cluster.StateBudget.Add(StateSize.Lasting(capacity / 8L * 7L))
                let! known = desk.Produce("t", [ 0, batch 1 ])
                let! unknown = desk.Produce("t", [ 0, idempotent 0 ])

                Expect.equal
                    (known.Head.ErrorCode, unknown.Head.ErrorCode)
                    (ErrorCode.None, ErrorCode.KafkaStorageError)
                    "producers"

                let change: TopicConfigChanges = {
                    Topic = "t"
                    ReplacesAll = false
                    Changes = [| SetConfig("retention.ms", "1") |]
                }

                let! _ =
                    desk.Broker.Cluster.SubmitAsync(AlterTopicConfigs([| change |], false), patience)

                Expect.equal desk.Broker.Cluster.Catalog.TopicsByName["t"].Configs.Count 1 "the setting"
            })

        smallTest "a refused batch is not stored, and its producer's next batch does not take its place" (fun desk _ ->
            task {
                let! _ = desk.Create("t", 3000, [])

                let! answers =
                    desk.Produce("t", [ for partition in 0..2999 -> partition, idempotent 0 ])

                Expect.equal (List.last answers).ErrorCode ErrorCode.KafkaStorageError "clients try this error again"

                for answer in answers do
                    let stored = desk.Partition("t", answer.Index).HighWatermark
                    Expect.equal stored (if answer.ErrorCode = ErrorCode.None then 1L else 0L) "the reply is true"

                let! next = Task.WhenAny [| desk.Produce("t", [ 2999, idempotent 1 ]) |]
                Expect.isTrue next.IsFaulted "the connection is closed"
                let! retried = desk.Connect().Produce("t", [ 2999, idempotent 0 ])
                Expect.equal (retried.Head.ErrorCode, retried.Head.BaseOffset) (ErrorCode.None, 0L) "a smaller retry"
            })
    ]
