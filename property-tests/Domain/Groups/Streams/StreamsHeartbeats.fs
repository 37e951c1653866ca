/// Heartbeats, warm-ups and commits of streams groups (KIP-1071). Tests StreamsRules.fs and TaskHandover.fs.
module Tansu.PropertyTests.Domain.StreamsHeartbeats

open System
open System.Collections.Generic
open Expecto
open Tansu.Domain
open Tansu.PropertyTests
open Tansu.PropertyTests.Domain.Given
open Tansu.PropertyTests.Domain.GroupGiven

/// Topology with one stateful subtopology, which reads `t`.
let private topology: StreamsTopology =
    let changelog: InternalTopic = { Name = "log"; PartitionCount = 0; ReplicationFactor = 0s; Configs = Map.empty }

    let part: Subtopology = {
        Id = "0"
        Sources = [| "t" |]
        Repartitions = [||]
        Sinks = [||]
        Changelogs = [| changelog |]
        Copartitions = [||]
    }

    { Epoch = 0; Subtopologies = [| part |] }

let private idle: StreamsAssignment = { Active = Set.empty; Standby = Set.empty; Warmup = Set.empty }

let private plain: StreamsSettings = { StandbyCount = 0; WarmupCount = 0; AcceptableLag = 10L; InitialDelayMs = 0 }

/// A client that takes each assignment at once, and names its tasks in each heartbeat.
type private Client(memberId: string, processId: string, settings: StreamsSettings, partitions: int) =
    member val Epoch = 0 with get, set
    member val Tasks = idle with get, set
    member val Settings = settings with get, set

    /// The number of records by which warm-up tasks are behind.
    member val Lag = 0L with get, set

    member _.Id = memberId
    member _.ProcessId = processId

    member this.Request(world: World) : StreamsHeartbeat =
        let common: ConsumerHeartbeat = {
            ConsumerGiven.entering memberId with
                Epoch = this.Epoch
                Names = Some [||]
                Topics = [|
                    ConsumerGiven.found "t" 1 partitions
                    ConsumerGiven.found "log" 2 partitions
                |]
                KnownEntry = (ConsumerGiven.consumerOf memberId world).ProgressEntry
        }

        let profile: StreamsProfile = {
            StreamsState.newcomer.Profile with
                ProcessId = processId
                ReportsOffsets = true
        }

        {
            Common = common
            Topology = if this.Epoch = 0 then Some topology else None
            Profile = profile
            Owned = Some this.Tasks
            Offsets = Map [ for one in this.Tasks.Warmup + this.Tasks.Standby -> one, 1000L - this.Lag ]
            EndOffsets = Map [ for one in this.Tasks.Warmup + this.Tasks.Standby -> one, 1000L ]
            AsksShutdown = false
            Settings = this.Settings
            SmallTasks = Map.empty
        }

    /// Sends a heartbeat whose reply is lost. Checks that the answer without a command is the same.
    member this.Send(world: World) =
        let beat = this.Request world
        let after = ask (AskStreams(StreamsCommand.Heartbeat beat)) world

        match StreamsRules.judge world.Settings world.NowMs beat (groupOf world) with
        | GroupHeartbeat.Answered reply -> expectOnly reply after
        | GroupHeartbeat.Submits _ -> ()

        after

    member this.Beat(world: World) =
        let after = this.Send world

        match after.Reply with
        | StreamsAnswered reply ->
            this.Epoch <- reply.Epoch
            this.Tasks <- defaultArg reply.Assignment this.Tasks
        | GroupRefused(FencedMemberEpoch _) ->
            this.Epoch <- 0
            this.Tasks <- idle
        | _ -> failtest "refused"

        after

let private rounds (count: int) (clients: Client list) (world: World) =
    List.replicate count clients
    |> List.concat
    |> List.fold (fun world client -> client.Beat world) world

let private numbers (tasks: Set<StreamsTask>) = [ for one in tasks -> one.Number ]

let private roles (client: Client) =
    numbers client.Tasks.Active, numbers client.Tasks.Standby, numbers client.Tasks.Warmup

/// Two clients in their own processes and four tasks. The first has had all tasks before the second joins.
let private pair (settings: StreamsSettings) =
    let a, b = Client("a", "pa", settings, 4), Client("b", "pb", settings, 4)
    b.Lag <- 500L
    a, b, a.Beat nothing |> b.Beat |> rounds 3 [ a; b ]

