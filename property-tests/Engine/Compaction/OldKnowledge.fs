/// A broker with an old catalog, or an old plan, destroys nothing that an acknowledged change keeps.
module Tansu.PropertyTests.Compaction.OldKnowledge

open System
open System.Collections.Concurrent
open System.Threading.Tasks
open Expecto
open Tansu.Engine.Lake
open Tansu.Engine
open Tansu.Lake.Storage
open Tansu.Engine.Restoring
open Tansu.Adapters.Stores
open Tansu.Domain
open Tansu.PropertyTests
open Tansu.PropertyTests.Lake
open Tansu.PropertyTests.Replica
open Tansu.PropertyTests.Replica.ScriptedLog
open Tansu.PropertyTests.Restoring.World

let private none = Threading.CancellationToken.None
let private minute = 60_000L
let private day = 86_400_000L
let private long = String('x', 3000)

/// A broker's way to a shared store. The store signals no entries, so the broker knows only those that it reads.
type private Way(snapshotEvery: int) =
    let logs = ConcurrentDictionary<string, ScriptedLog>()
    member _.Shard(index: int) = logs[ClusterShard.LogName index]
    member val BeforePut = ignore with get, set

    member this.Wrap(inner: IStore) = {
        new IStore with
            member _.Description = inner.Description

            member _.Limits =
                StoreLimits(2000, TimeSpan.Zero, IsShared = true, SnapshotEveryEntries = snapshotEvery)

            member _.Blobs =
                Rig.beforePuts (fun _ -> Task.Run(fun () -> this.BeforePut())) inner.Blobs

            member _.OpenLogAsync(name, token) =
                let log = ScriptedLog(wait (inner.OpenLogAsync(name, token).AsTask()))
                ValueTask<IEventLog>(logs.GetOrAdd(name, log))

            member _.GetOrCreateClusterAsync(proposed, token) =
                inner.GetOrCreateClusterAsync(proposed, token)

            member _.DisposeAsync() = inner.DisposeAsync()
    }

/// Two brokers of a cluster. The sleeper does the work on the topic `t`, and the other one takes the changes.
type private Pair(?snapshotEvery: int) =
    let world = new World(false)
    let way, otherWay = Way(defaultArg snapshotEvery 1000), Way 1000
    let sleeper = new Broker(world, "store", wrap = way.Wrap)
    let other = new Broker(world, "store", wrap = otherWay.Wrap)

    member _.Clock = world.Clock
    member _.Way = way
    member _.OtherWay = otherWay
    member _.Sleeper = sleeper
    member _.Other = other
    member _.Shard = sleeper.Cluster.Shards[0]

    member _.Produce(key: int, value: string) =
        sleeper.Produce(sleeper.Topic "t", 0, byte key, value)

    /// Lets long timers fire meanwhile, since a compactor rests for longer after a slow job.
    member _.Work(work: unit -> Task) =
        world.Clock.Ticks <- true
        finish (work ())
        world.Clock.Ticks <- false

    member this.Pass() =
        this.Work(fun () -> this.Shard.Compactor.Maintain none)

    /// Makes a change that the sleeper does not hear of.
    member _.Change(command: CatalogCommand) =
        other.Submit command |> ignore
        Expect.isGreaterThan other.Cluster.CatalogLog.EntryNumber sleeper.Cluster.CatalogLog.EntryNumber "asleep"

    member _.Newest =
        finish (other.Cluster.CatchUpAsync Rig.patience)
        other.Cluster.Shards[0].Replica.Current.State

    member this.Offsets =
        this.Newest |> ignore
        [ for found in other.Read(other.Topic "t", 0) -> found.Offset ]

    interface IDisposable with
        member _.Dispose() =
            for one: IDisposable in [ sleeper :> IDisposable; other; world ] do
                one.Dispose()

let private alter change =
    AlterTopicConfigs([| { Topic = "t"; ReplacesAll = false; Changes = [| change |] } |], false)

