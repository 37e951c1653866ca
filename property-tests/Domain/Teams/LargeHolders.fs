/// The holders that give way when the state is short of memory. Tests StateHolders.fs.
module Tansu.PropertyTests.Domain.LargeHolders

open System
open Expecto
open Tansu.Domain
open Tansu.PropertyTests.Domain.Given

let private largeBytes = 50_000L

/// The census of a catalog with these topics, each of about 1 kB.
let private censusOf (names: string list) (shards: ShardState list) =
    let topics = [|
        for index, name in List.indexed names ->
            ({
                Name = name
                Id = topicId (index + 1)
                PartitionCount = 12
                ReplicationFactor = 1
                Configs = Map.empty
            }
            : NewTopic)
    |]

    let command =
        Audited({ ActingPrincipal = "User:ads"; ActingAddress = "10.0.0.1" }, CreateTopics(topics, false))

    let decision = Catalog.decide catalogSettings Catalog.initial command (at 5L)
    StateHolders.census largeBytes (evolveCatalog Catalog.initial decision.Events) shards Schemas.Registry.initial

let private numbered (start: string) count = [ for number in 1..count -> $"{start}{number}" ]

let private startsOf (census: StateCensus) = [ for holder in census.LargeHolders -> String.Concat holder.HeldWords ]

let private isSmall census part =
    StateHolders.bytesHeld census [| part |] = 0L

let tests =
    testList "large holders" [
        testCase "a loop's topics are large, and other names and kinds are not"
        <| fun () ->
            let census = censusOf (numbered "prod.ads.job-" 90 @ numbered "prod.shop.t" 20) []
            Expect.equal (startsOf census) [ "prod.ads.job-*" ] "the holders"
            Expect.equal census.LargeHolders[0].HeldCount 90 "its topics"
            let creator = StateHolders.creatorOf census census.LargeHolders[0]
            Expect.equal (Option.map _.ActingPrincipal creator) (Some "User:ads") "the creator"

            for part, expected in
                [
                    StatePart.Topic "prod.ads.job-7-a", false
                    StatePart.Partitions(topicId 1), false
                    StatePart.Producers(topicId 1), true
                    StatePart.Partitions(topicId 100), true
                    StatePart.Topic "prod.shop.new", true
                    StatePart.Group "prod.ads.job-1", true
                ] do
                Expect.equal (isSmall census part) expected "small"

            let mixed = [| StatePart.Topic "prod.shop.new"; StatePart.Topic "prod.ads.job-7-a" |]
            Expect.equal (StateHolders.bytesHeld census mixed) census.LargeHolders[0].HeldBytes "several topics"

        testCase "generated names are one holder, and so are names without any pattern"
        <| fun () ->
            let generated =
                censusOf [ for number in 1..90 -> $"{number * 7919:x8}-{number + 100}" ] []

            Expect.isFalse (isSmall generated (StatePart.Topic "0badc0de1-999")) "a generated name"
            Expect.isTrue (isSmall generated (StatePart.Topic "team2.orders")) "a team's name"
            let letters = censusOf (numbered "" 90 |> List.map (String.map ((+) '1'))) []
            Expect.equal (startsOf letters) [ "" ] "the holders"
            Expect.isTrue (isSmall letters (StatePart.Group "g")) "another kind"

        testCase "producers count for their topic"
        <| fun () ->
            let shard =
                appended [ for id in 1L .. 250L -> { idempotent 0s 0 1 with ProducerId = id } ]

            let census = censusOf [ "ads.clicks"; "shop.orders" ] [ shard ]
            Expect.equal (List.ofArray census.LargeHolders |> List.map _.HeldKind) [ HolderKind.Producers ] "the kinds"

            let isSmallTopic number =
                isSmall census (StatePart.Producers(topicId number))

            Expect.equal (isSmallTopic 1, isSmallTopic 2) (false, true) "new producers"
    ]
