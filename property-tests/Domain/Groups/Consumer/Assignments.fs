/// Assignors of consumer groups: complete, balanced and sticky. Tests Assignors.fs.
module Tansu.PropertyTests.Domain.Assignments

open System
open Expecto
open Tansu.Domain
open Tansu.PropertyTests
open Tansu.PropertyTests.Domain.ConsumerGiven

let private anyTopics (random: Random) = [|
    for number in 1 .. random.Next(1, 6) -> found $"t{number}" number (random.Next(1, 30))
|]

/// Makes members whose last targets are random, and may name partitions twice or that do not exist.
let private anyMembers (random: Random) (topics: SubscribedTopic[]) areEqual : Assignee[] =
    Array.init (random.Next(1, 12)) (fun number -> {
        Assignee.Name = $"m{number}"
        Topics =
            [| 0 .. topics.Length - 1 |]
            |> Array.filter (fun _ -> areEqual || random.Next 2 = 0)
        Current = Array.init (random.Next 30) (fun _ -> GroupGiven.key (random.Next(1, 8)) (random.Next 32))
    })

let private withTargets (members: Assignee[]) (targets: TopicPartition[][]) =
    (members, targets)
    ||> Array.map2 (fun one target -> { one with Assignee.Current = target })

let private mayHave (topics: SubscribedTopic[]) (one: Assignee) (key: TopicPartition) =
    one.Topics |> Array.exists (fun place -> topics[place].Id = key.TopicId)

let private expectComplete (topics: SubscribedTopic[]) (members: Assignee[]) (targets: TopicPartition[][]) =
    let all = [
        for topic in topics do
            for number in 0 .. topic.PartitionCount - 1 -> { TopicId = topic.Id; Partition = number }
    ]

    let wanted =
        all
        |> List.filter (fun key -> members |> Array.exists (fun one -> mayHave topics one key))

    let given =
        Array.concat targets
        |> Array.sortBy (fun key -> key.TopicId.Value, key.Partition)

    Expect.sequenceEqual
        given
        (wanted |> List.sortBy (fun key -> key.TopicId.Value, key.Partition))
        "each partition once"

    for one, target in Array.zip members targets do
        Expect.all target (mayHave topics one) "only subscribed topics"

let tests =
    testList "assignors" [
        Check.property "uniform gives out every partition once, and no move would even out more" (fun (seed: int) ->
            let random = Random seed
            let topics = anyTopics random
            let members = anyMembers random topics (random.Next 2 = 0)
            let targets = Assignors.uniform topics members
            expectComplete topics members targets

            for fuller in targets do
                for one, emptier in Array.zip members targets do
                    if fuller.Length >= emptier.Length + 2 then
                        Expect.isFalse (Array.exists (mayHave topics one) fuller) "balanced"

            Expect.equal (Assignors.uniform topics (withTargets members targets)) targets "a second run moves nothing")

        Check.property "uniform moves only what a newcomer gets, or what a leaver had" (fun (seed: int) ->
            let random = Random seed
            let topics = anyTopics random
            let first = anyMembers random topics true
            let members = withTargets first (Assignors.uniform topics first)

            let joined =
                Assignors.uniform topics (Array.append members [| { members[0] with Assignee.Current = [||] } |])

            for one, target in Seq.zip members joined do
                Expect.isEmpty (Array.except one.Current target) "an old member gets nothing new"

            Expect.equal (Array.last joined).Length (Array.sumBy Array.length joined / joined.Length) "the least share"

            for one, target in Seq.zip members[1..] (Assignors.uniform topics members[1..]) do
                Expect.isEmpty (Array.except target one.Current) "a member that stays loses nothing")

        Check.property "range gives out every partition once, in even runs by the members' names" (fun (seed: int) ->
            let random = Random seed
            let topics = anyTopics random
            let members = anyMembers random topics false
            let targets = Assignors.range topics members
            expectComplete topics members targets
            Expect.equal (Array.rev (Assignors.range topics (Array.rev members))) targets "in any order of members"

            for place, topic in Array.indexed topics do
                let runs = [
                    for one, target in Array.zip members targets |> Array.sortBy (fun (one, _) -> one.Name) do
                        if Array.contains place one.Topics then
                            numbersOf (target |> Array.filter (fun key -> key.TopicId = topic.Id))
                ]

                if not runs.IsEmpty then
                    Expect.equal (List.concat runs) [ 0 .. topic.PartitionCount - 1 ] "runs"
                    Expect.isLessThanOrEqual (runs.Head.Length - (List.last runs).Length) 1 "even")

        testCase "uniform stays complete where its steps do not suffice for a balance"
        <| fun () ->
            let topics = Array.init 2 (fun number -> found $"t{number}" (number + 1) 3000)
            let one place : Assignee = { Name = ""; Topics = [| place |]; Current = [||] }
            let members = Array.init 1000 (fun number -> one (min number 1))
            Expect.equal (Assignors.uniform topics members |> Array.sumBy Array.length) 6000 "all partitions"

        testCase "uniform stops looking for moves after a million steps"
        <| fun () ->
            // The first member has 1000 partitions that no other may take. Each costs one step for each other member.
            let topics = [| found "t" 1 1000; found "u" 2 4 |]
            let one place current : Assignee = { Name = ""; Topics = [| place |]; Current = current }
            let holder = one 1 (Array.init 4 (GroupGiven.key 2))

            for others, kept in [ 999, 1; 1000, 4 ] do
                let members = [| one 0 [||]; holder; yield! Array.create (others - 1) (one 1 [||]) |]
                Expect.equal (Assignors.uniform topics members).[1].Length kept "the partitions that stay"

        testCase "uniform leaves a member the start of its target, and deals the rest to equal newcomers in turn"
        <| fun () ->
            let one count : Assignee = { Name = ""; Topics = [| 0 |]; Current = Array.init count (GroupGiven.key 1) }
            let targets = Assignors.uniform [| found "t" 1 6 |] [| one 6; one 0; one 0 |]
            Expect.equal (Array.map numbersOf targets) [| [ 0; 1 ]; [ 2; 4 ]; [ 3; 5 ] |] "the targets"
    ]
