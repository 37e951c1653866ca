/// The first change of an older log raises its format level, and no rule depends on the level.
module Tansu.PropertyTests.Domain.FormatLevels

open Expecto
open Tansu.Domain
open Tansu.PropertyTests.Domain.Given

/// Checks that commands have their usual events at every level, after the rise.
let private expectRaised (rulesAt: int -> IDecider<_, _, _, _>) raised (changing, asking, idle) =
    let eventsAt level command =
        let rules = rulesAt level
        rules.Decide(rules.Initial, command, at 5L).Events

    Expect.isNonEmpty (eventsAt FormatLevel.Highest changing) "a change"
    Expect.isEmpty (eventsAt FormatLevel.Highest asking) "a second rise"

    for level in FormatLevel.Lowest .. FormatLevel.Highest - 1 do
        for command in [ changing; asking ] do
            let expected =
                Array.append [| raised FormatLevel.Highest |] (eventsAt FormatLevel.Highest command)

            Expect.equal (eventsAt level command) expected $"level {level}"

        for command in idle do
            Expect.isEmpty (eventsAt level command) $"no change at level {level}"

let tests =
    testList "format levels" [
        testCase "the metadata log rises with its first change, or on request"
        <| fun () ->
            let idle = [
                RaiseClusterLevel(FormatLevel.Highest, true)
                RaiseClusterLevel(2, false)
                DeregisterNode 1
            ]

            (AddSchemaLog, RaiseClusterLevel(FormatLevel.Highest, false), idle)
            |> expectRaised
                (fun level -> CatalogDecider(catalogSettings, level) :> IDecider<_, _, _, _>)
                ClusterLevelRaised

        testCase "a shard rises with its first change, or on a request for any level"
        <| fun () ->
            (RaiseShardEpoch 7L, RaiseShardLevel 2, [ ForgetExpired ])
            |> expectRaised (fun level -> ShardDecider(shardSettings, level) :> IDecider<_, _, _, _>) ShardLevelRaised

        testCase "a request for another level is rejected"
        <| fun () ->
            for level, why in [ 3, "cannot be lowered"; FormatLevel.Highest + 1, "Install a newer version" ] do
                match Catalog.decide catalogSettings Catalog.initial (RaiseClusterLevel(level, false)) (at 5L) with
                | { Events = [||]; Reply = ChangeJudged(ValueSome(InvalidUpdateVersion reason)) } ->
                    Expect.stringContains reason why "the reason"
                | other -> failtest $"%A{other}"
    ]
