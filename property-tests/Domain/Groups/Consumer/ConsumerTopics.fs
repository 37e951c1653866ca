/// Subscriptions, topics and targets of consumer groups. Tests Reconciliation.fs and ConsumerRules.fs.
module Tansu.PropertyTests.Domain.ConsumerTopics

open System
open System.Collections.Generic
open Expecto
open Tansu.Domain
open Tansu.PropertyTests.Domain.Given
open Tansu.PropertyTests.Domain.GroupGiven
open Tansu.PropertyTests.Domain.ConsumerGiven

let private both = [ found "t" 1 4; found "u" 2 2 ]

/// Sends a heartbeat to a broker that looks its topics up in this catalog.
let private sees (catalog: SubscribedTopic list) (beat: ConsumerHeartbeat) (world: World) =
    let find name =
        defaultArg (catalog |> List.tryFind (fun topic -> topic.Name = name)) (ConsumerState.missing name)

    let names = ConsumerRules.topicsToFind (defaultArg beat.Names [||]) (groupOf world)
    beats { beat with Topics = Array.map find names } world

let private naming (names: string list) (beat: ConsumerHeartbeat) : ConsumerHeartbeat = {
    beat with
        Names = Some(Array.ofList names)
}

let private slow (beat: ConsumerHeartbeat) : ConsumerHeartbeat = { beat with AssignmentIntervalMs = 1000 }

/// Group in which `a` has all partitions of `t` and `u`, at epoch 2.
let private wide = nothing |> sees both (naming [ "t"; "u" ] (entering "a"))

let private targets (world: World) = [ for id in memberIds world -> numbersOf (consumerOf id world).Target ]

let private topics = [
    testCase "a member gives up a topic as soon as it unsubscribes, and the next assignment forgets the topic"
    <| fun () ->
        let released: ConsumerHeartbeat = { resting "a" 2 with Owned = Some [| key 2 0; key 2 1 |] }

        let after =
            wide
            |> sees both (slow (naming [ "u" ] (resting "a" 2)))
            |> told 2 (Some [ 0; 1 ])
            |> inState "Assigning"
            |> later 1000L
            |> sees both (slow released)
            |> told 3 None

        Expect.equal (ConsumerRules.topicsToFind [||] (groupOf after)) [| "u" |] "the topics of the group"

    testCase "the deletion of a topic leaves the other topics as they are, even at a broker with an older catalog"
    <| fun () ->
        wide
        |> submit (RemoveTopics [| topicId 2 |])
        |> sees [ found "t" 1 3; found "u" 2 2 ] (resting "a" 2)
        |> told 2 (Some [ 0..3 ])
        |> ignore

        let untouched = Group.forgetTopics (HashSet [ topicId 9 ]) (groupOf wide)
        Expect.isTrue (obj.ReferenceEquals(untouched, groupOf wide)) "a group without the topic is not copied"

    testCase "another topic of the same name counts only after the deletion has reached the group"
    <| fun () ->
        alone
        |> sees [ found "t" 2 6 ] (resting "a" 2)
        |> told 2 None
        |> expectMembers 2 [ "a" ]

    testCase "members keep their own lists of many topics"
    <| fun () ->
        let lists = [
            for id, first in [ "a", 10; "b", 11; "c", 10 ] -> id, List.init 40 (fun n -> $"t{first + n}")
        ]

        let world =
            (nothing, lists)
            ||> List.fold (fun world (id, names) -> sees [ found "t50" 1 2 ] (naming names (entering id)) world)

        for id, names in lists do
            Expect.sequenceEqual (consumerOf id world).Subscription.Names names id

        Expect.equal (targets world) [ []; [ 0; 1 ]; [] ] "only b reads the last topic"

    testCase "a command carries the topics that the group knows only if the member joins or subscribes"
    <| fun () ->
        let cases: (ConsumerHeartbeat * string list) list = [
            { resting "a" 3 with Assignor = "range" }, [ "u" ]
            { resting "a" 3 with Regex = "x.*" }, [ "t"; "u" ]
            naming [ "t"; "u" ] (resting "a" 3), [ "t"; "u" ]
            entering "a", [ "t"; "u" ]
        ]

        for beat, expected in cases do
            match ConsumerRules.judge pair.Settings startMs { beat with Topics = Array.ofList both } (groupOf pair) with
            | GroupHeartbeat.Submits(AskConsumers(ConsumerCommand.Heartbeat sent)) ->
                Expect.equal [ for topic in sent.Topics -> topic.Name ] expected "the topics"
            | _ -> failtest "no command"
]