let private setting name value = alter (SetConfig(name, value))

let private byDefault name value =
    AlterOwnerConfigs({ Owner = AllBrokers; ReplacesAll = false; Changes = [| SetConfig(name, value) |] }, false)

let private aLake = AlterLake(SetNodeLake(99, ValueSome "file://lake"))

/// Writes records with these keys, and lets two minutes pass.
let private aged configs (keys: int list) (pair: Pair) =
    pair.Sleeper.Submit aLake |> ignore
    pair.Sleeper.Create("t", 1, configs)

    for key in keys do
        pair.Produce(key, "v")

    pair.Clock.Pass(2L * minute)

let private expiring = [ "retention.ms", string minute ]
let private compacting = [ "cleanup.policy", "compact" ]
let private rolling = ("segment.ms", string minute) :: compacting

/// A step that destroys, and a change that keeps the same thing.
type private Case = { Name: string; Prepare: Pair -> unit; Change: CatalogCommand; Observe: Pair -> int64 list }

let private ofRecords name prepare change = { Name = name; Prepare = prepare; Change = change; Observe = _.Offsets }

let private cases = [
    ofRecords "retention.ms" (aged expiring [ 1; 2 ]) (setting "retention.ms" (string day))
    ofRecords "a deleted override" (aged expiring [ 1; 2 ]) (alter (DeleteConfig "retention.ms"))
    ofRecords "retention.bytes" (aged [ "retention.bytes", "1" ] [ 1; 2; 3 ]) (setting "retention.bytes" "-1")
    ofRecords "a policy without delete" (aged expiring [ 1; 2 ]) (setting "cleanup.policy" "compact")
    ofRecords "a policy without compact" (aged rolling [ 1; 1; 1 ]) (setting "cleanup.policy" "delete")
    ofRecords "min.compaction.lag.ms" (aged rolling [ 1; 1; 1 ]) (setting "min.compaction.lag.ms" (string day))
    ofRecords "a new table" (aged expiring [ 1; 2 ]) (setting "tansu.lake" "iceberg")

    ofRecords
        "the cluster's default"
        (fun pair ->
            pair.Sleeper.Submit(byDefault "log.retention.ms" (string minute)) |> ignore
            aged [] [ 1; 2 ] pair)
        (byDefault "log.retention.ms" "-1")

    ofRecords
        "retention inside a chunk"
        (fun pair ->
            aged [ "retention.ms", string (60L * minute) ] [ 1 ] pair
            pair.Clock.Pass(30L * minute)
            pair.Produce(2, "v")
            pair.Pass()
            Expect.equal (pair.Sleeper.Partition(pair.Sleeper.Topic "t", 0)).Chunks.Count 1 "merged"
            pair.Clock.Pass(40L * minute))
        (setting "retention.ms" "-1")

    ofRecords
        "tansu.lake.wait.ms"
        (fun pair ->
            let bySize = [ "retention.ms", "-1"; "retention.bytes", "1" ]
            aged ([ "tansu.lake", "delta"; "tansu.lake.wait.ms", "0" ] @ bySize) [ 1; 2; 3 ] pair)
        (setting "tansu.lake.wait.ms" (string day))

    {
        Name = "the history's garbage"
        Prepare =
            fun pair ->
                pair.Sleeper.KeepHistory minute
                pair.Sleeper.Create("t", 1, [])
                pair.Produce(1, long)
                pair.Sleeper.Delete "t"
                pair.Clock.Pass(2L * minute)
        Change = SetHistory(ValueSome day)
        Observe =
            fun pair -> [
                pair.Newest.ObjectsCollectedBeforeMs
                int64 (listed pair.Other.Store.Blobs "").Length
            ]
    }
]

