using Microsoft.FSharp.Collections;
using Tansu.Codec;
using Tansu.Codec.Storage;
using Tansu.Domain;

namespace Tansu.Log;

/// <summary>Encodes the catalog's events and state as the messages of <c>spec/storage</c>.</summary>
public sealed class CatalogCodec(CatalogSettings settings) : ILogCodec<CatalogState, CatalogEvent>
{
    /// <summary>
    /// First byte of a stored event. Never use a number again for another event. <see cref="SecurityCodec"/> has the
    /// types of ACLs, users and quotas.
    /// </summary>
    internal enum EventType : sbyte
    {
        TopicCreated = 1,
        TopicDeleted = 2,
        TopicRemovalConfirmed = 3,
        PartitionsAdded = 4,
        TopicConfigsChanged = 5,
        ProducerIdsAllocated = 6,
        NodeRegistered = 7,
        NodeLeaseCut = 8,
        OwnerConfigsChanged = 9,
        FormatLevelRaised = 10,
        ReplicationFactorChanged = 11,
        BrokerConfigsChanged = 12,
        ListenersChanged = 13,
        ChangeRecorded = 14,
        SchemaLogAdded = 15,
        HistorySet = 16,
        DeletionNoted = 17,
        RestoreBegun = 18,
        RestoreFinished = 19,
        RestoreAbandoned = 20,
        ShardsAdded = 90,
        PartitionsSpread = 91,
        DataStoreAttached = 92,
        NodeLakeChanged = 93,
        TableReported = 94,
        BacklogNoted = 95,
        RetentionEpochRaised = 100,
        EpochStarted = 108,
        OriginsNoted = 112,
        StoreTimelineNoted = 113,
        ReplicasAssigned = 114,
    }

