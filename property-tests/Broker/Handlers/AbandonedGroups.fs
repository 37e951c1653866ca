/// The lag metrics of a cluster in which abandoned groups fill every table.
module Tansu.PropertyTests.Handlers.AbandonedGroups

open System.Text.RegularExpressions
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.Broker.Core
open Tansu.Codec
open Tansu.Codec.Records
open Tansu.Web.Http
open Tansu.PropertyTests
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Handlers.GroupRig
open Tansu.PropertyTests.Handlers.GroupRequests
open Tansu.PropertyTests.Handlers.TransactionRig

let private write (rig: Rig) (node: Node) topic partitions records =
    let batch =
        batchAt CompressionCodec.None (rig.Time.GetUtcNow().ToUnixTimeMilliseconds()) records 100

    node.Do(fun desk -> desk.Produce(topic, [ for partition in 0 .. partitions - 1 -> partition, Array.copy batch ]))
    :> Task

/// Commits an offset in each partition for each group.
let private abandon (node: Node) topic partitions (groups: (string * int64) list) =
    task {
        for some in List.chunkBySize 100 groups do
            let! errors =
                Task.WhenAll [
                    for group, offset in some ->
                        commit node (commitRequest group topic [ for index in 0 .. partitions - 1 -> index, offset ])
                ]

            Expect.allEqual (Seq.concat errors) ErrorCode.None "committed"
    }

let private numbered prefix count = [ for number in 1..count -> $"{prefix}-{number}", 0L ]

/// Scrapes a broker every 15 s, and returns the last time lags by group.
let private scrape (rig: Rig) (node: Node) (count: int) =
    task {
        let broker = node.Desk.Broker

        let metrics =
            LagMetrics(broker.Cluster, broker.Topics, broker.Lags, broker.TimeProvider)

        let mutable text = PrometheusText()

        for second in 1 .. count * 15 do
            do! rig.Sleep(seconds 1.0)
            do! node.Do(fun _ -> task { broker.Lags.Tick() })

            if second % 15 = 0 then
                let next = PrometheusText()
                do! node.Do(fun _ -> task { metrics.Write next })
                text <- next

        return
            Regex.Matches(string text, "\ntansu_group_lag_seconds{group=\"([^\"]+)\".*} (\\d+)")
            |> Seq.map (fun one -> one.Groups[1].Value, int one.Groups[2].Value)
            |> Map
    }

let private join (rig: Rig) (node: Node) group =
    gather rig [
        Consumer(group, change = fun request -> request.SessionTimeoutMs <- 1_800_000), node
    ]

let private expectLag (lags: Map<string, int>) group leastSeconds =
    Expect.isGreaterThanOrEqual (lags.TryFind group) (Some leastSeconds) $"the time lag of {group}"

let private fullSeries (rig: Rig) =
    task {
        let! node = rig.Start(skew = System.TimeSpan.Zero)
        let! _ = create node "t" 1
        do! write rig node "t" 1 100
        do! abandon node "t" 1 [ "stuck", 99L; "far-behind", 0L ]
        do! join rig node "stuck"
        do! rig.Sleep(seconds 1.0)
        do! abandon node "t" 1 [ for group, _ in numbered "request" 2100 -> group, 50L ]
        do! rig.Sleep(seconds 1.0)
        do! abandon node "t" 1 [ "crashed", 99L ]
        let! lags = scrape rig node 2
        Expect.equal lags.Count 2000 "the series"

        for group in [ "stuck"; "far-behind"; "crashed" ] do
            expectLag lags group 24
    }

