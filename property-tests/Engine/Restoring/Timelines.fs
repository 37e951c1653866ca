/// A pair of stores whose operator restores, clones and moves directories.
module Tansu.PropertyTests.Restoring.Timelines

open System
open System.IO
open Expecto
open Tansu.Domain
open Tansu.Engine
open Tansu.Engine.Standby
open Tansu.PropertyTests.Restoring.World
open Tansu.PropertyTests.Stores.Helpers
open Tansu.PropertyTests.Restoring.Backups

/// Replaces a directory with a copy of another one, as a volume snapshot does.
let private copy world from target =
    if Directory.Exists(pathOf world target) then
        Directory.Delete(pathOf world target, true)

    for file in filesOf world from do
        let copied = FileInfo(file.Replace(pathOf world from, pathOf world target))
        copied.Directory.Create()
        File.Copy(file, copied.FullName)

let private produce (world: World) (broker: Broker) count =
    for _ in 1..count do
        world.Clock.Pass 1000L
        broker.Produce(broker.Topic "t", 0, 1uy, $"{world.Clock.NowMs}" + String('x', 300))

let private catchUp (follower: Follower) = wait (follower.CatchUpAsync none)

let private follow world from target broker =
    Standbys.withSession world from target broker (fun session -> Expect.isTrue (catchUp session.Follower) "copied")

/// Starts a broker, produces, and runs a round.
let private run world from target count =
    use broker = new Broker(world, from)
    produce world broker count
    follow world from target broker

let private switch world from target =
    use broker = new Broker(world, from)

    Standbys.withSession world from target broker (fun session ->
        catchUp session.Follower |> ignore
        finish (session.CloseCatalogAsync none)
        Expect.isTrue (wait (Switchover(session.Follower).FinishAsync none)) "switched")

let private promote (world: World) name =
    let promotion =
        Promotion(world.Place name, { ActingPrincipal = "test"; ActingAddress = "here" })

    (wait (promotion.RunAsync(wait (promotion.PlanAsync none), none))).Step

let private choose (world: World) first second =
    Path.GetFileName (wait (StorePair.ChooseAsync(world.Place first, world.Place second, none))).Own.Url

let private lost (world: World) old current = [
    for one in wait (LostRecords.FindAsync(world.Place old, world.Place current, none)) ->
        int one.FirstOffset, int one.LastOffset
]

let private look (world: World) name =
    wait (world.Place(name).LookAsync(true, none))

let private expectUntouched world name words act =
    let ends () =
        (look world name).All |> Array.map _.End

    let before = ends ()
    refused words act
    Expect.equal (ends ()) before $"the logs of {name}"

/// Produces 40 records without a standby, and optionally trims the log past the fork.
let private diverge world name isTrimmed =
    use broker = new Broker(world, name)
    produce world broker 40

    if isTrimmed then
        broker.Forget 0L
        let shard = (look world name).Shards |> Seq.maxBy _.Latest.EntryNumber
        let log = wait (broker.Store.OpenLogAsync(shard.Log.Name, none).AsTask())
        Expect.throws (fun () -> wait (log.ReadHeadsAsync(6L, 1, none).AsTask()) |> ignore) "trimmed"

/// Store `a` and its standby `b` have five records. `snapshot` was taken from the running `a` after two.
let private pair name (act: World -> unit) =
    testCase name (fun () ->
        use world = new World(true)

        using (new Broker(world, "a")) (fun broker ->
            broker.KeepHistory 0L
            broker.Create("t", 1, [])
            produce world broker 2
            follow world "a" "b" broker
            copy world "a" "snapshot"
            produce world broker 3
            follow world "a" "b" broker)

        act world)

let private restores = [
    for isTrimmed in [ true; false ] do
        pair $"losses of a restored source count from the fork (trimmed {isTrimmed})"
        <| fun world ->
            copy world "snapshot" "a"
            diverge world "a" isTrimmed
            expectUntouched world "b" "is older than its standby" (fun () -> run world "a" "b" 0)
            Expect.equal (lost world "b" "a") [ 2, 4 ] "only in the standby"
            Expect.equal (lost world "a" "b") [ 2, 41 ] "only in the source"
            promote world "b" |> ignore
            Expect.equal (lost world "a" "b") [ 2, 41 ] "after the promotion"

    pair "a restored standby catches up, even after the source has trimmed its position" (fun world ->
        copy world "b" "older"
        run world "a" "b" 1
        diverge world "a" true
        copy world "older" "b"
        run world "a" "b" 1
        promote world "b" |> ignore
        Expect.isEmpty (lost world "a" "b") "losses")

    pair "a snapshot from before a switchover does not take the cluster back" (fun world ->
        switch world "a" "b"
        run world "b" "a" 1
        copy world "snapshot" "a"
        Expect.equal (choose world "a" "b") "b" "the descendant"
        using (new Broker(world, "a")) (fun broker -> broker.Create("other", 1, []))
        refused "have diverged" (fun () -> choose world "a" "b" |> ignore)
        expectUntouched world "a" "diverged" (fun () -> run world "b" "a" 0))

    pair "a store that a switchover has closed is not overwritten by an older one" (fun world ->
        switch world "a" "b"
        run world "b" "a" 1
        switch world "b" "a"
        copy world "snapshot" "a"
        diverge world "a" true
        expectUntouched world "b" "diverged" (fun () -> run world "a" "b" 0))
]

