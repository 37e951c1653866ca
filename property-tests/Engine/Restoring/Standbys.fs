/// A standby where it meets the history, erasure, damage and backups. The simulation has the races.
module Tansu.PropertyTests.Restoring.Standbys

open System
open System.IO
open Expecto
open Tansu.Engine
open Tansu.Engine.Standby
open Tansu.Adapters.Stores
open Tansu.Domain
open Tansu.Log
open Tansu.PropertyTests
open Tansu.PropertyTests.Restoring.World
open Tansu.PropertyTests.Restoring.Story
open Tansu.PropertyTests.Stores.Helpers
open Tansu.PropertyTests.Restoring.Backups

let internal followed (broker: Broker) =
    let cluster, store = broker.Cluster, broker.Store

    let identity =
        ClusterIdentity.Decode(ReadOnlyMemory(wait (store.FindClusterAsync(none).AsTask())), "")

    FollowedCluster(store, identity, cluster.CatalogLog, cluster.ShardSet, cluster.Schemas)

let internal withSession (world: World) source standby (broker: Broker) (act: StandbySession -> unit) =
    let cluster, store = broker.Cluster, broker.Store

    let history =
        struct (store.Blobs, Func<_>(fun () -> Nullable cluster.History.Length))

    let upkeep = ReplicaOptions(TimeProvider = world.Clock, History = Nullable history)

    let session =
        StandbySession.OpenAsync(
            followed broker,
            StorePair(world.Place source, world.Place standby),
            FollowOptions(10_000L, PayloadBytes = 1500, TimeProvider = world.Clock, Upkeep = upkeep),
            TimeSpan.FromMinutes 2.0,
            none
        )
        |> wait

    try
        act session
    finally
        finish (session.DisposeAsync().AsTask())

let private withFollower world broker (act: Follower -> unit) =
    withSession world "source" "standby" broker (fun session -> act session.Follower)

/// Does what a broker's jobs do, with a new follower: a round, and then the upkeep.
let follow world broker =
    withFollower world broker (fun follower ->
        finish (follower.CatchUpAsync none)
        finish (follower.SealAsync(false, none))
        finish (follower.ReleaseEntriesAsync none)
        wait (follower.TidyAsync(false, none)) |> ignore)

let promote (world: World) =
    let promotion =
        Promotion(world.Place "standby", { ActingPrincipal = "test"; ActingAddress = "here" })

    wait (promotion.RunAsync(wait (promotion.PlanAsync none), none)) |> ignore
    new Broker(world, "standby")

let private expectAt (world: World) momentMs views (name: string) =
    world.Copy("standby", name, momentMs, false) |> ignore
    use copy = new Broker(world, name)
    Expect.equal (restoredViews copy) views name

let private live isOnDisk steps (random: Random) =
    use world = new World(isOnDisk)

    let views =
        use story = new Story(world, random, [| 0L; 0L; 0L |])
        story.Broker.KeepHistory(random.NextInt64 2L * 12_000L)
        let rarity = 2 + random.Next 25

        for step in 1..steps do
            story.Step() |> ignore

            if step = steps || random.Next rarity = 0 then
                follow world story.Broker

                if random.Next 4 = 0 then
                    expectAt world None story.Views $"copy-{step}"

        Expect.isEmpty (check world "standby") "findings"
        story.Views

    use promoted = promote world
    Expect.equal (restoredViews promoted) views "the promoted standby"
    promoted.Forget 12_000L
    Expect.isEmpty promoted.Notices "passes have read all that they needed"

/// Runs a test with a topic `t`, whose first record is in the standby.
let private following name (act: World -> Broker -> (string -> unit) -> unit) =
    testCase name (fun () ->
        use world = new World(true)
        use source = new Broker(world, "source")

        let produce value =
            world.Clock.Pass 1000L
            source.Produce(source.Topic "t", 0, 1uy, value)

        source.KeepHistory 60_000L
        source.Create("t", 1, [])
        produce "first"
        follow world source
        act world source produce)

let holds world name (text: string) =
    filesOf world name
    |> Array.exists (fun file -> File.ReadAllBytes(file).AsSpan().IndexOf(Text.Encoding.ASCII.GetBytes text) >= 0)

