/// The records that are deleted before a group with members has read them.
module Tansu.PropertyTests.Handlers.ExpiredRecords

open System
open System.Text.RegularExpressions
open Expecto
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.Web.Http
open Tansu.PropertyTests
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Handlers.GroupRig
open Tansu.PropertyTests.Handlers.GroupRequests
open Tansu.PropertyTests.Handlers.TransactionRig

/// A broker with the topic `t` of one partition, and a consumer of the group `g`.
type private Scene(rig: Rig, node: Node) =
    let consumer =
        Consumer("g", change = fun request -> request.SessionTimeoutMs <- 1_800_000)

    member _.Node = node

    member _.Join() =
        consumer.Id <- ""
        gather rig [ consumer, node ]

    member _.Leave() = consumer.Leave node

    member _.Commit(offset: int64) =
        task {
            let! _ = consumer.TryCommit(node, "t", 0, offset)
            ()
        }

    member _.Write(count: int) =
        task {
            let batch =
                batchAt CompressionCodec.None (rig.Time.GetUtcNow().ToUnixTimeMilliseconds()) count 10

            let! _ = node.Do(fun desk -> desk.Produce("t", [ 0, batch ]))
            ()
        }

    member _.DeleteBefore(offset: int64) =
        task {
            let partition =
                DeleteRecordsRequest.DeleteRecordsPartition(PartitionIndex = 0, Offset = offset)

            let topic =
                DeleteRecordsRequest.DeleteRecordsTopic(Name = "t", Partitions = [| partition |])

            let request = DeleteRecordsRequest(Topics = [| topic |])
            let! response = node.Do(fun desk -> desk.Ask<_, DeleteRecordsResponse>(request, 2))
            Expect.equal response.Topics[0].Partitions[0].LowWatermark offset "deleted"
        }

    /// Lets seconds pass, and then reads the metric.
    member _.CountAfter(count: int) =
        task {
            let broker, text = node.Desk.Broker, PrometheusText()

            for _ in 1..count do
                do! rig.Sleep(seconds 1.0)
                do! node.Do(fun _ -> task { broker.Lags.Tick() })

            let metrics =
                LagMetrics(broker.Cluster, broker.Topics, broker.Lags, broker.TimeProvider)

            do! node.Do(fun _ -> task { metrics.Write text })

            let found =
                Regex.Match(string text, "\ntansu_group_expired_records{group=\"g\",topic=\"t\"} (\\d+)")

            return if found.Success then int found.Groups[1].Value else 0
        }

    member this.After(count: int, expected: int, what: string) =
        task {
            let! found = this.CountAfter count
            Expect.equal found expected what
        }

let private sceneTest name (retentionMs: int) (body: Scene -> Threading.Tasks.Task<unit>) =
    rigTest name (fun rig ->
        task {
            let! node = rig.Start(skew = TimeSpan.Zero)

            let! _ =
                node.Do(fun desk -> desk.Create("t", 1, [ "retention.ms", string retentionMs ]))

            do! body (Scene(rig, node))
        })

let private stuck (scene: Scene) =
    task {
        do! scene.Write 10
        do! scene.Join()
        do! scene.Commit 3L
        do! scene.After(100, 0, "all records are left")
        do! scene.DeleteBefore 7L
        do! scene.Commit 3L
        do! scene.After(1, 4, "some are left")
        do! scene.DeleteBefore 10L
        do! scene.After(10, 7, "none is left")
        do! scene.Leave()
        do! scene.After(1, 0, "no members")
    }

let private committingRarely (scene: Scene) =
    task {
        do! scene.Join()
        do! scene.Commit 0L
        do! scene.After(100, 0, "idle")

        for round in 1L .. 3L do
            do! scene.Write 100
            do! scene.DeleteBefore(100L * round)
            do! scene.After(60, 0, "read, but not yet committed")
            do! scene.Commit(100L * round)
    }

let private starting (scene: Scene) =
    task {
        do! scene.Write 100
        do! scene.Join()
        do! scene.DeleteBefore 10L
        do! scene.After(100, 0, "without a commit")
        do! scene.Commit 20L
        do! scene.Leave()
        do! scene.DeleteBefore 100L
        do! scene.After(400, 0, "stopped")
        do! scene.Join()
        do! scene.After(100, 0, "on an outdated offset")
        do! scene.Write 10
        do! scene.DeleteBefore 105L
        do! scene.After(1, 85, "stuck since its start")
    }

let private emptied (expected: int) (scene: Scene) =
    task {
        do! scene.Write 50
        do! scene.Join()
        do! scene.Commit 5L
        do! scene.After(10, 0, "reading")
        do! scene.DeleteBefore 50L
        do! scene.After(120, expected, "running")
    }

