/// The steps of a consumer group's history for GroupLaws.fs: requests, and what clients keep of the answers.
module Tansu.PropertyTests.Domain.GroupClients

open System
open Expecto
open FsCheck.FSharp
open Tansu.Domain
open Tansu.PropertyTests.Histories
open Tansu.PropertyTests.Domain.Given
open Tansu.PropertyTests.Domain.GroupGiven
open Tansu.PropertyTests.Domain.GroupModel

/// A step of one of the six clients, of a broker's timer, or of an administrator. Offsets are a topic and an offset for
/// each of the first partitions. A stale timer was set before the group's last change.
type GroupStep =
    | Joins of client: int * skipsIdRequest: bool * canSkipAssignment: bool * offersSticky: bool
    | JoinsAgain of client: int
    | Syncs of client: int * generationsBehind: int * turn: int
    | Commits of client: int * offsets: (int * int) list
    | CommitsWithoutInstance of client: int * generationsBehind: int * offsets: (int * int) list
    | OutsiderCommits of offsets: (int * int) list
    | Leaves of client: int
    | Restarts of client: int
    | IsSeen of client: int
    | JoinDelayEnds of isStale: bool
    | JoinTimesOut of isStale: bool
    | SyncTimesOut of isStale: bool
    | SessionEnds of place: int * isStale: bool
    | OffsetIsDeleted of topic: int * partition: int
    | GroupIsDeleted
    | TopicIsDeleted
    | Holiday of hoursBeforeExpiry: int * hoursAfter: int
    | ExpiryRuns

/// Generates histories with this many steps.
let histories (length: int) =
    let client, isStale = below 6, oneIn 3
    let hours = below (int (GroupSettings.Default.OffsetsRetentionMs / 3_600_000L))

    let offsets =
        Gen.choose (1, 2)
        |> Gen.bind (fun count -> Gen.listOfLength count (Gen.zip (below 3) (below 100)))

    let joins =
        gen {
            let! index = client

            let! skipsIdRequest, canSkipAssignment, offersSticky =
                Gen.zip3 (oneIn 4) (oneIn 2) (oneIn 3)

            return Joins(index, skipsIdRequest, canSkipAssignment, offersSticky)
        }

    ofLength length [
        72, joins
        12, Gen.map JoinsAgain client
        60, Gen.map Syncs (Gen.zip3 client (Gen.elements [ 0; 0; 0; 0; 1 ]) (below 10))
        24, Gen.map Commits (Gen.zip client offsets)
        12, Gen.map CommitsWithoutInstance (Gen.zip3 client (below 2) offsets)
        12, Gen.map OutsiderCommits offsets
        6, Gen.map Leaves client
        12, Gen.map Restarts client
        12, Gen.map IsSeen client
        12, Gen.map JoinDelayEnds isStale
        12, Gen.map JoinTimesOut isStale
        12, Gen.map SyncTimesOut isStale
        6, Gen.map SessionEnds (Gen.zip client isStale)
        20, Gen.map OffsetIsDeleted (Gen.zip (below 3) (below 3))
        2, Gen.constant GroupIsDeleted
        1, Gen.constant TopicIsDeleted
        1, Gen.map Holiday (Gen.zip hours hours)
        2, Gen.constant ExpiryRuns
    ]

let private asked (history: History) command =
    submitTo history (AskGroup(groupId, command))

