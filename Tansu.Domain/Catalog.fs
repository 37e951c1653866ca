namespace Tansu.Domain

open System.Collections.Immutable

/// A topic. `Configs` holds only what was set on the topic itself.
type Topic = {
    /// The topic's id, which never changes.
    Id: TopicId
    /// The topic's name, which never changes.
    Name: string
    /// The number of partitions.
    PartitionCount: int
    /// The shard of partition 0; partition n is on shard `(FirstShard + n) mod K`.
    FirstShard: int
    /// The number of replicas that clients are told of. The store keeps the records durable, whatever this says.
    ReplicationFactor: int
    /// Overrides of the broker's defaults, by Kafka's config name.
    Configs: Map<string, string>
    /// The time of creation, in milliseconds since 1970.
    CreatedAtMs: int64
} with

    /// Whether the topic has a partition of this number.
    member topic.Has(partition: int) =
        partition >= 0 && partition < topic.PartitionCount

/// An advertised address that brokers answer at. Brokers behind one address are one node.
type Node = {
    /// The id clients see.
    Id: int
    /// Host name or address.
    Host: string
    /// TCP port.
    Port: int
    /// The end of the node's lease, in milliseconds since 1970 by the clock of the broker that wrote it; or one of the
    /// values in `Lease`.
    LeaseUntilMs: int64
}

/// Special values of `Node.LeaseUntilMs`.
[<RequireQualifiedAccess>]
module Lease =
    /// A lease that lasts until another node registers: a node that sees no other need not renew.
    [<Literal>]
    let WithoutEnd = System.Int64.MaxValue

    /// The lease of a node that has left, or that was stored before there were leases.
    [<Literal>]
    let Ended = 0L

/// The catalog's settings: the same on every broker of a cluster.
type CatalogSettings = {
    /// K, the number of shards partitions are spread over.
    ShardCount: int
    /// The most partitions one topic may have.
    MaxPartitionsPerTopic: int
}

/// The owner of configurations that do not belong to a topic.
type ConfigOwner =
    /// All brokers. Their configurations are the defaults of topics, stored by the topics' names (Kafka's dynamic
    /// default broker configs).
    | AllBrokers
    /// A single node. It has only the configurations that tools set while they move replicas (`BrokerConfig`).
    | OneBroker of nodeId: int
    /// A group (KIP-848).
    | OneGroup of groupId: string

/// The state of the catalog: what the whole cluster shares.
type CatalogState = {
    /// Topics by name.
    TopicsByName: ImmutableDictionary<string, Topic>
    /// The same topics by id.
    TopicsById: ImmutableDictionary<TopicId, Topic>
    /// Names by `TopicName.collisionKey`.
    NamesByCollisionKey: ImmutableDictionary<string, string>
    /// Deleted topics that some shards may not have dropped yet.
    TopicsBeingRemoved: ImmutableDictionary<TopicId, Topic>
    /// The first producer id that no broker has been given.
    NextProducerId: int64
    /// Registered nodes by id.
    Nodes: Map<int, Node>
    /// The shard of the next new topic's partition 0.
    NextFirstShard: int
    /// Defaults of topics that were set for the whole cluster, by the topics' names of the configurations.
    DefaultConfigs: Map<string, string>
    /// Configurations of groups, by group id. Groups without any are left out.
    GroupConfigs: Map<string, Map<string, string>>
    /// Configurations of single brokers, by node id. Brokers without any are left out.
    BrokerConfigs: Map<int, Map<string, string>>
    /// The advertised addresses of each node's further listeners, by the listeners' names. `Node` has the first one.
    Listeners: Map<int, Map<string, struct (string * int)>>
    /// ACLs, users and quotas.
    Security: SecurityState
    /// The cluster's format level. The levels of the shards follow it.
    Level: int
}

/// A topic to create. The caller brings the id, because the domain has no randomness.
type NewTopic = {
    /// The topic's name.
    Name: string
    /// A fresh random id.
    Id: TopicId
    /// The number of partitions, at least 1.
    PartitionCount: int
    /// The replication factor, from 1 to `Catalog.MaxReplicationFactor`.
    ReplicationFactor: int
    /// Overrides, by Kafka's config name.
    Configs: Map<string, string>
}

/// The two ways in which DeleteTopics names a topic.
type TopicReference =
    /// The topic's name.
    | ByName of name: string
    /// The topic's id.
    | ById of topicId: TopicId

