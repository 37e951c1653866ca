/// Fields, identities and epochs of the members of consumer groups. Tests ConsumerRules.fs and ConsumerState.fs.
module Tansu.PropertyTests.Domain.ConsumerMembers

open System
open Expecto
open Tansu.Domain
open Tansu.PropertyTests
open Tansu.PropertyTests.Domain.GroupGiven
open Tansu.PropertyTests.Domain.ConsumerGiven

let private all = Some [ 0..3 ]

let private asInstance instanceId (beat: ConsumerHeartbeat) : ConsumerHeartbeat = { beat with InstanceId = instanceId }

/// Group in which `a` with instance id `i` has all four partitions, at epoch 2.
let private single = nothing |> beats (asInstance "i" (entering "a"))

let private goesAway = beats (asInstance "i" (resting "a" -2))

let private keepsLastValues (seed: int) =
    let random = Random seed
    let pick (values: 'Value list) = values[random.Next values.Length]
    let orElse (before: string) (sent: string) = if isNull sent then before else sent
    let mutable world = single
    let mutable wishes = (consumerOf "a" single).Subscription
    let mutable rebalanceMs = 60_000

    for _ in 1..20 do
        let epoch, before = (groupOf world).Generation, wishes

        let beat: ConsumerHeartbeat = {
            resting "a" epoch with
                InstanceId = pick [ null; "i" ]
                RackId = pick [ null; "east"; "west" ]
                ClientId = pick [ "client"; "client"; "other" ]
                ClientHost = pick [ "/127.0.0.1"; "/127.0.0.1"; "/127.0.0.2" ]
                SessionTimeoutMs = pick [ 45_000; 45_000; 50_000 ]
                RebalanceTimeoutMs = pick [ -1; -1; 100; 200 ]
                Names = pick [ None; None; Some [| "t" |]; Some [| "u"; "t"; "u" |] ]
                Regex = pick [ null; null; ""; "x.*" ]
                Assignor = pick [ null; null; "range"; "uniform" ]
        }

        world <- beats beat world

        wishes <- {
            before with
                Names = defaultArg (Option.map (set >> Set.toArray) beat.Names) before.Names
                Regex = orElse before.Regex beat.Regex
                Assignor = orElse before.Assignor beat.Assignor
                RackId = orElse before.RackId beat.RackId
        }

        if beat.RebalanceTimeoutMs <> -1 then
            rebalanceMs <- beat.RebalanceTimeoutMs

        let session = (groupOf world).Members["a"]
        Expect.equal (consumerOf "a" world).Subscription wishes "the subscription"

        Expect.equal
            (session.InstanceId, session.ClientId, session.ClientHost)
            ("i", beat.ClientId, beat.ClientHost)
            "the client"

        Expect.equal (session.SessionTimeoutMs, session.RebalanceTimeoutMs) (beat.SessionTimeoutMs, rebalanceMs) "times"

        if (wishes.Names, wishes.Regex) <> (before.Names, before.Regex) then
            expectMembers (epoch + 1) [ "a" ] world
        elif wishes.Assignor = before.Assignor then
            expectMembers epoch [ "a" ] world

let private fields = [
    Check.propertyTimes 30 "a member keeps the last value of each field, and a rack raises no epoch" keepsLastValues

    testCase "a first heartbeat needs a rebalance timeout and a subscription, and no blank id"
    <| fun () ->
        let first = entering "a"

        let cases: (string * ConsumerHeartbeat) list = [
            "InstanceId", { first with InstanceId = " " }
            "RackId", { first with RackId = "" }
            "RebalanceTimeoutMs", { first with RebalanceTimeoutMs = -1 }
            "SubscribedTopicNames", { first with Names = None }
            "TopicPartitions", { first with Owned = Some [| key 1 0 |] }
        ]

        for field, beat in cases do
            nothing
            |> beats beat
            |> refusedWith (function
                | InvalidRequest reason -> reason.Contains field
                | _ -> false)

    testCase "a member that joins again drops the fields that it leaves out"
    <| fun () ->
        let first: ConsumerHeartbeat = { entering "a" with RackId = "east"; Assignor = "range"; Regex = "x.*" }
        let again = nothing |> beats first |> beats (entering "a")
        Expect.equal (consumerOf "a" again).Subscription (consumerOf "a" alone).Subscription "as a new member"

    testCase "an unchanged assignment is repeated only for a heartbeat with timeout, subscription and partitions"
    <| fun () ->
        for timeoutMs, owned in List.allPairs [ -1; 60_000 ] [ None; Some [| key 1 0; key 1 1 |] ] do
            for names, regex in List.allPairs [ None; Some [| "t" |] ] [ null; "" ] do
                let isFull = timeoutMs > 0 && owned.IsSome && (names.IsSome || regex = "")

                let beat: ConsumerHeartbeat = {
                    resting "a" 3 with
                        RebalanceTimeoutMs = timeoutMs
                        Owned = owned
                        Names = names
                        Regex = regex
                }

                pair |> beats beat |> told 3 (if isFull then Some [ 0; 1 ] else None) |> ignore

    testCase "a member that waits for partitions is told so, and its heartbeats store nothing"
    <| fun () ->
        for world, isWaiting in [ revoking, true; pair, false ] do
            let reply: ConsumerReply = { Epoch = 3; Assignment = None; IsWaiting = isWaiting }
            world |> beats (resting "b" 3) |> expectOnly (ConsumersAnswered reply)
]

let private identities = [
    testCase "a member may repeat its first heartbeat, even if it is static or the group is full"
    <| fun () ->
        let full (world: World) = { world with Settings = { GroupSettings.Default with MaxSize = 1 } }
        full alone |> beats (entering "a") |> told 2 all |> ignore
        full single |> beats (asInstance "i" (entering "a")) |> told 2 all |> ignore

    testCase "the partitions of a static member that is away go only to a new member with its instance id"
    <| fun () ->
        let away = goesAway single
        let joined = away |> beats (entering "c") |> told 3 (Some [])

        joined
        |> beats (asInstance "i" (entering "c"))
        |> refusedWith _.IsFencedInstanceId

        away
        |> beats (asInstance "i" (entering "b"))
        |> told 2 all
        |> beats (entering "c")
        |> told 3 (Some [])
        |> expectMembers 3 [ "b"; "c" ]

    testCase "a static member that is away is fenced at its former epochs"
    <| fun () ->
        let grown: ConsumerHeartbeat = { resting "a" 2 with Topics = [| found "t" 1 5 |] }
        let away = single |> beats grown |> told 3 (Some [ 0..4 ]) |> goesAway

        for epoch in [ 2; 3 ] do
            away |> beats (owning "a" epoch []) |> refusedWith _.IsFencedMemberEpoch

    testCase "a fenced member is told both epochs"
    <| fun () ->
        pair
        |> beats (resting "a" 7)
        |> refusedWith (function
            | FencedMemberEpoch reason -> reason.Contains "has epoch 7" && reason.Contains "expects 3"
            | _ -> false)

    testCase "a former member cannot commit in an emptied group, but a client without an epoch can"
    <| fun () ->
        let emptied = alone |> beats (resting "a" -1)
        let offsets = [ offset 1 0 7L ]
        Expect.isNonEmpty (emptied |> commits (simpleCommit offsets) |> committed) "no epoch"

        for epoch in [ 0; 2 ] do
            emptied
            |> commits (commitOf "a" epoch offsets)
            |> refusedWith _.IsUnknownMemberId
]

/// Sends a heartbeat of member `a` of a streams group to a broker that knows none of its progress.
let private streamsBeat epoch =
    let part: Subtopology = {
        Id = "0"
        Sources = [| "t" |]
        Repartitions = [||]
        Sinks = [||]
        Changelogs = [||]
        Copartitions = [||]
    }

    let topology: StreamsTopology = { Epoch = 0; Subtopologies = [| part |] }

    let beat: StreamsHeartbeat = {
        Common = { entering "a" with Epoch = epoch; Names = Some [||] }
        Topology = if epoch = 0 then Some topology else None
        Profile = { StreamsState.newcomer.Profile with ProcessId = "p" }
        Owned = Some { Active = Set.empty; Standby = Set.empty; Warmup = Set.empty }
        Offsets = Map.empty
        EndOffsets = Map.empty
        AsksShutdown = false
        Settings = { StandbyCount = 0; WarmupCount = 0; AcceptableLag = 10L; InitialDelayMs = 0 }
        SmallTasks = Map.empty
    }

    ask (AskStreams(StreamsCommand.Heartbeat beat))

let private kinds = [
    testCase "a late heartbeat cannot join a consumer or streams group again, but can leave it"
    <| fun () ->
        let consumerBeat epoch =
            ask (AskConsumers(ConsumerCommand.Heartbeat { entering "a" with Epoch = epoch }))

        for send in [ consumerBeat; streamsBeat ] do
            let world = send 0 nothing
            send 0 world |> refusedWith _.IsCommitOvertaken
            send -1 world |> expectMembers 3 []

    testCase "OffsetFetch with an epoch must come from a member of the consumer or streams group"
    <| fun () ->
        for world in [ alone; streamsBeat 0 nothing ] do
            for memberId, epoch, expected in
                [
                    "", -1, ValueNone
                    "a", 2, ValueNone
                    "a", 3, ValueSome StaleMemberEpoch
                    "b", 0, ValueSome UnknownMemberId
                    "b", 2, ValueSome UnknownMemberId
                ] do
                Expect.equal (ConsumerState.fetchProblem memberId epoch (groupOf world)) expected $"{memberId} {epoch}"

    testCase "a streams group takes no consumer, and a classic group only one that joins"
    <| fun () ->
        nothing
        |> streamsBeat 0
        |> beats (entering "b")
        |> refusedWith _.IsWrongGroupType

        completing [ "c" ] |> beats (resting "c" 1) |> refusedWith _.IsWrongGroupType
]

let tests = testList "members of consumer groups" (fields @ identities @ kinds)