let private assignments = [
    testCase "range orders static members by instance id, and dynamic members by member id"
    <| fun () ->
        let ranged world (memberId, instanceId) =
            beats { entering memberId with InstanceId = instanceId; Assignor = "range" } world

        let world = List.fold ranged nothing [ "a", "z"; "b", "c"; "d", null ]
        Expect.equal (targets world) [ [ 3 ]; [ 0; 1 ]; [ 2 ] ] "in the order c, d, z"

    testCase "a subscription to a topic that does not exist changes no target"
    <| fun () ->
        let targetsWith names =
            alone
            |> beats (slow (entering "b"))
            |> later 1000L
            |> beats (slow (naming names (entering "c")))
            |> targets

        Expect.equal (targetsWith [ "t"; "absent" ]) (targetsWith [ "t" ]) "the targets"

    testCase "the first member of an emptied group does not wait for the assignment interval"
    <| fun () ->
        alone
        |> beats (resting "a" -1)
        |> beats (slow (entering "b"))
        |> told 4 (Some [ 0..3 ])
        |> ignore

    testCase "a join stores one assignment, with only the targets that change"
    <| fun () ->
        let stored (world: World) = [
            for event in world.Events do
                match event with
                | ConsumersChanged(ConsumerEvent.TargetsAssigned(epoch, changed, _)) ->
                    epoch, [ for struct (memberId, _) in changed -> memberId ]
                | _ -> ()
        ]

        Expect.equal (stored (beats (entering "a") nothing)) [ 2, [ "a" ] ] "the first member"
        Expect.equal (stored (pair |> sees both (naming [ "u" ] (entering "c")))) [ 4, [ "c" ] ] "another topic"
]

let private joinsWith regex names memberId =
    beats { naming names (entering memberId) with Regex = regex; Matched = regex, [||] }

/// Lets `a`, which has joined first, find that `t` matches its expression.
let private findsTopic = beats { resting "a" 2 with Matched = "t.*", [| "t" |] }

let private subscribers (world: World) = [
    for event in world.Events do
        match event with
        | ConsumersChanged(ConsumerEvent.Subscribed(memberId, _, _)) -> memberId
        | _ -> ()
]

let private expressions = [
    testCase "a new match is stored once for each member with the same expression, and for no other"
    <| fun () ->
        let world =
            nothing
            |> joinsWith "t.*" [] "a"
            |> joinsWith "t.*" [] "b"
            |> joinsWith "u.*" [] "c"
            |> findsTopic

        Expect.equal (subscribers world, targets world) ([ "a"; "b" ], [ [ 0; 2 ]; [ 1; 3 ]; [] ]) "a and b share it"

    testCase "a new match is not spread if the other members' subscriptions exceed 500,000 characters"
    <| fun () ->
        // The expression and the match add four characters to each subscription.
        for excess, expected in [ 0, [ "a"; "b"; "c" ]; 1, [ "a" ] ] do
            let world =
                nothing
                |> joinsWith "t.*" [] "a"
                |> joinsWith "t.*" [ String('b', 249_996) ] "b"
                |> joinsWith "t.*" [ String('c', 249_996 + excess) ] "c"
                |> findsTopic

            Expect.equal (subscribers world) expected "the members that get the topic"

    testCase "members with the same long subscription share one list in memory"
    <| fun () ->
        let topicNames = [ for number in 100..199 -> $"u{number}" ]
        let world = nothing |> joinsWith "" topicNames "a" |> joinsWith "" topicNames "b"

        let namesOf memberId =
            (consumerOf memberId world).Subscription.Names

        Expect.sequenceEqual (namesOf "b") topicNames "the names"
        Expect.isTrue (obj.ReferenceEquals(namesOf "a", namesOf "b")) "one list"

    testCase "a member ignores the matches of an expression that is not its own"
    <| fun () ->
        let world = nothing |> joinsWith "t.*" [] "a" |> findsTopic

        for other in [ ""; "u.*" ] do
            world
            |> beats { resting "a" 3 with Matched = other, [||] }
            |> told 3 None
            |> expectMembers 3 [ "a" ]

        world
        |> beats { resting "a" 3 with Regex = ""; Matched = "t.*", [| "t" |] }
        |> told 3 (Some [])
        |> ignore
]

let tests =
    testList "topics of consumer groups" (topics @ assignments @ expressions)
