/// The history against erasure, damage and memory, and the targets that a copy refuses.
module Tansu.PropertyTests.Restoring.Limits

open System
open System.Buffers
open System.IO
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Engine.Copies
open Tansu.Engine.Restoring
open Tansu.Adapters.Stores
open Tansu.Domain
open Tansu.PropertyTests
open Tansu.PropertyTests.Restoring.World
open Tansu.PropertyTests.Stores.Helpers
open Tansu.PropertyTests.Waiting

let private weekMs = 604_800_000L

/// Runs a test with a week of history and the topic `orders`, whose records are in segments and in entries.
let private withOrders isOnDisk name (body: World -> Broker -> unit) =
    testCase name (fun () ->
        use world = new World(isOnDisk)
        use broker = new Broker(world, "source")
        broker.KeepHistory weekMs
        broker.Create("orders", 1, [ ("retention.ms", "-1") ])

        for index in 1..12 do
            world.Clock.Pass 10L
            broker.Produce(broker.Topic "orders", 0, 0uy, $"secret-{index:D2}")

            if index = 8 then
                broker.Pass()

        world.Clock.Pass 10L
        body world broker)

/// Replaces the reads of merged records.
let private readingWith (read: unit -> Task) (store: IStore) : IStore =
    let blobs = {
        new IBlobStore with
            member _.PutAsync(name, content, token) =
                store.Blobs.PutAsync(name, content, token)

            member _.DeleteAsync(names, token) = store.Blobs.DeleteAsync(names, token)
            member _.ListAsync(prefix, token) = store.Blobs.ListAsync(prefix, token)

            member _.ReadAsync(name, position, destination, token) =
                if name.StartsWith "data/" then
                    ValueTask(read ())
                else
                    store.Blobs.ReadAsync(name, position, destination, token)
    }

    {
        new StoreDecorator(store) with
            member _.Blobs = blobs
            member _.DisposeAsync() = store.DisposeAsync()
    }

let private expectRefused<'Failure when 'Failure :> exn> (words: string) (act: unit -> unit) =
    match Expect.throwsC act id with
    | :? 'Failure as failure -> Expect.stringContains failure.Message words "the reason"
    | other -> failtest $"another failure: {other}"

let private count (broker: Broker) name =
    broker.Read(broker.Topic name, 0).Length

let private isOnDisk (world: World) (text: string) =
    Directory.EnumerateFiles(StoreUrl.DirectoryOf(world.Url "source"), "*", SearchOption.AllDirectories)
    |> Seq.exists (fun file -> Path.GetFileName file <> "lock" && (File.ReadAllText file).Contains text)

let private start world name =
    (new Broker(world, name) :> IDisposable).Dispose()

let private erasing = [
    withOrders true "an erasure wins over the history, and ends forks" (fun world broker ->
        world.Copy("source", "fork", None, true) |> ignore
        broker.Delete "orders"
        broker.Pass()
        Expect.isTrue (isOnDisk world "secret-12") "the history has the records"
        Expect.equal (broker.Erase().EndedHolds.Count) 1 "the fork is named"
        Expect.isFalse (isOnDisk world "secret-") "the records are gone"
        Expect.isEmpty (wait (broker.Cluster.History.DeletedTopicsAsync none)) "and no longer offered"
        expectRefused<RestoreException> "does not reach" (fun () -> broker.Restore("orders", "orders", None) |> ignore)
        expectRefused<StoreRefusedException> "no longer usable" (fun () -> start world "fork"))

    testCase "an erasure counts the chunks that two topics share once" (fun () ->
        use world = new World(true)
        use broker = new Broker(world, "source")
        broker.KeepHistory weekMs

        // Both topics are on shard 0, and so share a segment.
        for name in [ "kept"; "gone" ] do
            broker.Create(name, 3, [])
            broker.Produce(broker.Topic name, 0, 0uy, $"secret-{name}")

        broker.Erase() |> ignore
        broker.Restore("kept", "twin", Some world.Clock.NowMs) |> ignore
        broker.Delete "gone"
        broker.Erase() |> ignore
        Expect.isFalse (isOnDisk world "secret-gone") "the deleted record is gone"
        Expect.equal (count broker "kept", count broker "twin") (1, 1) "the others stay")

    withOrders false "a fork erases its own deleted records, and leaves its parent's" (fun world broker ->
        world.Copy("source", "fork", None, true) |> ignore
        use fork = new Broker(world, "fork")
        let key: TopicPartition = { TopicId = (fork.Topic "orders").Id; Partition = 0 }

        fork.Submit(fork.Cluster.Shards[0], DeleteRecords [| { Partition = key; BeforeOffset = 3L } |])
        |> ignore

        fork.Erase() |> ignore
        Expect.equal (count fork "orders", count broker "orders") (9, 12) "the records")

    testCase "a deadline for erasure limits the history and forks" (fun () ->
        use world = new World(false)
        use broker = new Broker(world, "source", TimeSpan.FromHours 8.0)
        broker.KeepHistory weekMs
        world.Copy("source", "fork", None, true) |> ignore
        let status = wait (broker.Cluster.History.DescribeAsync none)
        Expect.equal (status.Wanted.TotalDays, status.Length.TotalHours, status.Holds.Count) (7.0, 2.0, 1) "at first"
        world.Clock.Pass 7_200_000L
        Expect.isEmpty (wait (broker.Cluster.History.Holds.ListAsync none)) "the fork has ended"
        let actions = [ for record in Audit.all broker.Cluster.Catalog.Trail -> record.Change.Action ]
        Expect.equal actions [ "fork cluster"; "end fork" ] "the audit trail")
]