let private expectOneHolder (clients: Client seq) =
    let active = [
        for client in clients do
            yield! client.Tasks.Active
    ]

    Expect.equal (List.distinct active) active "a task is active once"

    let held = [
        for client in clients do
            for role in [ client.Tasks.Active; client.Tasks.Standby; client.Tasks.Warmup ] do
                for one in role -> client.ProcessId, one
    ]

    Expect.equal (List.distinct held) held "a process holds a task once"

let private anyHistory (seed: int) =
    let random = Random seed
    let partitions = random.Next(1, 13)
    let settings: StreamsSettings = { plain with StandbyCount = random.Next 3; WarmupCount = random.Next 3 }
    let clients = List<Client>()
    let mutable world = nothing

    for step in 1..60 do
        match random.Next 10 with
        | choice when choice = 0 || clients.Count = 0 ->
            clients.Add(Client($"m{step}", $"p{random.Next 4}", settings, partitions))
            world <- clients[clients.Count - 1].Beat world
        | 1 when clients.Count > 1 ->
            let gone = clients[random.Next clients.Count]
            clients.Remove gone |> ignore
            gone.Epoch <- ConsumerState.LeaveEpoch
            world <- gone.Send world
        | 2 -> world <- clients[random.Next clients.Count].Send world
        | _ ->
            let client = clients[random.Next clients.Count]
            client.Lag <- int64 (random.Next 30)
            world <- client.Beat world

        expectOneHolder clients

    for client in clients do
        client.Lag <- 0L

    for _ in 1 .. 4 * partitions + 4 do
        for client in clients do
            world <- client.Beat world
            expectOneHolder clients

    ConsumerGiven.inState "Stable" world |> ignore
    Expect.isEmpty world.Events "a stable group writes nothing"
    let counts = [ for client in clients -> client.Tasks.Active.Count ]
    Expect.equal (List.sum counts) partitions "every task runs"
    Expect.isLessThanOrEqual (List.max counts - List.min counts) 1 "even"

    let copies =
        min settings.StandbyCount ((clients |> Seq.distinctBy _.ProcessId |> Seq.length) - 1)

    Expect.equal (clients |> Seq.sumBy _.Tasks.Standby.Count) (copies * partitions) "standby tasks"
    Expect.equal (clients |> Seq.sumBy _.Tasks.Warmup.Count) 0 "warm-up tasks"