/// A change of one configuration (KIP-339).
type ConfigChange =
    /// Set a value.
    | SetConfig of name: string * value: string
    /// Return to the default.
    | DeleteConfig of name: string
    /// Add values to a list.
    | AppendConfig of name: string * value: string
    /// Remove values from a list.
    | SubtractConfig of name: string * value: string

/// Configuration changes of one topic: all of them are applied, or none.
type TopicConfigChanges = {
    /// The topic's name.
    Topic: string
    /// Whether configurations that are not named return to their defaults (AlterConfigs, unlike
    /// IncrementalAlterConfigs).
    ReplacesAll: bool
    /// The changes, applied in order.
    Changes: ConfigChange[]
}

/// Configuration changes of an owner other than a topic: all of them are applied, or none.
type OwnerConfigChanges = {
    /// The owner of the configurations.
    Owner: ConfigOwner
    /// Whether configurations that are not named return to their defaults (AlterConfigs, unlike
    /// IncrementalAlterConfigs).
    ReplacesAll: bool
    /// The changes, applied in order. Changes for all brokers use the names of Kafka's broker configs.
    Changes: ConfigChange[]
}

/// A request for more partitions of a topic.
type PartitionsToAdd = {
    /// The topic's name.
    Topic: string
    /// The new total number of partitions.
    Count: int
}

/// A request for another replication factor of a topic.
type ReplicationFactorChange = {
    /// The topic's name.
    Topic: string
    /// The new factor.
    ReplicationFactor: int
}

/// Commands to the catalog. With `validateOnly` a command is judged but changes nothing.
type CatalogCommand =
    /// Create topics; each one succeeds or fails by itself.
    | CreateTopics of topics: NewTopic[] * validateOnly: bool
    /// Delete topics; each one succeeds or fails by itself.
    | DeleteTopics of topics: TopicReference[]
    /// Note that all shards have dropped a deleted topic.
    | ConfirmTopicRemoved of topicId: TopicId
    /// Add partitions to topics; each topic succeeds or fails by itself.
    | CreatePartitions of requests: PartitionsToAdd[] * validateOnly: bool
    /// Change replication factors; each topic succeeds or fails by itself.
    | ChangeReplicationFactors of requests: ReplicationFactorChange[]
    /// Change topics' configurations; each topic succeeds or fails by itself.
    | AlterTopicConfigs of requests: TopicConfigChanges[] * validateOnly: bool
    /// Change the configurations of an owner other than a topic.
    | AlterOwnerConfigs of request: OwnerConfigChanges * validateOnly: bool
    /// Change ACLs, users or quotas.
    | AlterSecurity of command: SecurityCommand * validateOnly: bool
    /// Replace the further listeners of a node.
    | SetListeners of nodeId: int * listeners: Map<string, struct (string * int)>
    /// Raise the cluster's format level.
    | RaiseClusterLevel of level: int * validateOnly: bool
    /// Give the caller a block of producer ids that no other broker gets.
    | AllocateProducerIds of count: int
    /// Register an advertised address as a node, or renew its lease. A broker that sees no other node sends
    /// `Lease.WithoutEnd` as `leaseMs`. A lease that ends also cuts the endless leases of other nodes to that length,
    /// so that they renew from now on.
    | RegisterNode of host: string * port: int * leaseMs: int64
    /// End the lease of a node that leaves. Its address keeps the id.
    | DeregisterNode of nodeId: int

/// Events of the catalog.
type CatalogEvent =
    /// A topic was created. At format level 1 the event also replaces a topic that has a new replication factor.
    | TopicCreated of topic: Topic
    /// A topic was deleted for clients; its shards have yet to drop it.
    | TopicDeleted of topicId: TopicId
    /// All shards have dropped a deleted topic.
    | TopicRemovalConfirmed of topicId: TopicId
    /// A topic has more partitions.
    | PartitionsAdded of topicId: TopicId * partitionCount: int
    /// A topic's overrides changed; `configs` holds all of them.
    | TopicConfigsChanged of topicId: TopicId * configs: Map<string, string>
    /// The configurations of another owner changed; `configs` holds all of them.
    | OwnerConfigsChanged of owner: ConfigOwner * configs: Map<string, string>
    /// Producer ids up to `firstProducerId + count - 1` were given away.
    | ProducerIdsAllocated of firstProducerId: int64 * count: int
    /// An address became a node, or a node renewed its lease. Either is a sign of life.
    | NodeRegistered of node: Node
    /// A node's lease ends sooner: the node has left (`Lease.Ended`), or another node came and both must renew from now
    /// on. Not a sign of life.
    | NodeLeaseCut of nodeId: int * leaseUntilMs: int64
    /// A topic has another replication factor.
    | ReplicationFactorChanged of topicId: TopicId * replicationFactor: int
    /// The further listeners of a node changed; `listeners` holds all of them.
    | ListenersChanged of nodeId: int * listeners: Map<string, struct (string * int)>
    /// ACLs, users or quotas changed.
    | SecurityChanged of event: SecurityEvent
    /// The cluster has a higher format level. Brokers that do not know the level cannot read past this event.
    | ClusterLevelRaised of level: int

