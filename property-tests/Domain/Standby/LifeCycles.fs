/// A broker's next step after each ending, and the settings that it applies at its start.
module Tansu.PropertyTests.Domain.LifeCycles

open System
open Expecto
open Tansu.Domain

let private endings = [
    BrokerEnding.Refilled
    BrokerEnding.RolledBack
    yield! Seq.map BrokerEnding.Moved (Enum.GetValues<StoreRole>())
]

let private steps =
    testList "the life cycle" [
        testCase "reopens a cluster that was open, and gives up on one that never opens"
        <| fun () ->
            for hasStandby, ending in List.allPairs [ false; true ] endings do
                Expect.notEqual (LifeCycle.next hasStandby 0 ending) BrokerStep.Exit $"{ending}"
                Expect.equal (LifeCycle.next hasStandby LifeCycle.MaxFailedOpens ending) BrokerStep.Exit $"{ending}"

        testCase "reads a standby only if it has no other store"
        <| fun () ->
            let next hasStandby =
                LifeCycle.next hasStandby 1 (BrokerEnding.Moved StoreRole.Following)

            Expect.equal (next false, next true) (BrokerStep.ReopenReadOnly, BrokerStep.Reopen) "the steps"

        testCase "stops when it is told to, whatever has failed before"
        <| fun () -> Expect.equal (LifeCycle.next true 100 BrokerEnding.Stopped) BrokerStep.Stop "the step"
    ]

let private startup =
    let settings: CatalogSettings = { ShardCount = 1; MaxPartitionsPerTopic = 100 }
    let rules: IDecider<_, _, _, _> = CatalogDecider(settings, FormatLevel.Highest)

    let password value =
        StartupSettings.setting "user" "alice" value

    let applied (setting: StartupSetting) (state: CatalogState) =
        let command =
            StartupSettings.record { ActingPrincipal = "broker"; ActingAddress = "" } "--apply" [ setting ]
            |> Array.exactlyOne

        let decision = rules.Decide(state, command, Unchecked.defaultof<DecideContext>)
        Array.fold (Catalog.evolve settings) state decision.Events

    let empty = { Catalog.initial with Level = FormatLevel.Highest }

    testList "a startup setting" [
        testCase "applies once, and again when it has changed"
        <| fun () ->
            let after = applied (password "a") empty
            Expect.isTrue ((StartupSettings.isNew "--apply" empty empty).Invoke(password "a")) "new"
            Expect.isFalse ((StartupSettings.isNew "--apply" after after).Invoke(password "a")) "unchanged"
            Expect.isTrue ((StartupSettings.isNew "--apply" after after).Invoke(password "b")) "changed"

        testCase "applies again after it was removed"
        <| fun () ->
            let first = applied (password "a") empty

            let removed =
                applied (Array.exactlyOne (StartupSettings.known "--apply" first)) first

            Expect.isTrue ((StartupSettings.isNew "--apply" removed removed).Invoke(password "a")) "new"
            Expect.isEmpty (StartupSettings.known "--kafka-config" first) "another flag"

        testCase "of a broker that waited for a promotion does not undo a newer one"
        <| fun () ->
            let first = applied (password "a") empty

            Expect.isFalse
                ((StartupSettings.isNew "--apply" first (applied (password "b") first)).Invoke(password "a"))
                "old"
    ]

let tests = TestList([ steps; startup ], Normal)
