/// The parts that come back with a topic, and the restores and copies that an erasure meets.
module Tansu.PropertyTests.Restoring.Returning

open System
open System.IO
open System.Threading.Tasks
open Expecto
open Microsoft.FSharp.Reflection
open Tansu.Engine.Copies
open Tansu.Engine.Restoring
open Tansu.Adapters.Stores
open Tansu.Domain
open Tansu.PropertyTests.Restoring.World
open Tansu.PropertyTests.Stores.Helpers

/// Runs a test with a day of history and the topic `orders`, which has six records.
let private withOrders name (body: World -> Broker -> unit) =
    testCase name (fun () ->
        use world = new World(true)
        use broker = new Broker(world, "source")
        broker.KeepHistory 86_400_000L
        broker.Create("orders", 1, [])

        for index in 1..6 do
            broker.Produce(broker.Topic "orders", 0, 0uy, $"secret-{index}")

        world.Clock.Pass 10L
        body world broker)

let private keyOf (broker: Broker) name : TopicPartition = { TopicId = (broker.Topic name).Id; Partition = 0 }

let private groupOf (broker: Broker) (id: string) =
    broker.Cluster.ShardOf(id).Replica.Current.State.Groups[id]

let private share (broker: Broker) (id: string) command =
    broker.Submit(broker.Cluster.ShardOf id, AskGroup(id, AskShare command))
    |> ignore

let private warningsOf (broker: Broker) source name (momentMs: int64 option) =
    wait (broker.Cluster.History.RestoreTopicAsync(source, name, Option.toNullable momentMs, null, ignore, none))
    |> _.Warnings
    |> String.concat "\n"

let private hasSecrets (world: World) =
    Directory.EnumerateFiles(StoreUrl.DirectoryOf(world.Url "source"), "*", SearchOption.AllDirectories)
    |> Seq.exists (fun file -> Path.GetFileName file <> "lock" && (File.ReadAllText file).Contains "secret-")

/// The fields of the states that hold something for each topic or partition, with their parts.
let private partsOfFields = [
    "CatalogState.TopicsById", TopicPart.Configs
    "CatalogState.TopicsBeingRemoved", TopicPart.Removal
    "HistoryState.PendingRestores", TopicPart.Removal
    "LakeState.RecordOrigins", TopicPart.Table
    "LakeState.TableBacklogs", TopicPart.Table
    "LakeState.TableReports", TopicPart.Table
    "ShardState.RemovedTopics", TopicPart.Removal
    "Group.Offsets", TopicPart.CommittedOffsets
    "GroupTransaction.Offsets", TopicPart.Transactions
    "ShareGroup.Progress", TopicPart.ShareProgress
]

let private parts = [
    testCase "the list of a topic's parts is complete, and has each map of the states by topic" (fun () ->
        Expect.equal TopicParts.all.Length (FSharpType.GetUnionCases typeof<TopicPart>).Length "all"
        Expect.equal (List.distinct TopicParts.all) TopicParts.all "each once"

        let keys = [ typeof<TopicId>; typeof<TopicPartition>; typeof<Guid> ]

        let owners = [
            typeof<CatalogState>
            typeof<HistoryState>
            typeof<LakeState>
            typeof<SecurityState>
            typeof<ShardState>
            typeof<Group>
            typeof<GroupTransaction>
            typeof<ShareGroup>
        ]

        let fields = [
            for owner in owners do
                for field in FSharpType.GetRecordFields owner do
                    if
                        field.PropertyType.GenericTypeArguments
                        |> Seq.truncate 1
                        |> Seq.exists (fun key -> List.contains key keys)
                    then
                        $"{owner.Name}.{field.Name}"
        ]

        Expect.isEmpty (List.except (List.map fst partsOfFields) fields) "fields that need a case of TopicPart")

    withOrders "a share group keeps its finished records and delivery counts" (fun _ broker ->
        let key, holder = keyOf broker "orders", Guid.NewGuid()

        let progress key =
            (ShareState.partition key (ShareState.ofGroup (groupOf broker "jobs"))).Value

        let outcomes = [ { First = 2L; Last = 2L; Deliveries = 3s }; ShareRange.finished 3L 4L ]
        share broker "jobs" (ShareCommand.SetOffsets [| { OffsetOf = key; StartsAt = 1L } |])
        share broker "jobs" (ShareCommand.Take(key, holder, 1, 0L, 1L))
        share broker "jobs" (ShareCommand.Settle(key, holder, (progress key).Holder.Value.HeldSinceEntry, outcomes))
        broker.Delete "orders"
        broker.Restore("orders", "orders", None) |> ignore
        let wanted = { SharePartition.startingAt 1L with Settled = outcomes }
        Expect.equal (progress (keyOf broker "orders")) wanted "the progress, without a holder")

    withOrders "the plan warns of other ACLs, of lost ones, and of groups that name the old name" (fun world broker ->
        let pattern = { Type = ResourceType.Topic; Name = "orders"; Pattern = PatternType.Prefixed }

        let entry = {
            Principal = "User:eve"
            Host = "*"
            Operation = Operation.Read
            Permission = PermissionType.Deny
        }

        broker.Submit(AlterSecurity(AddAcls(pattern, [| entry |]), false)) |> ignore
        let now = Some world.Clock.NowMs
        Expect.equal (warningsOf broker "orders" "orders-2" now) "" "the prefix covers both names"

        Expect.stringContains
            (warningsOf broker "orders" "copy" now)
            "differ from those of orders for User:eve"
            "a new name"

        broker.Create("dlq.jobs", 1, [])
        let change = SetConfig("errors.deadletterqueue.topic.name", "dlq.jobs")
        let request = { Owner = OneGroup "jobs"; ReplacesAll = false; Changes = [| change |] }
        broker.Submit(AlterOwnerConfigs(request, false)) |> ignore
        world.Clock.Pass 10L
        let later = Some world.Clock.NowMs
        Expect.stringContains (warningsOf broker "dlq.jobs" "dlq.copy" later) "dead letters to dlq.jobs" "the group"
        broker.Delete "orders"
        Expect.equal (warningsOf broker "orders" "orders" None) "" "the old name has everything"
        broker.Submit(AlterSecurity(RemoveAcls(pattern, [| entry |]), false)) |> ignore
        Expect.stringContains (warningsOf broker "orders" "orders" None) "lacks ACLs" "deleted with the topic")

    withOrders "origins are bounded, come through a copy of the cluster, and go with their topic" (fun world broker ->
        for _ in 0 .. TopicParts.MostOrigins do
            world.Clock.Pass 1L
            broker.Delete "orders"
            broker.Restore("orders", "orders", None) |> ignore

        let endsIn (broker: Broker) =
            LakeRules.originsOf broker.Cluster.Catalog (broker.Topic "orders").Id
            |> Array.map _.OriginEnds

        Expect.equal (endsIn broker) (Array.create TopicParts.MostOrigins [| 6L |]) "the newest"
        world.Copy("source", "copy", None, false) |> ignore
        use copy = new Broker(world, "copy")
        Expect.equal (endsIn copy) (endsIn broker) "in the copy"
        broker.Delete "orders"
        Expect.isEmpty broker.Cluster.Catalog.Lake.RecordOrigins "after the deletion")
]

