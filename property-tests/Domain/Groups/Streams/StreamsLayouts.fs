/// Valid topologies, and their tasks and internal topics. Tests StreamsLayout.fs.
module Tansu.PropertyTests.Domain.StreamsLayouts

open Expecto
open Tansu.Domain
open Tansu.PropertyTests.Domain.StreamsGiven

let private writing (sinks: string list) (part: Subtopology) : Subtopology = { part with Sinks = Array.ofList sinks }

/// Adds repartition topics to read, each with its fixed number of partitions or 0.
let private rereading (topics: (string * int) list) (part: Subtopology) : Subtopology = {
    part with
        Repartitions = [| for name, count in topics -> internalTopic name count |]
}

let private logging (topic: InternalTopic) (part: Subtopology) : Subtopology = { part with Changelogs = [| topic |] }

let private joining (part: Subtopology) : Subtopology = { part with Copartitions = [| StreamsLayout.readBy part |] }

let private layoutOf (existing: (string * int) list) (parts: Subtopology list) =
    let counts = Map existing
    StreamsLayout.create (fun name -> defaultArg (counts.TryFind name) 0) (topologyOf parts)

/// Checks that a topology is valid if the reason is empty, and otherwise refused with it.
let private expectReason (reason: string) (topology: StreamsTopology) =
    match StreamsRules.topologyProblem topology with
    | ValueSome(InvalidTopology text) when reason <> "" -> Expect.stringContains text reason "the reason"
    | problem -> Expect.equal (problem, reason) (ValueNone, "") "valid"

let private expectProblem (code: StreamsStatusCode) (detail: string) (layout: StreamsLayout) =
    Expect.equal layout.Problem.Value.Code code "the code"
    Expect.stringContains layout.Problem.Value.Detail detail "the detail"
    Expect.isTrue layout.TaskCounts.IsEmpty "no tasks"

let private wrong = StreamsStatusCode.IncorrectlyPartitionedTopics

