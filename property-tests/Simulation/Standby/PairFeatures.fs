// Groups, tables, deletions and erasure in a cluster with a standby.
namespace Tansu.PropertyTests.Simulation

open System
open System.Collections.Generic
open System.Threading.Tasks
open Tansu.Codec
open Tansu.Domain

/// Runs the group members of the other runs. A switchover must keep their assignments and commits.
[<Sealed>]
type PairGroups(cluster: Cluster, pair: Pair, anyBroker: unit -> PairBroker) =
    let groupIds, members = List<string>(), List<Task<unit>>()
    let failedOver, settings = cluster.Judge.FailedOverGroups, cluster.Settings
    let mutable isOver = false

    let rec submit (client: Process) (command: CatalogCommand) =
        let work (engine: Engine) =
            task { do! engine.SubmitAsync(command, settings.BrokerPatience) :> Task }

        task {
            match! PairConnection(pair, client, anyBroker ()).Try(fun via -> via.Broker.Run(client, work)) with
            | true -> ()
            | false ->
                do! Actors.rest cluster client (TimeSpan.FromSeconds 4.0)
                do! submit client command
        }

    let find groupId =
        pair.Source.Shards
        |> Seq.map (Shard.group groupId)
        |> Seq.fold ValueOption.orElse ValueNone

    /// Starts a group, unless one is running that no failover has met.
    member _.Start() =
        let groupId, home =
            $"group-{groupIds.Count}", { ConsumerMembers.Find = find; ConsumerMembers.Submit = submit }

        let start =
            if settings.Has Feature.StreamsGroups then
                ConsumerMembers.startStreams
            else
                ConsumerMembers.start

        if settings.Has Feature.ConsumerGroups && failedOver.IsSupersetOf groupIds then
            groupIds.Add groupId
            members.AddRange(start cluster home groupId 2 (fun () -> isOver || Seq.last groupIds <> groupId))

    member _.OnSwitchover() =
        if
            groupIds.Exists(fun id -> not (failedOver.Contains id || (cluster.Judge.CommitsAcknowledged id).IsEmpty))
        then
            pair.Findings.Count "switchovers with committed offsets"

    /// Excuses lost commits of the running groups, which must still become stable again.
    member _.OnFailover() = failedOver.UnionWith groupIds

    /// Lets the members leave once their group is stable. Returns whether all have left.
    member _.TryFinish() =
        isOver <- true

        for failed in members |> Seq.filter _.IsFaulted do
            pair.Findings.Violation $"a group member fails: {failed.Exception}"

        members.TrueForAll _.IsCompleted

/// Gives topic 0 a table, which must end with the committed records of the surviving store.
[<Sealed>]
type PairTable(pair: Pair) =
    let name, configs = Topics.name 0, Tables.drawConfigs pair.World.Scheduler.Random
    let isWanted = pair.World.Settings.Has Feature.Tables

    /// The topics that have had this name. A table keeps the rows of a topic that a failover has lost.
    let topicIds = HashSet<TopicId>()

    member _.Create(connection: PairConnection) =
        task {
            match pair.Catalog.TopicsByName.TryGetValue name with
            | _ when not isWanted -> ()
            | true, topic when not pair.Catalog.Lake.NodeLakes.IsEmpty ->
                topicIds.Add topic.Id |> ignore

                if not (LakeRules.hasTable topic) then
                    do! connection.Send(1, AdminRequests.setConfigs name configs, [ ErrorCode.InvalidConfig ]) :> Task
            | _ -> raise (NotThereException())
        }

    /// Whether each committed record is exactly one row, and no lost or aborted record is.
    member _.IsExact() =
        let isExact (rows: (int64 * int64) list) =
            let committed = pair.Judge.CommittedIn pair.Source
            let owed = List.sort [ for KeyValue(id, offset) in committed -> id, offset ]

            let own =
                rows
                |> List.filter (fun (id, _) -> topicIds.Count = 1 || committed.ContainsKey id)

            pair.Findings.Note $"the table lacks {List.except own owed}, and has the extra rows {List.except owed own}"

            if pair.Source.Epoch > 0 then
                pair.Findings.Count "tables read after a failover"

            // A known gap excuses missing rows, but never a duplicate or a foreign one.
            List.sort own =
                (if pair.MayLackTableRows then
                     List.filter (HashSet own).Contains owed
                 else
                     owed)

        let isWritten (topic: Topic) =
            let report = LakeRules.reportOf pair.Catalog topic

            pair.Source.Shards
            |> Seq.collect _.Partitions
            |> Seq.forall (fun (KeyValue(key, partition)) ->
                key.TopicId <> topic.Id
                || LakeRules.nextOffset report key.Partition >= partition.HighWatermark)

        let topic = pair.Catalog.TopicsByName[name]

        not isWanted
        || (isWritten topic && Option.exists isExact (Tables.tryReadRows pair.World topic))

/// Deletes records and topics, and erases them from both stores.
[<Sealed>]
type PairDeletions(pair: Pair, clients: PairClients) =
    let name, random = "short-lived", pair.World.Scheduler.Random
    let timeout, findings = pair.World.Settings.BrokerPatience, pair.Findings
    let written = HashSet<int64>()

    /// Creates the topic, writes to it, deletes its records, or deletes it.
    member _.Step(connection: PairConnection) =
        task {
            match pair.Catalog.TopicsByName.TryGetValue name, random.Next 5 with
            | (false, _), _ ->
                let request = AdminRequests.createTopic timeout name 2 Map.empty
                do! connection.Send(7, request, [ ErrorCode.TopicAlreadyExists ]) :> Task
            | (_, topic), 0 ->
                let request = AdminRequests.deleteTopic timeout topic.Id.Value
                do! connection.Send(6, request, [ ErrorCode.UnknownTopicId ]) :> Task
                findings.Count "topics deleted beside a standby"
            | _, 1 -> do! connection.Send(2, AdminRequests.deleteRecords timeout name (random.Next 2) -1L) :> Task
            | _ ->
                let! id = clients.ProduceTo(connection, name)
                written.Add id |> ignore
        }

    /// Runs `tansu erase`. After a success only a store that it reports may have a deleted or lost record.
    member _.Erase(connection: PairConnection) =
        task {
            let deleted =
                HashSet(Seq.except [ for _, _, _, id in pair.Source.Readable -> id ] written)

            let broker, began, sites =
                connection.Broker, pair.Source.Bucket.Now, Array.copy pair.Given

            let engine, erasure = broker.Engine, ref (Tansu.Engine.Housekeeping.Erasure())

            do! broker.Run(connection.Client, (fun running -> task { erasure.Value <- running.Erasures.Start() }))

            while not erasure.Value.Completion.IsCompleted
                  && obj.ReferenceEquals(engine, broker.Engine) do
                do! Task.Delay(TimeSpan.FromSeconds 2.0, connection.Client.Time)

            if
                not (
                    erasure.Value.Completion.IsCompletedSuccessfully
                    && erasure.Value.Completion.Result
                )
            then
                raise (NotThereException())

            if deleted.Count > 0 && not (isNull engine.Standby) then
                findings.Count "erasures of both stores"

            for site in sites do
                if
                    erasure.Value.Remains
                    |> Seq.forall (fun remain -> remain.RemainPlace <> site.Url)
                then
                    History.expectErased findings began deleted.Contains site.Bucket
        }
