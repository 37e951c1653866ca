/// Estimates the memory of a group, in bytes.
[<RequireQualifiedAccess>]
module internal Tansu.Domain.GroupSize

open System.Collections.Generic
open System.Collections.Immutable

type private Offsets = ImmutableDictionary<TopicPartition, CommittedOffset>

let private ofOffset (offset: CommittedOffset) = 112L + HeapBytes.ofText offset.Metadata

let private ofOffsets (offsets: Offsets) = Seq.sumBy ofOffset offsets.Values

let private ofTransaction (transaction: GroupTransaction) =
    HeapBytes.MapEntry + 96L + ofOffsets transaction.Offsets

/// The tally of the members, with the metadata that they share. Its instance ids count with their members.
let private ofTally (group: Group) =
    let tally = group.Tally

    if tally.Count = 0 then
        0L
    else
        120L
        + 40L * int64 tally.RebalanceTimeouts.Count
        + Seq.sumBy (fun (names: string[]) -> 64L + 8L * int64 names.Length) tally.Offers.Keys
        + tally.MetadataBytes

/// A member without the metadata that it may share. The fixed part includes the coordinator's clock for the member.
let private ofMember (groupMember: GroupMember) =
    let ofProtocol (protocol: GroupProtocol) =
        let metadata =
            if GroupMember.isShared protocol then
                0L
            else
                HeapBytes.ofBytes protocol.Metadata

        40L + HeapBytes.ofText protocol.Name + metadata

    320L
    + HeapBytes.ofText groupMember.MemberId
    + HeapBytes.ofText groupMember.InstanceId
    + (if isNull groupMember.InstanceId then
           0L
       else
           HeapBytes.MapEntry)
    + HeapBytes.ofText groupMember.ClientId
    + HeapBytes.ofText groupMember.ClientHost
    + HeapBytes.ofBytes groupMember.Assignment
    + Array.sumBy ofProtocol groupMember.Protocols

let private ofMembers (group: Group) =
    Seq.sumBy ofMember group.Members.Values + ofTally group

let private ofNames (group: Group) =
    HeapBytes.ofText group.ProtocolType
    + HeapBytes.ofText group.Classic.ProtocolName

let private ofDeparted (group: Group) =
    group.Departed |> Array.sumBy (fun id -> 8L + HeapBytes.ofText id)

/// The state that only the group's kind has.
let private ofKind (group: Group) =
    match group.Kind with
    | Classic _ -> 0L
    | Consumers consumers -> ConsumerSize.whole consumers
    | Share share -> ShareSize.whole share
    | Streams streams -> StreamsSize.whole streams

/// The whole group with its entry in the shard.
let whole (groupId: string) (group: Group) =
    HeapBytes.MapEntry
    + 216L
    + ofKind group
    + ofDeparted group
    + HeapBytes.ofText groupId
    + ofNames group
    + ofMembers group
    + ofOffsets group.Offsets
    + Seq.sumBy ofTransaction group.Transactions.Values

/// The change of `whole` by an event. Only the parts that the event names are looked at, since groups can be large.
let growth (event: GroupEvent) (before: Group) (after: Group) =
    let changeOf (size: Group -> int64) = size after - size before

    let offsetsAt (partitions: seq<TopicPartition>) =
        HashSet partitions
        |> Seq.sumBy (fun key -> changeOf (fun group -> HeapBytes.ofFound ofOffset (group.Offsets.TryGetValue key)))

    let membersAt (memberIds: seq<string>) =
        let named (group: Group) =
            HashSet memberIds |> Seq.choose group.Members.TryFind |> Seq.toArray

        changeOf (named >> Array.sumBy ofMember) + changeOf ofTally

    let transactionOf (producerId: int64) =
        changeOf (fun group -> HeapBytes.ofFound ofTransaction (group.Transactions.TryGetValue producerId))

    let kindAt (memberIds: string[]) =
        match before.Kind, after.Kind with
        | Consumers before, Consumers after -> ConsumerSize.growth memberIds before after
        | Streams before, Streams after -> StreamsSize.growth memberIds before after
        | _ -> changeOf ofKind

    match event with
    | ConsumersChanged event -> changeOf ofNames + kindAt (ConsumerSize.membersOf event)
    | StreamsChanged(StreamsEvent.MembersChanged members) -> changeOf ofNames + kindAt (Seq.toArray members.Keys)
    | StreamsChanged _ -> changeOf ofNames + changeOf ofKind
    | EpochRaised _
    | OffsetRetentionSet _
    | MembersSeen _ -> 0L
    | RebalanceStarted _ -> changeOf ofKind
    | ShareChanged change ->
        changeOf ofNames
        + ShareSize.growth change (ShareState.ofGroup before) (ShareState.ofGroup after)
    | MemberAdmitted admitted -> membersAt [ admitted.MemberId ]
    | MembersDeparted _ -> changeOf ofDeparted
    | MemberJoined(_, replaces, joined) ->
        changeOf ofNames
        + membersAt (joined.MemberId :: Option.toList (Option.ofObj replaces))
    | MembersRemoved memberIds -> membersAt memberIds + kindAt memberIds
    | GenerationStarted _
    | MembersAssigned _ -> changeOf ofNames + changeOf ofMembers + changeOf ofKind
    | OffsetsCommitted(_, _, offsets) ->
        // Most commits only replace numbers.
        let isResized (offset: OffsetToCommit) =
            match before.Offsets.TryGetValue offset.Partition with
            | true, known -> known.Metadata.Length <> offset.Metadata.Length
            | _ -> true

        if Array.exists isResized offsets then
            offsetsAt (offsets |> Array.map _.Partition)
        else
            0L
    | OffsetsDeleted partitions -> offsetsAt partitions
    | PendingOffsetsCommitted(producerId, _, _, _) -> transactionOf producerId
    | PendingOffsetsEnded(producerId, _, _, _) ->
        transactionOf producerId
        + offsetsAt (Group.transactionOf producerId before).Offsets.Keys
    | GroupProducersForgotten _
    | GroupDeleted -> changeOf (whole "")

