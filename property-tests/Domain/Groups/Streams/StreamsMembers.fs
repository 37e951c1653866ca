/// Refusals, statuses and the life of members in streams groups. Tests StreamsRules.fs and StreamsState.fs.
module Tansu.PropertyTests.Domain.StreamsMembers

open Expecto
open Tansu.Domain
open Tansu.PropertyTests
open Tansu.PropertyTests.Domain.Given
open Tansu.PropertyTests.Domain.GroupGiven
open Tansu.PropertyTests.Domain.StreamsGiven

let private inState = ConsumerGiven.inState

let private streamsOf (world: World) = StreamsState.ofGroup (groupOf world)

let private tries (app: App) memberId (world: World) =
    sends (request app memberId world) world

let private expectInvalid (reason: string) =
    ConsumerGiven.refusedWith (function
        | InvalidRequest text -> text.Contains reason
        | _ -> false)

let private atTopologyEpoch epoch (app: App) =
    let topology: StreamsTopology = { app.Brings with Epoch = epoch }
    { app with Brings = topology }

let private withHost (host: string) (profile: StreamsProfile) : StreamsProfile = { profile with Host = host }

let private describes memberId epoch (text: string) =
    ask (AskStreams(StreamsCommand.Describe(memberId, epoch, bytes text)))

let private delayed = StreamsStatusCode.AssignmentDelayed

/// Application whose second subtopology reads `u` with two partitions and `v` with three.
let private twoParts = {
    app with
        Brings = topologyOf [ stateful; reading "1" [ "u"; "v" ] ]
        Finds = app.Finds @ [ ConsumerGiven.found "u" 3 2; ConsumerGiven.found "v" 4 3 ]
}

