/// Groups of every kind, and shorthands for the tests of the rules that all kinds share.
module Tansu.PropertyTests.Domain.KindGiven

open Expecto
open Tansu.Domain
open Tansu.PropertyTests.Domain.GroupGiven
open Tansu.PropertyTests.Domain.ConsumerGiven

/// Share group whose member `a` reads `t`.
let sharing () =
    let beat: ShareHeartbeat = {
        Beating = GroupMember.create "a" null "client" "/127.0.0.1" 45_000 0
        BeatEpoch = 0
        BeatRackId = null
        NamesTopics = true
        BeatSubscription = [| "t" |]
        BeatTopics = [||]
    }

    nothing |> ask (AskShare(ShareCommand.Heartbeat beat))

/// Streams group whose member `a` reads `t`.
let streaming () =
    let part: Subtopology = {
        Id = "0"
        Sources = [| "t" |]
        Repartitions = [||]
        Sinks = [||]
        Changelogs = [||]
        Copartitions = [||]
    }

    let beat: StreamsHeartbeat = {
        Common = { entering "a" with Names = Some [||] }
        Topology = Some { Epoch = 0; Subtopologies = [| part |] }
        Profile = { StreamsState.newcomer.Profile with ProcessId = "p" }
        Owned = Some { Active = Set.empty; Standby = Set.empty; Warmup = Set.empty }
        Offsets = Map.empty
        EndOffsets = Map.empty
        AsksShutdown = false
        Settings = { StandbyCount = 0; WarmupCount = 0; AcceptableLag = 10L; InitialDelayMs = 0 }
        SmallTasks = Map.empty
    }

    nothing |> ask (AskStreams(StreamsCommand.Heartbeat beat))

let leavesAs memberId instanceId =
    ask (Leave [| { MemberId = memberId; InstanceId = instanceId } |])

let leaves memberId = leavesAs memberId null

/// Ends the session of a member, which has been silent since that entry.
let expiresSince (entry: int64) memberId =
    ask (ExpireMembers [| struct (memberId, entry) |])

let expires memberId (world: World) =
    expiresSince (groupOf world).Members[memberId].SeenAtEntry memberId world

/// TxnOffsetCommit of producer 7 in its first transaction, which names no member.
let pendingCommit (offsets: OffsetToCommit list) : TransactionalCommit = {
    MemberId = ""
    InstanceId = null
    Generation = -1
    ProducerId = 7L
    ProducerEpoch = 0s
    Number = 1L
    Known = Group.initial.Offsets
    Offsets = Array.ofList offsets
}

let pends offsets =
    ask (CommitInTransaction(pendingCommit offsets))

/// Ends the first transaction of producer 7.
let endsTransaction isCommit =
    submit (
        WriteMarkers {
            ProducerId = 7L
            Number = 1L
            IsCommit = isCommit
            Partitions = [||]
            Groups = [| groupId |]
            Marker = { ProducerEpoch = 0s; Length = 0; TimestampMs = 0L }
        }
    )

/// Checks that the last commit had no refusal.
let accepted (world: World) =
    match world.Reply with
    | OffsetsJudged refusals when Array.forall ValueOption.isNone refusals -> world
    | _ -> failtest "the commit was refused"

/// Checks the values of the committed offsets, in the order of their partitions.
let expectOffsets (expected: int64 list) (world: World) =
    Expect.equal [ for _, _, value in committed world -> value ] expected "the committed offsets"
