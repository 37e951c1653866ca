/// Writes stores that hold what otherwise appears only after a day, or after many megabytes.
module Tansu.PropertyTests.StoredData.RareScenes

open System
open System.IO
open System.Threading.Tasks
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.StoredData.Archives
open Tansu.PropertyTests.StoredData.Asking
open Tansu.PropertyTests.StoredData.Brokers
open Tansu.PropertyTests.StoredData.TopicActs
open Tansu.PropertyTests.StoredData.TransactionActs

let private quiet = [ "--compaction-interval"; "86400000" ]

let private now () =
    DateTimeOffset.UtcNow.ToUnixTimeMilliseconds()

/// Sets the times of all entries of a PostgreSQL store back by 25 hours. In an entry's head, the time follows format
/// version, writer and commit number.
let private makeOld (program: Program) =
    let time = "('x' || encode(substring(head from 27 for 8), 'hex'))::bit(64)::bigint"

    sql
        program.Home.Engine
        $"DELETE FROM tansu_snapshot; UPDATE tansu_entry SET head = overlay(head placing int8send({time} - 90000000) from 27 for 8);"

/// Writes idle producers, marks of deleted topics and transactions in groups, which a broker forgets a day later.
let forgotten (program: Program) =
    task {
        let yesterday () =
            task {
                use real = program.Start quiet
                use client = new DistantBroker(real.Bootstrap)
                let broker = client :> IBroker
                do! admin real "topic create records --partitions 6 --config retention.ms=-1"
                do! admin real "topic create doomed --partitions 3"
                let! _ = produce broker null (place "doomed" 0) (plain "doomed")
                let! id, epoch = initialize broker null 60_000
                let batch = oneRecord (Some(id, epoch, 0)) false firstTimeMs "idempotent"
                let! _ = produce broker null (place "records" 0) batch
                let! id, epoch = beginTransaction broker "yesterday" 60_000
                do! offsetsInTransaction broker "yesterday" (id, epoch) "simple"
                do! endTransaction broker "yesterday" id epoch true
                do! admin real "topic delete doomed"
                do! Task.Delay 500
                real.Terminate() |> ignore
            }

        do! yesterday ()
        do! makeOld program
        use real = program.Start [ "--compaction-interval"; "3000" ]
        let mutable isDone = false

        while not isDone do
            let found = Collections.Generic.HashSet<string>()

            for shard in 0..2 do
                let! events = program.Events $"shard-{shard}"

                for _, event in events do
                    found.Add(event.GetProperty("event").GetString()) |> ignore

            isDone <- found.IsSupersetOf [ "ProducersExpired"; "RemovedTopicForgotten"; "GroupProducersForgotten" ]

        real.Kill()
        return now ()
    }

/// Raises a store of format level 1 to the program's level.
let upgraded (archive: string) (program: Program) =
    task {
        do! program.Home.Fill archive
        use real = program.Start(quiet @ [ "--open-cluster"; "true" ])
        real.Kill()
        return now ()
    }

/// Writes a partition with so many segments that its index has branches, and its shard a ledger. Then deletes the first
/// records, which frees pages and changes the ledger, and writes enough for another branch.
let shelved (program: Program) =
    task {
        let flags = [
            "--compaction-interval"
            "100"
            "--compaction-memory"
            "1MiB"
            "--gc-grace"
            "604800000"
        ]

        use real = program.Start flags
        use client = new DistantBroker(real.Bootstrap)
        do! admin real "cluster set-history 0 --execute"
        do! admin real "topic create paged --config retention.ms=-1"
        do! pages real client [ 0 ] 1150
        do! deleteRecords client (place "paged" 0) 1100L
        do! pages real client [ 0 ] 1200
        real.Kill()
        return now ()
    }

/// Size of a batch that still fits into an entry. Nine of them fill more than one log file.
[<Literal>]
let private LargeBytes = 7_900_000

/// Writes a log of several files: a full one with its index, a trimmed one, and a trimmed one that the log has
/// reused.
let writtenOver (program: Program) =
    task {
        let directory =
            Path.Combine(program.Home.Engine.Substring "file://".Length, "shard-0")

        let count (pattern: string) =
            Directory.GetFiles(directory, pattern).Length

        // The interval is longer than writing the second topic takes, so that no pass trims its entries.
        use real = program.Start [ "--compaction-interval"; "10000"; "--gc-grace"; "0" ]
        use client = new DistantBroker(real.Bootstrap)

        let fill (topic: string) (batches: int) =
            task {
                do! admin real $"topic create {topic} --config max.message.bytes=20000000 --config retention.ms=-1"

                for _ in 1..batches do
                    let! _ = produce client null (place topic 0) (large LargeBytes)
                    ()
            }

        do! fill "first" 17
        do! admin real "topic delete first"
        do! atLast "two files are trimmed" (fun () -> count "*.spare" = 2)
        do! fill "second" 9
        real.Kill()

        if count "*.spare" <> 1 || count "*.index" <> 1 then
            failwith "the log's files are not what they should be"

        return now ()
    }
