/// The work of a rebalance grows with the number of members, and not with its square. Allocated bytes measure the work,
/// since they do not depend on the machine's load.
module Tansu.PropertyTests.Domain.GroupGrowth

open System
open Expecto
open Tansu.Domain
open Tansu.PropertyTests.Domain.Given
open Tansu.PropertyTests.Domain.GroupGiven

/// A group with its coordinator's watch. Each command has its own entry.
type private Coordinated() =
    let decider: IDecider<ShardState, ShardCommand, ShardEvent, ShardReply> =
        ShardDecider shardSettings

    let settings: WatchSettings = { IsShared = false; ForeignDelay = TimeSpan.Zero; InitialDelayMs = 3000 }
    let mutable world = nothing
    let mutable watch = GroupWatch.empty

    member _.Group = groupOf world

    /// The number of entries that have woken the waiting requests.
    member val Wakes = 0 with get, set

    member this.Ask(command: GroupCommand) =
        let decision = decider.Decide(world.Shard, AskGroup(groupId, command), at startMs)
        let context = { EntryNumber = world.Entry + 1L; TimeMs = startMs }
        let struct (shard, _) = decider.Evolve(world.Shard, decision.Events, context)
        world <- { world with Shard = shard; Entry = context.EntryNumber }

        let events = [|
            for event in decision.Events do
                match event with
                | GroupChanged(_, event) -> event
                | _ -> ()
        |]

        let changed =
            events |> Array.collect (fun event -> GroupWatch.membersOf event this.Group)

        let struct (learned, _) =
            GroupWatch.learn settings TimeSpan.Zero (Func<_, _>(fun _ -> false)) changed this.Group watch

        watch <- learned
        this.Wakes <- this.Wakes + (if Array.exists Group.mayEndWaits events then 1 else 0)

/// Lets all members of a group join again and commit. Returns the bytes allocated for each member.
let private bytesPerMember (shape: int -> GroupJoin -> GroupJoin) (size: int) =
    let coordinated = Coordinated()

    for index in 1..size do
        coordinated.Ask(Join(shape index (newcomer $"member-{index}")))

    coordinated.Ask(EndJoin(coordinated.Group.Classic.PhaseEntry, -1L))
    let rejoins = [| for index in 1..size -> known $"member-{index}" |> shape -index |]
    coordinated.Wakes <- 0
    let before = GC.GetAllocatedBytesForCurrentThread()

    for join in rejoins do
        coordinated.Ask(Join join)

    coordinated.Ask(Sync { syncOf coordinated.Group.Classic.Leader nothing with Generation = 2 })

    for join in rejoins do
        coordinated.Ask(CommitOffsets { commitOf join.MemberId 2 [ offset 1 0 5L ] with InstanceId = join.InstanceId })

    let bytes = GC.GetAllocatedBytesForCurrentThread() - before
    Expect.equal (coordinated.Group.Generation, coordinated.Group.Classic.Phase) (2, Stable) "the rebalance has ended"
    Expect.all coordinated.Group.Members.Values (fun one -> one.CommitEntry > 0L) "all members have committed"
    Expect.equal coordinated.Wakes 3 "only its start, its generation and its assignment wake waiting requests"
    float bytes / float size

/// A member whose metadata differs with the number, as by its owned partitions.
let private owning (length: int) (number: int) (join: GroupJoin) =
    let metadata = Array.append (Array.zeroCreate length) (BitConverter.GetBytes number)
    { join with Protocols = [| { Name = "range"; Metadata = metadata } |] }

let tests =
    testList "the growth of a rebalance" [
        for name, shape in
            [
                "dynamic members", owning 100
                "static members", (fun number join -> { owning 100 number join with InstanceId = $"i{abs number}" })
                "members with large subscriptions", owning GroupMember.SharedMetadataBytes
            ] do
            testCase $"each of 1,000 {name} costs less than twice as much as each of 100"
            <| fun () -> Expect.isLessThan (bytesPerMember shape 1000) (2.0 * bytesPerMember shape 100) "bytes"
    ]
