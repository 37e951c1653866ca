/// Shorthands for the tests of share groups (KIP-932).
module Tansu.PropertyTests.Domain.ShareGiven

open Expecto
open Tansu.Domain
open Tansu.PropertyTests.Domain.Given
open Tansu.PropertyTests.Domain.GroupGiven

let range (first: int) (last: int) (count: int) : ShareRange = { First = first; Last = last; Deliveries = int16 count }

let finished (first: int) (last: int) = ShareRange.finished first last

let topic name id count : ShareTopic = { SharedName = name; SharedId = (topicId id).Value; SharedPartitions = count }

let t = topic "t" 1 2
let u = topic "u" 2 3

/// Heartbeat at a broker that knows these topics as the member's. Only a join names them.
let beat memberId epoch (topics: ShareTopic list) : ShareHeartbeat = {
    Beating = GroupMember.create memberId null "client" "/127.0.0.1" 45_000 0
    BeatEpoch = epoch
    BeatRackId = null
    NamesTopics = (epoch = 0)
    BeatSubscription = [| for one in topics -> one.SharedName |]
    BeatTopics = Array.ofList topics
}

let shares (command: ShareCommand) (world: World) = ask (AskShare command) world

let shareOf (world: World) = ShareState.ofGroup (groupOf world)

let epochOf (world: World) = (groupOf world).Generation

/// Sends a heartbeat. Checks that a broker answers it without a command exactly if it succeeds and changes nothing.
let beats (sent: ShareHeartbeat) (world: World) =
    let after = shares (ShareCommand.Heartbeat sent) world

    let expected =
        if after.Events.IsEmpty && after.Reply.IsShareAnswered then
            GroupHeartbeat.Answered after.Reply
        else
            GroupHeartbeat.Submits(AskShare(ShareCommand.Heartbeat sent))

    Expect.equal (ShareRules.judge sent (groupOf world)) expected "the way to answer"
    after

let enters memberId topics world = beats (beat memberId 0 topics) world

let leaves memberId world = beats (beat memberId -1 []) world
