/// Groups that change between classic and consumer while they run. Tests Migration.fs and ClassicConsumers.fs.
module Tansu.PropertyTests.Domain.Migrations

open System
open Expecto
open Tansu.Domain
open Tansu.PropertyTests
open Tansu.PropertyTests.Domain.GroupGiven
open Tansu.PropertyTests.Domain.ConsumerGiven

let private kindOf (world: World) = GroupKinds.typeName (groupOf world)

/// Classic group of generation 1, whose member `c` has all four partitions.
let private classic = completing [ "c" ] |> assigning [ "c", [ 0..3 ] ]

let private scenes = [
    testCase "a cooperative classic member keeps its partitions through an upgrade and a downgrade"
    <| fun () ->
        let world = classic |> beats (entering "a") |> told 2 (Some [])
        Expect.equal (kindOf world) "consumer" "upgraded"
        Expect.equal (Group.heartbeat "c" null 1 (groupOf world)) (ValueSome RebalanceInProgress) "it has to join"
        Expect.isNonEmpty (world |> commits (commitOf "c" 1 [ offset 1 3 7L ]) |> committed) "and commits before"
        let world = world |> joins (keeping [ 0..3 ] (known "c"))
        Expect.equal ((joinedAtOnce world).Generation, synced "c" 1 world) (1, Some [ 0; 1 ]) "it gives two up"

        let world =
            world
            |> beats (resting "a" 2)
            |> told 2 None
            |> joins (keeping [ 0; 1 ] (known "c"))

        let world =
            world |> beats (resting "a" 2) |> told 2 (Some [ 2; 3 ]) |> inState "Stable"

        Expect.equal (Group.heartbeat "c" null 2 (groupOf world)) ValueNone "at rest"
        let world = world |> beats (resting "a" -1) |> inState "PreparingRebalance"
        Expect.equal (Group.heartbeat "c" null 2 (groupOf world)) (ValueSome RebalanceInProgress) "its generation holds"

        let late: GroupSync = {
            MemberId = "c"
            InstanceId = null
            Generation = 2
            ProtocolType = ConsumerProtocol.Type
            ProtocolName = "range"
            Assignments = [||]
        }

        Expect.equal (Group.syncProgress late (groupOf world)) (SyncFailed RebalanceInProgress) "not a fatal error"
        let again = world |> beats (entering "b") |> told 3 (Some [ 2; 3 ])
        Expect.equal (kindOf world, kindOf again) ("classic", "consumer") "a second upgrade knows its partitions"

    testCase "the offsets of unread topics can be deleted during the rebalance after a downgrade"
    <| fun () ->
        classic
        |> beats (entering "a")
        |> beats (resting "a" -1)
        |> inState "PreparingRebalance"
        |> ask (DeleteOffsets [| struct (key 1 0, "t"); struct (key 2 0, "u") |])
        |> expectOnly (OffsetsDeletion [| OffsetInUse; OffsetGone |])

    testCase "an empty group takes the kind of its first member, and keeps its offsets"
    <| fun () ->
        let world =
            nothing
            |> commits (simpleCommit [ offset 1 0 7L ])
            |> beats (entering "a")
            |> beats (resting "a" -1)

        let after = world |> joins (newcomer "c")

        Expect.equal
            (kindOf world, kindOf after, (committed after).Length)
            ("consumer", "classic", 1)
            "kinds and offsets"

    testCase "a group whose members cannot be read stays classic, and takes no unreadable member later"
    <| fun () ->
        stable [ "c" ] |> beats (entering "a") |> refusedWith _.IsWrongGroupType

        completingWith [ { newcomer "c" with ProtocolType = "connect" } ]
        |> beats (entering "a")
        |> refusedWith _.IsWrongGroupType

        alone
        |> joins { newcomer "c" with Protocols = [| { Name = "range"; Metadata = [| 1uy |] } |] }
        |> expectOnly (JoinRefused(InconsistentGroupProtocol, ""))

    Check.property "any bytes are read as a subscription or an assignment, or refused" (fun (seed: int) ->
        let random = Random seed
        let whole = (keeping [ 1; 2 ] (newcomer "c")).Protocols[0].Metadata
        let cut = whole[.. random.Next(whole.Length - 1) - 1]
        Expect.isNone (ConsumerProtocol.readSubscription cut) "a part is refused"
        whole[random.Next whole.Length] <- byte (random.Next 256)
        ConsumerProtocol.readSubscription whole |> ignore
        ConsumerProtocol.readAssignment whole |> ignore)
]