/// Joins with the member id that the client knows, and keeps the answer.
let join (history: History) (client: Client) (skipsIdRequest, canSkipAssignment, offersSticky) =
    let request = {
        newcomer (history.NewMemberId()) with
            MemberId = client.MemberId
            InstanceId = client.InstanceId
            RequiresKnownMemberId = not skipsIdRequest
            CanSkipAssignment = canSkipAssignment
            Protocols = [|
                if offersSticky then
                    protocol "sticky"
                protocol "range"
            |]
    }

    client.Parked <- None

    let holds memberId =
        if not (isNull client.InstanceId) then
            history.Holders[client.InstanceId] <- memberId

    let reply = (asked history (Join request)).Reply

    match reply with
    | JoinAwaits(memberId, generation) ->
        holds memberId
        client.MemberId <- memberId
        client.Parked <- Some({ request with MemberId = memberId }, generation)
        settle history
    | JoinAccepted joined ->
        holds joined.MemberId
        client.MemberId <- joined.MemberId
        client.Generation <- joined.Generation
        client.Led <- joined.Members |> Array.map _.MemberId
    | JoinRefused(MemberIdRequired, memberId) -> client.MemberId <- memberId
    | JoinRefused _ -> client.MemberId <- ""
    | _ -> failtest "not an answer to a join"

    reply

/// Repeats a JoinGroup that is still waiting, as a client does that has changed brokers.
let joinAgain (history: History) (client: Client) =
    match client.Parked with
    | None -> ()
    | Some(request, generation) ->
        let after = asked history (Join request)
        expectOnly (JoinAwaits(request.MemberId, generation)) after

/// Syncs the client. A leader assigns the partitions differently at each turn, so the test notices if a second
/// assignment replaces the first.
let sync (history: History) (client: Client) (generation: int) (turn: int) =
    let request: GroupSync = {
        MemberId = client.MemberId
        InstanceId = client.InstanceId
        Generation = generation
        ProtocolType = null
        ProtocolName = null
        Assignments = [|
            for index, memberId in Array.indexed client.Led ->
                struct (memberId, bytes $"p{(index + turn) % client.Led.Length}")
        |]
    }

    asked history (Sync request) |> ignore
    let progress = Group.syncProgress request history.Group

    match progress with
    | IsAssigned(_, _, assignment) ->
        Expect.equal generation history.Group.Generation "of the generation that there is"

        let owner =
            if isNull client.InstanceId then
                client.MemberId
            else
                client.InstanceId

        if assignment.Length > 0 then
            let what =
                struct (history.Deletions, generation, Text.Encoding.ASCII.GetString assignment)

            match history.Owners.TryGetValue what with
            | true, other -> Expect.equal owner other "a partition has one owner in a generation"
            | _ -> history.Owners[what] <- owner
    | StillSyncing
    | BringsAssignment
    | SyncFailed _ -> ()

    progress

let private finishCommit (history: History) (commit: GroupCommit) (after: World) =
    match after.Reply with
    | OffsetsJudged refusals ->
        for offset, refusal in Array.zip commit.Offsets refusals do
            if refusal.IsNone && after.Events.IsEmpty then
                let struct (stored, _) = history.Offsets[offset.Partition]
                Expect.equal offset.Offset stored "only a repetition is not stored"
            elif refusal.IsNone then
                history.Offsets[offset.Partition] <- struct (offset.Offset, after.NowMs)
    | _ -> ()

/// Commits offsets, and checks with the model whether the group may accept them.
let private commit (history: History) (memberId: string) (instanceId: string) (generation: int) offsets =
    let request = {
        MemberId = memberId
        InstanceId = instanceId
        Generation = generation
        Broker = 1L
        KnownCommitEntry = 0L
        Offsets = [|
            for index, (topic, value) in List.indexed offsets -> offset (topic + 1) index (int64 (value: int))
        |]
    }

    let group = history.Group

    let isFenced =
        not (isNull instanceId)
        && (match history.Holders.TryGetValue instanceId with
            | true, holder -> holder <> memberId
            | _ -> true)

    let mayCommit =
        if generation < 0 then
            group.Members.IsEmpty
        else
            group.Members.ContainsKey memberId
            && not isFenced
            && generation = group.Generation
            && group.Classic.Phase <> CompletingRebalance

    let after = asked history (CommitOffsets request)
    Expect.equal after.Reply.IsOffsetsJudged mayCommit "only current members commit, or anybody to an empty group"
    finishCommit history request after