    /// <inheritdoc/>
    public void WriteEvent(KafkaWriter writer, CatalogEvent value)
    {
        switch (value)
        {
            case CatalogEvent.OwnerConfigsChanged { owner.IsOneBroker: false } changed:
                var group = changed.owner as ConfigOwner.OneGroup;
                EventFrame.Write(writer, (sbyte)EventType.OwnerConfigsChanged, new OwnerConfigsChangedEvent
                {
                    OwnerType = group is null ? LevelOneCodec.AllBrokers : LevelOneCodec.Group,
                    OwnerName = group?.groupId ?? "",
                    Configs = Maps.ToArray(
                        changed.configs,
                        static (name, text) => new OwnerConfigsChangedEvent.Config { Name = name, Value = text }),
                });
                break;
            case CatalogEvent.TopicCreated created:
                var topic = created.topic;
                EventFrame.Write(writer, (sbyte)EventType.TopicCreated, new TopicCreatedEvent
                {
                    TopicId = topic.Id.Value,
                    Name = topic.Name,
                    PartitionCount = topic.PartitionCount,
                    FirstShard = topic.FirstShard,
                    ReplicationFactor = topic.ReplicationFactor,
                    CreatedAtMs = topic.CreatedAtMs,
                    Configs = Maps.ToArray(topic.Configs, static (name, text) => new TopicCreatedEvent.Config { Name = name, Value = text }),
                });
                break;
            case CatalogEvent.TopicDeleted deleted:
                EventFrame.Write(writer, (sbyte)EventType.TopicDeleted, new TopicDeletedEvent { TopicId = deleted.topicId.Value });
                break;
            case CatalogEvent.TopicRemovalConfirmed confirmed:
                EventFrame.Write(writer, (sbyte)EventType.TopicRemovalConfirmed, new TopicRemovalConfirmedEvent { TopicId = confirmed.topicId.Value });
                break;
            case CatalogEvent.PartitionsAdded added:
                EventFrame.Write(writer, (sbyte)EventType.PartitionsAdded, new PartitionsAddedEvent
                {
                    TopicId = added.topicId.Value,
                    PartitionCount = added.partitionCount,
                });
                break;
            case CatalogEvent.TopicConfigsChanged changed:
                EventFrame.Write(writer, (sbyte)EventType.TopicConfigsChanged, new TopicConfigsChangedEvent
                {
                    TopicId = changed.topicId.Value,
                    Configs = Maps.ToArray(changed.configs, static (name, text) => new TopicConfigsChangedEvent.Config { Name = name, Value = text }),
                });
                break;
            case CatalogEvent.OwnerConfigsChanged { owner: ConfigOwner.OneBroker broker } changed:
                EventFrame.Write(writer, (sbyte)EventType.BrokerConfigsChanged, new BrokerConfigsChangedEvent
                {
                    NodeId = broker.nodeId,
                    Configs = Maps.ToArray(changed.configs, static (name, text) => new BrokerConfigsChangedEvent.Config { Name = name, Value = text }),
                });
                break;
            case CatalogEvent.ReplicasAssigned assigned:
                EventFrame.Write(writer, (sbyte)EventType.ReplicasAssigned, new ReplicasAssignedEvent
                {
                    TopicId = assigned.topicId.Value,
                    Partitions = Maps.ToArray(assigned.replicas, static (index, nodeIds) =>
                        new ReplicasAssignedEvent.Partition { Index = index, NodeIds = nodeIds }),
                });
                break;
            case CatalogEvent.ReplicationFactorChanged changed:
                EventFrame.Write(writer, (sbyte)EventType.ReplicationFactorChanged, new ReplicationFactorChangedEvent
                {
                    TopicId = changed.topicId.Value,
                    ReplicationFactor = changed.replicationFactor,
                });
                break;
            case CatalogEvent.ListenersChanged changed:
                EventFrame.Write(writer, (sbyte)EventType.ListenersChanged, new ListenersChangedEvent
                {
                    NodeId = changed.nodeId,
                    Listeners = Maps.ToArray(changed.listeners, static (name, at) => new ListenersChangedEvent.Listener { Name = name, Host = at.Item1, Port = at.Item2 }),
                });
                break;
            case CatalogEvent.ChangeRecorded { record: var record }:
                EventFrame.Write(writer, (sbyte)EventType.ChangeRecorded, new ChangeRecordedEvent
                {
                    TimeMs = record.ChangedAtMs,
                    Principal = record.Actor.ActingPrincipal,
                    Address = record.Actor.ActingAddress,
                    Area = (sbyte)record.Change.Area,
                    Action = record.Change.Action,
                    Subject = record.Change.Subject,
                    Details = record.Change.Details,
                });
                break;
            case CatalogEvent.ShardsAdded added:
                EventFrame.Write(writer, (sbyte)EventType.ShardsAdded, new ShardsAddedEvent { Count = added.count });
                break;
            case CatalogEvent.PartitionsSpread { spread: var spread } changed:
                EventFrame.Write(writer, (sbyte)EventType.PartitionsSpread, new PartitionsSpreadEvent
                {
                    TopicId = changed.topicId.Value,
                    FromPartition = spread.FromPartition,
                    FromShard = spread.FromShard,
                    ShardCount = spread.OverShards,
                });
                break;
            case CatalogEvent.DataStoreAttached attached:
                EventFrame.Write(writer, (sbyte)EventType.DataStoreAttached, new DataStoreAttachedEvent
                {
                    Id = attached.dataStore.DataStoreId,
                    Description = attached.dataStore.DataStorePlace,
                });
                break;
            case CatalogEvent.EpochStarted { start: var start }:
                EventFrame.Write(writer, (sbyte)EventType.EpochStarted, new EpochStartedEvent
                {
                    Epoch = start.StartedEpoch,
                    IsPromotion = start.IsPromotion,
                    IsRollback = start.IsRollback,
                    Topics = Maps.ToArray(start.EndsAtStart, static (id, ends) =>
                        new EpochStartedEvent.Topic { TopicId = id, EndOffsets = ends }),
                });
                break;
            case CatalogEvent.StoreTimelineNoted { timeline: var timeline }:
                EventFrame.Write(writer, (sbyte)EventType.StoreTimelineNoted, new StoreTimelineNotedEvent
                {
                    Timeline = timeline,
                });
                break;
            case { IsSchemaLogAdded: true }:
                EventFrame.Write(writer, (sbyte)EventType.SchemaLogAdded, new SchemaLogAddedEvent());
                break;
            case CatalogEvent.LakeChanged changed:
                LakeCodec.WriteEvent(writer, changed.@event);
                break;
            case CatalogEvent.HistoryChanged changed:
                HistoryCodec.WriteEvent(writer, changed.@event);
                break;
            case CatalogEvent.SecurityChanged changed:
                SecurityCodec.WriteEvent(writer, changed.@event);
                break;
            case CatalogEvent.ClusterLevelRaised raised:
                EventFrame.Write(writer, (sbyte)EventType.FormatLevelRaised, new FormatLevelRaisedEvent { Level = (short)raised.level });
                break;
            case CatalogEvent.RetentionEpochRaised raised:
                EventFrame.Write(writer, (sbyte)EventType.RetentionEpochRaised, new RetentionEpochRaisedEvent
                {
                    Epoch = raised.epoch,
                });
                break;
            case CatalogEvent.ProducerIdsAllocated allocated:
                EventFrame.Write(writer, (sbyte)EventType.ProducerIdsAllocated, new ProducerIdsAllocatedEvent
                {
                    FirstProducerId = allocated.firstProducerId,
                    Count = allocated.count,
                });
                break;
            case CatalogEvent.NodeRegistered registered:
                EventFrame.Write(writer, (sbyte)EventType.NodeRegistered, new NodeRegisteredEvent
                {
                    NodeId = registered.node.Id,
                    Host = registered.node.Host,
                    Port = registered.node.Port,
                    LeaseUntilMs = registered.node.LeaseUntilMs,
                });
                break;
            case CatalogEvent.NodeLeaseCut cut:
                EventFrame.Write(writer, (sbyte)EventType.NodeLeaseCut, new NodeLeaseCutEvent
                {
                    NodeId = cut.nodeId,
                    LeaseUntilMs = cut.leaseUntilMs,
                });
                break;
            default:
                throw new InvalidOperationException($"no stored form for event {value?.Tag}");
        }
    }