let tests =
    testList "standby" [
        testCase "it has what clients could see" (Histories.forSeeds 3 (live false 200))
        testCase "so it has in a directory" (Histories.forSeeds 1 (live true 80))
        |> Tier.all

        following "small rounds do not overlap" (fun world source produce ->
            withFollower world source (fun follower ->
                finish (follower.CatchUpAsync none)

                let overlap =
                    RoundOverlap(TimeSpan.Zero, (fun () -> failtest "a round overlaps"), (fun _ -> ()))

                for _ in 1..20 do
                    produce "x"
                    finish (follower.KeepUpAsync(overlap, none))))

        following "rounds that overlap reach each cut before a later entry" (fun world source produce ->
            withFollower world source (fun follower ->
                let overlaps, cuts = ref 0, ResizeArray()

                let writeMore () =
                    source.Create($"topic-{Guid.NewGuid()}", 1, [])

                    for length in [ 900; 3000; 900; 900 ] do
                        produce (String('x', length))

                let mayContinue () =
                    writeMore ()
                    overlaps.Value <- overlaps.Value + 1
                    overlaps.Value < 5

                let onCut cutMs =
                    cuts.Add cutMs
                    Expect.equal follower.Scope.Target.NotedCut (follower.Scope.Target.EndsAsCut cutMs) "the ends"

                let overlap =
                    RoundOverlap(TimeSpan.Zero, (fun () -> mayContinue ()), (fun cutMs -> onCut cutMs))

                Waiting.until "rounds overlap" (fun () ->
                    writeMore ()
                    finish (follower.KeepUpAsync(overlap, none))
                    overlaps.Value >= 5)

                Expect.isGreaterThanOrEqual cuts.Count 5 "cuts"
                Expect.isAscending cuts "their times"
                finish (follower.CatchUpAsync none))

            Expect.isEmpty (check world "standby") "findings"
            expectAt world None (restoredViews source) "copy")

        following "a deletion that was copied can be undone there" (fun world source produce ->
            produce "second"
            follow world source
            let momentMs, views = world.Clock.NowMs, restoredViews source
            world.Clock.Pass 1000L
            source.Delete "t"
            source.Pass()
            follow world source
            expectAt world (Some momentMs) views "before"
            use promoted = promote world
            promoted.Restore("t", "t", None) |> ignore
            Expect.equal (restoredViews promoted) views "undeleted")

        for name, laterProducer in [ "a plain commit", None; "another transaction", Some 8L ] do
            following $"{name} after a transaction's offset wins there too" (fun world source _ ->
                let key: TopicPartition = { TopicId = (source.Topic "t").Id; Partition = 0 }

                let submit command =
                    world.Clock.Pass 10L
                    source.Submit(source.Cluster.ShardOf "a", command) |> ignore

                let commit producer offset =
                    let offsets: OffsetToCommit[] = [|
                        { Partition = key; Offset = offset; LeaderEpoch = 0; Metadata = "" }
                    |]

                    match producer with
                    | None -> plainCommit offsets
                    | Some producerId -> pendingCommit producerId 1L Group.initial offsets
                    |> fun command -> submit (AskGroup("a", command))

                commit (Some 7L) 0L
                commit laterProducer 1L
                follow world source

                for producerId in Option.toList laterProducer @ [ 7L ] do
                    let marker =
                        Tansu.Engine.Transactions.MarkerBatch.Of(producerId, 0s, true, world.Clock.NowMs)

                    let markers: MarkersToWrite = {
                        ProducerId = producerId
                        Number = 1L
                        IsCommit = true
                        Partitions = [||]
                        Groups = [| "a" |]
                        Marker = marker.Marker
                    }

                    source.Submit(source.Cluster.ShardOf "a", WriteMarkers markers, marker.Payload)
                    |> ignore

                follow world source
                use promoted = promote world
                Expect.equal (restoredView promoted "t").Offsets (Map [ ("a", 0), 1L ]) "the later offset")

        following "the moments that it has missed are refused" (fun world source produce ->
            for _ in 1..40 do
                produce (String('x', 300))

            source.Forget 60_000L
            produce "missed"
            let momentMs = world.Clock.NowMs
            produce "last"
            follow world source
            expectAt world None (restoredViews source) "now"
            refused "does not reach back" (fun () -> world.Copy("standby", "gap", Some momentMs, false) |> ignore))

        following "objects go when the source has deleted them, unless a fork pins them" (fun world source produce ->
            produce ("pinned" + String('x', 3000))
            follow world source
            world.Copy("standby", "fork", None, true) |> ignore
            source.Delete "t"
            source.Forget 60_000L
            follow world source
            Expect.isTrue (holds world "standby" "pinned") "kept for the fork"
            world.Clock.Pass(int64 (TimeSpan.FromDays 7.0).TotalMilliseconds)
            follow world source
            Expect.isFalse (holds world "standby" "pinned" || holds world "standby" "first") "gone")

        for place, padding in [ "an entry", 0; "an object", 3000 ] do
            following $"damage in {place} is not copied" (fun world source produce ->
                let views = restoredViews source
                produce ("victim" + String('x', padding))
                damage world "source" "victim"
                refused "corrupt" (fun () -> follow world source)
                use promoted = promote world
                Expect.equal (restoredViews promoted) views "the earlier cut")

        following "a source that was put back does not replace it" (fun world source produce ->
            for file in filesOf world "source" do
                let copy = FileInfo(file.Replace(pathOf world "source", pathOf world "older"))
                copy.Directory.Create()
                File.Copy(file, copy.FullName)

            produce "second"
            follow world source
            use older = new Broker(world, "older")
            refused "is older than its standby" (fun () -> follow world older)
            use stranger = new Broker(world, "stranger")
            refused "holds another cluster" (fun () -> follow world stranger)
            expectAt world None (restoredViews source) "kept")

        following "one that has lost a log is not promoted" (fun world _ _ ->
            for file in filesOf world "standby" do
                if file.Contains "/shard-0/" then
                    File.Delete file

            refused "shard-0" (fun () -> promote world |> ignore))

        following "one that has lost its marks while in use counts as emptied" (fun world source produce ->
            withFollower world source (fun follower ->
                finish (follower.CatchUpAsync none)

                for file in filesOf world "standby" do
                    if file.Contains StoreMarks.Prefix then
                        File.Delete file

                world.Clock.Pass 30_000L
                produce "second"
                refused "was emptied" (fun () -> finish (follower.CatchUpAsync none))))

        following "a backup is renewed from the promoted store" (fun world source produce ->
            for _ in 1..20 do
                produce "more"

            world.Copy("source", "backup", None, false) |> ignore
            follow world source
            use promoted = promote world
            promoted.Produce(promoted.Topic "t", 0, 1uy, "later")
            world.Clock.Pass 1000L
            expectAt world None (restoredViews promoted) "backup")

        testCase "an erasure covers it" (fun () ->
            use world = new World(true)

            let views =
                use source = new Broker(world, "source", standby = "standby")
                source.KeepHistory 60_000L

                for name in [ "kept"; "gone" ] do
                    source.Create(name, 3, [])

                    for number in 0..2 do
                        source.Produce(source.Topic name, number, 1uy, $"{name}-value" + String('x', number * 1500))

                source.Erase() |> ignore
                Expect.isTrue (holds world "standby" "gone-value") "copied"
                source.Produce(source.Topic "gone", 0, 1uy, "gone-value")
                source.Delete "gone"
                source.Erase() |> ignore
                restoredViews source

            Expect.isFalse (holds world "standby" "gone-value") "erased"
            use promoted = promote world
            Expect.equal (restoredViews promoted) views "the other records")

        testCase "an erasure takes a stray that only it has" (fun () ->
            use world = new World(true)
            using (new Broker(world, "source")) (follow world)
            let store = wait (world.Place("standby").OpenAsync none)
            let name = DataObjectName.Make("shard-0", world.Clock.NowMs, Guid.NewGuid(), 1)
            finish (store.Blobs.PutAsync(name, Buffers.ReadOnlySequence "stray-value"B, none).AsTask())
            finish (store.DisposeAsync().AsTask())
            Expect.isTrue (holds world "standby" "stray-value") "left by a switch"
            world.Clock.Pass 1000L
            using (new Broker(world, "source", standby = "standby")) (_.Erase() >> ignore)
            Expect.isFalse (holds world "standby" "stray-value") "erased")

        testCase "the last broker to leave a closed store stays healthy, and so keeps its clients" (fun () ->
            use world = new World(false, isShared = true)
            using (new Broker(world, "source")) (follow world)
            use last = new Broker(world, "source", isLinked = true)
            last.Create("t", 1, [])
            use first = new Broker(world, "source", standby = "standby", isLinked = true)
            let peers = last.Cluster.Peers
            Waiting.until "linked" (fun () -> peers.Linked.Count = 1)
            finish (first.Cluster.Standby.SwitchAsync(fun () -> Threading.Tasks.Task.CompletedTask))
            first.Cluster.Peers.Dispose()

            // Only the loss of its last peer makes this broker read the log.
            Waiting.until "alone on a closed store" (fun () ->
                peers.Linked.Count = 0 && last.Cluster.Completion.IsFaulted)

            let isUnhealthy () =
                not (isNull last.Cluster.Health.Problem)

            Expect.isFalse (Threading.SpinWait.SpinUntil(Func<_> isUnhealthy, 500)) "unhealthy")

        testCase "a start never makes a new cluster beside a standby" (fun () ->
            use world = new World(true)

            let choose () =
                wait (StorePair.ChooseAsync(world.Place "source", world.Place "standby", none))

            Expect.equal (choose ()).Own.Url (world.Url "source") "two empty stores"
            using (new Broker(world, "source")) (follow world)
            Directory.Delete(pathOf world "source", true)
            refused "tansu promote" (choose >> ignore)
            using (promote world) ignore
            Expect.equal (choose ()).Own.Url (world.Url "standby") "after the promotion")
    ]