let private copies = [
    pair "a clone does not write to the standby of its original" (fun world ->
        copy world "a" "clone"
        expectUntouched world "b" "is a copy" (fun () -> run world "clone" "b" 1)
        run world "clone" "own" 1
        run world "a" "b" 1)

    pair "a clone takes no emptied standby, and does not follow its original's switchover" (fun world ->
        copy world "a" "clone"
        Directory.Delete(pathOf world "b", true)
        refused "is a copy" (fun () -> run world "clone" "b" 0)
        run world "a" "b" 1
        copy world "a" "clone"
        switch world "a" "b"
        refused "is a copy" (fun () -> choose world "clone" "b" |> ignore)
        expectUntouched world "b" "is a copy" (fun () -> run world "clone" "b" 0))

    pair "copies of both stores are a pair of their own" (fun world ->
        copy world "a" "first"
        copy world "b" "second"
        refused "is a copy" (fun () -> choose world "second" "a" |> ignore)
        run world "first" "second" 1
        Expect.equal (promote world "second") PromotionStep.FenceAndOpen "the step"
        run world "a" "b" 1)

    pair "promoting a standby that was replaced does not fence its former source" (fun world ->
        run world "a" "new" 1
        Expect.equal (promote world "b") PromotionStep.OpenCopy "the step"
        Expect.equal (choose world "a" "b") "a" "with the old flags"
        run world "a" "new" 1)

    pair "a replaced standby that is promoted out of its source's reach does not fence it later" (fun world ->
        run world "a" "new" 1
        Directory.Move(pathOf world "a", pathOf world "away")
        Expect.equal (promote world "b") PromotionStep.Open "the step"
        Directory.Move(pathOf world "away", pathOf world "a")
        Expect.equal (choose world "a" "b") "a" "with the old flags"
        expectUntouched world "b" "diverged" (fun () -> run world "a" "b" 1)
        expectUntouched world "a" "is a copy" (fun () -> run world "b" "a" 1)
        run world "a" "new" 1)

    for case in [ "refilled"; "out of reach" ] do
        pair $"a promoted copy of a standby that is {case} does not fence the source" (fun world ->
            copy world "b" "drill"
            Directory.Delete(pathOf world "b", true)

            if case = "refilled" then
                run world "a" "b" 1

            Expect.equal (promote world "drill") PromotionStep.Open "the step"
            expectUntouched world "a" "a copy" (fun () -> run world "drill" "a" 1))

    pair "a promoted copy without the pair's record does not fence the source" (fun world ->
        copy world "b" "drill"
        Directory.Delete(pathOf world "b", true)
        let store = wait (world.Place("drill").OpenAsync none)
        finish (store.Blobs.DeleteAsync([ "standby/locations" ], none).AsTask())
        let record = wait (PairLocations.ReadAsync(store, none))
        finish (store.DisposeAsync().AsTask())
        Expect.isNull record "the record"
        Expect.equal (promote world "drill") PromotionStep.Open "the step"
        expectUntouched world "a" "a copy" (fun () -> run world "drill" "a" 1))

    pair "a store to which a clone has switched does not take the original's standby" (fun world ->
        copy world "a" "clone"
        switch world "clone" "own"
        expectUntouched world "b" "is a copy" (fun () -> run world "own" "b" 1))

    pair "a store that has lost all its objects still knows its standby" (fun world ->
        Directory.Delete(Path.Combine(pathOf world "a", "objects"), true)
        let store = wait (world.Place("a").OpenToReadAsync none)
        let found = wait (PairLocations.SalvageAsync(store, none))
        finish (store.DisposeAsync().AsTask())
        Expect.equal found.PartnerUrl (world.Place "b").Name "the partner")

    pair "an empty store displaces no working standby, but replaces a lost one" (fun world ->
        switch world "a" "b"
        run world "b" "a" 1
        refused "whose standby is" (fun () -> choose world "empty" "b" |> ignore)
        Directory.Delete(pathOf world "a", true)
        Expect.equal (choose world "empty" "b") "b" "after the loss")

    pair "stores that were moved, or have a second path, stay a pair" (fun world ->
        Directory.Move(pathOf world "a", pathOf world "moved")
        Directory.CreateDirectory(pathOf world "a") |> ignore
        run world "moved" "b" 0

        for link, name in [ "first", "moved"; "second", "b" ] do
            Directory.CreateSymbolicLink(pathOf world link, pathOf world name) |> ignore

        run world "first" "b" 1
        Expect.equal (promote world "second") PromotionStep.FenceAndOpen "the step"
        Expect.equal (look world "moved").Catalog.Role StoreRole.Fenced "the old store")

    pair "a promoted copy of the standby never fences the source" (fun world ->
        copy world "b" "drill"
        Expect.equal (promote world "drill") PromotionStep.OpenCopy "the step"

        for name in [ "a"; "b" ] do
            expectUntouched world name "is a copy" (fun () -> run world "drill" name 1)

        let store = wait (world.Place("drill").OpenToReadAsync none)
        let record = wait (PairLocations.ReadAsync(store, none))
        finish (store.DisposeAsync().AsTask())
        Expect.equal (record.PartnerUrl, record.FormerUrls) ("", [||]) "the copy has no standby"
        Expect.equal (choose world "a" "drill") "a" "production"
        run world "a" "b" 1)
]

