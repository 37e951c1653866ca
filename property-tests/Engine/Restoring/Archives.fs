/// The archive of idle clients survives garbage collection, erasure, copies and repairs.
module Tansu.PropertyTests.Restoring.Archives

open System
open System.IO
open Expecto
open Tansu.Domain
open Tansu.Engine.Transactions
open Tansu.PropertyTests.Stores.Helpers
open Tansu.PropertyTests.Restoring.World
open Tansu.PropertyTests.Restoring.Backups

let private patience = TimeSpan.FromMinutes 2.0

let private keyOf (broker: Broker) : TopicPartition = { TopicId = (broker.Topic "t").Id; Partition = 0 }
let private statesOf (broker: Broker) = [ for shard in broker.Cluster.Shards -> shard.Replica.Current.State ]

let private objectsOf broker =
    statesOf broker |> Seq.collect ArchiveRules.references |> List.ofSeq

let private send (broker: Broker) =
    broker.Produce(broker.Topic "t", 0, 1uy, "kept", (7L, 0, 0L))

let private abort (broker: Broker) =
    let coordinator, topic = broker.Cluster.Transactions, broker.Topic "t"
    wait (coordinator.InitializeAsync("job", 60_000, -1L, -1s, patience)) |> ignore
    let id = (coordinator.Find "job").ProducerId
    let placed = struct (keyOf broker, broker.Cluster.ShardOf(topic, 0).Index)

    let addition =
        TransactionalProducer("job", id, 0s, false).Adding([| placed |], [||])

    wait (coordinator.AddAsync("job", addition, patience)) |> ignore
    broker.Produce(topic, 0, 1uy, "aborted", (id, 0, 1L))

    wait (coordinator.EndAsync("job", id, 0s, -1L, false, false, patience))
    |> ignore

/// Runs a test on a store that has archived a producer, a transactional id, an aborted transaction and the groups
/// "kept" and "deleted". The standby has followed that.
let private archived name (act: World -> string list -> unit) =
    testCase name (fun () ->
        use world = new World(true)

        using (new Broker(world, "source", archivesAll = true)) (fun broker ->
            broker.KeepHistory 60_000L
            broker.Create("t", 1, [ "retention.ms", "-1" ])
            send broker
            abort broker

            for id in [ "kept"; "deleted" ] do
                let offset: OffsetToCommit = {
                    Partition = keyOf broker
                    Offset = 1L
                    LeaderEpoch = -1
                    Metadata = ""
                }

                wait (broker.Cluster.ShardOf(id).Groups.CommitAsync(id, "", null, -1, [| offset |], -1L, patience))
                |> ignore

            Standbys.follow world broker
            world.Clock.Pass 600_000L

            for shard in broker.Cluster.Shards do
                broker.Submit(shard, ClaimCompaction(1L, 0L)) |> ignore
                wait (shard.Archiver.ArchiveAsync(false, none)) |> ignore

            Expect.all (statesOf broker) (fun state -> state.Groups.IsEmpty && state.Transactions.IsEmpty) "archived"
            let partition = broker.Partition(broker.Topic "t", 0)
            Expect.equal (partition.Producers.Count, partition.AbortedPages.Length) (0, 1) "the partition"

            broker.Submit(broker.Cluster.ShardOf "deleted", AskGroup("deleted", DeleteGroup))
            |> ignore

            Standbys.follow world broker
            world.Clock.Pass 1000L
            objectsOf broker)
        |> act world)

let private expectReadable (broker: Broker) =
    let group (id: string) =
        wait (broker.Cluster.ShardOf(id).Archive.FindGroupAsync(id).AsTask())

    Expect.equal (broker.Read(broker.Topic "t", 0) |> List.map _.Offset) [ 0L ] "committed records"
    Expect.equal ((group "kept").Offsets[keyOf broker]).Offset 1L "the committed offset"
    Expect.isNull (box (group "deleted")) "the deleted group"

let private expectWhole (broker: Broker) =
    broker.Forget 60_000L
    send broker
    expectReadable broker

let private filesWith world (objects: string list) =
    filesOf world "source"
    |> Array.filter (fun file -> objects |> List.exists (fun name -> file.Contains(Path.GetFileName name)))

let private corrupt (file: string) =
    let bytes = File.ReadAllBytes file
    bytes[3] <- bytes[3] ^^^ 1uy
    File.WriteAllBytes(file, bytes)