/// Makes the change just before the sleeper's first append, then in a new cluster before its second one, and so on. The
/// last append that is tried is the one that destroys.
let private atEachAppend (whileAsleep: Pair -> unit) (work: Pair -> unit) (case: Case) =
    let rec from appends =
        use pair = new Pair()
        case.Prepare pair
        let whole = case.Observe pair
        let atChange = ref None

        let sleep () =
            pair.Change case.Change
            whileAsleep pair
            atChange.Value <- Some(case.Observe pair)

        (pair.Way.Shard 0).Script(List.replicate appends Honest @ [ LostThen(fun () -> Task.Run sleep) ])
        work pair

        if atChange.Value = Some whole then
            Expect.equal (case.Observe pair) whole $"after a change before append {appends + 1}"
            from (appends + 1)
        else
            Expect.isGreaterThan appends 0 "an append was raced"
            Expect.notEqual (case.Observe pair) whole "without a change in time"

    from 0

let private pass (pair: Pair) = pair.Pass()

let private erase (pair: Pair) =
    pair.Work(fun () -> pair.Shard.Compactor.BeginErasureAsync(ignore, none))

/// Expects a loss without the change, and none with it.
let private expectKeptOnlyBy (isKept: bool -> bool) =
    Expect.equal (isKept false, isKept true) (false, true) "kept without the change, and with it"

let private ofPasses = [
    for case in cases do
        testCase $"{case.Name}: a broker that wakes goes by the change" (fun () ->
            expectKeptOnlyBy (fun isChanged ->
                use pair = new Pair()
                case.Prepare pair
                let whole = case.Observe pair

                if isChanged then
                    pair.Change case.Change

                pair.Pass()
                case.Observe pair = whole))

        testCase $"{case.Name}: the shard refuses a plan from before the change" (fun () ->
            atEachAppend ignore pass case)

    testCase "segment.ms: the shard refuses a plan from before the change" (fun () ->
        let prepare = aged rolling [ 1; 1; 1 ]
        atEachAppend ignore pass (ofRecords "segment.ms" prepare (setting "segment.ms" (string day))))

    for case in [ cases[0]; cases[4] ] do
        testCase $"{case.Name}: the shard refuses an erasure's plan from before the change" (fun () ->
            atEachAppend ignore erase case)

    testCase "a tombstone gets no horizon by an old delete.retention.ms" (fun () ->
        expectKeptOnlyBy (fun isChanged ->
            use pair = new Pair()
            aged ([ "delete.retention.ms", "0" ] @ compacting) [] pair
            pair.Produce(1, null)
            pair.Produce(2, "v")

            if isChanged then
                let change () =
                    pair.Change(setting "delete.retention.ms" (string day))

                // The pass claims the shard, merges, and then compacts.
                (pair.Way.Shard 0).Script [ Honest; Honest; LostThen(fun () -> Task.Run change) ]

            pair.Pass()

            for _ in 1..2 do
                pair.Clock.Pass minute
                erase pair

            pair.Offsets = [ 0L; 1L ]))

    testCase "a change of one topic does not stop the retention of another" (fun () ->
        use pair = new Pair()
        aged expiring [ 1 ] pair
        pair.Sleeper.Create("u", 3, expiring)
        pair.Sleeper.Produce(pair.Sleeper.Topic "u", 2, 0uy, "v")
        pair.Clock.Pass(2L * minute)

        let change () =
            pair.Change(setting "retention.ms" "-1")

        (pair.Way.Shard 0).Script [ Honest; LostThen(fun () -> Task.Run change) ]
        pair.Pass()
        Expect.equal (pair.Offsets, pair.Other.Read(pair.Other.Topic "u", 2)) ([ 0L ], []) "the records")

    testCase "checkpoints and their entries stay for a history that has become longer" (fun () ->
        expectKeptOnlyBy (fun isChanged ->
            use pair = new Pair(snapshotEvery = 4)
            pair.Sleeper.KeepHistory(60L * minute)
            pair.Sleeper.Create("t", 1, [])

            let write () =
                for key in 1..16 do
                    pair.Clock.Pass(3L * minute)
                    pair.Produce(key, long)

                listed pair.Other.Store.Blobs "history/shard-0/"

            let first, keptFrom = List.head (write ()), pair.Shard.Replica.KeptFrom

            if isChanged then
                pair.Change(SetHistory(ValueSome day))

            pair.Clock.Pass(60L * minute)
            List.contains first (write ()) && pair.Shard.Replica.KeptFrom = keptFrom))

    testCase "an offset that another broker has committed again does not expire" (fun () ->
        expectKeptOnlyBy (fun isChanged ->
            use pair = new Pair()
            pair.Sleeper.Create("t", 1, [])
            let key: TopicPartition = { TopicId = (pair.Sleeper.Topic "t").Id; Partition = 0 }

            let commit (broker: Broker) offset =
                let position: OffsetToCommit = { Partition = key; Offset = offset; LeaderEpoch = 0; Metadata = "" }

                let positions = {
                    PositionsOf = "g"
                    CommittedPositions = [| position |]
                    SharedPositions = [||]
                    SettledPositions = [||]
                }

                broker.Submit(broker.Cluster.Shards[0], RestorePositions positions) |> ignore

            commit pair.Sleeper 1L
            pair.Clock.Pass(8L * day)

            if isChanged then
                (pair.Way.Shard 0).Script [ LostThen(fun () -> Task.Run(fun () -> commit pair.Other 2L)) ]

            pair.Sleeper.Submit(pair.Shard, ForgetExpired) |> ignore
            pair.Newest.Groups.ContainsKey "g"))

    testCase "a hold that is renewed after its listing stays" (fun () ->
        expectKeptOnlyBy (fun isChanged ->
            use pair = new Pair()
            let holds, nowMs = HoldStore pair.Other.Store.Blobs, pair.Clock.NowMs

            let hold = {
                HoldId = Guid.NewGuid()
                IsOfFork = false
                HeldFor = "a backup"
                HeldBy = { ActingPrincipal = "User:a"; ActingAddress = "" }
                HeldMomentMs = nowMs
                HeldFromMs = [| nowMs |]
                NewestHeldMs = nowMs
                HeldUntilMs = nowMs
            }

            finish (holds.PutAsync(hold, none))

            if isChanged then
                pair.Way.BeforePut <- fun () -> finish (holds.PutAsync({ hold with HeldUntilMs = nowMs + day }, none))

            let live = wait (pair.Sleeper.Cluster.History.Holds.ListAsync none)

            live.Length = 1
            && wait (holds.IsLiveAsync(hold.HoldId, pair.Clock.GetUtcNow(), none))))
]