/// The bytes of subscriptions and assignments in a command, as an entry or a message to the writer has them.
let ofCommand (command: GroupCommand) =
    let ofNames (names: string[]) = Array.sumBy String.length names

    let ofTopic (name: string) = 24 + name.Length

    let ofHeartbeat (beat: ConsumerHeartbeat) =
        ofNames (defaultArg beat.Names [||])
        + ofNames (snd beat.Matched)
        + Array.sumBy (fun (topic: SubscribedTopic) -> ofTopic topic.Name) beat.Topics

    match command with
    | Join join -> join.Protocols |> Array.sumBy _.Metadata.Length
    | Sync sync -> sync.Assignments |> Array.sumBy (fun (struct (_, bytes)) -> bytes.Length)
    | AskConsumers(ConsumerCommand.Heartbeat beat) -> ofHeartbeat beat
    | AskStreams(StreamsCommand.Heartbeat beat) -> ofHeartbeat beat.Common
    | AskShare(ShareCommand.Heartbeat beat) ->
        ofNames beat.BeatSubscription
        + Array.sumBy (_.SharedName >> ofTopic) beat.BeatTopics
    | _ -> 0

/// Whether a member joins again with no more metadata than it has. The group then grows only because the member stops
/// sharing that metadata, usually until the others have joined too.
let isRejoin (join: GroupJoin) (group: Group) =
    let lengthOf =
        Array.sumBy (fun (protocol: GroupProtocol) -> protocol.Metadata.Length)

    let known =
        match join.InstanceId with
        | null -> group.Members.TryFind join.MemberId
        | instanceId -> GroupMembers.withInstance instanceId group

    known
    |> Option.exists (fun one -> lengthOf join.Protocols <= lengthOf one.Protocols)

/// The precedence of a command when memory is short.
let precedence (isKnown: bool) (command: GroupCommand) =
    match command with
    | EndJoin _
    | EndSync _
    | DeleteGroup
    | Leave _
    | ExpireMembers _
    | ExpireOffsets _ -> Precedence.Upkeep
    | AskConsumers(ConsumerCommand.Fence _) -> Precedence.Upkeep
    | AskConsumers(ConsumerCommand.Heartbeat beat) when beat.Epoch < 0 -> Precedence.Upkeep
    | AskStreams(StreamsCommand.EndWarmup _) -> Precedence.Upkeep
    | AskStreams(StreamsCommand.Heartbeat beat) when beat.Common.Epoch < 0 -> Precedence.Upkeep
    | _ when not isKnown -> Precedence.NewWork
    | AskConsumers(ConsumerCommand.Heartbeat beat) when beat.Epoch > 0 -> Precedence.RunningWork
    | AskStreams(StreamsCommand.Heartbeat beat) when beat.Common.Epoch > 0 -> Precedence.RunningWork
    | AskShare share -> ShareSize.precedence share
    | Sync _
    | CommitInTransaction _ -> Precedence.RunningWork
    | _ -> Precedence.NewClients