/// Fires a timer, which must change nothing if its mark is stale.
let private fire (history: History) (mark: int64) (isStale: bool) (commandOf: int64 -> GroupCommand) =
    let after = asked history (commandOf (if isStale then mark - 1L else mark))

    if isStale then
        expectOnly GroupDone after

let private expire (history: History) (place: int) (isStale: bool) =
    let members = Seq.toArray history.Group.Members.Values

    if members.Length > 0 then
        let one = members[place % members.Length]
        fire history one.SeenAtEntry isStale (fun mark -> ExpireMembers [| struct (one.MemberId, mark) |])

let private deleteOffset (history: History) (partition: TopicPartition) =
    let after = asked history (DeleteOffsets [| struct (partition, "not read") |])

    match after.Reply with
    | OffsetsDeletion [| OffsetGone |] -> history.Offsets.Remove partition |> ignore
    | _ -> ()

/// Lets some hours pass until all members have expired, and some more until their offsets may have expired too.
let private holiday (history: History) (hoursBeforeExpiry: int) (hoursAfter: int) =
    history.World <- later (int64 hoursBeforeExpiry * 3_600_000L) history.World

    asked
        history
        (ExpireMembers [|
            for one in history.Group.Members.Values -> struct (one.MemberId, one.SeenAtEntry)
        |])
    |> ignore

    history.World <- later (int64 hoursAfter * 3_600_000L) history.World
    submitTo history ForgetExpired |> ignore

let private take (history: History) (step: GroupStep) =
    let clients, classic = history.Clients, history.Group.Classic
    let submit command = submitTo history command |> ignore

    match step with
    | Joins(index, skipsIdRequest, canSkipAssignment, offersSticky) ->
        join history clients[index] (skipsIdRequest, canSkipAssignment, offersSticky)
        |> ignore
    | JoinsAgain index -> joinAgain history clients[index]
    | Syncs(index, behind, turn) -> sync history clients[index] (clients[index].Generation - behind) turn |> ignore
    | Commits(index, offsets) ->
        commit history clients[index].MemberId clients[index].InstanceId clients[index].Generation offsets
    | CommitsWithoutInstance(index, behind, offsets) ->
        commit history clients[index].MemberId null (clients[index].Generation - behind) offsets
    | OutsiderCommits offsets -> commit history "" null -1 offsets
    | Leaves index ->
        asked
            history
            (Leave [|
                { MemberId = clients[index].MemberId; InstanceId = clients[index].InstanceId }
            |])
        |> ignore
    | Restarts index ->
        clients[index].MemberId <- ""
        clients[index].Parked <- None
    | IsSeen index -> submit (MarkMembersSeen [| struct (groupId, [| clients[index].MemberId |]) |])
    | JoinDelayEnds isStale ->
        fire history classic.PhaseEntry isStale (fun mark -> EndJoin(mark, classic.LastJoinEntry))
    | JoinTimesOut isStale -> fire history classic.PhaseEntry isStale (fun mark -> EndJoin(mark, -1L))
    | SyncTimesOut isStale -> fire history classic.PhaseEntry isStale EndSync
    | SessionEnds(place, isStale) -> expire history place isStale
    | OffsetIsDeleted(topic, index) -> deleteOffset history (key (topic + 1) index)
    | GroupIsDeleted -> submit (AskGroup(groupId, DeleteGroup))
    | TopicIsDeleted -> submit (RemoveTopics [| topicId 3 |])
    | Holiday(hoursBeforeExpiry, hoursAfter) -> holiday history hoursBeforeExpiry hoursAfter
    | ExpiryRuns -> submit ForgetExpired

/// Takes the steps a second apart, and compares the group with the model after each. Returns the history.
let play (steps: GroupStep list) (history: History) =
    for step in steps do
        history.World <- later 1_000L history.World
        take history step
        offsetsAgree history

    history