/// Client of either protocol. A classic one gives up all partitions before it joins.
type private Client(memberId: string, isClassic: bool) =
    member _.Id = memberId
    member _.IsClassic = isClassic
    member val Epoch = 0 with get, set
    member val Owned: int list = [] with get, set
    member val IsAdmitted = false with get, set

    /// The generation whose end a classic client's JoinGroup waits for.
    member val Awaits: int option = None with get, set

    member val MustSync = false with get, set

let private stepConsumer isLost (client: Client) (world: World) =
    let beat: ConsumerHeartbeat = {
        entering client.Id with
            Epoch = client.Epoch
            Owned = (owning "" 0 client.Owned).Owned
    }

    let after = beats beat world

    match after.Reply with
    | ConsumersAnswered _ when isLost -> ()
    | ConsumersAnswered reply ->
        client.Epoch <- reply.Epoch
        client.Owned <- numbersOf reply.Assignment.Value
    | _ -> failtest "a member that behaves is refused"

    after

let private stepClassic (client: Client) (world: World) =
    let accept (joined: JoinedGroup) =
        client.Epoch <- joined.Generation
        client.MustSync <- true

    match client.Awaits with
    | Some generation ->
        match progress client.Id generation world with
        | StillJoining -> ()
        | HasJoinedGroup joined ->
            client.Awaits <- None
            accept joined
        | JoinFailed _ ->
            client.Awaits <- None
            client.Epoch <- 0

        world
    | None when client.MustSync ->
        let ids = memberIds world

        let shares = [
            for place, id in List.indexed ids -> id, [ 0..3 ] |> List.filter (fun n -> n % ids.Length = place)
        ]

        let isLeader = leader world = client.Id && (groupOf world).Generation = client.Epoch
        let after = if isLeader then assigning shares world else world

        match synced client.Id client.Epoch after with
        | Some owned ->
            client.Owned <- owned
            client.MustSync <- false
        | None -> client.MustSync <- (Group.heartbeat client.Id null client.Epoch (groupOf after)).IsNone

        after
    | None when
        client.Epoch > 0
        && (Group.heartbeat client.Id null client.Epoch (groupOf world)).IsNone
        ->
        world
    | None ->
        client.Owned <- []

        let after =
            joins
                (keeping
                    []
                    (if client.IsAdmitted then
                         known client.Id
                     else
                         newcomer client.Id))
                world

        client.IsAdmitted <- true

        match after.Reply with
        | JoinAccepted joined -> accept joined
        | JoinAwaits(_, generation) -> client.Awaits <- Some generation
        | _ -> failtest "a member that behaves is refused"

        if (groupOf after).Classic.Phase = PreparingRebalance true then
            endDelay after
        else
            after

let private history (seed: int) =
    let random = Random seed
    let clients = ResizeArray<Client>()
    let mutable world = nothing

    let step isLost (client: Client) (before: World) =
        let after =
            (if client.IsClassic then
                 stepClassic
             else
                 stepConsumer isLost)
                client
                (later 400L before)

        let owned = [
            for one in clients do
                yield! one.Owned
        ]

        Expect.equal owned (List.distinct owned) "no partition has two owners"
        let consumers = ConsumerState.ofGroup (groupOf after)

        Expect.equal
            (set (Seq.map string consumers.Owners.Values), consumers.Owners.Count)
            (let all = ConsumerState.ownersOf consumers.Members in set all.Values, all.Count)
            "the owners"

        after

    for number in 1..150 do
        match random.Next 12 with
        | 0 when clients.Count < 5 -> clients.Add(Client($"m{number}", random.Next 2 = 0))
        | _ when clients.Count = 0 -> ()
        | 1 ->
            let gone = clients[random.Next clients.Count]
            clients.Remove gone |> ignore
            world <- ask (Leave [| { MemberId = gone.Id; InstanceId = null } |]) world
        | choice -> world <- step (choice = 2) clients[random.Next clients.Count] world

    for _ in 1..20 do
        for client in clients do
            world <- step false client world

    if clients.Count > 0 then
        inState "Stable" world |> ignore

        Expect.equal
            (List.sort [
                for one in clients do
                    yield! one.Owned
            ])
            [ 0..3 ]
            "every partition is read"

        Expect.equal
            (kindOf world)
            (if clients.TrueForAll(fun one -> one.IsClassic) then
                 "classic"
             else
                 "consumer")
            "the kind"

let tests =
    testList "migrations of groups" [
        yield! scenes
        Check.property "members of both protocols come and go, share no partition, and come to rest" history
    ]
