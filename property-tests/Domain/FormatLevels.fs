/// The format level only rises, and rules keep to the level of their log.
module Tansu.PropertyTests.Domain.FormatLevels

open Expecto
open Tansu.Domain
open Tansu.PropertyTests.Domain.Given

let private decide state command =
    Catalog.decide catalogSettings state command (at 5L)

let private released = { Catalog.initial with Level = 1 }

let tests =
    testList "format levels" [
        testCase "the catalog's level rises once, and never falls or passes the highest"
        <| fun () ->
            let raised = decide released (RaiseClusterLevel(2, false))
            Expect.equal raised.Events [| ClusterLevelRaised 2 |] "raised"
            Expect.isEmpty (decide released (RaiseClusterLevel(2, true))).Events "only judged"
            let state = evolveCatalog released raised.Events

            Expect.equal
                (decide state (RaiseClusterLevel(2, false)))
                { Events = [||]; Reply = ChangeJudged ValueNone }
                "again"

            for level, why in [ 1, "cannot be lowered"; FormatLevel.Highest + 1, "Install a newer version" ] do
                match decide state (RaiseClusterLevel(level, false)) with
                | { Events = [||]; Reply = ChangeJudged(ValueSome(InvalidUpdateVersion reason)) } ->
                    Expect.stringContains reason why "the reason"
                | _ -> failtest $"level {level} is not refused"

        testCase "a shard's level rises once"
        <| fun () ->
            let raiseTo level state =
                (Shard.decide shardSettings state (RaiseShardLevel level) (at 5L)).Events

            let old = { Shard.initial with Level = 1 }
            Expect.equal (raiseTo 2 old) [| ShardLevelRaised 2 |] "raised"
            let state = evolveShard old (raiseTo 2 old) { EntryNumber = 1L; TimeMs = 5L }
            Expect.equal (state.Level, raiseTo 2 state, raiseTo 1 state) (2, [||], [||]) "it stays"

        testCase "a new replication factor has an event of its own only from level 2 on"
        <| fun () ->
            let topic: NewTopic = {
                Name = "a"
                Id = topicId 1
                PartitionCount = 1
                ReplicationFactor = 1
                Configs = Map.empty
            }

            let state =
                evolveCatalog released (decide released (CreateTopics([| topic |], false))).Events

            let change = ChangeReplicationFactors [| { Topic = "a"; ReplicationFactor = 3 } |]
            let replaced = { state.TopicsByName["a"] with ReplicationFactor = 3 }
            Expect.equal (decide state change).Events [| TopicCreated replaced |] "level 1"

            Expect.equal
                (decide { state with Level = 2 } change).Events
                [| ReplicationFactorChanged(topicId 1, 3) |]
                "level 2"

        testCase "a feature above the level is refused with the command that raises it"
        <| fun () ->
            let reason =
                "Undo needs format level 2, and the cluster is at level 1. "
                + "When all brokers run Tansu 0.2.0 or later, run `tansu cluster upgrade`."

            Expect.equal (FormatLevel.require 2 "Undo" 1) (ValueSome(FormatLevelTooLow reason)) "below"
            Expect.equal (FormatLevel.require 2 "Undo" 2) ValueNone "at the level"
    ]