    /// <inheritdoc/>
    public CatalogEvent ReadEvent(ref KafkaReader reader)
    {
        switch ((EventType)reader.ReadInt8())
        {
            case EventType.TopicCreated:
                var created = EventFrame.Read<TopicCreatedEvent>(ref reader);
                var (firstShard, factor) = FromStoredShard(created.FirstShard, created.ReplicationFactor);
                return CatalogEvent.NewTopicCreated(new Topic(
                    TopicId.NewTopicId(created.TopicId),
                    created.Name,
                    created.PartitionCount,
                    firstShard,
                    factor,
                    ToMap(created.Configs, static config => (config.Name, config.Value)),
                    created.CreatedAtMs,
                    spreads: [],
                    assignedReplicas: MapModule.Empty<int, int[]>()));
            case EventType.TopicDeleted:
                return CatalogEvent.NewTopicDeleted(TopicId.NewTopicId(EventFrame.Read<TopicDeletedEvent>(ref reader).TopicId));
            case EventType.TopicRemovalConfirmed:
                return CatalogEvent.NewTopicRemovalConfirmed(TopicId.NewTopicId(EventFrame.Read<TopicRemovalConfirmedEvent>(ref reader).TopicId));
            case EventType.PartitionsAdded:
                var added = EventFrame.Read<PartitionsAddedEvent>(ref reader);
                return CatalogEvent.NewPartitionsAdded(TopicId.NewTopicId(added.TopicId), added.PartitionCount);
            case EventType.TopicConfigsChanged:
                var changed = EventFrame.Read<TopicConfigsChangedEvent>(ref reader);
                return CatalogEvent.NewTopicConfigsChanged(
                    TopicId.NewTopicId(changed.TopicId),
                    ToMap(changed.Configs, static config => (config.Name, config.Value)));
            case EventType.OwnerConfigsChanged:
                var owned = EventFrame.Read<OwnerConfigsChangedEvent>(ref reader);
                return LevelOneCodec.FromOwner(owned.OwnerType, owned.OwnerName, owned.Configs.Select(static config => (config.Name, config.Value)));
            case EventType.BrokerConfigsChanged:
                var broker = EventFrame.Read<BrokerConfigsChangedEvent>(ref reader);
                return CatalogEvent.NewOwnerConfigsChanged(
                    ConfigOwner.NewOneBroker(broker.NodeId),
                    ToMap(broker.Configs, static config => (config.Name, config.Value)));
            case EventType.ReplicasAssigned:
                var assigned = EventFrame.Read<ReplicasAssignedEvent>(ref reader);
                return CatalogEvent.NewReplicasAssigned(
                    TopicId.NewTopicId(assigned.TopicId),
                    Maps.Of(assigned.Partitions.Select(static one => (one.Index, one.NodeIds))));
            case EventType.ReplicationFactorChanged:
                var replicated = EventFrame.Read<ReplicationFactorChangedEvent>(ref reader);
                return CatalogEvent.NewReplicationFactorChanged(TopicId.NewTopicId(replicated.TopicId), replicated.ReplicationFactor);
            case EventType.ListenersChanged:
                var node = EventFrame.Read<ListenersChangedEvent>(ref reader);
                return CatalogEvent.NewListenersChanged(node.NodeId, Maps.Of(node.Listeners.Select(static one => (one.Name, (one.Host, one.Port)))));
            case EventType.ChangeRecorded:
                var recorded = EventFrame.Read<ChangeRecordedEvent>(ref reader);
                return CatalogEvent.NewChangeRecorded(new AuditRecord(
                    recorded.TimeMs,
                    new Actor(recorded.Principal, recorded.Address),
                    new AuditedChange((AuditArea)recorded.Area, recorded.Action, recorded.Subject, recorded.Details)));
            case EventType.ShardsAdded:
                return EventFrame.Read<ShardsAddedEvent>(ref reader).Count is > 0 and var count
                    ? CatalogEvent.NewShardsAdded(count)
                    : throw new KafkaFormatException("it adds no shards");
            case EventType.PartitionsSpread:
                var spread = EventFrame.Read<PartitionsSpreadEvent>(ref reader);
                return CatalogEvent.NewPartitionsSpread(
                    TopicId.NewTopicId(spread.TopicId),
                    new ShardSpread(spread.FromPartition, spread.FromShard, spread.ShardCount));
            case EventType.DataStoreAttached:
                var attached = EventFrame.Read<DataStoreAttachedEvent>(ref reader);
                return CatalogEvent.NewDataStoreAttached(new DataStore(attached.Id, attached.Description));
            case EventType.EpochStarted:
                var started = EventFrame.Read<EpochStartedEvent>(ref reader);
                return CatalogEvent.NewEpochStarted(new EpochStart(
                    started.Epoch,
                    started.IsPromotion,
                    started.IsRollback,
                    Maps.Of(started.Topics.Select(static one => (one.TopicId, one.EndOffsets)))));
            case EventType.StoreTimelineNoted:
                return CatalogEvent.NewStoreTimelineNoted(
                    EventFrame.Read<StoreTimelineNotedEvent>(ref reader).Timeline);
            case EventType.SchemaLogAdded:
                EventFrame.Read<SchemaLogAddedEvent>(ref reader);
                return CatalogEvent.SchemaLogAdded;
            case EventType.NodeLakeChanged:
                return LakeCodec.FromStored(EventFrame.Read<NodeLakeChangedEvent>(ref reader));
            case EventType.TableReported:
                return LakeCodec.FromStored(EventFrame.Read<TableReportedEvent>(ref reader));
            case EventType.OriginsNoted:
                return LakeCodec.FromStored(EventFrame.Read<OriginsNotedEvent>(ref reader));
            case EventType.BacklogNoted:
                return LakeCodec.FromStored(EventFrame.Read<BacklogNotedEvent>(ref reader));
            case EventType.RetentionEpochRaised:
                return CatalogEvent.NewRetentionEpochRaised(
                    EventFrame.Read<RetentionEpochRaisedEvent>(ref reader).Epoch);
            case EventType.FormatLevelRaised:
                return CatalogEvent.NewClusterLevelRaised(LevelMark.Require(EventFrame.Read<FormatLevelRaisedEvent>(ref reader).Level, []));
            case EventType.ProducerIdsAllocated:
                var allocated = EventFrame.Read<ProducerIdsAllocatedEvent>(ref reader);
                return CatalogEvent.NewProducerIdsAllocated(allocated.FirstProducerId, allocated.Count);
            case EventType.NodeRegistered:
                var registered = EventFrame.Read<NodeRegisteredEvent>(ref reader);
                return CatalogEvent.NewNodeRegistered(new Node(
                    registered.NodeId,
                    registered.Host,
                    registered.Port,
                    registered.LeaseUntilMs));
            case EventType.NodeLeaseCut:
                var cut = EventFrame.Read<NodeLeaseCutEvent>(ref reader);
                return CatalogEvent.NewNodeLeaseCut(cut.NodeId, cut.LeaseUntilMs);
            case >= EventType.HistorySet and <= EventType.RestoreAbandoned and var type:
                return CatalogEvent.NewHistoryChanged(HistoryCodec.ReadEvent(type, ref reader));
            case var other:
                return CatalogEvent.NewSecurityChanged(SecurityCodec.ReadEvent((sbyte)other, ref reader));
        }
    }

