/// The offsets and transactional ids that a broker keeps after it wakes. Tests Maintenance/ClientGrace.fs.
module Tansu.PropertyTests.Domain.ClientGraces

open System
open Expecto
open Tansu.Domain
open Tansu.PropertyTests
open Tansu.PropertyTests.Domain.Given

let private retentionMs = GroupSettings.Default.OffsetsRetentionMs
let private dayMs = retentionMs / 7L
let private startMs = 1_000_000_000_000L

let private commit (groupId: string) number nowMs state =
    let offset: OffsetToCommit = { Partition = partition number; Offset = 1L; LeaderEpoch = -1; Metadata = "" }

    Shard.evolve state (GroupChanged(groupId, OffsetsCommitted("", 0L, [| offset |]))) {
        EntryNumber = 1L
        TimeMs = nowMs
    }

/// The state after the maintenance of a broker that woke at this time.
let private wake (wokeAtMs: int64) (nowMs: int64) (state: ShardState) =
    snd (act nowMs state (ForgetIdle(nowMs, ClientGrace.afterWake shardSettings wokeAtMs state)))

let tests =
    testList "clients after a wake" [
        Check.property "no downtime and no number of restarts expires an offset" (fun (seed: int) ->
            let random = Random seed

            let used =
                (Shard.initial, [ 1 .. random.Next 40 ])
                ||> List.fold (fun state number -> commit $"{number}" 0 (startMs - random.NextInt64 retentionMs) state)

            // Another application starts first each time.
            let last, _ =
                ((used, startMs), [ 1..30 ])
                ||> List.fold (fun (state, nowMs) _ ->
                    let nowMs = nowMs + random.NextInt64(100L * dayMs)
                    commit "first" 0 (nowMs + 1L) state |> wake nowMs (nowMs + 3000L), nowMs)

            Expect.equal last.Groups.Count (used.Groups.Count + 1) "groups")

        Check.propertyTimes
            20
            "a broker that only wakes briefly keeps a bounded number of abandoned groups"
            (fun (seed: int) ->
                let pauseMs = dayMs + Random(seed).NextInt64(30L * dayMs)

                let last =
                    (Shard.initial, [ 1L .. 100L ])
                    ||> List.fold (fun state number ->
                        let nowMs = startMs + number * pauseMs
                        wake nowMs nowMs state |> commit $"{number}" 0 nowMs)

                Expect.equal (Set.ofSeq last.Groups.Keys) (set [ for number in 84..100 -> $"{number}" ]) "groups")

        testCase "an offset from before the wake stays beside a newer one of its group"
        <| fun () ->
            let wokeAtMs = startMs + 2L * retentionMs
            let state = Shard.initial |> commit "g" 0 startMs |> commit "g" 1 (wokeAtMs + 1L)
            let after = wake wokeAtMs (wokeAtMs + 1L + retentionMs) state
            Expect.sequenceEqual after.Groups["g"].Offsets.Keys [ partition 0 ] "the newer one was idle while awake"

        testCase "a command that is decided after a suspension goes by its sender's time"
        <| fun () ->
            let state = commit "g" 0 startMs Shard.initial
            let late = decideShard (startMs + retentionMs) state
            Expect.isEmpty (late (ForgetIdle(startMs + 1L, ClientGrace.None))).Events "sent before"
            Expect.isNonEmpty (late (ForgetIdle(startMs + retentionMs, ClientGrace.None))).Events "sent now"
    ]