let tests =
    testList "streams members" [
        testCase "a member may name only tasks of the topology, unless it leaves or the topology is not ready"
        <| fun () ->
            let world = pairOf app
            let unknown: StreamsAssignment = { tasks ([], [], []) with Standby = set [ taskOf "9" 0 ] }

            for role in
                [
                    (fun some -> some, [], [])
                    (fun some -> [], some, [])
                    (fun some -> [], [], some)
                ] do
                for number in [ -1; 4 ] do
                    tries (naming (tasks (role [ number ])) app) "a" world
                    |> expectInvalid
                        $"Task {number} for subtopology 0 is invalid. Number of tasks for this subtopology: 4"

                world |> beats (naming (tasks (role [ 0; 3 ])) app) [ "a"; "b" ] |> ignore

            tries (naming unknown app) "a" world
            |> expectInvalid "Subtopology 9 does not exist"

            beats (leaving (naming unknown app)) [ "a" ] world |> expectMembers 4 [ "b" ]
            let lacking = { app with Finds = [] }

            beats lacking [ "a" ] nothing
            |> beats (naming unknown lacking) [ "a" ]
            |> expectMembers 2 [ "a" ]

        testCase "all tasks go with a source topic, and a smaller successor takes only the surplus ones away"
        <| fun () ->
            let app = { app with Standbys = 1 }
            let world = pairOf app |> submit (RemoveTopics [| topicId 1; topicId 2 |])

            joined { app with Finds = [ ConsumerState.missing "t" ] } [] world
            |> runs "a" ([], [], [])
            |> runs "b" ([], [], [])
            |> reports [ StreamsStatusCode.MissingSourceTopics ] false
            |> inState "NotReady"
            |> ignore

            let smaller = { app with Finds = [ ConsumerGiven.found "t" 3 2; ConsumerGiven.found "log" 4 2 ] }

            beats (naming (assigned "b" world) smaller) [ "b"; "b" ] world
            |> joined smaller []
            |> runs "a" ([ 0 ], [ 1 ], [])
            |> runs "b" ([ 1 ], [ 0 ], [])
            |> ignore

        testCase "a member's process id, endpoint and tags may need 16 KiB"
        <| fun () ->
            let named length (profile: StreamsProfile) : StreamsProfile = {
                profile with
                    ProcessId = System.String('p', length)
            }

            let tagged (profile: StreamsProfile) : StreamsProfile = { profile with Tags = Map [ "k", "v" ] }
            beats { app with Tells = named 8156 } [ "a" ] nothing |> expectMembers 2 [ "a" ]

            for tells in [ named 8157; named 8156 >> withHost "h"; named 8156 >> tagged ] do
                tries { app with Tells = tells } "a" nothing |> expectInvalid "16 KiB"

        testCase "the first topology and its description outlast the members, and an older one is only reported"
        <| fun () ->
            let current = atTopologyEpoch 5 app
            let world = beats current [ "a" ] nothing |> describes "a" 5 "graph"
            describes "a" 5 "graph" world |> expectOnly GroupDone
            describes "a" 4 "other" world |> expectInvalid "epoch 4 does not match"
            describes "b" 5 "other" world |> expectOnly (GroupRefused UnknownMemberId)
            describes "a" 0 "other" nothing |> expectOnly (GroupRefused GroupIdNotFound)

            for other in [ atTopologyEpoch 5 twoParts; atTopologyEpoch 6 app ] do
                tries other "b" world |> expectInvalid "updates are not supported"

            sends { request current "b" world with Topology = None } world
            |> expectInvalid "must be non-null"

            sends { request current "a" world with Topology = Some current.Brings } world
            |> expectInvalid "only"

            let again =
                beats (leaving current) [ "a" ] world
                |> beats (atTopologyEpoch 4 twoParts) [ "b" ]
                |> reports [ StreamsStatusCode.StaleTopology ] false
                |> streamsOf

            Expect.equal (again.Topology, again.Description) (current.Brings, bytes "graph") "kept"

        testCase "an empty consumer group does not become a streams group"
        <| fun () ->
            ConsumerGiven.alone
            |> ConsumerGiven.beats (ConsumerGiven.resting "a" ConsumerState.LeaveEpoch)
            |> tries app "b"
            |> ConsumerGiven.refusedWith _.IsWrongGroupType

        testCase "the first assignment waits for the initial delay, and later ones for the interval"
        <| fun () ->
            let app = { app with DelayMs = 3000; IntervalMs = 1000; Standbys = 1; Warmups = 2 }

            let waitsFor (cause: string) (world: World) =
                Expect.stringContains ((replyOf world).Statuses[0]).Detail cause "the cause"
                reports [ delayed ] true world |> inState "Assigning"

            let first = beats app [ "a" ] nothing |> waitsFor "initial rebalance delay"
            let run: StreamsRun = { StartedAtMs = startMs; ShutdownBy = null; StandbyCount = 1 }

            let stored =
                first.Events
                |> List.choose (function
                    | StreamsChanged(StreamsEvent.RunChanged run) -> Some run
                    | _ -> None)

            Expect.equal (stored, (replyOf first).Epoch) ([ run ], 1) "the run and the epoch"

            first
            |> later 2999L
            |> beats app [ "a" ]
            |> waitsFor "initial rebalance delay"
            |> later 1L
            |> beats app [ "a" ]
            |> reports [] false
            |> runs "a" ([ 0..3 ], [], [])
            |> later 999L
            |> beats app [ "b" ]
            |> waitsFor "assignment interval"
            |> later 1L
            |> beats app [ "b" ]
            |> runs "b" ([], [ 0; 1 ], [ 2; 3 ])
            |> ignore

        testCase "a broker leaves a due assignment to the log's writer without computing it"
        <| fun () ->
            let app = { appOf 10_000 with DelayMs = 1 }
            let world = beats app [ "a" ] nothing |> later 1L
            let beat = request app "a" world

            let judge () =
                Expect.isTrue (StreamsRules.judge world.Settings world.NowMs beat (groupOf world)).IsSubmits "submitted"

            judge ()
            Expect.isLessThan (Check.allocatedBy judge) 200_000L "allocated bytes"

        testCase "a group without its topics is not ready while it has members, who need not hurry"
        <| fun () ->
            let lacking = { app with Finds = [ ConsumerGiven.found "t" 1 4 ]; DelayMs = 1 }

            beats lacking [ "a" ] nothing
            |> reports [ delayed; StreamsStatusCode.MissingInternalTopics ] false
            |> inState "NotReady"
            |> later 1L
            |> beats lacking [ "a" ]
            |> inState "NotReady"
            |> beats (leaving lacking) [ "a" ]
            |> inState "Empty"
            |> ignore

        testCase "a member is told its tasks when it joins, when they change, and when it names others"
        <| fun () ->
            let silent = { app with Names = fun _ -> None }
            let world = beats app [ "a" ] nothing
            let all, half = tasks ([ 0..3 ], [], []), tasks ([ 0; 1 ], [], [])

            for sender, before, told in
                [
                    app, world, None
                    silent, world, None
                    naming half app, world, Some all
                    { app with AtEpoch = Some 0 }, world, Some all
                    silent, beats app [ "b" ] world |> reports [] true, Some half
                ] do
                Expect.equal (replyOf (beats sender [ "a" ] before)).Assignment told "the tasks in the reply"

        testCase "the first request to shut down reaches all members, also from a leaving one, until the group is empty"
        <| fun () ->
            for sender in [ app; leaving app ] do
                let world =
                    pairOf app
                    |> beats { sender with ShutsDown = true } [ "a" ]
                    |> beats { app with ShutsDown = true } [ "b" ]
                    |> reports [ StreamsStatusCode.ShutdownApplication ] false

                Expect.stringContains ((replyOf world).Statuses[0]).Detail "member a " "the first to ask"

                beats (leaving app) (memberIds world) world
                |> beats app [ "c" ]
                |> reports [] false
                |> ignore

        testCase "a static member that is away has closed its tasks, and its successor gets them without a rebalance"
        <| fun () ->
            let app = { app with Standbys = 1 }
            let lasting = { app with Instance = "i" }
            let away = { lasting with AtEpoch = Some ConsumerState.AwayEpoch }
            let world = beats lasting [ "a" ] nothing |> joined app [ "b" ]

            beats away [ "a" ] world
            |> beats lasting [ "a2" ]
            |> runs "a2" ([ 0; 1 ], [ 2; 3 ], [])
            |> expectMembers 3 [ "a2"; "b" ]

            let closed = beats { app with Standbys = 0 } [ "a" ] world |> beats away [ "a" ]
            Expect.isEmpty (GroupKinds.timeouts 0 (groupOf closed)) "no task is awaited"

            // The leaving member is the first to bring a changed setting, which still has to take effect.
            beats { away with Standbys = 0 } [ "a" ] world
            |> beats { app with Standbys = 0 } [ "b" ]
            |> runs "b" ([ 2; 3 ], [], [])
            |> ignore

        testCase "the epoch of endpoints is 0 without any, and changes with an endpoint or its tasks"
        <| fun () ->
            let serving host = { app with Tells = withHost host }
            let without = pairOf app
            let first = beats (serving "x") [ "a" ] without
            let moved = beats (serving "y") [ "a" ] first
            let left = beats (leaving app) [ "b" ] moved
            let grown = beats (serving "y") [ "a" ] left

            let epochOf world =
                StreamsState.endpointEpoch (groupOf world)

            let epochs = List.map epochOf [ without; first; moved; left; grown ]
            expectMembers 4 [ "a"; "b" ] first
            Expect.equal (epochs.Head, List.distinct epochs) (0, epochs) "each is new"
            Expect.equal (epochOf (beats (serving "y") [ "a" ] grown)) (epochOf grown) "nothing has changed"

        testCase "a task reads its partition of each source topic that has one"
        <| fun () ->
            let partitionsOf (some: StreamsTask list) =
                StreamsState.partitionsOf (streamsOf (beats twoParts [ "a" ] nothing)) some

            Expect.equal (partitionsOf [ taskOf "1" 2 ]) [| struct ("v", [| 2 |]) |] "beyond the end of u"

            Expect.equal
                (partitionsOf [ taskOf "0" 3; taskOf "1" 1; taskOf "1" 2 ])
                [| struct ("t", [| 3 |]); struct ("u", [| 1 |]); struct ("v", [| 1; 2 |]) |]
                "both subtopologies"

        testCase "an older epoch commits for each topic of a kept task, whatever the member's instance id is"
        <| fun () ->
            // Member `b` stays at epoch 3, and `a` keeps the tasks 0_0, 0_1, 1_0 and 1_1.
            let world =
                beats { twoParts with Instance = "b" } [ "a" ] nothing
                |> joined twoParts [ "b" ]
                |> beats { twoParts with Tells = withHost "x" } [ "a" ]

            let replyTo topic number =
                (commits { commitOf "a" 3 [ offset topic number 7L ] with InstanceId = "b" } world).Reply

            Expect.allEqual [ replyTo 1 1; replyTo 3 1; replyTo 4 0 ] (OffsetsJudged [| ValueNone |]) "kept"
            Expect.allEqual [ replyTo 4 2; replyTo 2 0 ] (GroupRefused StaleMemberEpoch) "moved, or not read"

        testCase "the offsets of a source topic can be deleted only when the group is empty"
        <| fun () ->
            let world = beats app [ "a" ] nothing

            let deletes =
                ask (DeleteOffsets [| struct (key 1 0, "t"); struct (key 2 0, "log") |])

            deletes world |> expectOnly (OffsetsDeletion [| OffsetInUse; OffsetGone |])

            beats (leaving app) [ "a" ] world
            |> deletes
            |> expectOnly (OffsetsDeletion [| OffsetGone; OffsetGone |])
    ]
