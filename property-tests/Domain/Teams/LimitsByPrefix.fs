/// Limits for the topics with a prefix. Tests PrefixLimits.fs through the catalog.
module Tansu.PropertyTests.Domain.LimitsByPrefix

open Expecto
open Tansu.Domain
open Tansu.PropertyTests.Domain.Given

let private decide state command =
    Catalog.decide catalogSettings state command (at 5L)

let private after state command =
    evolveCatalog state (decide state command).Events

let private setting (changes: ConfigChange list) =
    AlterOwnerConfigs({ Owner = AllBrokers; ReplacesAll = false; Changes = Array.ofList changes }, false)

let private limited (limits: (string * string) list) state =
    after state (setting (List.map SetConfig limits))

let private topic (name: string) partitions (configs: (string * string) list) : NewTopic = {
    Name = name
    Id = topicId (Seq.fold (fun sum letter -> sum * 31 + int letter) 0 name)
    PartitionCount = partitions
    ReplicationFactor = 1
    Configs = Map configs
}

let private create topics =
    CreateTopics(Array.ofList topics, false)

let private alter (name: string) (change: ConfigChange) =
    AlterTopicConfigs([| { Topic = name; ReplacesAll = false; Changes = [| change |] } |], false)

/// The limit that rejects each topic of a command; empty for an accepted one.
let private verdicts state command =
    match (decide state command).Reply with
    | TopicsJudged replies -> [
        for reply in replies do
            match reply with
            | TopicChanged _ -> ""
            | TopicRefused(PolicyViolation reason) ->
                System.Text.RegularExpressions.Regex.Match(reason, @"\((tansu\..*?)\)").Groups[1].Value
            | TopicRefused _ -> "another refusal"
      ]
    | _ -> failtest "not a reply about topics"

let private ads, others = "tansu.max.partitions.ads.", "tansu.max.partitions"
let private retention = "tansu.max.retention.ms.ads."

let private partitions = [
    testCase "partitions count over all topics of a prefix, also within one request"
    <| fun () ->
        let state =
            after Catalog.initial (create [ topic "ads.a" 4 [] ]) |> limited [ ads, "10" ]

        let wanted = [
            topic "ads.b" 5 []
            topic "ads.c" 2 []
            topic "ads.d" 1 []
            topic "shop.a" 50 []
        ]

        Expect.equal (verdicts state (create wanted)) [ ""; $"{ads}=10"; ""; "" ] "the verdicts"

        let grown count =
            verdicts state (CreatePartitions([| { Topic = "ads.a"; Count = count } |], false))

        Expect.equal (grown 10, grown 11) ([ "" ], [ $"{ads}=10" ]) "added partitions"
        let freed = after state (DeleteTopics [| ByName "ads.a" |])
        Expect.equal (verdicts freed (create [ topic "ads.b" 10 [] ])) [ "" ] "after a deletion"

    testCase "the longest prefix decides, and 0 for other names is a naming rule"
    <| fun () ->
        let state =
            after Catalog.initial (create [ topic "old" 3 []; topic "ads.big.a" 90 [] ])
            |> limited [ others, "0"; ads, "2"; ads + "big.", "-1" ]

        let wanted = [
            topic "ads.a" 2 []
            topic "ads.big.b" 100 []
            topic "adsx" 1 []
            topic "old" 3 []
        ]

        Expect.equal (verdicts state (create wanted)) [ ""; ""; $"{others}=0"; "another refusal" ] "the verdicts"
        Expect.equal (verdicts state (alter "old" (SetConfig("retention.ms", "-1")))) [ "" ] "an existing topic"
        let lifted = after state (setting [ DeleteConfig others ])
        Expect.equal (verdicts lifted (create [ topic "adsx" 1 [] ])) [ "" ] "without the limit"

    testCase "a topic above its limit can be restored in place, but not copied"
    <| fun () ->
        let state =
            after Catalog.initial (create [ topic "ads.a" 4 [] ]) |> limited [ ads, "2" ]

        let old = state.TopicsByName["ads.a"]

        let restore name =
            BeginRestore({ old with Id = topicId 7; Name = name }, "", true)

        match
            (decide state (ReplacingTopic(old.Id, restore "ads.a"))).Reply, (decide state (restore "ads.b")).Reply
        with
        | ChangeJudged ValueNone, ChangeJudged(ValueSome(PolicyViolation _)) -> ()
        | _ -> failtest "expected only the copy to be rejected"

    testCase "no limit stops the recovery of a deleted topic, or of the records that raced with it"
    <| fun () ->
        let before =
            after Catalog.initial (create [ topic "old" 4 [ "retention.ms", "-1" ] ])

        let old = before.TopicsByName["old"]

        for limit in [ others, "0"; others, "3"; "tansu.max.retention.ms", "1000" ] do
            let state = after (limited [ limit ] before) (DeleteTopics [| ByName "old" |])

            // A copy keeps its records, so only the limits on partitions apply to it.
            let acceptsCopy = fst limit <> others

            for name, isAccepted in
                [
                    "old", true
                    HistoryRules.nameOfReplaced "old" old.Id, true
                    "copy", acceptsCopy
                ] do
                let restored = { old with Id = topicId 7; Name = name }
                let begun = after state (BeginRestore(restored, "", false))
                let finished = after begun (FinishRestore(restored, old.Id, [||], ""))
                Expect.equal (finished.TopicsByName.ContainsKey name) isAccepted $"{name} under {limit}"

            Expect.notEqual (verdicts state (create [ topic "old" 4 [] ])) [ "" ] "a new topic with the name"
]