let private epochs (broker: Broker) =
    finish (broker.Cluster.CatchUpAsync Rig.patience)

    [
        for shard in broker.Cluster.Shards -> shard.Replica.Current.State.RetentionEpoch
    ]

let private ofChanges = [
    testCase "the repetition of a change that was cut short reaches all shards, also added ones" (fun () ->
        use pair = new Pair()
        aged expiring [] pair
        pair.Sleeper.Submit(RaiseShardCount(4, false)) |> ignore
        let change = setting "retention.ms" "-1"
        (pair.OtherWay.Shard 1).Script [ Step.Refused ]
        Expect.throwsT<StoreRefusedException> (fun () -> pair.Other.Submit change |> ignore) "the first broker dies"
        Expect.equal (List.item 1 (epochs pair.Sleeper)) 0L "halfway"
        pair.Sleeper.Submit change |> ignore
        Expect.equal (epochs pair.Sleeper) (List.replicate 4 pair.Clock.NowMs) "after the retry")

    testCase "a change that keeps no more, or is repeated, writes to no shard" (fun () ->
        use pair = new Pair()
        aged expiring [] pair
        pair.Sleeper.Submit(setting "retention.ms" "-1") |> ignore
        let appends () = [ for index in 0..2 -> (pair.Way.Shard index).Appends ]
        let before = appends ()

        for change in
            [
                setting "retention.ms" "-1"
                setting "retention.ms" "5"
                setting "max.message.bytes" "9000000"
                SetHistory(ValueSome 0L)
            ] do
            pair.Sleeper.Submit change |> ignore

        finish (pair.Sleeper.Cluster.HousekeepAsync())
        Expect.equal (appends ()) before "the appends")

    testCase "a shard whose epoch the catalog has lost still applies retention, and hears of the next change" (fun () ->
        use pair = new Pair()
        pair.Sleeper.Submit(pair.Shard, RaiseShardEpoch pair.Clock.NowMs) |> ignore
        aged expiring [ 1 ] pair
        pair.Pass()
        Expect.isEmpty pair.Offsets "the records"
        pair.Change(setting "retention.ms" "-1")
        Expect.equal pair.Newest.RetentionEpoch pair.Clock.NowMs "the epoch")
]

