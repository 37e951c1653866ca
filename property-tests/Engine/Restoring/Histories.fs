/// Restores and forks at random moments of random histories find what clients could see then.
module Tansu.PropertyTests.Restoring.Histories

open System
open Expecto
open Tansu.Engine.Restoring
open Tansu.Domain
open Tansu.PropertyTests
open Tansu.PropertyTests.Restoring.World
open Tansu.PropertyTests.Restoring.Story

let private historyMs = 12_000L

let private expectCopy (world: World) name expected what =
    use copy = new Broker(world, name)
    Expect.equal (restoredViews copy) expected what

/// Runs a check of a moment. Only a moment before the history may be refused.
let private ifReachable (world: World) momentMs (check: unit -> unit) =
    try
        check ()
    with :? RestoreException when momentMs < world.Clock.NowMs - historyMs ->
        ()

/// Deletes all topics and lets the history pass. Every reference must have been counted once.
let private expectNothingLeft (broker: Broker) =
    for name in broker.Cluster.Catalog.TopicsByName.Keys do
        broker.Delete name

    broker.Forget historyMs

    for shard in broker.Cluster.Shards do
        let state = shard.Replica.Current.State
        let ofLedger = [ for part in state.Ledger.Parts -> part.ObjectName ]
        Expect.isEmpty (List.except ofLedger (List.ofSeq state.Objects.Keys)) "no object is counted"
        Expect.equal (state.Ledger.Parts |> Array.sumBy _.NeededCount) 0 "nor in the ledger"
        let left = listed broker.Store.Blobs $"data/shard-{shard.Index}/"
        let ledgerGarbage = state.Ledger.Parts |> Array.sumBy _.GarbageCount

        Expect.isLessThanOrEqual
            left.Length
            (ofLedger.Length + state.Garbage.Count + ledgerGarbage)
            "no object is lost sight of"

        Expect.isLessThanOrEqual
            (listed broker.Store.Blobs $"history/shard-{shard.Index}/").Length
            2
            "old checkpoints go"

let private live isOnDisk steps (random: Random) =
    use world = new World(isOnDisk)
    use story = new Story(world, random, [| 0L; 0L; 0L |])
    story.Broker.KeepHistory historyMs
    let moments, deleted, forks = ResizeArray(), ResizeArray(), ResizeArray()

    for step in 1..steps do
        deleted.AddRange(Option.toList (story.Step()))

        if step > 3 && random.Next 8 = 0 then
            moments.Add(world.Clock.NowMs, story.Views)

        if moments.Count > 0 && random.Next 8 = 0 then
            world.Clock.Pass 1L

            let momentMs, views =
                moments[random.Next(max 0 (moments.Count - 12), moments.Count)]

            let name = $"copy-{step}"

            match random.Next 5 with
            | 0 ->
                ifReachable world momentMs (fun () ->
                    world.Copy("source", name, Some momentMs, true) |> ignore
                    forks.Add(name, views))
            | 1 ->
                ifReachable world momentMs (fun () ->
                    let left = ref (random.Next 4)

                    let kill _ =
                        if Threading.Interlocked.Decrement &left.contents < 0 then
                            raise (TimeoutException())

                    try
                        world.Copy("source", name, Some momentMs, false, kill) |> ignore
                    with :? TimeoutException ->
                        world.Copy("source", name, Some momentMs, false) |> ignore

                    expectCopy world name views "a restore")
            | 2 ->
                world.Copy("source", "backup", None, false) |> ignore
                world.Copy("backup", name, None, random.Next 2 = 0) |> ignore
                expectCopy world name story.Views "a copy of a renewed backup"
            | 3 when deleted.Count > 0 ->
                let topic, deletedMs, view = deleted[deleted.Count - 1]
                deleted.Clear()

                ifReachable world deletedMs (fun () ->
                    story.Broker.Restore(topic, topic, None) |> ignore
                    Expect.equal (restoredView story.Broker topic) view "an undeleted topic")
            | _ ->
                for KeyValue(topic, view) in Seq.truncate 1 (Seq.randomShuffleWith random views) do
                    ifReachable world momentMs (fun () ->
                        story.Broker.Restore(topic, name, Some momentMs) |> ignore
                        let configs = view.Configs.Add("retention.ms", "-1").Add("retention.bytes", "-1")

                        Expect.equal
                            (restoredView story.Broker name)
                            { view with Configs = configs }
                            "a restored topic")

    // The parent forgets everything. Its forks keep their moments, also through passes of their own.
    for name in story.Broker.Cluster.Catalog.TopicsByName.Keys do
        story.Broker.Delete name

    story.Broker.Forget historyMs
    let ofParent = listed story.Broker.Store.Blobs "data/"

    for name, views in forks do
        use fork = new Broker(world, name)
        Expect.equal (restoredViews fork) views "a fork"
        expectNothingLeft fork
        Expect.isEmpty fork.Notices "the fork has read all that it needed"

    Expect.equal (listed story.Broker.Store.Blobs "data/") ofParent "forks leave their parent alone"
    world.Clock.Pass(int64 (TimeSpan.FromDays 7.0).TotalMilliseconds)
    expectNothingLeft story.Broker
    Expect.isEmpty story.Broker.Notices "the broker has read all that it needed"

/// Clocks differ by more than a transaction takes, so the states of one time have effects without their causes.
let private liveWithSkew (random: Random) =
    use world = new World(false)

    use story =
        new Story(world, random, Array.init 3 (fun _ -> random.NextInt64(-400L, 400L)))

    story.Broker.KeepHistory 60_000L
    world.Clock.Pass 1000L
    let begunMs = world.Clock.NowMs

    for _ in 1..200 do
        story.Step() |> ignore

    for index in 1..5 do
        let momentMs = random.NextInt64(begunMs, world.Clock.NowMs)
        world.Copy("source", $"copy-{index}", Some momentMs, true) |> ignore
        use copy = new Broker(world, $"copy-{index}")
        let views = restoredViews copy

        for KeyValue((producerId, _), one) in story.Transactions do
            let has (topic, number, sequence) =
                views.ContainsKey topic
                && snd views[topic].Partitions[number]
                   |> List.exists (fun found -> found.Producer = producerId && found.Sequence = sequence)

            let count = one.Records |> Seq.filter has |> Seq.length
            Expect.isTrue (count = 0 || (one.IsCommitted && count = one.Records.Count)) "whole or absent"

        for KeyValue(name, view) in views do
            for KeyValue((_, number), offset) in view.Offsets do
                Expect.isLessThanOrEqual offset (copy.Partition(copy.Topic name, number)).HighWatermark "within the log"

let forSeeds count (run: Random -> unit) () =
    let times =
        Environment.GetEnvironmentVariable "FUZZ" |> Option.ofObj |> Option.map int

    for index in 1 .. count * defaultArg times 1 do
        run (Random(int Check.seed + index))

let tests =
    testList "random histories" [
        testCase "restores, forks and undeletes find what clients could see then" (forSeeds 4 (live false 250))
        testCase "so they do beside a broker on a directory" (forSeeds 1 (live true 150))
        |> Tier.all
        testCase "a transaction is whole or absent when clocks differ" (forSeeds 6 liveWithSkew)
    ]
    |> Tier.ci