let private retentions = [
    testCase "a new topic's own or inherited retention is limited, unless it is only compacted"
    <| fun () ->
        let state = limited [ retention, "1000" ] Catalog.initial

        let wanted = [
            topic "ads.at" 1 [ "retention.ms", "1000" ]
            topic "ads.compacted" 1 [ "cleanup.policy", "compact" ]
            topic "shop.a" 1 []
            topic "ads.above" 1 [ "retention.ms", "1001" ]
            topic "ads.endless" 1 [ "retention.ms", "-1" ]
            topic "ads.inherits" 1 []
            topic "ads.both" 1 [ "cleanup.policy", "compact,delete" ]
        ]

        let expected = List.replicate 3 "" @ List.replicate 4 $"{retention}=1000"
        Expect.equal (verdicts state (create wanted)) expected "the verdicts"
        let shorter = limited [ "log.retention.ms", "500" ] state
        Expect.equal (verdicts shorter (create [ topic "ads.inherits" 1 [] ])) [ "" ] "a default within the limit"

    testCase "the repartition topics of Kafka Streams are exempt, and its other topics are not"
    <| fun () ->
        let state = limited [ retention, "1000" ] Catalog.initial

        for name, expected in
            [
                "counts-repartition", ""
                "KTABLE-FK-JOIN-SUBSCRIPTION-REGISTRATION-0000000006-topic", ""
                "KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-0000000014-topic", ""
                "buyers-subscription-registration-topic", ""
                "buyers-subscription-response-topic", ""
                "windows-changelog", $"{retention}=1000"
                "repartition-1", $"{retention}=1000"
                "subscription-response", $"{retention}=1000"
                "topic", $"{retention}=1000"
            ] do
            let wanted = topic $"ads.app-{name}" 1 [ "retention.ms", "-1" ]
            Expect.equal (verdicts state (create [ wanted ])) [ expected ] name

    testCase "a topic above the limit may keep or shorten its retention"
    <| fun () ->
        let state =
            after Catalog.initial (create [ topic "ads.a" 1 [ "retention.ms", "5000" ] ])
            |> limited [ retention, "1000" ]

        for change, isAccepted in
            [
                SetConfig("segment.ms", "60000"), true
                SetConfig("retention.ms", "4000"), true
                SetConfig("retention.ms", "5001"), false
                DeleteConfig "retention.ms", false
            ] do
            Expect.equal (verdicts state (alter "ads.a" change) = [ "" ]) isAccepted "accepted"
]

let private settings =
    testCase "a limit needs a plain prefix and a number from -1"
    <| fun () ->
        for name, value in
            [
                ads + "*", "1"
                others + ".", "1"
                ads, "-2"
                ads, "many"
                "tansu.max.partitionsx", "1"
            ] do
            match (decide Catalog.initial (setting [ SetConfig(name, value) ])).Reply with
            | ChangeJudged(ValueSome(InvalidRequest reason)) -> Expect.stringContains reason name "the reason"
            | _ -> failtest $"{name}={value} was accepted"

let tests =
    testList "limits by prefix" [ yield! partitions; yield! retentions; settings ]