/// Takes a turn of the table by the settings that the sleeper knows.
let private turn (pair: Pair) (lake: MemoryLake.Lake) =
    let cluster, topic = pair.Sleeper.Cluster, pair.Sleeper.Topic "t"
    pair.Clock.Pass(2L * minute)
    lake.Clock.Now <- pair.Clock.GetUtcNow()

    let connection = LakeConnection(lake.Files ignore, null, pair.Clock)

    let options =
        TableOptions(CommonOptions(TimeProvider = pair.Clock), connection, cluster.Self.Id, 1L <<< 20)

    let threads = Tansu.Engine.Work.OwnThreads("tables", 1)

    let job =
        TableJob(cluster.CatalogLog, cluster.ShardSet, cluster.Schemas, options, threads, topic)

    job.Start(LakeRules.configOf topic.Configs, false, none)
    finish job.Turn
    finish (threads.DisposeAsync().AsTask())

let private ofTables = [
    for format, kind in
        [
            "iceberg", TableRig.Iceberg
            "delta", TableRig.Delta
            "parquet", TableRig.Plain
        ] do
        let withTable configs (change: CatalogCommand) (prepare: Pair -> MemoryLake.Lake -> unit -> bool) =
            expectKeptOnlyBy (fun isChanged ->
                use pair = new Pair()
                let lake = MemoryLake.Lake()
                aged ([ "tansu.lake", format; "tansu.lake.commit.ms", "1000" ] @ configs) [ 1 ] pair
                turn pair lake
                let isKept = prepare pair lake

                if isChanged then
                    pair.Change change

                turn pair lake
                isKept ())

        let hasFirstRow lake () =
            TableRig.rowsOf lake kind "t"
            |> TableRig.column "kafka_offset"
            |> List.contains 0L

        testCase $"{format}: rows stay for a longer tansu.lake.retention.ms" (fun () ->
            withTable
                [ "tansu.lake.retention.ms", string day ]
                (setting "tansu.lake.retention.ms" "-1")
                (fun pair lake ->
                    pair.Clock.Pass day
                    hasFirstRow lake))

        if kind <> TableRig.Plain then
            testCase $"{format}: a row stays when its table no longer upserts" (fun () ->
                withTable [ "tansu.lake.mode", "upsert" ] (setting "tansu.lake.mode" "append") (fun pair lake ->
                    pair.Produce(1, "newer")
                    hasFirstRow lake))

            testCase $"{format}: the files of old versions stay for a longer tansu.lake.history.ms" (fun () ->
                withTable
                    [ "tansu.lake.mode", "upsert" ]
                    (setting "tansu.lake.history.ms" (string day))
                    (fun pair lake ->
                        pair.Produce(1, "newer")
                        turn pair lake
                        pair.Clock.Pass(60L * minute)
                        let paths = set lake.Paths
                        fun () -> paths.IsSubsetOf(set lake.Paths)))
]

let tests =
    testList "compaction" [ testList "old knowledge" (ofPasses @ ofChanges @ ofTables) ]
