/// The estimates of a state's memory, compared with the heap, and the work for very many topics and chunks.
module Tansu.PropertyTests.Domain.Sizes

open System
open System.Collections.Generic
open System.Reflection
open System.Runtime.CompilerServices
open Expecto
open Tansu.Domain
open Tansu.PropertyTests
open Tansu.PropertyTests.Domain.Given

/// The bytes of all objects that a value reaches. The size of an object is what the runtime allocates for a copy.
let private heapBytes (root: obj) =
    let seen = HashSet<obj> HashIdentity.Reference

    let own =
        BindingFlags.Instance
        ||| BindingFlags.Public
        ||| BindingFlags.NonPublic
        ||| BindingFlags.DeclaredOnly

    let rec fieldsOf (kind: Type) =
        if isNull kind then
            [||]
        else
            Array.append (kind.GetFields own) (fieldsOf kind.BaseType)

    let sizeOf (value: obj) =
        let copy () =
            match value with
            | :? string as text -> GC.KeepAlive(String('x', text.Length))
            | :? Array as elements -> GC.KeepAlive(elements.Clone())
            | _ -> GC.KeepAlive(RuntimeHelpers.GetUninitializedObject(value.GetType()))

        min (Check.allocatedBy copy) (Check.allocatedBy copy)

    let rec reached (value: obj) =
        match value with
        | null -> 0L
        | _ when value.GetType().IsPrimitive -> 0L
        | :? ValueType -> inFields value
        | _ when not (seen.Add value) -> 0L
        | :? Array as elements -> sizeOf value + (elements |> Seq.cast<obj> |> Seq.sumBy reached)
        | _ -> sizeOf value + inFields value

    and inFields value =
        fieldsOf (value.GetType())
        |> Array.sumBy (fun field -> reached (field.GetValue value))

    reached root

let private expectNear (size: StateSize) (state: obj) =
    let ratio = float (size.IndexBytes + size.LastingBytes) / float (heapBytes state)
    Expect.isTrue (ratio > 0.85 && ratio < 1.35) $"the estimate is {ratio:F2} times the heap"

let private append key (offset: int) producerId dataObject =
    ShardEvent.BatchAppended {
        Partition = key
        BaseOffset = offset
        LastOffsetDelta = 0
        DataObject = dataObject
        Position = 0
        Length = 70
        MaxTimestampMs = 1L
        ProducerId = producerId
        ProducerEpoch = 0s
        BaseSequence = offset
        Transaction = 0L
    }

let private chunks partitions each producerId = [
    for offset in 0 .. each - 1 do
        for number in 1..partitions -> append (partition number) offset producerId null
]

let private commit groupId keys metadataLength =
    let offset key : OffsetToCommit = {
        Partition = key
        Offset = 1L
        LeaderEpoch = 0
        Metadata = String('m', metadataLength)
    }

    GroupChanged(groupId, OffsetsCommitted("", 0L, Array.map offset keys))

