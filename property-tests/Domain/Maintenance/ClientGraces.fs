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

let private archived (kind: ArchiveKind) (oldestMs: int64) (newestMs: int64) : ArchiveRun = {
    Kind = kind
    Index = { ObjectName = "run"; Position = 0; Length = 1; Checksum = 0 }
    ClientCount = 2
    MaxProducerId = -1L
    OldestMs = oldestMs
    NewestMs = newestMs
    RenewedAtMs = 0L
}

/// Tries every order of the bounds of a grace and of an expired run.
let private runsStayForTheirRows () =
    let graces: ClientGrace list = [
        ClientGrace.None
        for wokeAtMs in 1L .. 5L do
            for offsetsMs, idsMs in List.allPairs [ 0L .. wokeAtMs - 1L ] [ 0L .. wokeAtMs - 1L ] do
                { ClientGrace.OffsetsAfterMs = offsetsMs; TransactionsAfterMs = idsMs; WokeAtMs = wokeAtMs }
    ]

    for grace, oldestMs in List.allPairs graces [ 1L .. 6L ] do
        for newestMs in oldestMs .. 6L do
            for kind, sparesRow in
                [
                    ArchiveKind.Groups, grace.SparesOffset
                    ArchiveKind.Transactions, grace.SparesTransaction
                    ArchiveKind.Producers, (fun _ -> false)
                ] do
                let left =
                    ArchivePlan.unexpired shardSettings grace startMs [| archived kind oldestMs newestMs |]

                if (left.Length = 1) <> List.exists sparesRow [ oldestMs..newestMs ] then
                    failtest $"{left.Length} runs of {kind} from {oldestMs} to {newestMs} stay with %A{grace}"

/// The same times of activity give the same grace, whether they are those of groups, transactional ids or runs.
let private allClientsAgeAlike (seed: int) =
    let random = Random seed

    let times =
        List.sort [ for _ in 1..80 -> startMs - random.NextInt64(10L * retentionMs) ]

    let shorter = { TransactionSettings.Default with IdExpirationMs = retentionMs / 2L }
    let settings = { shardSettings with Transactions = shorter }

    let graceOf state =
        ClientGrace.afterWake settings startMs state

    let groups =
        (Shard.initial, times)
        ||> List.fold (fun state timeMs -> commit $"{timeMs}" 0 timeMs state)

    let ids =
        Shard.initial.Transactions.SetItems(
            dict [
                for timeMs in times -> $"{timeMs}", { Transaction.initial with LastUpdateMs = timeMs }
            ]
        )

    let runs = [|
        for pair in List.chunkBySize 2 times -> archived ArchiveKind.Groups pair[0] pair[1]
    |]

    let grace = graceOf groups
    Expect.isGreaterThan grace.TransactionsAfterMs grace.OffsetsAfterMs "the shorter retention spares fewer clients"
    Expect.equal (graceOf { Shard.initial with Transactions = ids }) grace "transactional ids"
    Expect.equal (graceOf { Shard.initial with Archive = runs }) grace "archived runs"

let tests =
    testList "clients after a wake" [
        testCase "an expired run stays exactly if it may have a row that the grace spares" runsStayForTheirRows
        Check.propertyTimes 10 "groups, transactional ids and archived runs age other clients alike" allClientsAgeAlike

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

        testCase "only activity up to the wake ages other clients"
        <| fun () ->
            // Sixteen pauses of an eighth of the retention outlive the first client.
            let state =
                (Shard.initial, [ 0L .. 16L ])
                ||> List.fold (fun state day -> commit $"{day}" 0 (startMs + day * dayMs) state)

            for wokeAtMs, expected in [ startMs + 16L * dayMs, startMs; startMs + 16L * dayMs - 1L, 0L ] do
                Expect.equal (ClientGrace.afterWake shardSettings wokeAtMs state).OffsetsAfterMs expected "outlived"

        testCase "no run is spared without a grace, even if a row has no time"
        <| fun () ->
            Expect.isFalse (ClientGrace.sparesRun ClientGrace.None (archived ArchiveKind.Groups 0L 5L)) "spared"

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
