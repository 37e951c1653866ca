namespace Tansu.Domain

open System.Collections.Immutable

/// The rules of the catalog.
[<RequireQualifiedAccess>]
module Catalog =
    /// The largest replication factor. Metadata lists every replica of every partition, so there must be a limit.
    [<Literal>]
    let MaxReplicationFactor = 32

    /// The most shards of a cluster. Every broker holds the state of each.
    [<Literal>]
    let MaxShardCount = 1024

    /// The name of the number of shards among the cluster's features (KIP-584).
    [<Literal>]
    let ShardCountFeature = "tansu.shard.count"

    /// The state before the first entry, in a new cluster.
    let initial = {
        TopicsByName = ImmutableDictionary<string, Topic>.Empty
        TopicsById = ImmutableDictionary<TopicId, Topic>.Empty
        NamesByCollisionKey = ImmutableDictionary<string, string>.Empty
        TopicsBeingRemoved = ImmutableDictionary<TopicId, Topic>.Empty
        NextProducerId = 0L
        Nodes = Map.empty
        NextFirstShard = 0
        AddedShards = 0
        DataStore = ValueNone
        HasSchemaLog = false
        EpochStarts = [||]
        StoreTimeline = 0L
        Lake = LakeRules.initial
        History = HistoryRules.initial
        DefaultConfigs = Map.empty
        GroupConfigs = Map.empty
        BrokerConfigs = Map.empty
        Listeners = Map.empty
        Security = Security.initial
        Trail = Map.empty
        RetentionEpoch = 0L
        Level = FormatLevel.Highest
    }

    /// A topic's configurations: its own, and the cluster's where it has none. Kafka's defaults are left out.
    let configsOf (state: CatalogState) (topic: Topic) =
        (state.DefaultConfigs, topic.Configs)
        ||> Map.fold (fun configs name value -> configs.Add(name, value))

    /// The configurations of an owner other than a topic.
    let ownerConfigs (state: CatalogState) (owner: ConfigOwner) =
        match owner with
        | AllBrokers -> state.DefaultConfigs
        | OneBroker nodeId -> state.BrokerConfigs.TryFind nodeId |> Option.defaultValue Map.empty
        | OneGroup groupId -> state.GroupConfigs.TryFind groupId |> Option.defaultValue Map.empty

    /// The further listeners of a node.
    let listenersOf (state: CatalogState) (nodeId: int) =
        state.Listeners.TryFind nodeId |> Option.defaultValue Map.empty

    /// The events that give the initial state all of this state but its topics, nodes, counters and level. A snapshot
    /// holds these events.
    let settingEvents (state: CatalogState) =
        seq {
            if not state.DefaultConfigs.IsEmpty then
                yield OwnerConfigsChanged(AllBrokers, state.DefaultConfigs)

            for KeyValue(nodeId, configs) in state.BrokerConfigs -> OwnerConfigsChanged(OneBroker nodeId, configs)
            for KeyValue(groupId, configs) in state.GroupConfigs -> OwnerConfigsChanged(OneGroup groupId, configs)
            for KeyValue(nodeId, listeners) in state.Listeners -> ListenersChanged(nodeId, listeners)

            if state.AddedShards > 0 then
                yield ShardsAdded state.AddedShards

                for topic in state.TopicsById.Values |> Seq.sortBy _.Name do
                    for spread in topic.Spreads -> PartitionsSpread(topic.Id, spread)

            let assigned =
                state.TopicsById.Values |> Seq.filter (_.AssignedReplicas.IsEmpty >> not)

            for topic in Seq.sortBy (fun (topic: Topic) -> topic.Name) assigned do
                yield! PreferredReplicas.events topic.Id topic.AssignedReplicas

            for dataStore in ValueOption.toList state.DataStore -> DataStoreAttached dataStore

            if state.HasSchemaLog then
                yield SchemaLogAdded

            if state.RetentionEpoch > 0L then
                yield RetentionEpochRaised state.RetentionEpoch

            if state.StoreTimeline <> 0L then
                yield StoreTimelineNoted state.StoreTimeline

            yield! Seq.map EpochStarted state.EpochStarts
            yield! Seq.map LakeChanged (LakeRules.events state.Lake)
            yield! Seq.map HistoryChanged (HistoryRules.events state.History)
            yield! Seq.map SecurityChanged (Security.events state.Security)
            yield! Seq.map ChangeRecorded (Seq.concat state.Trail.Values)
        }

    /// The number of shards, added ones included.
    let shardCount (settings: CatalogSettings) (state: CatalogState) = settings.ShardCount + state.AddedShards

    /// The shard of a partition, which never changes.
    let shardOf (settings: CatalogSettings) (topic: Topic) (partition: int) =
        let mutable shard = (topic.FirstShard + partition) % settings.ShardCount

        for spread in topic.Spreads do
            if partition >= spread.FromPartition then
                shard <- (spread.FromShard + partition - spread.FromPartition) % spread.OverShards

        shard

    let private withSpread (spread: ShardSpread) (topic: Topic) = {
        topic with
            Spreads = Array.append topic.Spreads [| spread |]
    }

    /// A topic without the parts that have events of their own.
    let private bare (topic: Topic) = { topic with Spreads = [||]; AssignedReplicas = Map.empty }

    let private withTopic (topic: Topic) (state: CatalogState) = {
        state with
            TopicsByName = state.TopicsByName.SetItem(topic.Name, topic)
            TopicsById = state.TopicsById.SetItem(topic.Id, topic)
            NamesByCollisionKey = state.NamesByCollisionKey.SetItem(TopicName.collisionKey topic.Name, topic.Name)
    }

    let private withoutTopic (topic: Topic) (state: CatalogState) = {
        state with
            TopicsByName = state.TopicsByName.Remove topic.Name
            TopicsById = state.TopicsById.Remove topic.Id
            NamesByCollisionKey = state.NamesByCollisionKey.Remove(TopicName.collisionKey topic.Name)
            Lake = LakeRules.forgetTopic topic.Id state.Lake
            // Every shard drops the topic, so its spreads are not needed.
            TopicsBeingRemoved = state.TopicsBeingRemoved.SetItem(topic.Id, bare topic)
    }

    let private changeTopic topicId change (state: CatalogState) =
        match state.TopicsById.TryGetValue topicId with
        | true, topic -> withTopic (change topic) state
        | _ -> state

    let private withConfigs owner (configs: Map<string, 'Value>) all =
        if configs.IsEmpty then
            Map.remove owner all
        else
            Map.add owner configs all

    /// Applies an event of the history. Shards drop the partitions of an abandoned restore as those of a deleted topic.
    let private withHistory (event: HistoryEvent) (state: CatalogState) =
        let removing =
            match event with
            | RestoreAbandoned topicId ->
                let nameless = {
                    Id = topicId
                    Name = ""
                    PartitionCount = 1
                    FirstShard = 0
                    ReplicationFactor = 1
                    Configs = Map.empty
                    CreatedAtMs = 0L
                    Spreads = [||]
                    AssignedReplicas = Map.empty
                }

                state.TopicsBeingRemoved.SetItem(topicId, nameless)
            | HistorySet _
            | DeletionNoted _
            | RestoreBegun _
            | RestoreFinished _ -> state.TopicsBeingRemoved

        { state with History = HistoryRules.evolve state.History event; TopicsBeingRemoved = removing }

    /// Applies one event.
    let evolve (settings: CatalogSettings) (state: CatalogState) (event: CatalogEvent) =
        match event with
        | TopicCreated topic -> {
            withTopic topic state with
                NextFirstShard = (topic.FirstShard + topic.PartitionCount) % shardCount settings state
          }
        | TopicDeleted topicId ->
            match state.TopicsById.TryGetValue topicId with
            | true, topic -> withoutTopic topic state
            | _ -> state
        | TopicRemovalConfirmed topicId -> { state with TopicsBeingRemoved = state.TopicsBeingRemoved.Remove topicId }
        | PartitionsAdded(topicId, count) ->
            changeTopic topicId (fun topic -> { topic with PartitionCount = count }) state
        | TopicConfigsChanged(topicId, configs) ->
            let lake =
                match state.TopicsById.TryGetValue topicId with
                | true, topic when LakeRules.formatOf topic.Configs = LakeRules.formatOf configs -> state.Lake
                | _ -> LakeRules.forget topicId state.Lake

            changeTopic topicId (fun topic -> { topic with Configs = configs }) { state with Lake = lake }
        | OwnerConfigsChanged(AllBrokers, configs) -> { state with DefaultConfigs = configs }
        | OwnerConfigsChanged(OneBroker nodeId, configs) -> {
            state with
                BrokerConfigs = withConfigs nodeId configs state.BrokerConfigs
          }
        | OwnerConfigsChanged(OneGroup groupId, configs) -> {
            state with
                GroupConfigs = withConfigs groupId configs state.GroupConfigs
          }
        | ProducerIdsAllocated(first, count) -> { state with NextProducerId = first + int64 count }
        | NodeRegistered node -> { state with Nodes = state.Nodes.Add(node.Id, node) }
        | NodeLeaseCut(nodeId, leaseUntilMs) ->
            match state.Nodes.TryFind nodeId with
            | Some node -> { state with Nodes = state.Nodes.Add(nodeId, { node with LeaseUntilMs = leaseUntilMs }) }
            | None -> state
        | ReplicationFactorChanged(topicId, factor) ->
            changeTopic topicId (fun topic -> { topic with ReplicationFactor = factor }) state
        | ReplicasAssigned(topicId, replicas) ->
            let assign topic = { topic with AssignedReplicas = Map.foldBack Map.add replicas topic.AssignedReplicas }

            changeTopic topicId assign state
        | ListenersChanged(nodeId, listeners) -> { state with Listeners = withConfigs nodeId listeners state.Listeners }
        | SecurityChanged event -> { state with Security = Security.evolve state.Security event }
        | ClusterLevelRaised level -> { state with Level = level }
        | RetentionEpochRaised epoch -> { state with RetentionEpoch = epoch }
        | ShardsAdded count -> {
            state with
                AddedShards = state.AddedShards + count
                NextFirstShard = shardCount settings state
          }
        | PartitionsSpread(topicId, spread) -> changeTopic topicId (withSpread spread) state
        | DataStoreAttached dataStore -> { state with DataStore = ValueSome dataStore }
        | SchemaLogAdded -> { state with HasSchemaLog = true }
        | EpochStarted start -> { state with EpochStarts = Array.append state.EpochStarts [| start |] }
        | StoreTimelineNoted timeline -> { state with StoreTimeline = timeline }
        | LakeChanged event -> { state with Lake = LakeRules.evolve state.Lake event }
        | HistoryChanged event -> withHistory event state
        | ChangeRecorded record -> { state with Trail = Audit.add record state.Trail }

    /// Restores a topic from a snapshot that was taken while shards were still dropping it.
    let restoreTopicBeingRemoved (topic: Topic) (state: CatalogState) = {
        state with
            TopicsBeingRemoved = state.TopicsBeingRemoved.SetItem(topic.Id, topic)
    }

    /// Restores the counters and the format level from a snapshot.
    let restoreCounters (nextProducerId: int64) (nextFirstShard: int) (level: int) (state: CatalogState) = {
        state with
            NextProducerId = nextProducerId
            NextFirstShard = nextFirstShard
            Level = level
    }

    let private refuse refusal = [], TopicRefused refusal

    let private invalidReplicationFactor factor =
        InvalidReplicationFactor
            $"Unable to replicate the partition {factor} time(s): the replication factor must be from 1 to {MaxReplicationFactor}."

    /// Accepts an event that leads to this topic. If shards were added since the topic last got partitions, the new
    /// partitions begin on the shard that `firstShard` finds from the number of shards before.
    let private growing settings (state: CatalogState) fromPartition (firstShard: int -> int) event (topic: Topic) =
        let before =
            match Array.tryLast topic.Spreads with
            | Some last -> last.OverShards
            | None -> settings.ShardCount

        if before = shardCount settings state then
            [ event ], TopicChanged topic
        else
            let spread = {
                FromPartition = fromPartition
                FromShard = firstShard before
                OverShards = shardCount settings state
            }

            [ event; PartitionsSpread(topic.Id, spread) ], TopicChanged(withSpread spread topic)

    let private validConfigs (state: CatalogState) before (validated: Result<Map<string, string>, string>) =
        validated
        |> Result.mapError InvalidConfig
        |> Result.bind (fun configs ->
            match LakeRules.requireLake state before configs with
            | ValueSome refusal -> Error refusal
            | ValueNone -> Ok configs)

    let private limitsOf (state: CatalogState) =
        LimitCheck(
            state.DefaultConfigs,
            state.TopicsById.Values
            |> Seq.map (fun topic -> struct (topic.Name, topic.PartitionCount))
        )

    let private unlessLimited (reason: string option) (value: 'Value) =
        match reason with
        | Some reason -> Error(PolicyViolation reason)
        | None -> Ok value

    let private judgeNewTopic settings (limits: LimitCheck) nowMs (state: CatalogState) (topic: NewTopic) =
        match TopicName.validate topic.Name with
        | Error reason -> refuse (InvalidTopicName reason)
        | Ok() when state.TopicsByName.ContainsKey topic.Name -> refuse (TopicAlreadyExists topic.Name)
        | Ok() when state.NamesByCollisionKey.ContainsKey(TopicName.collisionKey topic.Name) ->
            let other = state.NamesByCollisionKey[TopicName.collisionKey topic.Name]
            refuse (InvalidTopicName $"Topic '{topic.Name}' collides with existing topic: {other}")
        | Ok() when topic.PartitionCount < 1 -> refuse (InvalidPartitions "Number of partitions must be larger than 0.")
        | Ok() when topic.PartitionCount > settings.MaxPartitionsPerTopic ->
            refuse (InvalidPartitions $"Number of partitions must be at most {settings.MaxPartitionsPerTopic}.")
        | Ok() when topic.ReplicationFactor < 1 || topic.ReplicationFactor > MaxReplicationFactor ->
            refuse (invalidReplicationFactor topic.ReplicationFactor)
        | Ok() ->
            match
                validConfigs state Map.empty (TopicConfig.validateAll topic.Configs)
                |> Result.bind (fun configs -> unlessLimited (limits.CheckRetention(topic.Name, None, configs)) configs)
                |> Result.bind (fun configs ->
                    unlessLimited (limits.TakePartitions(topic.Name, topic.PartitionCount)) configs)
            with
            | Error refusal -> refuse refusal
            | Ok configs ->
                let created: Topic = {
                    Id = topic.Id
                    Name = topic.Name
                    PartitionCount = topic.PartitionCount
                    FirstShard = state.NextFirstShard
                    ReplicationFactor = topic.ReplicationFactor
                    Configs = configs
                    CreatedAtMs = nowMs
                    Spreads = [||]
                    AssignedReplicas = Map.empty
                }

                growing settings state 0 (fun _ -> created.FirstShard) (TopicCreated created) created

    let private judgeDeletion nowMs (state: CatalogState) (reference: TopicReference) =
        let found, topic, refusal =
            match reference with
            | ByName name ->
                let found, topic = state.TopicsByName.TryGetValue name
                found, topic, UnknownTopic
            | ById topicId ->
                let found, topic = state.TopicsById.TryGetValue topicId
                found, topic, UnknownTopicId

        if not found then
            refuse refusal
        else
            let deleted = {
                DeletedId = topic.Id
                DeletedName = topic.Name
                DeletedPartitions = topic.PartitionCount
                DeletedAtMs = nowMs
            }

            [ TopicDeleted topic.Id; HistoryChanged(DeletionNoted deleted) ], TopicChanged topic

    /// Judges a restored topic as a new one, and accepts it with these events.
    let private judgeRestored settings (state: CatalogState) (topic: Topic) (events: CatalogEvent list) =
        let asNew: NewTopic = {
            Name = topic.Name
            Id = topic.Id
            PartitionCount = topic.PartitionCount
            ReplicationFactor = topic.ReplicationFactor
            Configs = topic.Configs
        }

        // Limits apply only to copies: the recovery window must not run out while an operator lifts one.
        let limits =
            if HistoryRules.isRecovery topic.Name state.History then
                LimitCheck(Map.empty, Seq.empty)
            else
                // A copy keeps its records until the operator deletes it.
                limitsOf { state with DefaultConfigs = PrefixLimits.withoutRetention state.DefaultConfigs }

        match judgeNewTopic settings limits 0L state asNew with
        | _, TopicRefused refusal -> Error refusal
        | _, TopicChanged _ -> Ok(List.toArray events)

    let private finishRestore settings (state: CatalogState) (topic: Topic) sourceId origins lakeUrl =
        if state.History.PendingRestores.ContainsKey topic.Id.Value then
            judgeRestored settings state topic [
                TopicCreated(bare topic)
                yield! PreferredReplicas.events topic.Id topic.AssignedReplicas
                for spread in topic.Spreads do
                    PartitionsSpread(topic.Id, spread)
                yield! List.map LakeChanged (LakeRules.ofRestored topic.Id origins lakeUrl)
                HistoryChanged(RestoreFinished(topic.Id, sourceId))
            ]
        else
            Error(InvalidRequest "The restore was aborted because it took too long or `tansu erase` cancelled it.")

    let private judgeNewPartitions settings (limits: LimitCheck) (state: CatalogState) (request: PartitionsToAdd) =
        match state.TopicsByName.TryGetValue request.Topic with
        | true, topic when request.Count < topic.PartitionCount ->
            refuse (
                InvalidPartitions
                    $"The topic {topic.Name} currently has {topic.PartitionCount} partition(s); {request.Count} would not be an increase."
            )
        | true, topic when request.Count = topic.PartitionCount ->
            refuse (InvalidPartitions $"Topic already has {topic.PartitionCount} partition(s).")
        | true, _ when request.Count > settings.MaxPartitionsPerTopic ->
            refuse (InvalidPartitions $"Number of partitions must be at most {settings.MaxPartitionsPerTopic}.")
        | true, topic ->
            // Begin on a shard that the topic does not use yet, and not on the same one for all topics.
            let firstShard before =
                before + Placement.shardOfKey (shardCount settings state - before) topic.Name

            match limits.TakePartitions(topic.Name, request.Count - topic.PartitionCount) with
            | Some reason -> refuse (PolicyViolation reason)
            | None ->
                { topic with PartitionCount = request.Count }
                |> growing settings state topic.PartitionCount firstShard (PartitionsAdded(topic.Id, request.Count))
        | _ -> refuse UnknownTopic

    let private judgeReplicationFactor (state: CatalogState) (request: ReplicationFactorChange) =
        match state.TopicsByName.TryGetValue request.Topic with
        | true, _ when
            request.ReplicationFactor < 1
            || request.ReplicationFactor > MaxReplicationFactor
            ->
            refuse (invalidReplicationFactor request.ReplicationFactor)
        | true, topic when topic.ReplicationFactor = request.ReplicationFactor -> [], TopicChanged topic
        | true, topic ->
            let changed = { topic with ReplicationFactor = request.ReplicationFactor }
            [ ReplicationFactorChanged(topic.Id, changed.ReplicationFactor) ], TopicChanged changed
        | _ -> refuse UnknownTopic

    /// Applies one change. Adding to a list, or removing from it, starts with the value in force, which may be the
    /// default of all brokers.
    let private applyChange (defaults: Map<string, string>) (configs: Map<string, string>) (change: ConfigChange) =
        let inForce name =
            match configs.TryFind name, defaults.TryFind name with
            | None, Some value -> configs.Add(name, value)
            | _ -> configs

        match change with
        | SetConfig(name, value) -> Ok(configs.Add(name, value))
        | DeleteConfig name -> Ok(configs.Remove name)
        | AppendConfig(name, value) -> TopicConfig.appendToList name value (inForce name)
        | SubtractConfig(name, value) -> TopicConfig.subtractFromList name value (inForce name)

    let private applyChanges defaults start changes =
        (Ok start, changes)
        ||> Array.fold (fun configs change ->
            configs |> Result.bind (fun configs -> applyChange defaults configs change))

    let private judgeConfigChanges (limits: LimitCheck) (state: CatalogState) (request: TopicConfigChanges) =
        match state.TopicsByName.TryGetValue request.Topic with
        | true, topic ->
            let start = if request.ReplacesAll then Map.empty else topic.Configs

            match
                applyChanges state.DefaultConfigs start request.Changes
                |> Result.bind (TopicConfig.validateChanged topic.Configs)
                |> validConfigs state topic.Configs
                |> Result.bind (fun configs ->
                    unlessLimited (limits.CheckRetention(topic.Name, Some topic.Configs, configs)) configs)
            with
            | Error refusal -> refuse refusal
            | Ok configs when configs = topic.Configs -> [], TopicChanged topic
            | Ok configs -> [ TopicConfigsChanged(topic.Id, configs) ], TopicChanged { topic with Configs = configs }
        | _ -> refuse UnknownTopic

    /// Translates a change of a broker config to the topics' name of it. Deleting an unknown config gives no change.
    let private ofBrokerConfig (change: ConfigChange) =
        let named name make =
            match TopicConfig.tryFindByBrokerName name with
            | Some definition -> make definition |> Result.map Some
            | None -> Error $"Cannot update these configs dynamically: [{name}]"

        match change with
        | SetConfig(name, value) when PrefixLimits.isLimit name ->
            PrefixLimits.validate name value
            |> Result.map (fun kept -> Some(SetConfig(name, kept)))
        | DeleteConfig name when PrefixLimits.isLimit name -> Ok(Some change)
        | SetConfig(name, value) ->
            // Validate under the given name, so that the reason for a refusal names the config as the client did.
            named name (fun definition ->
                TopicConfig.validateBy { definition with Name = name } value
                |> Result.map (fun kept -> SetConfig(definition.Name, kept)))
        | DeleteConfig name ->
            TopicConfig.tryFindByBrokerName name
            |> Option.map (fun definition -> DeleteConfig definition.Name)
            |> Ok
        | AppendConfig(name, value) -> named name (fun definition -> Ok(AppendConfig(definition.Name, value)))
        | SubtractConfig(name, value) -> named name (fun definition -> Ok(SubtractConfig(definition.Name, value)))

    let private ofBrokerConfigs (changes: ConfigChange[]) =
        (Ok [], changes)
        ||> Array.fold (fun result change ->
            result
            |> Result.bind (fun changes ->
                ofBrokerConfig change
                |> Result.map (fun change -> Option.toList change @ changes)))
        |> Result.map (List.rev >> Array.ofList)

    let private ownerConfigsAfter (current: Map<string, string>) (request: OwnerConfigChanges) =
        let start = if request.ReplacesAll then Map.empty else current

        match request.Owner with
        | AllBrokers ->
            ofBrokerConfigs request.Changes
            |> Result.bind (applyChanges Map.empty start)
            |> Result.bind (fun configs ->
                let limits, defaults =
                    Map.partition (fun name _ -> PrefixLimits.isLimit name) configs

                TopicConfig.validateChanged current defaults
                |> Result.map (Map.foldBack Map.add limits))
            |> Result.mapError InvalidRequest
        | OneBroker _ ->
            applyChanges Map.empty start request.Changes
            |> Result.bind BrokerConfig.validateAll
            |> Result.mapError InvalidRequest
        | OneGroup _ ->
            applyChanges Map.empty start request.Changes
            |> Result.bind GroupConfig.validateAll
            |> Result.bind (GroupConfig.checkDeadLetterTopic current)
            |> Result.mapError InvalidConfig

    /// Turns the events of a command, or its refusal, into a decision.
    let private judged validateOnly (result: Result<CatalogEvent[], Refusal>) =
        match result with
        | Error refusal -> { Events = [||]; Reply = ChangeJudged(ValueSome refusal) }
        | Ok events -> { Events = (if validateOnly then [||] else events); Reply = ChangeJudged ValueNone }

    let private alterOwnerConfigs (state: CatalogState) (request: OwnerConfigChanges) =
        let current = ownerConfigs state request.Owner

        ownerConfigsAfter current request
        |> Result.map (fun configs -> [|
            if configs <> current then
                OwnerConfigsChanged(request.Owner, configs)
        |])

    let private raiseShardCount settings (state: CatalogState) (wanted: int) =
        let present = shardCount settings state

        if wanted = present then
            Ok [||]
        elif wanted < present then
            Error(InvalidUpdateVersion $"The cluster has {present} shards. Shards cannot be removed.")
        elif wanted > MaxShardCount then
            Error(InvalidUpdateVersion $"The cluster has {present} shards, and can have at most {MaxShardCount}.")
        else
            Ok [| ShardsAdded(wanted - present) |]

    /// Judges the items of a request in order, each on the state that the ones before it left.
    let private judgeEach
        settings
        state
        (judge: CatalogState -> 'Item -> CatalogEvent list * TopicReply)
        validateOnly
        (items: 'Item[])
        =
        let step (state, events) item =
            let added, reply = judge state item
            reply, (List.fold (evolve settings) state added, List.rev added @ events)

        let replies, (_, events) = Array.mapFold step (state, []) items

        {
            Events =
                if validateOnly then
                    [||]
                else
                    events |> List.rev |> List.toArray
            Reply = TopicsJudged replies
        }

    let private registerNode nowMs (state: CatalogState) host port leaseMs =
        let known =
            state.Nodes
            |> Map.tryPick (fun _ node ->
                if node.Host = host && node.Port = port then
                    Some node
                else
                    None)

        let leaseUntilMs =
            match known with
            | _ when leaseMs = Lease.WithoutEnd -> Lease.WithoutEnd
            // A renewal must always change the stored lease, even if the clock has stood still.
            | Some node when node.LeaseUntilMs <> Lease.WithoutEnd -> max (nowMs + leaseMs) (node.LeaseUntilMs + 1L)
            | _ -> nowMs + leaseMs

        let id =
            match known with
            | Some node -> node.Id
            | None when state.Nodes.IsEmpty -> 1
            | None -> (state.Nodes |> Map.maxKeyValue |> fst) + 1

        let node = { Id = id; Host = host; Port = port; LeaseUntilMs = leaseUntilMs }

        let registration =
            if known = Some node then
                [||]
            else
                [| NodeRegistered node |]

        let cuts = [|
            if leaseMs <> Lease.WithoutEnd then
                for KeyValue(otherId, other) in state.Nodes do
                    if otherId <> id && other.LeaseUntilMs = Lease.WithoutEnd then
                        NodeLeaseCut(otherId, nowMs + leaseMs)
        |]

        { Events = Array.append registration cuts; Reply = NodeIs node }

    let private deregisterNode (state: CatalogState) nodeId =
        match state.Nodes.TryFind nodeId with
        | Some node when node.LeaseUntilMs <> Lease.Ended -> {
            Events = [| NodeLeaseCut(nodeId, Lease.Ended) |]
            Reply = CatalogDone
          }
        | _ -> { Events = [||]; Reply = CatalogDone }

    /// The events that record changes.
    let private recorded trail nowMs actor changes =
        Audit.records nowMs actor changes
        |> Audit.keeping trail
        |> Array.map ChangeRecorded

    let private audited (state: CatalogState) nowMs actor (decision: Decision<CatalogEvent, CatalogReply>) =
        let changes =
            decision.Events |> Seq.collect (CatalogAudit.describe state) |> Array.ofSeq

        {
            Events = Array.append decision.Events (recorded state.Trail nowMs actor changes)
            Reply = AuditedReply(decision.Reply, changes)
        }

    /// Decides one command.
    let rec decide
        (settings: CatalogSettings)
        (state: CatalogState)
        (command: CatalogCommand)
        (context: DecideContext)
        =
        match command with
        | CreateTopics(topics, validateOnly) ->
            judgeEach settings state (judgeNewTopic settings (limitsOf state) context.NowMs) validateOnly topics
        | DeleteTopics topics -> judgeEach settings state (judgeDeletion context.NowMs) false topics
        | ConfirmTopicRemoved topicId when state.TopicsBeingRemoved.ContainsKey topicId -> {
            Events = [| TopicRemovalConfirmed topicId |]
            Reply = CatalogDone
          }
        | ConfirmTopicRemoved _ -> { Events = [||]; Reply = CatalogDone }
        | CreatePartitions(requests, validateOnly) ->
            judgeEach settings state (judgeNewPartitions settings (limitsOf state)) validateOnly requests
        | ChangeReplicationFactors requests -> judgeEach settings state judgeReplicationFactor false requests
        | WithReplicas(assignments, command) ->
            decide settings state command context |> PreferredReplicas.assign assignments
        | AlterTopicConfigs(requests, validateOnly) ->
            judgeEach settings state (judgeConfigChanges (limitsOf state)) validateOnly requests
            |> Protection.withEpoch state context.NowMs
        | AlterOwnerConfigs(request, validateOnly) ->
            alterOwnerConfigs state request
            |> judged validateOnly
            |> Protection.withEpoch state context.NowMs
        | Audited(actor, command) -> decide settings state command context |> audited state context.NowMs actor
        | RecordChanges(actor, changes, begunAtMs) -> {
            Events = recorded state.Trail (min begunAtMs context.NowMs) actor changes
            Reply = CatalogDone
          }
        | AlterSecurity(command, validateOnly) ->
            Security.decide state.Security command
            |> Result.map (Array.map SecurityChanged)
            |> judged validateOnly
        | SetListeners(nodeId, listeners) when listeners = listenersOf state nodeId -> {
            Events = [||]
            Reply = CatalogDone
          }
        | SetListeners(nodeId, listeners) -> { Events = [| ListenersChanged(nodeId, listeners) |]; Reply = CatalogDone }
        | RaiseClusterLevel(level, validateOnly) -> FormatLevel.judge level |> judged validateOnly
        | RaiseShardCount(count, validateOnly) -> raiseShardCount settings state count |> judged validateOnly
        | AttachDataStore _ when state.DataStore.IsSome -> judged false (Ok [||])
        | AttachDataStore dataStore -> judged false (Ok [| DataStoreAttached dataStore |])
        | AddSchemaLog when state.HasSchemaLog -> judged false (Ok [||])
        | AddSchemaLog -> judged false (Ok [| SchemaLogAdded |])
        | AlterLake command -> { Events = Array.map LakeChanged (LakeRules.decide state command); Reply = CatalogDone }
        | SetHistory keptMs ->
            HistoryRules.judgeLength state.History keptMs
            |> Result.map (Array.map HistoryChanged)
            |> judged false
            |> Protection.withEpoch state context.NowMs
        | BeginRestore(topic, source, validateOnly) ->
            let restore = { RestoreBegunAtMs = context.NowMs; RestoreSource = source }

            judgeRestored settings state topic [ HistoryChanged(RestoreBegun(topic.Id, restore)) ]
            |> judged validateOnly
        | FinishRestore(topic, sourceId, origins, lakeUrl) ->
            finishRestore settings state topic sourceId origins lakeUrl |> judged false
        | ReplacingTopic(topicId, command) ->
            let deletion, _ = judgeDeletion context.NowMs state (ById topicId)
            let without = List.fold (evolve settings) state deletion
            let decision = decide settings without command context

            if decision.Events |> Array.exists _.IsTopicCreated then
                { decision with Events = Array.append (List.toArray deletion) decision.Events }
            else
                decision
        | AbandonRestore topicId when state.History.PendingRestores.ContainsKey topicId.Value -> {
            Events = [| HistoryChanged(RestoreAbandoned topicId) |]
            Reply = CatalogDone
          }
        | AbandonRestore _ -> { Events = [||]; Reply = CatalogDone }
        | AllocateProducerIds count ->
            let first = RememberedIds.nextProducerId context.NowMs state.NextProducerId
            { Events = [| ProducerIdsAllocated(first, count) |]; Reply = ProducerIdBlock(first, count) }
        | RegisterNode(host, port, leaseMs) -> registerNode context.NowMs state host port leaseMs
        | DeregisterNode nodeId -> deregisterNode state nodeId
        | NoteStoreTimeline(timeline, ends) -> {
            Events = Rollback.decideTimeline context.NowMs state timeline ends
            Reply = CatalogDone
          }
        | NoteRollback(seenEpoch, ends) -> {
            Events = Rollback.decideLoss context.NowMs state seenEpoch ends
            Reply = CatalogDone
          }