    /// <inheritdoc/>
    public void WriteState(KafkaWriter writer, CatalogState state)
    {
        CatalogSnapshot.Topic[] topics =
        [
            .. state.TopicsById.Values.Select(topic => ToStored(topic, beingRemoved: false)),
            .. state.TopicsBeingRemoved.Values.Select(topic => ToStored(topic, beingRemoved: true)),
        ];
        Array.Sort(topics, static (left, right) => left.TopicId.CompareTo(right.TopicId));
        var nodes = Maps.ToArray(state.Nodes, static (id, node) => new CatalogSnapshot.Node
        {
            NodeId = id,
            Host = node.Host,
            Port = node.Port,
            LeaseUntilMs = node.LeaseUntilMs,
        });
        using var events = new KafkaWriter();
        foreach (var setting in Catalog.settingEvents(state))
        {
            WriteEvent(events, setting);
        }

        EventFrame.WriteVersioned(writer, new CatalogSnapshot
        {
            Topics = topics,
            Nodes = nodes,
            NextProducerId = state.NextProducerId,
            NextFirstShard = state.NextFirstShard,
            FormatLevel = (short)state.Level,
            Events = events.ToArray(),
        });
    }

    /// <inheritdoc/>
    public CatalogState ReadState(ref KafkaReader reader)
    {
        // Apply events instead of setting the state, so that only <c>evolve</c> builds the indexes.
        var stored = EventFrame.Read<CatalogSnapshot>(ref reader);
        var state = Catalog.initial;
        foreach (var topic in stored.Topics)
        {
            var (firstShard, factor) = FromStoredShard(topic.FirstShard, topic.ReplicationFactor);
            var created = new Topic(
                TopicId.NewTopicId(topic.TopicId),
                topic.Name,
                topic.PartitionCount,
                firstShard,
                factor,
                ToMap(topic.Configs, static config => (config.Name, config.Value)),
                topic.CreatedAtMs,
                spreads: [],
                assignedReplicas: MapModule.Empty<int, int[]>());
            state = topic.BeingRemoved
                ? Catalog.restoreTopicBeingRemoved(created, state)
                : Catalog.evolve(settings, state, CatalogEvent.NewTopicCreated(created));
        }

        foreach (var node in stored.Nodes)
        {
            state = Catalog.evolve(settings, state, CatalogEvent.NewNodeRegistered(new Node(node.NodeId, node.Host, node.Port, node.LeaseUntilMs)));
        }

        foreach (var owner in stored.Owners)
        {
            var texts = owner.OwnerConfigs.Select(static config => (config.Name, config.Value));
            state = Catalog.evolve(settings, state, LevelOneCodec.FromOwner(owner.OwnerType, owner.OwnerName, texts));
        }

        var events = new KafkaReader(stored.Events, EntryCodec<CatalogState, CatalogEvent>.MaxStoredElements);
        while (events.Remaining > 0)
        {
            state = Catalog.evolve(settings, state, ReadEvent(ref events));
        }

        return Catalog.restoreCounters(stored.NextProducerId, stored.NextFirstShard, LevelMark.Require(stored.FormatLevel, []), state);
    }

    private static FSharpMap<string, string> ToMap<T>(T[] stored, Func<T, (string Name, string Value)> pair) => Maps.Of(stored.Select(pair));

    /// <summary>
    /// Reads a topic's first shard and replication factor. The versions of level 1 have no field for the factor.
    /// </summary>
    private (int FirstShard, int ReplicationFactor) FromStoredShard(int firstShard, int factor) =>
        factor == 0 ? LevelOneCodec.FromStoredShard(firstShard, settings.ShardCount) : (firstShard, factor);

    private static CatalogSnapshot.Topic ToStored(Topic topic, bool beingRemoved) => new()
    {
        TopicId = topic.Id.Value,
        Name = topic.Name,
        PartitionCount = topic.PartitionCount,
        FirstShard = topic.FirstShard,
        ReplicationFactor = topic.ReplicationFactor,
        CreatedAtMs = topic.CreatedAtMs,
        Configs = Maps.ToArray(topic.Configs, static (name, text) => new CatalogSnapshot.Config { Name = name, Value = text }),
        BeingRemoved = beingRemoved,
    };
}
