/// The cases in which an unknown producer must start at sequence 0 (decision 0064).
module Tansu.PropertyTests.Domain.Producers.FirstBatches

open Expecto
open Tansu.Domain
open Tansu.Domain.ProduceRules
open Tansu.PropertyTests.Domain

let private issuedAtMs = 1_800_000_000_000L
let private timedId = RememberedIds.nextProducerId issuedAtMs 0L

/// The standing in a partition with `records`. The times count from the issue of `timedId`.
let private standing expirationMs mayBeRestored producerId createdMs records nowMs =
    let topic: Topic = {
        Id = Given.topicId 1
        Name = "t"
        PartitionCount = 1
        FirstShard = 0
        ReplicationFactor = 1
        Configs = Map.empty
        CreatedAtMs = issuedAtMs + createdMs
        Spreads = [||]
        AssignedReplicas = Map.empty
    }

    let partition = { Partition.empty with HighWatermark = records }
    standingOfUnknown (issuedAtMs + nowMs) (issuedAtMs + nowMs) expirationMs mayBeRestored producerId topic partition

let private sequences first next arrival : Sequences = {
    Epoch = 0s
    IsGuarded = false
    First = first
    Next = next
    Arrival = arrival
}

let private missing = sequences 10 20 Arrival.InOrder

let tests =
    testList "first batches" [
        testCase "a producer is new, may be lost or may have expired, by the age of its id and of the topic"
        <| fun () ->
            let usual = standing 1000L false timedId
            let lasting = standing 86_400_000L false timedId

            for name, found, expected in
                [
                    "just issued", usual 0L 5L 0L, Standing.New
                    "issued by a clock that is ahead", usual -50L 5L -1L, Standing.MayBeLost
                    "younger than half the expiration", usual -50L 5L 499L, Standing.New
                    "half the expiration", usual -50L 5L 500L, Standing.MayBeLost
                    "younger than half an hour", lasting -50L 5L 1_799_999L, Standing.New
                    "half an hour", lasting -50L 5L 1_800_000L, Standing.MayBeLost
                    "older than the topic", usual 1L 5L 10L, Standing.MayBeLost
                    "after a restore", standing 1000L true timedId -50L 5L 10L, Standing.MayBeLost
                    "younger than the expiration", usual -50L 5L 999L, Standing.MayBeLost
                    "as old as the expiration", usual -50L 5L 1000L, Standing.MayHaveExpired
                    "old, in a young topic", usual 5000L 5L 5999L, Standing.MayBeLost
                    "old, in an old topic", usual 5000L 5L 6000L, Standing.MayHaveExpired
                    "old, in an empty partition", usual -50L 0L 6000L, Standing.MayBeLost
                    "without a time", standing 1000L false 7L -50L 5L 10L, Standing.MayHaveExpired
                    "without a time, in an empty partition", standing 1000L false 7L -50L 0L 10L, Standing.MayBeLost
                ] do
                Expect.equal found expected name

        testCase "sequence 0 needs no predecessor"
        <| fun () ->
            for first in [ 0; 1 ] do
                let batch = sequences first 5 Arrival.InOrder
                Expect.equal (submit Standing.New batch batch).IsGuarded (first = 1) $"sequence {first}"

        testCase "a batch amid the missing ones follows a gap only after an unread request"
        <| fun () ->
            for hasUnread, expected in [ true, Arrival.AfterGap; false, Arrival.InOrder ] do
                let found = arrive hasUnread (sequences 15 20 Arrival.Untracked) missing
                Expect.equal found (sequences 15 20 expected) $"unread: {hasUnread}"

        testCase "a batch follows the missing ones only within half of the sequence numbers"
        <| fun () ->
            let half = missing.Next + System.Int32.MaxValue / 2

            for first, expected in [ half - 1, missing.First; half, half ] do
                let found = arrive false (sequences first (first + 1) Arrival.Untracked) missing
                Expect.equal found.First expected "the first missing sequence"

        testCase "the response to an unguarded batch closes no gap"
        <| fun () ->
            let batch = sequences 5 10 Arrival.Retried
            Expect.equal (settle (Appended(0L, 0L)) Response.AsDecided batch missing) missing "appended"
            Expect.equal (settle (Refused OutOfOrderSequence) Response.OutOfOrder batch missing) missing "rejected"
    ]
