/// Groups of many members on many topics, at a broker with the limits of 256 MiB.
module Tansu.PropertyTests.Handlers.LargeGroups

open System
open System.Collections.Concurrent
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.Broker.Network
open Tansu.Broker.Requests
open Tansu.Broker.Settings
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.Domain
open Tansu.Engine
open Tansu.Host.Network
open Tansu.Log
open Tansu.PropertyTests
open Tansu.PropertyTests.Domain
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Handlers.GroupRequests

let private mebibyte = 1024L * 1024L

/// Makes new strings at each call, as reading a request does.
let private namesOf (count: int) =
    Array.init count (fun number -> $"cdc.shop-eu-west.public.table_{number:D5}")

let private sizeOf (group: Group) =
    ShardSize.ofRow (ArchiveRow.OfGroup("g", group))

let private throughSnapshot (group: Group) =
    GroupStateCodec.FromStored(GroupStateCodec.ToStored("g", group))

let private distinctObjects (values: 'Value seq) =
    Collections.Generic.HashSet<'Value>(values, HashIdentity.Reference).Count

let private after (events: GroupEvent seq) =
    events
    |> Seq.fold (fun group event -> Group.evolve group event { EntryNumber = 1L; TimeMs = 1L }) Group.initial

let private subscribed (number: int) (matched: string[]) =
    let wishes = { ConsumerState.newcomer.Subscription with Regex = "cdc.*"; Matched = matched }
    ConsumersChanged(ConsumerEvent.Subscribed($"member-{number}", null, wishes))

/// Draws large subscriptions that are equal, or differ in a byte anywhere, or in their length.
let private drawMetadata (random: Random) =
    let common =
        Array.init (GroupMember.SharedMetadataBytes + random.Next 2000) (fun _ -> byte (random.Next 256))

    let places = Array.init 3 (fun _ -> random.Next common.Length)

    fun () ->
        let place = Array.randomChoiceWith random places

        match random.Next 4 with
        | 0 -> Array.copy common
        | 1 -> common[..place]
        | _ -> Array.updateAt place (common[place] + 1uy) common

let private state = [
    Check.propertyTimes 30 "members keep their own metadata, and share equal large metadata, also after a snapshot"
    <| fun (FsCheck.DoNotSize(seed: int)) ->
        let next = drawMetadata (Random seed)

        let sent =
            List.init 8 (fun _ -> [| for name in [ "range"; "sticky" ] -> { Name = name; Metadata = next () } |])

        let join world (index, protocols) =
            GroupGiven.ask (Join { GroupGiven.newcomer $"m{index}" with Protocols = protocols }) world

        let group =
            GroupGiven.groupOf (List.fold join GroupGiven.nothing (List.indexed sent))

        for one in [ group; throughSnapshot group ] do
            let kept = [ for joined in one.Members.Values -> joined.Protocols ]
            Expect.isTrue (kept = sent) "as sent"

            let large =
                [ for protocols in kept -> protocols[1].Metadata ]
                |> List.filter (fun bytes -> bytes.Length >= GroupMember.SharedMetadataBytes)

            Expect.equal (distinctObjects large) (List.distinct large).Length "arrays"

    testCase "members with different matches share the strings of the names, also after a snapshot"
    <| fun () ->
        let group =
            after [
                for number in 1..20 do
                    subscribed number (namesOf (100 + number))
                    ConsumersChanged(ConsumerEvent.TopicsFound(Array.map ConsumerState.missing (namesOf 100)))
            ]

        for one in [ group; throughSnapshot group ] do
            let consumers = ConsumerState.ofGroup one
            let names = Seq.collect ConsumerState.topicsOf consumers.Members.Values
            Expect.equal (distinctObjects (Seq.append consumers.Topics.Keys names)) 120 "strings"

    testCase "a snapshot with over a million names can be read, and is at most twice the size of its state"
    <| fun () ->
        let names = namesOf 1500
        let group = after [ for number in 1..670 -> subscribed number names ]
        let stored = GroupStateCodec.ToStored("g", group)
        Expect.isLessThan (sizeOf group) (30L * mebibyte) "the size leaves room for new topics"
        Expect.isLessThan (int64 stored.KindState.Length) (2L * sizeOf group) "the snapshot"
        let read = ConsumerState.ofGroup (GroupStateCodec.FromStored stored)
        Expect.equal (read.Members.Count, read.Members["member-670"].Subscription.Matched) (670, names) "read"

    testCase "classic members share equal metadata until its last user leaves, also after a snapshot"
    <| fun () ->
        let offering (last: byte) (join: GroupJoin) = {
            join with
                Protocols = [|
                    { Name = "range"; Metadata = Array.append (Array.zeroCreate 9999) [| last |] }
                |]
        }

        let join (world: GroupGiven.World) (id, last) =
            GroupGiven.ask (Join(offering last (GroupGiven.newcomer id))) world

        let world =
            List.fold join GroupGiven.nothing [ "a", 1uy; "b", 1uy; "c", 2uy; "d", 1uy ]

        let left =
            GroupGiven.ask (Leave [| for id in [ "a"; "c" ] -> { MemberId = id; InstanceId = null } |]) world

        for group, arrays, kilobytes in [ GroupGiven.groupOf world, 2, 30L; GroupGiven.groupOf left, 1, 15L ] do
            for one in [ group; throughSnapshot group ] do
                Expect.equal (distinctObjects (one.Members.Values |> Seq.map _.Protocols[0].Metadata)) arrays "arrays"
                Expect.equal (sizeOf one / 5000L * 5L) kilobytes "a repetition counts half"

    testCase "a member that joins again with no more metadata is rejected later than a new one"
    <| fun () ->
        let world = GroupGiven.ask (Join(GroupGiven.instance "i" "a")) GroupGiven.nothing

        let precedenceOf join =
            ShardSize.precedence world.Shard (AskGroup("g", Join join))

        Expect.equal (precedenceOf (GroupGiven.known "a")) Precedence.RunningWork "the same metadata"
        Expect.equal (precedenceOf (GroupGiven.instance "i" "b")) Precedence.RunningWork "a restarted static member"
        let larger = GroupGiven.offering [ "range"; "sticky" ] (GroupGiven.known "a")
        Expect.equal (precedenceOf larger) Precedence.NewClients "more metadata"
        Expect.equal (precedenceOf (GroupGiven.newcomer "b")) Precedence.NewClients "a new member"

    testCase "a running member's heartbeat takes only changed topics to the log's writer"
    <| fun () ->
        let submitted (count: int) =
            let beat = { ConsumerGiven.owning "a" 2 [ 0; 1 ] with Topics = [| ConsumerGiven.found "t" 1 count |] }

            match ConsumerRules.judge GroupSettings.Default 0L beat (GroupGiven.groupOf ConsumerGiven.revoking) with
            | GroupHeartbeat.Submits(AskConsumers(ConsumerCommand.Heartbeat sent)) -> sent.Topics.Length
            | _ -> failtest "the heartbeat releases partitions"

        Expect.equal (submitted 4, submitted 5) (0, 1) "topics"
]

/// A broker on a store whose appends take 5 ms, so that commands queue up. It must get all its memory back.
let private smallTest name (stateBytes: int64) (body: Desk -> IStore -> ConcurrentQueue<string> -> Task<unit>) =
    testCaseTask name (fun () ->
        task {
            let notices = ConcurrentQueue<string>()
            let way = GroupRig.Way(BeforeAppend = fun () -> Task.Delay 5)
            let store = way.Store(new MemoryStore(MemorySpace(), StoreOptions.Default))

            let options =
                ClusterOptions(
                    AdvertisedHost = "localhost",
                    AdvertisedPort = 9092,
                    StateBytes = stateBytes,
                    MaxBatchesPerEntry = 256,
                    GroupInitialRebalanceDelay = TimeSpan.FromMinutes 10.0,
                    OnNotice = Action<string> notices.Enqueue
                )

            use! desk =
                Desk.Open(BrokerSettings(MessageMemoryBytes = 32L * mebibyte), store = store, options = options)

            do! body desk store notices
            Expect.equal desk.Broker.Messages.HeldBytes 0L "all memory is given back"
        })

let private createAll (desk: Desk) (names: string[]) =
    task {
        let topicOf name =
            CreateTopicsRequest.CreatableTopic(Name = name, NumPartitions = 1, ReplicationFactor = 1s)

        let! created =
            desk.Ask<_, CreateTopicsResponse>(CreateTopicsRequest(Topics = Array.map topicOf names), 7)

        Expect.all created.Topics (fun topic -> topic.ErrorCode = ErrorCode.None) "created"
    }

let private groupAt (desk: Desk) =
    desk.Broker.Cluster.Shards[0].Groups.Find "g"
    |> Option.ofObj
    |> Option.defaultValue Group.initial

let private joinConsumer (change: ConsumerGroupHeartbeatRequest -> unit) (desk: Desk) (memberId: string) =
    task {
        let request = consumerJoin memberId
        change request
        let! response = desk.Ask<_, ConsumerGroupHeartbeatResponse>(request, 1)
        return response.ErrorCode
    }

let private joinSharer (names: string[]) (desk: Desk) (memberId: string) =
    task {
        let request =
            ShareGroupHeartbeatRequest(GroupId = "g", MemberId = memberId, SubscribedTopicNames = names)

        let! response = desk.Ask<_, ShareGroupHeartbeatResponse>(request, 1)
        return response.ErrorCode
    }

/// A fifth of the topics and members that a 256 MiB broker has to serve, and a 25th of its memory for the state.
let private crowd (kind: string) (members: int) (join: Desk -> string -> Task<ErrorCode>) =
    smallTest $"{members} members {kind} leave room for topics" (48L * mebibyte / 25L) (fun desk store notices ->
        task {
            do! createAll desk (namesOf 300)

            let! errors =
                Task.WhenAll [ for number in 1..members -> join (desk.Connect()) $"member-{number}" ]

            Expect.allEqual errors ErrorCode.None "all have joined"
            do! createAll desk [| "other" |]
            let group = groupAt desk
            Expect.equal (sizeOf (throughSnapshot group)) (sizeOf group) "the size after a snapshot"
            let! log = store.OpenLogAsync("shard-0", CancellationToken.None)
            let! heads = log.ReadHeadsAsync(0L, 1000, CancellationToken.None)
            Expect.isLessThan (heads |> Seq.map _.Head.Length |> Seq.max) 400_000 "the largest entry"

            if group.Kind.IsShare then
                Expect.exists notices _.StartsWith("Group g is rebalancing with ") "the log names the group"
        })

let private largeJoin (memberId: string) =
    let request = joinRequest "g" memberId
    request.RebalanceTimeoutMs <- 600_000
    request.Protocols[0].Metadata <- ReadOnlyMemory(Array.zeroCreate 100_000)
    request

let private waitingJoins =
    smallTest "joins that wait for their rebalance hold no request memory" (48L * mebibyte) (fun desk _ _ ->
        task {
            let requests = RequestBudget(NetworkOptions(MaxLargeRequestBytes = 8L * mebibyte))
            let! _ = desk.Create("orders", 1, [])

            let joins = [
                for _ in 1..120 -> desk.Connect(Requests = requests).Ask<_, JoinGroupResponse>(largeJoin "", 3)
            ]

            do! Waiting.eventually "all members wait" (fun () -> (groupAt desk).Members.Count = 120)
            do! Waiting.eventually "the memory is free" (fun () -> requests.Large.HeldBytes = 0L)
            Expect.equal desk.Broker.Messages.HeldBytes 0L "the memory of their objects"
            let large = batchAt CompressionCodec.None 1L 1 200_000
            let! produced = desk.Connect(Requests = requests).Produce("orders", [ 0, large ])
            Expect.equal produced.Head.ErrorCode ErrorCode.None "a large batch"
            Expect.all joins (fun join -> not join.IsCompleted) "the members still wait"
            desk.Stop()
            do! Task.WhenAll joins :> Task
        })

let private waitingSync =
    deskTest "a SyncGroup that waits for the leader holds no request memory" (fun desk ->
        task {
            let! leader = desk.Ask<_, JoinGroupResponse>(largeJoin "", 3)
            let joining = desk.Connect().Ask<_, JoinGroupResponse>(largeJoin "", 3)
            do! Waiting.eventually "the second member waits" (fun () -> (groupAt desk).Members.Count = 2)
            let! all = desk.Ask<_, JoinGroupResponse>(largeJoin leader.MemberId, 3)
            Expect.equal [ for one in all.Members -> one.Metadata.Length ] [ 100_000; 100_000 ] "the leader's response"
            let! follower = joining

            let syncOf memberId assignment =
                syncRequest "g" memberId all.GenerationId [ follower.MemberId, assignment ]

            let other = desk.Connect()

            let syncing =
                other.Ask<_, SyncGroupResponse>(syncOf follower.MemberId (String('x', 100_000)), 3)

            do!
                Waiting.eventually "the memory is free" (fun () ->
                    other.Requests.Large.HeldBytes + desk.Broker.Messages.HeldBytes = 0L)

            Expect.isFalse syncing.IsCompleted "the follower waits"
            let! _ = desk.Ask<_, SyncGroupResponse>(syncOf leader.MemberId "assigned", 3)
            let! synced = syncing
            Expect.equal (text synced.Assignment) "assigned" "the leader's assignment"
        })

let private overtaking =
    smallTest "a smaller join overtakes large ones that wait for memory" (48L * mebibyte) (fun desk _ _ ->
        task {
            let budget = desk.Broker.Messages.For(ApiKeys.JoinGroup, 0L)

            let! held =
                HeldMemory.TakeAsync(budget, budget.LimitBytes - 50_000L, CancellationToken.None)

            let large = desk.Connect().Ask<_, JoinGroupResponse>(largeJoin "", 4)
            let request = joinRequest "other" ""
            request.Protocols[0].Metadata <- ReadOnlyMemory(Array.zeroCreate 20_000)
            let! smaller = desk.Ask<_, JoinGroupResponse>(request, 4).WaitAsync patience
            Expect.equal (smaller.ErrorCode, large.IsCompleted) (ErrorCode.MemberIdRequired, false) "the order"
            held.Dispose()
            do! large :> Task
        })

let private turns =
    testCaseTask "large heartbeats are submitted a few at a time, and time out while they wait" (fun () ->
        task {
            let gate = Tansu.Engine.Groups.LargeHeartbeats TimeProvider.System
            let committed = TaskCompletionSource<GroupReply>()
            let submitted = ConcurrentQueue<int>()

            let ask (groupId: string) (topics: int) (timeout: TimeSpan) =
                let beat = { ConsumerGiven.entering "a" with Names = Some(namesOf topics) }

                gate.AskAsync(
                    AskGroup(groupId, AskConsumers(ConsumerCommand.Heartbeat beat)),
                    timeout,
                    fun () ->
                        submitted.Enqueue topics
                        committed.Task
                )

            let all = [
                for topics in [ 25_000; 25_000; 25_000; 1 ] do
                    ask "g" topics patience
                ask "other" 24_000 patience
            ]

            do! Waiting.eventually "the others have passed" (fun () -> submitted.Count = 4)
            Expect.equal (List.ofSeq submitted) [ 25_000; 25_000; 1; 24_000 ] "the group's third large one waits"
            let late = ask "g" 25_000 (TimeSpan.FromMilliseconds 1.0)
            let! _ = Task.WhenAny [ late :> Task ]
            Expect.isTrue (late.Exception.InnerException :? TimeoutException) "timed out"
            committed.SetResult GroupDone
            do! Task.WhenAll all :> Task
            Expect.equal submitted.Count 5 "all but the late one"
        })

let tests =
    testList "large groups" [
        yield! state
        crowd
            "with a pattern"
            50
            (joinConsumer (fun request ->
                request.SubscribedTopicNames <- null
                request.SubscribedTopicRegex <- @"cdc\..*"))
        crowd "that list their topics" 50 (joinConsumer (fun request -> request.SubscribedTopicNames <- namesOf 300))
        crowd "of a share group" 40 (joinSharer (namesOf 300))
        waitingJoins
        waitingSync
        overtaking
        turns
    ]
