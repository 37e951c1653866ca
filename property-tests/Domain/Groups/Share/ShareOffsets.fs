/// The stored progress of share groups. Tests Groups/Share/ShareRules.fs, ShareState.fs and SharePartition.fs.
module Tansu.PropertyTests.Domain.ShareOffsets

open System
open System.Collections.Generic
open Expecto
open Tansu.Domain
open Tansu.PropertyTests
open Tansu.PropertyTests.Domain.Given
open Tansu.PropertyTests.Domain.GroupGiven
open Tansu.PropertyTests.Domain.ShareGiven

let private one = Guid.Parse "00000000-0000-0000-0000-000000000011"
let private other = Guid.Parse "00000000-0000-0000-0000-000000000012"

let private take broker heardAtEntry startOffset =
    ShareCommand.Take(key 1 0, broker, 77, heardAtEntry, startOffset)

let private settle broker sinceEntry outcomes =
    ShareCommand.Settle(key 1 0, broker, sinceEntry, outcomes)

let private setOffsets (offsets: (TopicPartition * int64) list) =
    ShareCommand.SetOffsets [| for target, start in offsets -> { OffsetOf = target; StartsAt = start } |]

let private dropTopics (topics: ShareTopic list) =
    ShareCommand.DropTopics [| for dropped in topics -> dropped.SharedId |]

let private held isHolder = ShareAnswered(ShareReply.Held isHolder)

let private heldBy broker sinceEntry heardAtEntry =
    ValueSome { HolderId = broker; HolderNodeId = 77; HeldSinceEntry = sinceEntry; HeardAtEntry = heardAtEntry }

/// Checks the reply, and the progress in the first partition of `t`.
let private leadsTo (reply: GroupReply) start settled holder (world: World) =
    let expected = { ShareStartOffset = start; Settled = settled; Holder = holder }
    Expect.equal (world.Reply, ShareState.partition (key 1 0) (shareOf world)) (reply, ValueSome expected) "progress"
    world

/// Checks the start offsets that DescribeShareGroupOffsets shows for a topic.
let private shows (described: ShareTopic) (expected: (int * int64) list) (world: World) =
    let found = ShareState.progressIn described (shareOf world)
    let starts = [ for KeyValue(number, stored) in found -> number, stored.ShareStartOffset ]
    Expect.equal starts expected $"{described.SharedName} with {described.SharedPartitions} partitions"
    world

/// Empty group that has read `t` and `u`, and has progress in their first partitions.
let private emptied () =
    nothing
    |> enters "a" [ t; u ]
    |> leaves "a"
    |> shares (setOffsets [ key 1 0, 5L; key 2 0, 6L ])

/// Compares lists of ranges with a count for each cell of offsets. Vast cells must take no longer than small ones.
let private ranges (seed: int) (isVast: bool) =
    let random = Random seed
    let width = if isVast then 1_000_000_000_000L else 1L

    let draw () =
        List.init 12 (fun _ -> [| -1s; -1s; 1s; 2s; ShareRange.Finished |][random.Next 5])

    let rangesOf (counts: int16 list) : ShareRange list =
        (List.indexed counts, [])
        ||> List.foldBack (fun (cell, count) (rest: ShareRange list) ->
            let first = int64 cell * width

            match rest with
            | _ when count < 0s -> rest
            | next :: after when next.First = first + width && next.Deliveries = count ->
                { next with First = first } :: after
            | _ -> { First = first; Last = first + width - 1L; Deliveries = count } :: rest)

    let left, right = draw (), draw ()

    let remains count removed =
        if removed >= 0s || count = ShareRange.Finished then
            -1s
        else
            count

    let joined = ShareRange.overlay (rangesOf left) (rangesOf right)
    Expect.equal joined (rangesOf (List.map2 max left right)) "the higher count wins"
    let rest = ShareRange.without (rangesOf right) (rangesOf left)
    Expect.equal rest (rangesOf (List.map2 remains left right)) "the rest"