let tests =
    testList "an archive" [
        archived
            "survives erasure and garbage collection, and is deleted when it is no longer needed"
            (fun world objects ->
                use broker = new Broker(world, "source")
                broker.Erase() |> ignore
                expectWhole broker
                Expect.hasLength (filesWith world objects) objects.Length "objects"
                broker.Delete "t"
                world.Clock.Pass(8L * 86_400_000L)
                finish (broker.Cluster.HousekeepAsync())
                broker.Forget 60_000L
                Expect.isEmpty (filesWith world objects) "objects after their expiration")

        for kind, isFork in [ "backup", false; "fork", true ] do
            archived $"is part of a {kind}, without its transactional ids" (fun world _ ->
                Expect.equal (world.Copy("source", "copy", None, isFork)).Groups 1 "the groups in the plan"
                use copy = new Broker(world, "copy")
                expectWhole copy
                Expect.isNull (box (wait (copy.Cluster.Transactions.FindAsync("job").AsTask()))) "the transactional id")

        archived "keeps its offsets when an old backup is restored" (fun world _ ->
            use broker = new Broker(world, "source")

            let run =
                statesOf broker
                |> Seq.collect (ArchiveRules.runsOf ArchiveKind.Groups)
                |> Seq.head

            let laterMs = world.Clock.NowMs + 30L * 86_400_000L
            let copies = Restoration.shardsOfCopy 0L laterMs (Array.ofList (statesOf broker))

            let renewed =
                copies |> Seq.collect _.Archive |> Seq.find (fun one -> one.Index = run.Index)

            let group =
                wait (broker.Cluster.ShardOf("kept").Archive.FindGroupAsync("kept").AsTask())

            let row = ArchiveRow.OfGroup("kept", { group with ProtocolType = "consumer" })

            let settings = {
                ProducerIdExpirationMs = 1L
                Groups = GroupSettings.Default
                Transactions = TransactionSettings.Default
            }

            let isKept run =
                (ArchiveLookup.unexpired settings laterMs run row).IsSome

            Expect.equal (isKept run, isKept renewed) (false, true) "in the source and in the copy")

        archived "gives its offsets to a standby's reader, until a consumer commits there" (fun world _ ->
            use reader = new Broker(world, "standby", isReadOnly = true)

            let find (id: string) =
                wait (reader.Cluster.FindGroupAsync(id).AsTask())

            let key = keyOf reader
            Expect.equal ((find "kept").Offsets[key]).Offset 1L "the archived offset"
            Expect.isNull (box (find "deleted")) "the deleted group"
            let offset: OffsetToCommit = { Partition = key; Offset = 2L; LeaderEpoch = -1; Metadata = "" }

            wait (reader.Cluster.ShardOf("kept").Groups.CommitAsync("kept", "", null, -1, [| offset |], -1L, patience))
            |> ignore

            Expect.equal ((find "kept").Offsets[key]).Offset 2L "the reader's own offset")

        archived "is part of a promoted standby" (fun world _ ->
            Expect.isEmpty (check world "standby") "findings"
            using (Standbys.promote world) expectWhole)

        archived "gives an undeleted topic its aborted transactions and committed offsets" (fun world _ ->
            use broker = new Broker(world, "source")
            broker.Delete "t"
            Expect.sequenceEqual (broker.Restore("t", "t", None)).Groups [ "kept" ] "groups"
            broker.Forget 60_000L
            expectReadable broker)

        archived "warns in an undelete of a group that has become a share group" (fun world _ ->
            use broker = new Broker(world, "source")
            broker.Create("jobs", 1, [])
            let jobs: TopicPartition = { TopicId = (broker.Topic "jobs").Id; Partition = 0 }
            broker.Delete "t"
            world.Clock.Pass 1000L

            for command in
                [
                    DeleteGroup
                    AskShare(ShareCommand.SetOffsets [| { OffsetOf = jobs; StartsAt = 0L } |])
                ] do
                broker.Submit(broker.Cluster.ShardOf "kept", AskGroup("kept", command))
                |> ignore

            let plan = broker.Restore("t", "t", None)
            Expect.isEmpty plan.Groups "groups"
            Expect.stringContains (Seq.exactlyOne plan.Warnings) "type has changed: kept" "the warning")

        archived "is checked, and repaired from the standby" (fun world objects ->
            Array.iter corrupt (filesWith world objects)
            Expect.hasLength (check world "source") objects.Length "findings"
            Expect.isEmpty (Repairs.repair world "source" [ "standby" ]) "losses"
            using (new Broker(world, "source")) expectWhole)

        archived "loses corrupt runs in a repair without a copy" (fun world _ ->
            let runs = using (new Broker(world, "source")) statesOf |> Seq.collect _.Archive
            Array.iter corrupt (filesWith world [ for run in runs -> run.Index.ObjectName ])
            repair world "source"
            Expect.isEmpty (check world "source") "findings")
    ]
