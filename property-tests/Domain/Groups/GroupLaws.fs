/// Properties of a consumer group that hold for every history, whatever its members do and whenever timers fire.
module Tansu.PropertyTests.Domain.GroupLaws

open System
open Expecto
open FsCheck.FSharp
open Tansu.Domain
open Tansu.PropertyTests
open Tansu.PropertyTests.Domain.GroupGiven
open Tansu.PropertyTests.Domain.GroupModel
open Tansu.PropertyTests.Domain.GroupClients

/// Checks a law after the steps, in a group that can be full and in one that cannot.
let private after (law: History -> unit) (steps: GroupStep list) =
    for maxSize in [ 3; 100 ] do
        law (play steps (History maxSize))

let private asked (history: History) command =
    submitTo history (AskGroup(groupId, command)) |> ignore

/// Takes the next step of a client that obeys Heartbeat. Returns true if the client has an assignment or the group is
/// full.
let private behave (history: History) (client: Client) =
    if client.Parked.IsSome then
        false
    else
        let isIn =
            Group.heartbeat client.MemberId client.InstanceId client.Generation history.Group
            |> ValueOption.isNone

        if isIn then
            (sync history client client.Generation client.Index).IsIsAssigned
        else
            if not (history.Group.Members.ContainsKey client.MemberId) then
                client.MemberId <- ""

            let habits = client.Index = 5, client.Index % 2 = 0, client.Index % 3 = 0

            match join history client habits with
            | JoinRefused(MemberIdRequired, _) ->
                join history client habits |> ignore
                false
            | JoinRefused(GroupMaxSizeReached, _) -> true
            | _ -> false

let private comesToRest (history: History) =
    // Stop one of the two clients that share an instance id, or they would fence each other for ever.
    let living = history.Clients |> Array.filter (fun client -> client.Index <> 1)
    let alive = living |> Array.map _.MemberId |> Set.ofArray

    asked
        history
        (ExpireMembers [|
            for one in history.Group.Members.Values do
                if not (alive.Contains one.MemberId) then
                    struct (one.MemberId, one.SeenAtEntry)
        |])

    let round () =
        let resting = living |> Array.map (behave history)

        if Group.isPreparing history.Group then
            asked history (EndJoin(history.Group.Classic.PhaseEntry, -1L))

        Array.forall id resting

    let rounds = Seq.init 10 (fun _ -> round ()) |> Seq.tryFindIndex id
    Expect.isSome rounds "within ten rounds everybody has an assignment, or was turned away"
    expectPhase Stable history.World
    offsetsAgree history

let private clocksEndEverything (history: History) =
    if Group.isPreparing history.Group then
        asked history (EndJoin(history.Group.Classic.PhaseEntry, -1L))

    for client in history.Clients do
        Expect.isNone client.Parked "the rebalance timeout answers every join"

    if history.Group.Classic.Phase.IsCompletingRebalance then
        asked history (EndSync history.Group.Classic.PhaseEntry)
        Expect.isFalse history.Group.Classic.Phase.IsCompletingRebalance "and the same time ends the wait for a leader"

    asked
        history
        (ExpireMembers [|
            for one in history.Group.Members.Values -> struct (one.MemberId, one.SeenAtEntry)
        |])

    expectPhase Empty history.World
    offsetsAgree history

/// Applies events to a state that did not lead to them: `evolve` must accept them all the same.
let private evolveIsTotal (steps: GroupStep list) =
    let first, second = List.splitAt (steps.Length / 2) steps
    let events = (play first (History 3)).Events.ToArray()
    Random(1).Shuffle events
    let mutable group = (play second (History 100)).Group

    for index, event in Array.indexed events do
        group <- Group.evolve group event { EntryNumber = int64 index; TimeMs = int64 index }

let private reachesEverything () =
    let events =
        Gen.sampleWithSeed (FsCheck.Rnd 1UL) 0 40 (histories 60)
        |> Array.collect (fun steps -> (play steps (History 100)).Events.ToArray())

    let kinds = [
        events |> Array.exists _.IsMemberJoined
        events |> Array.exists _.IsRebalanceStarted
        events |> Array.exists _.IsGenerationStarted
        events |> Array.exists _.IsMembersAssigned
        events |> Array.exists _.IsMembersRemoved
        events |> Array.exists _.IsMembersSeen
        events |> Array.exists _.IsOffsetsCommitted
        events |> Array.exists _.IsOffsetsDeleted
        events |> Array.exists _.IsGroupDeleted
        events
        |> Array.exists (fun event ->
            match event with
            | GenerationStarted(generation, leader, _, removed) ->
                generation > 2 && not (isNull leader) && removed.Length > 0
            | _ -> false)
    ]

    Expect.all kinds id "every event, and generations that leave members out"

let private ignoreGenerations (group: Group) command =
    match command with
    | AskGroup(id, CommitOffsets commit) when commit.Generation > 0 ->
        AskGroup(id, CommitOffsets { commit with Generation = group.Generation })
    | _ -> command

let tests =
    testList "group laws" [
        testCase "the histories reach everything" reachesEverything

        Histories.property
            50
            "members own by generation, only current ones commit, offsets stay, and every step is sound"
            (histories 120)
            (after ignore)

        Histories.property 50 "a group whose members behave comes to rest" (histories 60) (after comesToRest)

        after clocksEndEverything
        |> Histories.property 50 "clocks end every wait and every silent member" (histories 40)

        Histories.property 100 "evolve is total" (histories 60) evolveIsTotal

        Histories.findsBug "a member of an earlier generation may commit" (histories 60) (fun steps ->
            play steps (History(100, Plant = ignoreGenerations)) |> ignore)
    ]
