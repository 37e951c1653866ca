/// Model of a consumer group for GroupLaws.fs: what several clients, correct or not, may rely on.
module Tansu.PropertyTests.Domain.GroupModel

open System
open System.Collections.Generic
open Expecto
open Tansu.Domain
open Tansu.PropertyTests.Domain.Given
open Tansu.PropertyTests.Domain.GroupGiven

/// Client of the group, with what it remembers of the answers.
type Client = {
    Index: int
    /// Instance id (KIP-345), or null. Two clients share one.
    InstanceId: string
    mutable MemberId: string
    mutable Generation: int
    /// Members to which this client assigns partitions while it leads the group.
    mutable Led: string[]
    /// JoinGroup that still waits, with the generation that was current when it was sent.
    mutable Parked: (GroupJoin * int) option
}

/// History of one group: its actual state, and what the model expects.
type History(maxSize: int) =
    let mutable memberIds = 0

    /// Changes each command as a bug in the rules would, given the group.
    member val Plant: Group -> ShardCommand -> ShardCommand = (fun _ command -> command) with get, set
    member val World = limited { GroupSettings.Default with MaxSize = maxSize } with get, set
    member val Events = ResizeArray<GroupEvent>()
    /// Number of times the group was deleted. Generations start anew each time.
    member val Deletions = 0 with get, set
    /// Committed offsets that the group must have, with their commit times.
    member val Offsets = Dictionary<TopicPartition, struct (int64 * int64)>()
    member val HasEverBeenJoined = false with get, set
    member val EmptySinceMs = 0L with get, set
    /// Member id that holds each instance id.
    member val Holders = Dictionary<string, string>()
    /// Owner of each assignment, by the group's deletions, generation and assignment.
    member val Owners = Dictionary<struct (int * int * string), string>()

    member val Clients =
        [|
            for index, instanceId in Array.indexed [| "i0"; "i0"; "i1"; null; null; null |] ->
                {
                    Index = index
                    InstanceId = instanceId
                    MemberId = ""
                    Generation = -1
                    Led = [||]
                    Parked = None
                }
        |]

    member this.Group = groupOf this.World

    /// Creates a member id like a broker's, but the same in every run.
    member this.NewMemberId() =
        let bytes = Array.zeroCreate 16
        memberIds <- memberIds + 1

        // The order of ids must not be that of the joins.
        Random(memberIds).NextBytes bytes

        for index in 0..5 do
            bytes[index] <- byte (this.World.NowMs >>> (8 * (5 - index)))

        bytes[6] <- bytes[6] &&& 0x0Fuy ||| 0x70uy
        bytes[8] <- bytes[8] &&& 0x3Fuy ||| 0x80uy
        $"client-{Guid(ReadOnlySpan bytes, true)}"

let private isSound (group: Group) (maxSize: int) =
    Expect.equal group.Members.IsEmpty group.Classic.Phase.IsEmpty "a group is empty when it has no members"

    let instances = [
        for one in group.Members.Values do
            if not (isNull one.InstanceId) then
                one.InstanceId
    ]

    Expect.equal (List.distinct instances) instances "an instance is one member"

    match group.Classic.Phase with
    | CompletingRebalance
    | Stable ->
        Expect.isTrue (group.Members.ContainsKey group.Classic.Leader) "the leader is a member"

        for one in group.Members.Values do
            Expect.exists
                one.Protocols
                (fun offered -> offered.Name = group.Classic.ProtocolName)
                "all offer the protocol"

            Expect.isFalse one.HasJoined "nobody waits"

        Expect.isLessThanOrEqual (group.Members.Count - instances.Length) maxSize "dynamic members within the limit"
    | Empty -> Expect.isNull group.Classic.Leader "nobody leads nobody"
    | PreparingRebalance _ -> ()

/// Removes the offsets that must have expired by now.
let private forgetByModel (history: History) =
    if history.Group.Members.IsEmpty then
        for KeyValue(partition, struct (_, committedMs)) in Seq.toArray history.Offsets do
            let sinceMs =
                if history.HasEverBeenJoined then
                    max committedMs history.EmptySinceMs
                else
                    committedMs

            if history.World.NowMs - sinceMs >= history.World.Settings.OffsetsRetentionMs then
                history.Offsets.Remove partition |> ignore

/// Checks every waiting JoinGroup: it is answered, or this join phase will answer it.
let settle (history: History) =
    let group = history.Group

    for client in history.Clients do
        match client.Parked with
        | None -> ()
        | Some(join, generation) ->
            match Group.joinProgress join.MemberId join.InstanceId generation group with
            | StillJoining ->
                Expect.isTrue (Group.isPreparing group) "whoever waits, waits for the end of this phase"
                Expect.isTrue group.Members[join.MemberId].HasJoined "and counts as joined"
                Expect.equal group.Generation generation "the next generation is theirs"
            | HasJoinedGroup joined ->
                Expect.isGreaterThan joined.Generation generation "a newer one"
                client.Generation <- joined.Generation
                client.Led <- joined.Members |> Array.map _.MemberId
                client.Parked <- None
            | JoinFailed _ ->
                client.MemberId <- ""
                client.Parked <- None

/// Submits a command and checks what must hold after each one.
let submitTo (history: History) (command: ShardCommand) =
    let before = history.World
    let after = submit (history.Plant history.Group command) before
    let again = submit (history.Plant history.Group command) before
    Expect.equal again.Events after.Events "deciding is deterministic: the events"
    Expect.equal again.Reply after.Reply "deciding is deterministic: the reply"

    history.World <- after
    history.Events.AddRange after.Events
    let isDeleted = List.contains GroupDeleted after.Events

    if not isDeleted then
        Expect.isGreaterThanOrEqual (groupOf after).Generation (groupOf before).Generation "it never goes back"

    if not (groupOf before).Members.IsEmpty && (groupOf after).Members.IsEmpty then
        history.EmptySinceMs <- after.NowMs

    if after.Events |> List.exists _.IsMemberJoined then
        history.HasEverBeenJoined <- true

    match command with
    | RemoveTopics topicIds ->
        for partition in Seq.toArray history.Offsets.Keys do
            if Array.contains partition.TopicId topicIds then
                history.Offsets.Remove partition |> ignore
    | ForgetExpired -> forgetByModel history
    | AskGroup(_, DeleteGroup) when after.Reply = GroupDone ->
        Expect.isTrue (groupOf before).Members.IsEmpty "only an empty group is deleted"
        history.Offsets.Clear()
    | _ -> ()

    if isDeleted then
        Expect.equal history.Offsets.Count 0 "nothing was lost with it"
        history.HasEverBeenJoined <- false
        history.Deletions <- history.Deletions + 1

    isSound (groupOf after) history.World.Settings.MaxSize
    settle history
    after

/// Checks that the group has exactly the offsets of the model.
let offsetsAgree (history: History) =
    let actual = [
        for KeyValue(partition, offset) in history.Group.Offsets ->
            partition.TopicId.Value, partition.Partition, offset.Offset, offset.CommitTimeMs
    ]

    let expected = [
        for KeyValue(partition, struct (offset, timeMs)) in history.Offsets ->
            partition.TopicId.Value, partition.Partition, offset, timeMs
    ]

    Expect.equal (List.sort actual) (List.sort expected) "no offset is lost or made up"