let tests =
    testList "the progress of a share group" [
        Check.property "keeps the highest count of each offset, however long the ranges are" ranges

        test "is changed only by the holder, which loses the partition only if it was not heard since" {
            let joined = nothing |> enters "a" [ t ]
            let returned = [ range 8 9 1 ]
            joined |> shares (take one 0L -1L) |> expectOnly (held false)

            joined
            |> shares (take one 0L 0L)
            |> leadsTo (held true) 0L [] (heldBy one 2L 2L)
            |> ignore

            let settled =
                joined
                |> shares (take one 0L 5L)
                |> leadsTo (held true) 5L [] (heldBy one 2L 2L)
                |> shares (settle one 2L (finished 5 6 :: returned))
                |> leadsTo (held true) 7L returned (heldBy one 2L 3L)

            for command, isHolder in
                [
                    take one 0L 0L, true
                    take one 3L 0L, true
                    take other 2L 0L, false
                    settle other 2L [], false
                    settle one 3L [], false
                    ShareCommand.Vacate(key 1 0, other), false
                ] do
                settled |> shares command |> expectOnly (held isHolder)

            settled
            |> shares (take other 3L 99L)
            |> leadsTo (held true) 7L returned (heldBy other 4L 4L)
            |> shares (ShareCommand.Vacate(key 1 0, other))
            |> leadsTo (held false) 7L returned ValueNone
            |> shares (take one 0L -1L)
            |> leadsTo (held true) 7L returned (heldBy one 6L 6L)
            |> leaves "a"
            |> shares (setOffsets [ key 1 0, 3L ])
            |> leadsTo GroupDone 3L [] ValueNone
            |> shares (settle one 6L [])
            |> expectOnly (held false)
        }

        test "needs a share group, which only a join or new offsets create, and operators need an empty one" {
            let ofOperators = [ setOffsets [ key 1 0, 3L ]; dropTopics [ t ] ]

            let ofKnown = [
                ShareCommand.Heartbeat(beat "a" 1 [ t ])
                ShareCommand.Heartbeat(beat "a" -1 [ t ])
                dropTopics [ t ]
                take one 0L 0L
                settle one 1L []
                ShareCommand.Vacate(key 1 0, one)
            ]

            for world, commands, refusal in
                [
                    nothing, ofKnown, GroupIdNotFound
                    stable [ "a" ], ShareCommand.Heartbeat(beat "b" 0 [ t ]) :: ofKnown, ShareRules.otherKind
                    commits (simpleCommit [ offset 1 0 4L ]) nothing, ofOperators, ShareRules.otherKind
                    enters "a" [ t ] nothing, ofOperators, NonEmptyGroup
                ] do
                for command in commands do
                    world |> shares command |> expectOnly (GroupRefused refusal)
        }

        test "begins added partitions at their first record, unless the group does not know the topic's id" {
            let grown = topic "t" 1 4
            let joined = nothing |> enters "a" [ t ]

            joined
            |> shows t []
            |> shows u []
            |> shows (topic "t" 9 4) []
            |> shows grown [ 2, 0L; 3, 0L ]
            |> beats (beat "a" (epochOf joined) [ grown ])
            |> shows grown [ 2, 0L; 3, 0L ]
            |> ignore

            nothing
            |> shares (setOffsets [ key 1 1, 7L ])
            |> shows (topic "t" 1 3) [ 0, 0L; 1, 7L; 2, 0L ]
            |> shows u []
            |> ignore

            emptied ()
            |> shares (setOffsets [ key 9 1, 7L ])
            |> shows (topic "t" 9 3) [ 0, 0L; 1, 7L; 2, 0L ]
            |> ignore
        }

        test "begins anew in the topics whose offsets were deleted, and only there" {
            let dropped = emptied () |> shares (dropTopics [ t; topic "v" 3 1 ])
            Expect.equal dropped.Reply (ShareAnswered(ShareReply.Dropped [| true; false |])) "known topics"

            dropped
            |> shows (topic "t" 1 4) []
            |> shows (topic "u" 2 4) [ 0, 6L; 3, 0L ]
            |> shares (dropTopics [ t ])
            |> expectOnly (ShareAnswered(ShareReply.Dropped [| false |]))
        }

        test "ends with a deleted topic, and no late command brings it back" {
            let group = groupOf (emptied ())
            let unread = HashSet [ topicId 3 ]
            Expect.isTrue (obj.ReferenceEquals(Group.forgetTopics unread group, group)) "other groups are not copied"

            emptied ()
            |> submit (RemoveTopics [| topicId 1 |])
            |> shows u [ 0, 6L ]
            |> shares (setOffsets [ key 1 0, 8L; key 2 0, 9L ])
            |> enters "a" [ topic "t" 1 4; u ]
            |> shows (topic "t" 1 4) []
            |> shows u [ 0, 9L ]
            |> shares (take one 0L 0L)
            |> expectOnly (GroupRefused UnknownTopicId)
        }
    ]