let private keeping = [
    withOrders false "a topic comes back after six days, and not after eight" (fun world broker ->
        broker.Delete "orders"

        let wait' days =
            for _ in 1 .. days * 4 do
                world.Clock.Pass 21_600_000L
                broker.Pass()

        wait' 6
        Expect.isGreaterThan (wait (broker.Cluster.History.DescribeAsync none)).Bytes 12L "the history has a cost"
        let plan = broker.Restore("orders", "back", None)
        Expect.equal (plan.Offsets, count broker "back") (12L, 12) "all records"
        Expect.isLessThan plan.CopiedBytes (plan.Bytes / 2L) "segments are not copied"
        broker.Delete "back"
        wait' 8
        expectRefused<RestoreException> "does not reach" (fun () -> broker.Restore("back", "back", None) |> ignore))

    withOrders false "the garbage of a long history waits in the ledger, and not in memory" (fun world broker ->
        let shard, topic = broker.Cluster.Shards[0], broker.Topic "orders"
        let total = ShelvingPlan.MostGarbage + 10

        for _ in 1..total do
            broker.Produce(topic, 0, 0uy, String('x', 2100))

        world.Clock.Pass 1L
        broker.Delete "orders"
        let garbage = List.ofSeq shard.Replica.Current.State.Garbage.Keys

        let large =
            Tansu.Engine.Compaction.CompactorOptions(
                History = (fun () -> TimeSpan.FromDays 7.0),
                MostRest = TimeSpan.Zero,
                TimeProvider = world.Clock
            )

        let log = wait (broker.Store.OpenLogAsync("shard-0", none).AsTask())

        let compactor =
            Tansu.Engine.Compaction.Compactor(
                shard.Replica,
                shard.Reader,
                log,
                broker.Store.Blobs,
                (fun _ -> ValueNone),
                large
            )

        world.Clock.Pass 200_000L
        wait (compactor.Maintain none) |> ignore
        Expect.isLessThan shard.Replica.Current.State.Garbage.Count 20 "the state is small"
        broker.Restore("orders", "orders", None) |> ignore
        world.Clock.Pass(2L * weekMs)
        wait (compactor.Maintain none) |> ignore
        Expect.equal (count broker "orders") (12 + total) "the restored topic keeps its objects"
        Expect.isGreaterThanOrEqual garbage.Length total "which had been garbage")

    testCase "a history that begins on trimmed logs has the next deletion" (fun () ->
        use world = new World(false)
        use broker = new Broker(world, "source")

        for index in 1..20 do
            broker.Create($"topic-{index}", 1, [])
            broker.Produce(broker.Topic "topic-1", 0, 0uy, "tea")

        broker.Forget 0L
        broker.KeepHistory weekMs
        finish (broker.Cluster.HousekeepAsync())
        world.Clock.Pass 1L
        broker.Delete "topic-1"
        let deleted = wait (broker.Cluster.History.DeletedTopicsAsync none)
        Expect.equal (Array.map _.DeletedName deleted) [| "topic-1" |] "the list"
        broker.Restore("topic-1", "back", None) |> ignore
        Expect.equal (count broker "back") 20 "all records")

    withOrders false "a fork keeps its objects although the tool's clock is ahead" (fun world broker ->
        world.Clock.SkewMs <- 5000L
        world.Copy("source", "fork", None, true) |> ignore
        world.Clock.SkewMs <- 0L
        broker.KeepHistory 0L
        broker.Delete "orders"
        broker.Forget 0L
        use fork = new Broker(world, "fork")
        Expect.equal (count fork "orders") 12 "the records")

    withOrders false "a fork does not keep what was deleted before it" (fun world broker ->
        let ofOrders = listed broker.Store.Blobs "data/"
        broker.KeepHistory 0L
        world.Copy("source", "first", None, true) |> ignore
        broker.Delete "orders"
        broker.Forget 0L

        let collectedBefore () =
            broker.Cluster.Shards[0].Replica.Current.State.ObjectsCollectedBeforeMs

        let before = collectedBefore ()
        world.Clock.Pass 60_000L
        broker.Pass()
        Expect.equal (collectedBefore ()) before "held garbage costs no more entries"
        world.Clock.Pass(weekMs / 2L)
        broker.Pass()
        world.Copy("source", "second", None, true) |> ignore
        world.Clock.Pass(weekMs / 2L)
        broker.Forget 0L
        Expect.equal (wait (broker.Cluster.History.Holds.ListAsync none)).Length 1 "the second fork lives"
        Expect.equal (List.except (listed broker.Store.Blobs "data/") ofOrders) ofOrders "the objects are gone")

    withOrders false "an erasure ends after an undelete of garbage in the ledger" (fun world broker ->
        for _ in 1..6 do
            broker.Produce(broker.Topic "orders", 0, 0uy, "later")
            broker.Pass()

        broker.Delete "orders"
        world.Clock.Pass 1L
        broker.Pass()

        let garbageRows () =
            broker.Cluster.Shards[0].Replica.Current.State.Ledger.Parts
            |> Array.sumBy _.GarbageCount

        Expect.isGreaterThan (garbageRows ()) 0 "the ledger has garbage"
        broker.Restore("orders", "orders", None) |> ignore
        broker.Erase() |> ignore
        Expect.equal (count broker "orders") 18 "the records")

    withOrders false "a damaged checkpoint gives way to an older state" (fun world broker ->
        for _ in 1..3 do
            world.Clock.Pass 400_000L
            broker.Produce(broker.Topic "orders", 0, 0uy, "later")
            broker.Pass()

        let momentMs = world.Clock.NowMs
        world.Clock.Pass 1L
        broker.Delete "orders"
        let newest = List.last (listed broker.Store.Blobs "history/shard-0/")
        finish (broker.Store.Blobs.PutAsync(newest, ReadOnlySequence(content 1 100), none).AsTask())
        broker.Restore("orders", "back", Some momentMs) |> ignore
        Expect.equal (count broker "back") 15 "all records")

    withOrders false "a damaged hold keeps everything" (fun world broker ->
        world.Copy("source", "fork", None, true) |> ignore
        let hold = List.exactlyOne (listed broker.Store.Blobs "holds/")
        finish (broker.Store.Blobs.PutAsync(hold, ReadOnlySequence(content 1 100), none).AsTask())
        broker.Delete "orders"
        broker.Forget weekMs
        use fork = new Broker(world, "fork")
        Expect.equal (count fork "orders") 12 "the fork has its records")

    withOrders false "a restore whose broker dies leaves nothing behind" (fun world broker ->
        let never =
            Func<CatalogCommand, TimeSpan, Task<CatalogReply>>(fun _ _ -> TaskCompletionSource<_>().Task)

        broker.Cluster.History.RestoreTopicAsync("orders", "lost", world.Clock.NowMs, never, ignore, none)
        |> ignore

        let partitions () =
            broker.Cluster.Shards[0].Replica.Current.State.Partitions.Count

        untilWithin (TimeSpan.FromMinutes 2.0) "the shard has the partition" (fun () -> partitions () = 2)

        world.Clock.Pass HistoryRules.RestoreTimeoutMs
        broker.Pass()
        Expect.equal (partitions (), count broker "orders") (1, 12) "only the source is left")

    testCase "an interrupted deletion reaches added shards" (fun () ->
        use world = new World(false)
        use broker = new Broker(world, "source")
        broker.Submit(RaiseShardCount(4, false)) |> ignore
        broker.Create("wide", 1, [])
        broker.Produce(broker.Topic "wide", 0, 0uy, "on the added shard")
        let added = broker.Cluster.Shards[3].Replica
        Expect.equal added.Current.State.Partitions.Count 1 "before"
        broker.Submit(DeleteTopics [| ByName "wide" |]) |> ignore
        broker.Pass()
        Expect.equal added.Current.State.Partitions.Count 0 "after")
]