/// Copies a change of `a` to `b` in a round that fails before it records its cut.
let private copyAfterCut world (change: Broker -> unit) =
    use broker = new Broker(world, "a")
    change broker
    broker.Produce(broker.Topic "t", 0, 1uy, "victim")
    damage world "a" "victim"
    refused "corrupt" (fun () -> follow world "a" "b" broker)

let private addedLogs = [
    pair "a shard that was added after a promotion's cut is swept too" (fun world ->
        copyAfterCut world (fun broker ->
            broker.Submit(RaiseShardCount(4, false)) |> ignore
            broker.Create("wide", 4, [])
            finish (broker.Cluster.CatalogLog.CatchUpWithShardsAsync(TimeSpan.FromMinutes 2.0))
            let topic = broker.Topic "wide"

            let partition =
                [ 0..3 ]
                |> List.find (fun number -> broker.Cluster.ShardOf(topic, number).Index = 3)

            broker.Produce(topic, partition, 1uy, "lost-value" + String('x', 3000)))

        promote world "b" |> ignore
        Expect.isTrue (Standbys.holds world "b" "lost-value") "copied"
        world.Clock.Pass 1000L
        use promoted = new Broker(world, "b")
        Expect.isFalse (promoted.Cluster.Catalog.TopicsByName.ContainsKey "wide") "the cut has the topic"
        promoted.Forget 0L
        Expect.isFalse (Standbys.holds world "b" "lost-value") "swept")

    pair "a schema log that a failover has orphaned does not make its store diverge" (fun world ->
        let register (broker: Broker) =
            let schema = Tansu.Engine.Schemas.SchemaRequest("AVRO", "\"int\"", [||])
            finish (broker.Cluster.Schemas.Registrar.RegisterAsync("subject", schema))

        copyAfterCut world register
        Expect.isGreaterThan (look world "b").Schemas.Latest.EntryNumber 0L "entries of the copied schema log"
        promote world "b" |> ignore
        Expect.isNull (look world "b").Schemas "the schema log after the failover"
        switch world "b" "c"
        using (new Broker(world, "c")) register
        run world "c" "b" 1
        Expect.equal (look world "b").Schemas.Latest.State.Schemas.Count 1 "replicated schemas")
]

/// Runs a test on a shared store `a` with one record, and its standby `b`.
let private shared name (act: World -> Broker -> unit) =
    testCase name (fun () ->
        use world = new World(false, isShared = true)
        use broker = new Broker(world, "a")
        broker.Create("t", 1, [])
        produce world broker 1
        act world broker)

let private watches = [
    shared "an idle follower notices a promotion that could not fence its store" (fun world broker ->
        Standbys.withSession world "unreachable" "b" broker (fun session ->
            let isCurrentLater () =
                world.Clock.Pass 15_000L
                finish (session.Follower.WatchAsync none)
                session.Follower.IsCurrent

            catchUp session.Follower |> ignore
            Expect.isTrue (isCurrentLater ()) "before"
            Expect.equal (promote world "b") PromotionStep.Open "the step"
            Expect.isFalse (isCurrentLater ()) "after"
            Expect.isFalse (catchUp session.Follower) "the broker leaves"))

    pair "a reader notices that its store was emptied, refilled or restored" (fun world ->
        use reader = new Broker(world, "a")

        let isIntact name =
            wait (ReaderWatch(Standbys.followed reader, world.Place name).IsIntactAsync none)

        Expect.isTrue (isIntact "a") "unchanged"
        Expect.isFalse (isIntact "empty") "emptied"
        Expect.isFalse (isIntact "b") "refilled under a new id"
        Expect.isFalse (isIntact "snapshot") "restored"
        using (new Broker(world, "snapshot")) (fun other -> produce world other 4)
        Expect.isFalse (isIntact "snapshot") "restored, and longer again")
]

let private legacy =
    testCase "a position of 0.3.0 is judged by the times at which timelines begin" (fun () ->
        let position = { TimelineId = Guid.Empty; AtEntry = 10L; AtMs = 500L }

        let judge firstEntry =
            Lineages.unknownUntil 400L
            |> Lineages.append { TimelineId = Guid.NewGuid(); AtEntry = firstEntry; AtMs = 900L }
            |> Lineages.ancestryInLog position 99L ValueNone

        Expect.equal (judge 11L) Ancestry.Unknown "an upgrade"
        Expect.equal (judge 10L) Ancestry.Diverged "a restore")

let tests = testList "timelines" (legacy :: restores @ copies @ addedLogs @ watches)