let private erasing = [
    withOrders "an erasure ends an unfinished undelete, whose broker cannot finish it later" (fun world broker ->
        broker.Delete "orders"
        let reached, woken = TaskCompletionSource(), TaskCompletionSource()

        let submit command timeout =
            task {
                reached.SetResult()
                do! woken.Task
                return! broker.Cluster.SubmitAsync(command, timeout)
            }

        let undelete =
            broker.Cluster.History.RestoreTopicAsync(
                "orders",
                "orders",
                Nullable(),
                Func<_, _, _> submit,
                ignore,
                none
            )

        finish reached.Task
        Expect.stringStarts (Seq.exactlyOne (broker.Erase().EndedRestores)) "from orders" "the restore is named"
        Expect.isFalse (hasSecrets world) "the records are gone"
        woken.SetResult()
        Expect.stringContains (Expect.throwsC (fun () -> finish undelete) _.Message) "tansu erase" "the undelete fails")

    withOrders "an erasure sees a restore that has begun after it" (fun world broker ->
        broker.Delete "orders"
        let before, beforeMs = broker.Cluster.Catalog, world.Clock.NowMs

        let isSeen removed =
            Remains.isRestoredSince before beforeMs removed broker.Cluster.Catalog

        broker.Create("new", 1, [])
        broker.Create("brief", 1, [])
        let brief = (broker.Topic "brief").Id
        broker.Delete "brief"
        Expect.isFalse (isSeen [ brief ]) "new topics are no restores"
        Expect.isTrue (isSeen [ TopicId(Guid.NewGuid()) ]) "an abandoned one"
        broker.Restore("orders", "orders", None) |> ignore
        Expect.isTrue (isSeen []) "a finished one")

    withOrders "an erasure names backups, forks, restored topics, and a fork's parent" (fun world broker ->
        let remainsOf (broker: Broker) = [ for one in broker.Erase().Remains -> one.RemainKind, one.RemainPlace ]

        world.Copy("source", "backup", None, false) |> ignore
        world.Copy("source", "fork", None, true) |> ignore

        using (new Broker(world, "fork")) (fun fork ->
            Expect.contains (List.map fst (remainsOf fork)) "source" "the parent")

        broker.Restore("orders", "twin", Some world.Clock.NowMs) |> ignore
        broker.Delete "orders"
        let copies = [ "backup", world.Url "backup"; "fork", world.Url "fork" ]
        Expect.equal (remainsOf broker) (("topic", "twin") :: copies) "with the restored topic"
        broker.Delete "twin"
        Expect.equal (remainsOf broker) copies "without it")

    withOrders "a backup names the fork for which it keeps erased records" (fun world broker ->
        world.Copy("source", "backup", None, false) |> ignore
        world.Copy("backup", "trial", None, true) |> ignore
        broker.Delete "orders"
        broker.Erase() |> ignore
        let notices = ResizeArray<string>()

        let request =
            CopyRequest(
                world.Url "source",
                world.Url "backup",
                Open = world.Open,
                TimeProvider = world.Clock,
                OnNotice = Action<string>(fun line -> notices.Add line)
            )

        let copy = wait (ClusterCopy.PlanAsync(request, none))
        finish (copy.RunAsync none)
        finish (copy.DisposeAsync().AsTask())
        Expect.stringContains (String.concat "\n" notices) (world.Url "trial") "the fork")

    testCase "a deadline for erasure also limits an unfinished restore" (fun () ->
        let begun =
            RestoreBegun(TopicId(Guid.NewGuid()), { RestoreBegunAtMs = 0L; RestoreSource = "" })

        let state = HistoryRules.evolve HistoryRules.initial begun

        let counts = [
            for allowedMs in [ 1000L; 1001L ] -> (HistoryRules.overdue 1000L allowedMs state).Length
        ]

        Expect.equal counts [ 1; 0 ] "overdue")
]

let tests = testList "returning" (parts @ erasing)