let private shards: (string * (unit -> ShardEvent list)) list = [
    "partitions", (fun () -> chunks 1000 1 Absent.ProducerId)
    "short lists of chunks", (fun () -> chunks 300 6 Absent.ProducerId)
    "long lists of chunks", (fun () -> chunks 10 300 Absent.ProducerId)
    "idempotent producers", (fun () -> chunks 300 5 7L)
    "data objects",
    (fun () -> [
        for n in 0..499 -> append (partition 0) n -1L $"data/shard-0/{n:D13}-{Guid.Empty:N}-{n}"
    ])
    "groups", (fun () -> [ for n in 1..300 -> commit $"group-{n}" [| partition 0 |] 0 ])
    "committed offsets", (fun () -> [ commit "group" (Array.init 1000 partition) 0 ])
    "metadata of offsets", (fun () -> [ commit "group" (Array.init 100 partition) 4000 ])
    "the topology and the members of a streams group",
    (fun () ->
        let partOf (number: int) : Subtopology =
            let changelog: InternalTopic = {
                Name = $"application-store-{number}-changelog"
                PartitionCount = 0
                ReplicationFactor = 0s
                Configs = Map [ $"setting-{number}", $"value-{number}" ]
            }

            {
                Id = string number
                Sources = [| $"topic-{number}" |]
                Repartitions = [||]
                Sinks = [||]
                Changelogs = [| changelog |]
                Copartitions = [||]
            }

        let memberOf (number: int) : StreamsMember =
            let tasks () =
                set [ for index in 1..10 -> ({ Subtopology = "1"; Number = index }: StreamsTask) ]

            {
                StreamsState.newcomer with
                    Profile = { StreamsState.newcomer.Profile with ProcessId = $"process-{number}" }
                    Standby = tasks ()
                    TargetStandby = tasks ()
            }

        [
            StreamsEvent.TopologySet { Epoch = 0; Subtopologies = Array.init 200 partOf }
            StreamsEvent.MembersChanged(Map [ for number in 1..100 -> $"member-{number}", memberOf number ])
        ]
        |> List.map (fun event -> GroupChanged("group", StreamsChanged event)))
    "members of a consumer group",
    (fun () -> [
        for number in 1..200 do
            let id = $"member-of-the-group-{number}"

            let held =
                Array.init 10 (fun index -> ConsumerState.held 1 (partition (10 * number + index)))

            GroupChanged(
                "group",
                MemberAdmitted(GroupMember.create id null $"client-{number}" $"/10.0.0.{number}" 1 1)
            )

            GroupChanged(
                "group",
                ConsumersChanged(
                    ConsumerEvent.Subscribed(
                        id,
                        null,
                        { ConsumerState.newcomer.Subscription with Names = [| $"topic-{number % 2}" |] }
                    )
                )
            )

            GroupChanged(
                "group",
                ConsumersChanged(
                    ConsumerEvent.Progressed(id, { ConsumerState.newcomer.Progress with Assigned = held })
                )
            )

            GroupChanged(
                "group",
                ConsumersChanged(
                    ConsumerEvent.TargetsAssigned(
                        1,
                        [| struct (id, Array.map (fun (one: HeldPartition) -> one.Key) held) |],
                        [||]
                    )
                )
            )
    ])
]

let private allocatedToRemove topics =
    let keys =
        Array.init topics (fun number -> { TopicId = topicId number; Partition = 0 })

    let state =
        shard (
            commit "group" keys 0 :: [ for key in keys -> append key 0 -1L null ]
            @ [ for key in keys -> commit $"{key.TopicId.Value}" [| key |] 0 ]
        )

    Check.allocatedBy (fun () ->
        let _, after = act 1L state (RemoveTopics(keys |> Array.map _.TopicId))
        Expect.equal (after.Partitions.Count, after.Groups["group"].Offsets.Count) (0, 0) "partitions and offsets")

let tests =
    testList "sizes" [
        for name, events in shards do
            testCase $"the estimate for {name} is near the memory that they take"
            <| fun () ->
                let state = shard (events ())
                expectNear (ShardSize.whole state) state

        testCase "the estimate for topics is near the memory that they take"
        <| fun () ->
            let state =
                catalog [
                    for number in 1..500 ->
                        TopicCreated {
                            Id = topicId number
                            Name = $"shop.orders_{number}"
                            PartitionCount = 1
                            FirstShard = 0
                            ReplicationFactor = 1
                            Configs = Map.empty
                            CreatedAtMs = 0L
                            Spreads = [||]
                            AssignedReplicas = Map.empty
                        }
                ]

            expectNear (StateSize.Lasting(CatalogSize.whole state)) state

        testCase "a producer that a partition knows is refused later than a new one"
        <| fun () ->
            let precedenceIn state =
                ShardSize.precedence state (AppendBatches [| idempotent 0s 1 1 |])

            Expect.equal (precedenceIn (appended [ idempotent 0s 0 1 ])) Precedence.RunningWork "known"
            Expect.equal (precedenceIn (appended [ batch (partition 0) 1 ])) Precedence.NewClients "new"

        testCase "ten times as many topics with records and offsets take about ten times the work to remove"
        <| fun () -> Expect.isLessThan (allocatedToRemove 2000) (20L * allocatedToRemove 200) "allocated bytes"

        testCase "a plan for tiny chunks in very many partitions has small jobs that still merge, the oldest first"
        <| fun () ->
            let jobs =
                CompactionPlan.freshJobs CompactionLimits.Default 1048576L (shard (chunks 10_240 10 -1L))

            Expect.all
                jobs
                (fun job -> Array.sumBy (fun (range: ChunkRange) -> range.Count) job <= 4096)
                "chunks of a job"

            let ranges =
                Array.concat jobs |> Array.countBy (fun range -> range.First, range.Count)

            Expect.equal ranges [| (0, 8), 10_240 |] "eight chunks of each partition"
    ]