let tests =
    testList "streams topologies" [
        testCase "a topology that no topics could make ready is refused with the reason"
        <| fun () ->
            let second topics = reading "1" [] |> rereading topics

            for reason, parts in
                [
                    "", [ reading (String.replicate 255 "i") [ "t" ] ]
                    "more than 255 characters", [ reading (String.replicate 256 "i") [ "t" ] ]
                    "same id", [ stateful; reading "0" [ "u" ] ]
                    "No source topics found for subtopology 1", [ stateful; second [] ]
                    "log must have an undefined partition count", [ logging (internalTopic "log" 1) stateful ]
                    "it is set to -1", [ logging (internalTopic "log" -1) stateful ]
                    "", [ writing [ "r" ] stateful; second [ "r", 0; "s", 1 ] ]
                    "negative partition count", [ writing [ "r"; "s" ] stateful; second [ "r", 0; "s", -1 ] ]
                    "never used as a sink", [ stateful; second [ "r", 0; "s", 0 ] |> writing [ "r" ] ]
                    "loops", [ stateful; second [ "r", 0 ] |> writing [ "r" ] ]
                ] do
                expectReason reason (topologyOf parts)

            expectReason "epoch must be non-negative" { topologyOf [ stateful ] with Epoch = -1 }

        testCase "a topology may have 10,000 subtopologies and topics, and 4 MiB"
        <| fun () ->
            // Besides the sinks, the subtopology and its changelog count once, and the two joined topics twice.
            let withSinks count =
                topologyOf [
                    stateful
                    |> rereading [ "r", 1 ]
                    |> joining
                    |> writing (List.replicate count "s")
                ]

            expectReason "" (withSinks 9994)
            expectReason "more than 10000" (withSinks 9995)

            let withName length =
                topologyOf [ reading "0" [ System.String('t', length) ] ]

            let bytes =
                StreamsSize.whole { StreamsState.initial with Topology = withName 1 }
                - StreamsSize.whole StreamsState.initial

            let longest = 1 + (4 * 1024 * 1024 - int bytes) / 2
            expectReason "" (withName longest)
            expectReason "4 MiB" (withName (longest + 1))

        testCase "internal topics get the partitions of the widest topic before them, or of those that they join"
        <| fun () ->
            let writers = [
                reading "0" [ "t" ] |> writing [ "r" ]
                reading "1" [ "t"; "u" ] |> writing [ "s" ]
            ]

            let sources = [ "t", 2; "u", 5; "v", 3 ]

            for last, r, s, width in
                [
                    reading "2" [] |> rereading [ "r", 0; "s", 0 ], 2, 5, 5
                    reading "2" [ "v" ] |> rereading [ "r", 7; "s", 0 ], 7, 5, 7
                    reading "2" [] |> rereading [ "r", 0; "s", 0 ] |> joining, 5, 5, 5
                    reading "2" [] |> rereading [ "r", 4; "s", 0 ] |> joining, 4, 4, 4
                    reading "2" [ "v" ] |> rereading [ "r", 3; "s", 0 ] |> joining, 3, 3, 3
                ] do
                let parts = writers @ [ logging (internalTopic "log" 0) last ]
                let needed = [ "log", width; "r", r; "s", s ]
                let waiting, ready = layoutOf sources parts, layoutOf (sources @ needed) parts
                expectProblem StreamsStatusCode.MissingInternalTopics "missing: log, r, s" waiting
                Expect.equal (List.sort [ for one in waiting.Missing -> one.Name, one.PartitionCount ]) needed "to make"
                Expect.equal (waiting.PartitionCounts, ready.PartitionCounts) (Map needed, Map needed) "partitions"
                Expect.equal (ready.Problem, ready.Missing) (None, [||]) "ready"
                Expect.equal ready.TaskCounts (Map [ "0", 2; "1", 5; "2", width ]) "tasks"

        testCase "a join of repartition topics keeps their size when its inputs get more partitions"
        <| fun () ->
            let join =
                reading "2" []
                |> rereading [ "r", 0; "s", 0 ]
                |> logging (internalTopic "log" 0)

            let writers = [
                reading "0" [ "t" ] |> writing [ "r" ]
                reading "1" [ "u" ] |> writing [ "s" ]
            ]

            let grown existing last =
                layoutOf ([ "t", 6; "u", 4; "log", 3 ] @ existing) (writers @ [ last ])

            Expect.equal (grown [ "r", 3; "s", 3 ] (joining join)).TaskCounts (Map [ "0", 6; "1", 4; "2", 3 ]) "tasks"

            // Kafka reports these too.
            grown [ "r", 3; "s", 3 ] join |> expectProblem wrong "expected 6, found 3"
            grown [ "r", 3 ] (joining join) |> expectProblem wrong "expected 4, found 3"

        testCase "topics whose numbers of partitions do not fit are named"
        <| fun () ->
            for detail, part in
                [
                    "[{t=2, u=5}]", reading "0" [ "u"; "t" ] |> joining
                    "[{r=3, s=4}]", reading "0" [] |> rereading [ "r", 3; "s", 4 ] |> joining
                    "[3] of repartition topic [r] doesn't match number of partitions [2]",
                    reading "0" [ "t" ] |> rereading [ "r", 3 ] |> joining
                    "log has different number of partitions: expected 2, found 6", stateful
                ] do
                layoutOf [ "t", 2; "u", 5; "log", 6 ] [ part ] |> expectProblem wrong detail

        testCase "the first three missing source topics are named, and the others are counted"
        <| fun () ->
            for sources, names in
                [
                    [ "c"; "t"; "b" ], "a, b, c"
                    [ "d"; "c"; "b"; "a" ], "a, b, c and 1 additional topics"
                ] do
                layoutOf [ "t", 1 ] [ reading "0" sources; reading "1" [ "a" ] ]
                |> expectProblem StreamsStatusCode.MissingSourceTopics $"Source topics {names} are missing."

        testCase "a group may have 10,000 tasks, and 100,000 partitions with those of its changelogs"
        <| fun () ->
            let wide = reading "0" (List.replicate 19 "t") |> logging (internalTopic "log" 0)

            for count, part, detail in
                [
                    10_000, stateful, "10001 tasks with 20001 "
                    5000, wide, "5001 tasks with 100001 "
                ] do
                let existing = [ "t", count; "log", count; "u", 1 ]
                Expect.isNone (layoutOf existing [ part ]).Problem "at the limit"
                layoutOf existing [ part; reading "1" [ "u" ] ] |> expectProblem wrong detail
    ]