/// The result for one topic of a request.
type TopicReply =
    /// The topic after the change, or after the change that `validateOnly` asks about; for a deletion, the topic before
    /// it.
    | TopicChanged of topic: Topic
    /// The topic did not change.
    | TopicRefused of refusal: Refusal

/// The catalog's reply. Results are in the order of the request.
type CatalogReply =
    /// The reply to commands about topics.
    | TopicsJudged of replies: TopicReply[]
    /// The reply to other commands that can be refused: the refusal, if there was one.
    | ChangeJudged of refusal: Refusal voption
    /// The reply to AllocateProducerIds.
    | ProducerIdBlock of firstProducerId: int64 * count: int
    /// The reply to RegisterNode.
    | NodeIs of node: Node
    /// The reply to commands that have nothing to report.
    | CatalogDone

/// The rules of the catalog.
[<RequireQualifiedAccess>]
module Catalog =
    /// The largest replication factor. Metadata lists every replica of every partition, so there must be a limit.
    [<Literal>]
    let MaxReplicationFactor = 32

    /// The state before the first entry, in a new cluster.
    let initial = {
        TopicsByName = ImmutableDictionary<string, Topic>.Empty
        TopicsById = ImmutableDictionary<TopicId, Topic>.Empty
        NamesByCollisionKey = ImmutableDictionary<string, string>.Empty
        TopicsBeingRemoved = ImmutableDictionary<TopicId, Topic>.Empty
        NextProducerId = 0L
        Nodes = Map.empty
        NextFirstShard = 0
        DefaultConfigs = Map.empty
        GroupConfigs = Map.empty
        BrokerConfigs = Map.empty
        Listeners = Map.empty
        Security = Security.initial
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
            yield! Seq.map SecurityChanged (Security.events state.Security)
        }

    /// The shard of a partition.
    let shardOf (settings: CatalogSettings) (topic: Topic) (partition: int) =
        (topic.FirstShard + partition) % settings.ShardCount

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
            TopicsBeingRemoved = state.TopicsBeingRemoved.SetItem(topic.Id, topic)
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

    /// Applies one event.
    let evolve (settings: CatalogSettings) (state: CatalogState) (event: CatalogEvent) =
        match event with
        | TopicCreated topic -> {
            withTopic topic state with
                NextFirstShard = (topic.FirstShard + topic.PartitionCount) % settings.ShardCount
          }
        | TopicDeleted topicId ->
            match state.TopicsById.TryGetValue topicId with
            | true, topic -> withoutTopic topic state
            | _ -> state
        | TopicRemovalConfirmed topicId -> { state with TopicsBeingRemoved = state.TopicsBeingRemoved.Remove topicId }
        | PartitionsAdded(topicId, count) ->
            changeTopic topicId (fun topic -> { topic with PartitionCount = count }) state
        | TopicConfigsChanged(topicId, configs) ->
            changeTopic topicId (fun topic -> { topic with Configs = configs }) state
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
        | ListenersChanged(nodeId, listeners) -> { state with Listeners = withConfigs nodeId listeners state.Listeners }
        | SecurityChanged event -> { state with Security = Security.evolve state.Security event }
        | ClusterLevelRaised level -> { state with Level = level }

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

    let private judgeNewTopic settings nowMs (state: CatalogState) (topic: NewTopic) =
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
            match TopicConfig.validateAll topic.Configs with
            | Error reason -> refuse (InvalidConfig reason)
            | Ok configs ->
                let created: Topic = {
                    Id = topic.Id
                    Name = topic.Name
                    PartitionCount = topic.PartitionCount
                    FirstShard = state.NextFirstShard
                    ReplicationFactor = topic.ReplicationFactor
                    Configs = configs
                    CreatedAtMs = nowMs
                }

                [ TopicCreated created ], TopicChanged created

    let private judgeDeletion (state: CatalogState) (reference: TopicReference) =
        let found, topic, refusal =
            match reference with
            | ByName name ->
                let found, topic = state.TopicsByName.TryGetValue name
                found, topic, UnknownTopic
            | ById topicId ->
                let found, topic = state.TopicsById.TryGetValue topicId
                found, topic, UnknownTopicId

        if found then
            [ TopicDeleted topic.Id ], TopicChanged topic
        else
            refuse refusal

    let private judgeNewPartitions settings (state: CatalogState) (request: PartitionsToAdd) =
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
            [ PartitionsAdded(topic.Id, request.Count) ], TopicChanged { topic with PartitionCount = request.Count }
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

            if state.Level >= 2 then
                [ ReplicationFactorChanged(topic.Id, changed.ReplicationFactor) ], TopicChanged changed
            else
                [ TopicCreated changed ], TopicChanged changed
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

    let private judgeConfigChanges (state: CatalogState) (request: TopicConfigChanges) =
        match state.TopicsByName.TryGetValue request.Topic with
        | true, topic ->
            let start = if request.ReplacesAll then Map.empty else topic.Configs

            match
                applyChanges state.DefaultConfigs start request.Changes
                |> Result.bind (TopicConfig.validateChanged topic.Configs)
            with
            | Error reason -> refuse (InvalidConfig reason)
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
            |> Result.bind (TopicConfig.validateChanged current)
            |> Result.mapError InvalidRequest
        | OneBroker _ ->
            applyChanges Map.empty start request.Changes
            |> Result.bind BrokerConfig.validateAll
            |> Result.mapError InvalidRequest
        | OneGroup _ ->
            applyChanges Map.empty start request.Changes
            |> Result.bind GroupConfig.validateAll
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

    let private raiseLevel (state: CatalogState) level =
        match FormatLevel.judge state.Level level with
        | ValueSome refusal -> Error refusal
        | ValueNone when level = state.Level -> Ok [||]
        | ValueNone -> Ok [| ClusterLevelRaised level |]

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

    /// Decides one command.
    let decide (settings: CatalogSettings) (state: CatalogState) (command: CatalogCommand) (context: DecideContext) =
        match command with
        | CreateTopics(topics, validateOnly) ->
            judgeEach settings state (judgeNewTopic settings context.NowMs) validateOnly topics
        | DeleteTopics topics -> judgeEach settings state judgeDeletion false topics
        | ConfirmTopicRemoved topicId when state.TopicsBeingRemoved.ContainsKey topicId -> {
            Events = [| TopicRemovalConfirmed topicId |]
            Reply = CatalogDone
          }
        | ConfirmTopicRemoved _ -> { Events = [||]; Reply = CatalogDone }
        | CreatePartitions(requests, validateOnly) ->
            judgeEach settings state (judgeNewPartitions settings) validateOnly requests
        | ChangeReplicationFactors requests -> judgeEach settings state judgeReplicationFactor false requests
        | AlterTopicConfigs(requests, validateOnly) -> judgeEach settings state judgeConfigChanges validateOnly requests
        | AlterOwnerConfigs(request, validateOnly) -> alterOwnerConfigs state request |> judged validateOnly
        | AlterSecurity(command, validateOnly) ->
            Security.decide state.Security command
            |> Result.map (Array.map SecurityChanged)
            |> judged validateOnly
        | SetListeners(nodeId, listeners) when listeners = listenersOf state nodeId -> {
            Events = [||]
            Reply = CatalogDone
          }
        | SetListeners(nodeId, listeners) -> { Events = [| ListenersChanged(nodeId, listeners) |]; Reply = CatalogDone }
        | RaiseClusterLevel(level, validateOnly) -> raiseLevel state level |> judged validateOnly
        | AllocateProducerIds count -> {
            Events = [| ProducerIdsAllocated(state.NextProducerId, count) |]
            Reply = ProducerIdBlock(state.NextProducerId, count)
          }
        | RegisterNode(host, port, leaseMs) -> registerNode context.NowMs state host port leaseMs
        | DeregisterNode nodeId -> deregisterNode state nodeId