let private emptiedWhileStopped (scene: Scene) =
    task {
        do! scene.Write 50
        do! scene.Join()
        do! scene.Commit 5L
        do! scene.After(100, 0, "stuck")
        do! scene.Leave()
        do! scene.DeleteBefore 50L
        do! scene.After(10, 0, "stopped")
        do! scene.Join()
        do! scene.After(120, 0, "restarted")
    }

let private beforeMarker (scene: Scene) =
    task {
        let producer = Transactor("a", false)
        let! started = scene.Node.Do(fun desk -> initialize desk "a" 60_000)
        producer.Id <- started.ProducerId
        producer.Epoch <- started.ProducerEpoch
        let! _ = scene.Node.Do(fun desk -> producer.Produce(desk, "t", [ 0, "x" ]))
        let! _ = scene.Node.Do(fun desk -> producer.End(desk, true))
        do! scene.Join()
        do! scene.Commit 1L
        do! scene.DeleteBefore 2L
        do! scene.After(100, 0, "only the marker has expired")
        do! scene.Write 10
        do! scene.After(30, 0, "new records have just arrived")
        do! scene.DeleteBefore 6L
        do! scene.After(100, 5, "stuck")
    }

/// Runs steps of 5 s, in each of which 50 records arrive. Every `interval` steps, all but the newest 200 are deleted.
/// `next` returns a commit for the step, the last commit, and the partition's start and end. Returns the highest count.
let private race (steps: int) (interval: int) (next: int -> int64 -> int64 -> int64 -> int64) (scene: Scene) =
    task {
        do! scene.Join()
        let mutable committed = 0L
        let mutable start = 0L
        let mutable highest = 0

        for step in 1..steps do
            let last = 50L * int64 step
            do! scene.Write 50

            if step % interval = 0 && last > 200L then
                start <- last - 200L
                do! scene.DeleteBefore start

            committed <- next step committed start last
            do! scene.Commit committed
            let! count = scene.CountAfter 5
            highest <- max highest count

        return highest
    }

let private toEarliest _ committed start _ = max (committed + 10L) start

let private toLatest _ committed start last =
    if committed < start then last else committed + 10L

let private overtaken (interval: int) next (scene: Scene) =
    task {
        let! highest = race 40 interval next scene
        Expect.isGreaterThan highest 0 "reported"
        Expect.isLessThanOrEqual highest 1600 "no more than were skipped"
        do! scene.Commit 2000L
        do! scene.After(100, 0, "caught up")
    }

let private blameless (interval: int) next (scene: Scene) =
    task {
        let! highest = race 16 interval next scene
        Expect.equal highest 0 "reported"
    }

let private resetToLatest (scene: Scene) =
    task {
        let! _ = race 16 1 (fun _ committed _ _ -> committed + 10L) scene
        do! scene.Leave()
        do! scene.Join()
        do! scene.Commit 800L
        do! scene.After(5, 0, "a new run")
    }

let private committingEachMinute step committed _ last =
    if step % 12 = 2 then last else committed

let private emptyingBuffer step committed _ last =
    if step < 15 then committed + 10L else last

let private recovering step committed start last =
    if step < 10 then
        toEarliest step committed start last
    else
        last

let tests =
    let short, long = 600_000, 604_800_000

    testList "records that expire unread" [
        sceneTest "are counted for a stuck consumer" long stuck
        sceneTest "are not blamed on a consumer that commits once a minute" short committingRarely
        sceneTest "are not blamed on a new consumer" short starting
        sceneTest "are not assumed for a transaction marker" short beforeMarker
        sceneTest "are counted if a short retention deletes them all at once" short (emptied 45)
        sceneTest "are not reported if an operator empties the topic" long (emptied 0)
        sceneTest "are not reported if an operator empties the topic of a stopped group" long emptiedWhileStopped
        sceneTest "are counted if retention keeps a slow consumer at the log start" 20_000 (overtaken 1 toEarliest)
        sceneTest "are counted if rare deletions make a slow consumer jump" 20_000 (overtaken 20 toEarliest)
        sceneTest "are counted if a slow consumer jumps to the end" 20_000 (overtaken 1 toLatest)
        sceneTest "are not reported if an operator deletes a slow consumer's backlog" long (blameless 1 toEarliest)
        sceneTest "are not blamed on a new consumer that catches up" 20_000 (blameless 1 recovering)
        sceneTest "are not blamed on late commits of a fast consumer" 20_000 (blameless 1 committingEachMinute)
        sceneTest "are not blamed on a consumer with a buffer" 20_000 (blameless 1 (fun _ last _ _ -> last + 10L))
        sceneTest "are not blamed on a consumer that empties its buffer" 20_000 (blameless 1 emptyingBuffer)
        sceneTest "are not reported if records are deleted at half their retention" 45_000 (blameless 1 toEarliest)
        sceneTest "are not blamed on a reset" 20_000 resetToLatest
    ]