let tests =
    testList "streams groups" [
        Check.propertyTimes
            25
            "a task never has two owners, nor two holders in one process, and every rebalance ends balanced"
            anyHistory

        testCase "a task moves when its warm-up task has caught up, and changes its role in one step"
        <| fun () ->
            let a, b, world = pair { plain with WarmupCount = 1 }
            Expect.equal (roles a, roles b) (([ 0..3 ], [], []), ([], [], [ 2 ])) "warming up"
            b.Lag <- 10L
            let world = b.Beat world |> a.Beat
            Expect.equal (roles a, roles b) (([ 0; 1; 3 ], [], []), ([], [], [ 2; 3 ])) "revoked, and still open"
            b.Lag <- 500L
            a.Beat world |> b.Beat |> ignore
            Expect.equal (roles b) ([ 2 ], [], [ 3 ]) "moved, and the next one warms up"

        testCase "a warm-up that never catches up ends after its time"
        <| fun () ->
            let a, b, world = pair { plain with WarmupCount = 2 }
            let timeout = Array.exactlyOne (GroupKinds.timeouts 0 (groupOf world))
            Expect.equal timeout.AfterMs StreamsState.MaxWarmupMs "the time"
            let ended = ask timeout.Command world |> rounds 3 [ a; b ]
            Expect.equal (roles b) ([ 2; 3 ], [], []) "moved"
            ask timeout.Command ended |> expectOnly GroupDone

        testCase "a standby task becomes active when the owner has left, and the number of them follows the setting"
        <| fun () ->
            let a, b, world = pair plain

            for client in [ a; b ] do
                client.Settings <- { plain with StandbyCount = 1 }

            let world = rounds 2 [ a; b ] world
            Expect.equal (roles b) ([ 2; 3 ], [ 0; 1 ], []) "standby"
            a.Epoch <- ConsumerState.LeaveEpoch
            a.Send world |> b.Beat |> ignore
            Expect.equal (roles b) ([ 0..3 ], [], []) "active"

        testCase "the offsets of standby tasks are stored when they change, and go with the tasks"
        <| fun () ->
            let a, b, world = pair { plain with StandbyCount = 1 }

            let offsets world =
                let one = StreamsState.memberOf b.Id (groupOf world)

                [
                    for KeyValue(key, offset) in one.Offsets -> key.Number, offset, one.EndOffsets[key]
                ]

            Expect.isEmpty (b.Beat world).Events "the same offsets"
            b.Lag <- 7L
            let world = b.Beat world
            Expect.equal (offsets world) [ 0, 993L, 1000L; 1, 993L, 1000L ] "other offsets"
            a.Epoch <- ConsumerState.LeaveEpoch
            Expect.isEmpty (offsets (a.Send world |> b.Beat)) "the tasks are active"

        testCase "a member that keeps a revoked standby task is removed after its rebalance timeout"
        <| fun () ->
            let a, b, world = pair { plain with StandbyCount = 1 }
            a.Settings <- plain
            let world = a.Beat world
            let timeout = Array.exactlyOne (GroupKinds.timeouts 0 (groupOf world))
            Expect.equal (memberIds (ask timeout.Command world)) [ b.Id ] "removed"
            Expect.equal (memberIds (a.Beat world |> ask timeout.Command)) [ a.Id; b.Id ] "a late timeout"

        testCase "the previous epoch is accepted after a lost reply, and a fenced member rejoins with epoch 0"
        <| fun () ->
            let a, b, world = pair plain
            b.Epoch <- ConsumerState.LeaveEpoch
            let world = b.Send world |> a.Send |> a.Beat
            Expect.equal (a.Epoch, roles a) (4, ([ 0..3 ], [], [])) "told again"
            a.Epoch <- 9
            let world = a.Beat world
            Expect.equal a.Epoch 0 "fenced"
            a.Beat world |> ignore
            Expect.equal (a.Epoch, roles a) (4, ([ 0..3 ], [], [])) "back"

        testCase "an older epoch commits only for tasks that the member has owned since, also in a transaction"
        <| fun () ->
            let a, _, world = pair plain

            let replies epoch number =
                let inTransaction: TransactionalCommit = {
                    MemberId = a.Id
                    InstanceId = null
                    Generation = epoch
                    ProducerId = 1L
                    ProducerEpoch = 0s
                    Number = 1L
                    Known = Group.initial.Offsets
                    Offsets = [| offset 1 number 7L |]
                }

                [
                    (commits (commitOf a.Id epoch [ offset 1 number 7L ]) world).Reply
                    (ask (CommitInTransaction inTransaction) world).Reply
                ]

            Expect.allEqual (replies 3 1 @ replies 2 1) (OffsetsJudged [| ValueNone |]) "kept"
            Expect.allEqual (replies 2 3 @ replies 4 1) (GroupRefused StaleMemberEpoch) "moved, or a later epoch"

        testCase "an empty group changes between classic and streams with its offsets, and a running one does not"
        <| fun () ->
            let a = Client("a", "pa", plain, 4)
            a.Send(stable [ "old" ]) |> ConsumerGiven.refusedWith _.IsWrongGroupType
            let running = nothing |> commits (simpleCommit [ offset 1 0 7L ]) |> a.Beat
            Expect.equal (joins (newcomer "old") running).Reply (JoinRefused(InconsistentGroupProtocol, "")) "running"
            a.Epoch <- ConsumerState.LeaveEpoch
            let classic = a.Send running |> joins (newcomer "old")
            Expect.equal (GroupKinds.typeName (groupOf classic)) "classic" "the kind"
            Expect.equal (committed classic) [ (topicId 1).Value, 0, 7L ] "the offsets"

        testCase "a topology with too many tasks is not ready, and says why"
        <| fun () ->
            let layout = StreamsLayout.create (fun _ -> Int32.MaxValue) topology
            Expect.stringContains layout.Problem.Value.Detail "Use fewer partitions" "the way out"

        testCase "the longest chain of subtopologies is laid out with linear work, also from its far end"
        <| fun () ->
            let allocated (length: int) =
                let first = topology.Subtopologies[0]

                let link (place: int) : Subtopology = {
                    first with
                        Id = string place
                        Sources = if place = length then [| "t" |] else [||]
                        Repartitions = [|
                            if place < length then
                                { first.Changelogs[0] with Name = $"r{place}" }
                        |]
                        Sinks = [| $"r{place - 1}" |]
                        Changelogs = [||]
                }

                let chain: StreamsTopology = { topology with Subtopologies = Array.map link [| 1..length |] }

                Check.allocatedBy (fun () ->
                    Expect.isNone (StreamsLayout.topologyProblem chain) "valid"
                    Expect.equal (StreamsLayout.create (fun _ -> 3) chain).TaskCounts.Count length "ready")

            Expect.isLessThan (allocated 3330) (20L * allocated 333) "allocated bytes"
    ]