/// Only a search can tell the record of the crashed group from markers, and a search needs a place in the tables.
let private fullPositions (rig: Rig) =
    task {
        let! node = rig.Start(skew = System.TimeSpan.Zero)
        let! _ = create node "wide" 2100
        let! _ = create node "t" 1
        do! abandon node "wide" 2100 (numbered "pod" 20)
        do! write rig node "wide" 2100 1
        let! _ = scrape rig node 1
        do! abandon node "t" 1 [ "crashed", 0L ]

        for id in [ "a"; "b" ] do
            let producer = Transactor(id, false)
            let! started = node.Do(fun desk -> initialize desk id 60_000)
            producer.Id <- started.ProducerId
            producer.Epoch <- started.ProducerEpoch
            let! _ = node.Do(fun desk -> producer.Produce(desk, "t", [ 0, "x" ]))
            let! _ = node.Do(fun desk -> producer.End(desk, true))
            do! rig.Sleep(seconds 1.0)

        do! abandon node "t" 1 [ "crashed", 2L; "finished", 3L ]
        let! lags = scrape rig node 3
        Expect.equal lags.Count 22 "every group has a series"
        expectLag lags "crashed" 36
        Expect.equal lags["finished"] 0 "a group that rests on the last marker"
        node.Cut true
        let! lags = scrape rig node 2
        expectLag lags "crashed" 60
    }

let private reads (rig: Rig) =
    task {
        let! first = rig.Start(skew = System.TimeSpan.Zero)
        let! _ = create first "t" 4

        for _ in 1..10 do
            do! write rig first "t" 4 100

        do! abandon first "t" 4 [ for number in 0..299 -> $"old-{number}", int64 (701 + number) ]

        let! _ =
            first.Do(fun desk -> desk.Broker.Cluster.Shards[0].Compactor.Maintain CancellationToken.None)

        do! first.Stop()
        do! rig.Sleep(seconds 600.0)
        let measures = StoreMeasures rig.Time
        let! node = rig.Start(skew = System.TimeSpan.Zero, measures = measures)
        do! node.Do(fun desk -> task { do! desk.Broker.Cluster.CatchUpAsync patience })

        let bytesRead () =
            (measures.Of StoreRequestKind.ReadObject).Bytes
            + (measures.Of StoreRequestKind.ReadRecords).Bytes

        let before = bytesRead ()
        let! lags = scrape rig node 1
        Expect.hasCountOf lags.Values 299u (fun lag -> lag >= 600) "the first scrape has every lagging group"
        let! _ = scrape rig node 8
        Expect.isLessThan (bytesRead () - before) (4L * 1000L * 120L) "each chunk is read once at most"
    }

let private ranks () =
    let table = RankedTable<int, string> 16
    let keep rank nowMs key = table.TryKeep(key, "", rank, nowMs)

    let kept keys =
        keys |> List.filter (fun key -> not (isNull (table.Find key)))

    Expect.all [ 1..16 ] (fun key -> keep (int64 key) 0L key) "there is room"
    Expect.isFalse (keep 1L 0L 17) "an equal rank evicts nothing"
    Expect.isTrue (keep 100L 0L 18) "a higher rank gets in"
    Expect.isFalse (keep 2L 0L 2) "an evicted entry stays out"
    Expect.equal (kept [ 1..18 ]) ([ 3..16 ] @ [ 18 ]) "the lowest ranks gave way"
    Expect.equal (List.countBy (keep System.Int64.MaxValue 0L) [ 20..39 ]) [ true, 16; false, 4 ] "running groups"
    keep 200L 60_000L 20 |> ignore
    table.ForgetBefore 0L
    Expect.isTrue (keep 300L 60_000L 40) "a group that has stopped gives way to a newer one"
    table.ForgetBefore 1L
    Expect.isTrue (keep 1L 60_000L 1) "any rank gets into a table that has emptied"

let tests =
    testList "beside abandoned groups" [
        rigTest "a stuck, a crashed and a long stopped consumer keep their time lag" fullSeries
        rigTest "a crashed consumer is searched although the tables of positions and ends are full" fullPositions
        |> Tier.ci
        rigTest "scrapes read only near the end of a partition" reads
        testCase "a full table evicts by rank, without churn" ranks
    ]