let private copying = [
    withOrders false "a second restore copies only what is new, and drops what is gone" (fun world broker ->
        broker.Pass()
        let first = world.Copy("source", "backup", None, false)
        Expect.equal (world.Copy("source", "backup", None, false)).BytesToCopy 0L "nothing is new"
        world.Clock.Pass 1L
        broker.Delete "orders"
        broker.Pass()

        Expect.equal
            (world.Copy("source", "backup", None, false)).ReplacedMomentMs
            (Nullable first.MomentMs)
            "the plan"

        use backup = new Broker(world, "backup")
        let ofLedger = backup.Cluster.Shards[0].Replica.Current.State.Ledger.Parts.Length
        Expect.equal (listed backup.Store.Blobs "data/").Length ofLedger "no records are left")

    withOrders false "a fork of a backup outlasts its renewal, and no copy has its source's secret" (fun world broker ->
        let secret = Array.init Security.SecretBytes byte
        broker.Submit(AlterSecurity(CreateDecoySecret secret, false)) |> ignore
        world.Copy("source", "backup", None, false) |> ignore
        world.Copy("backup", "fork", None, true) |> ignore
        world.Clock.Pass 1L
        broker.Delete "orders"
        broker.Pass()
        world.Copy("source", "backup", None, false) |> ignore
        use fork = new Broker(world, "fork")
        Expect.equal (count fork "orders") 12 "the records"
        let inherited, own = Array.splitAt 16 fork.Cluster.Catalog.Security.DecoySecret
        Expect.equal (inherited, own.Length) (Array.take 16 secret, 16) "the salt of password fingerprints"
        Expect.notEqual own (Array.skip 16 secret) "the rest of the secret"
        Expect.isTrue (Security.isClosed fork.Cluster.Catalog.Security) "the copy stays closed")

    withOrders false "a copy fails if its source erases, or a backup is renewed, meanwhile" (fun world broker ->
        let erased = lazy (broker.Erase())

        expectRefused<RestoreException> "were erased" (fun () ->
            world.Copy("source", "fork", None, true, (fun _ -> erased.Force() |> ignore))
            |> ignore)

        world.Copy("source", "backup", None, false) |> ignore
        let planned = world.Plan("backup", "late", None, true)
        world.Clock.Pass 1L
        world.Copy("source", "backup", None, false) |> ignore
        expectRefused<RestoreException> "has changed" (fun () -> wait (planned.RunAsync none) |> ignore))

    withOrders false "a restore never replaces another cluster, a used copy or a later moment" (fun world broker ->
        let refused words target momentMs =
            expectRefused<RestoreException> words (fun () -> world.Copy("source", target, momentMs, false) |> ignore)

        refused "already holds a cluster" "source" None
        world.Copy("source", "backup", None, false) |> ignore
        refused "a later recovery point" "backup" (Some(world.Clock.NowMs - 1L))
        start world "backup"
        refused "no longer a backup" "backup" None
        refused "did not exist" "early" (Some 1_789_999_999_999L)
        refused "in the future" "late" (Some(world.Clock.NowMs + 60_000L))
        Expect.equal (count broker "orders") 12 "the source is whole")

    withOrders false "a source that has lost an object does not replace a backup" (fun world broker ->
        world.Copy("source", "backup", None, false) |> ignore
        let before = listed broker.Store.Blobs "data/"
        world.Clock.Pass 1L
        broker.Pass()

        finish (
            broker.Store.Blobs
                .DeleteAsync(Array.ofList (List.except before (listed broker.Store.Blobs "data/")), none)
                .AsTask()
        )

        expectRefused<RestoreException> "tansu check" (fun () -> world.Copy("source", "backup", None, false) |> ignore)
        use backup = new Broker(world, "backup")
        Expect.equal (count backup "orders") 12 "the backup is whole")

    withOrders
        false
        "brokers refuse an unfinished restore, and its last whole moment can be copied"
        (fun world broker ->
            expectRefused<TimeoutException> "" (fun () ->
                world.Copy("source", "backup", None, false, (fun _ -> raise (TimeoutException())))
                |> ignore)

            expectRefused<StoreRefusedException> "has not finished" (fun () -> start world "backup")
            world.Copy("source", "backup", None, false) |> ignore

            // Append the first entry of the next run, which has nothing in its state.
            let store = wait (world.Open.Invoke(world.Url "backup", StoreOptions.Default, none))
            let log = wait (store.OpenLogAsync("shard-0", none).AsTask())

            let codec = Tansu.Log.EntryCodec(Tansu.Log.ShardCodec(), "shard-0")

            let head =
                codec.EncodeRestored(
                    Unchecked.defaultof<_>,
                    Unchecked.defaultof<_>,
                    world.Clock.NowMs + 5L,
                    Shard.initial
                )

            Expect.equal
                (wait (log.TryAppendAsync(2L, ReadOnlySequence head, ReadOnlySequence.Empty, none).AsTask()))
                AppendOutcome.Appended
                "written"

            world.Clock.Pass 10L
            expectRefused<StoreRefusedException> "has not finished" (fun () -> start world "backup")

            let checker =
                Tansu.Engine.Checking.StoreChecker(
                    (fun options -> world.Open.Invoke(world.Url "backup", options, none)),
                    StorePatience.None
                )

            Expect.exists (wait (checker.CheckAsync none)) _.Problem.Contains("has not finished") "a check says so"
            world.Copy("backup", "rescued", None, false) |> ignore
            use rescued = new Broker(world, "rescued")
            Expect.equal (count rescued "orders") (count broker "orders") "the earlier moment")

    withOrders false "a fork of a fork reads both parents, and a restore of it needs neither" (fun world _ ->
        world.Copy("source", "child", None, true) |> ignore
        use child = new Broker(world, "child")
        child.Produce(child.Topic "orders", 0, 0uy, String('x', 2500))
        world.Copy("child", "grandchild", None, true) |> ignore
        world.Copy("grandchild", "free", None, false) |> ignore

        do
            use grandchild = new Broker(world, "grandchild")
            Expect.equal (count grandchild "orders") 13 "the fork"

        world.Clock.Pass(weekMs + 1L)
        expectRefused<StoreRefusedException> "no longer usable" (fun () -> start world "grandchild")
        use free = new Broker(world, "free")
        Expect.equal (count free "orders") 13 "the restore")

    withOrders false "a plan stops reading records after an outage, and ends when it is cancelled" (fun world broker ->
        broker.Create("events", 4, [])

        for partition in 0..3 do
            for _ in 1..3 do
                broker.Produce(broker.Topic "events", partition, 0uy, "event")

        broker.Pass()
        let reads = ref 0

        let plan (read: unit -> Task) (token: CancellationToken) =
            let openAsync url options token =
                let store = wait (world.Open.Invoke(url, options, token))

                Task.FromResult(
                    if url = world.Url "source" then
                        readingWith read store
                    else
                        store
                )

            let request =
                CopyRequest(world.Url "source", world.Url "fork", Open = openAsync, TimeProvider = world.Clock)

            ClusterCopy.PlanAsync(request, token)

        let fail () =
            Interlocked.Increment &reads.contents |> ignore
            Task.FromException(StoreUnavailableException "an outage")

        finish ((wait (plan fail none)).DisposeAsync().AsTask())
        Expect.equal reads.Value 1 "failed reads"
        use interrupt = new CancellationTokenSource()

        let hang () =
            interrupt.Cancel()
            Task.Delay Timeout.Infinite

        Expect.throwsT<TaskCanceledException> (fun () -> finish (plan hang interrupt.Token)) "the plan")

    testCase "a stored URL has no password" (fun () ->
        let url =
            "postgres://anna:p%40ss@db:5432/tansu?sslmode=require&sslpassword=key&password=other"

        Expect.equal (StoreUrl.ToKeep url) "postgres://anna@db:5432/tansu?sslmode=require" "PostgreSQL"

        expectRefused<StoreRefusedException> "contains credentials" (fun () ->
            StoreUrl.ToKeep "s3://id:key@bucket" |> ignore))
]

let tests =
    testList "restoring" [
        Histories.tests
        Returning.tests
        Recreated.tests
        Backups.tests
        Timelines.tests
        Standbys.tests
        Pipelines.tests
        SeveralFollowers.tests
        Repairs.tests
        Archives.tests
        RunningClients.tests
        LostCommits.tests
        yield! erasing @ keeping @ copying
    ]
