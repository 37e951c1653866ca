using Tansu.Codec;
using Tansu.Codec.Storage;

namespace Tansu.Log;

/// <summary>Reads events of any type in their stored form, for tools that show what a log holds.</summary>
internal static class StoredEvents
{
    /// <summary>Reads an event of the catalog.</summary>
    /// <exception cref="KafkaFormatException">The type or version is unknown, or the bytes are damaged.</exception>
    public static StoredEvent ReadCatalog(ref KafkaReader reader) => (CatalogCodec.EventType)reader.ReadInt8() switch
    {
        CatalogCodec.EventType.TopicCreated => Read<TopicCreatedEvent>(ref reader),
        CatalogCodec.EventType.TopicDeleted => Read<TopicDeletedEvent>(ref reader),
        CatalogCodec.EventType.TopicRemovalConfirmed => Read<TopicRemovalConfirmedEvent>(ref reader),
        CatalogCodec.EventType.PartitionsAdded => Read<PartitionsAddedEvent>(ref reader),
        CatalogCodec.EventType.TopicConfigsChanged => Read<TopicConfigsChangedEvent>(ref reader),
        CatalogCodec.EventType.ProducerIdsAllocated => Read<ProducerIdsAllocatedEvent>(ref reader),
        CatalogCodec.EventType.NodeRegistered => Read<NodeRegisteredEvent>(ref reader),
        CatalogCodec.EventType.NodeLeaseCut => Read<NodeLeaseCutEvent>(ref reader),
        CatalogCodec.EventType.OwnerConfigsChanged => WithoutKeys(Read<OwnerConfigsChangedEvent>(ref reader)),
        CatalogCodec.EventType.FormatLevelRaised => Read<FormatLevelRaisedEvent>(ref reader),
        CatalogCodec.EventType.RetentionEpochRaised => Read<RetentionEpochRaisedEvent>(ref reader),
        CatalogCodec.EventType.ReplicasAssigned => Read<ReplicasAssignedEvent>(ref reader),
        CatalogCodec.EventType.ReplicationFactorChanged => Read<ReplicationFactorChangedEvent>(ref reader),
        CatalogCodec.EventType.BrokerConfigsChanged => Read<BrokerConfigsChangedEvent>(ref reader),
        CatalogCodec.EventType.ListenersChanged => Read<ListenersChangedEvent>(ref reader),
        CatalogCodec.EventType.ChangeRecorded => Read<ChangeRecordedEvent>(ref reader),
        CatalogCodec.EventType.SchemaLogAdded => Read<SchemaLogAddedEvent>(ref reader),
        CatalogCodec.EventType.StoreTimelineNoted => Read<StoreTimelineNotedEvent>(ref reader),
        CatalogCodec.EventType.EpochStarted => Read<EpochStartedEvent>(ref reader),
        CatalogCodec.EventType.HistorySet => Read<HistorySetEvent>(ref reader),
        CatalogCodec.EventType.DeletionNoted => Read<DeletionNotedEvent>(ref reader),
        CatalogCodec.EventType.RestoreBegun => Read<RestoreBegunEvent>(ref reader),
        CatalogCodec.EventType.RestoreFinished => Read<RestoreFinishedEvent>(ref reader),
        CatalogCodec.EventType.RestoreAbandoned => Read<RestoreAbandonedEvent>(ref reader),
        CatalogCodec.EventType.ShardsAdded => Read<ShardsAddedEvent>(ref reader),
        CatalogCodec.EventType.PartitionsSpread => Read<PartitionsSpreadEvent>(ref reader),
        CatalogCodec.EventType.DataStoreAttached => Read<DataStoreAttachedEvent>(ref reader),
        CatalogCodec.EventType.NodeLakeChanged => Read<NodeLakeChangedEvent>(ref reader),
        CatalogCodec.EventType.OriginsNoted => Read<OriginsNotedEvent>(ref reader),
        CatalogCodec.EventType.TableReported => Read<TableReportedEvent>(ref reader),
        CatalogCodec.EventType.BacklogNoted => Read<BacklogNotedEvent>(ref reader),
        var other => ReadSecurity((sbyte)other, ref reader),
    };

    /// <summary>Reads an event of a shard.</summary>
    /// <exception cref="KafkaFormatException">The type or version is unknown, or the bytes are damaged.</exception>
    public static StoredEvent ReadShard(ref KafkaReader reader)
    {
        var type = reader.ReadInt8();
        return (ShardCodec.EventType)type switch
        {
            ShardCodec.EventType.BatchAppended => Read<BatchAppendedEvent>(ref reader),
            ShardCodec.EventType.LogStartOffsetAdvanced => Read<LogStartOffsetAdvancedEvent>(ref reader),
            ShardCodec.EventType.TopicRemoved => Read<TopicRemovedEvent>(ref reader),
            ShardCodec.EventType.ProducersExpired => Read<ProducersExpiredEvent>(ref reader),
            ShardCodec.EventType.RemovedTopicForgotten => Read<RemovedTopicForgottenEvent>(ref reader),
            ShardCodec.EventType.ObjectsCollected => Read<ObjectsCollectedEvent>(ref reader),
            ShardCodec.EventType.ChunksReplaced => Read<ChunksReplacedEvent>(ref reader),
            ShardCodec.EventType.PageFreed => Read<PageFreedEvent>(ref reader),
            ShardCodec.EventType.GarbageForgotten => Read<GarbageForgottenEvent>(ref reader),
            ShardCodec.EventType.LedgerChanged => Read<LedgerChangedEvent>(ref reader),
            ShardCodec.EventType.ArchiveChanged => Read<ArchiveChangedEvent>(ref reader),
            ShardCodec.EventType.Recalled => Read<RecalledEvent>(ref reader),
            ShardCodec.EventType.AbortedArchived => Read<AbortedArchivedEvent>(ref reader),
            ShardCodec.EventType.PartitionRestored => Read<PartitionRestoredEvent>(ref reader),
            ShardCodec.EventType.CompactionClaimed => Read<CompactionClaimedEvent>(ref reader),
            ShardCodec.EventType.FormatLevelRaised => Read<FormatLevelRaisedEvent>(ref reader),
            ShardCodec.EventType.RetentionEpochRaised => Read<RetentionEpochRaisedEvent>(ref reader),
            _ => GroupCodec.Has(type) ? ReadGroup(type, ref reader) : ReadTransaction(type, ref reader),
        };
    }

    /// <remarks>Keys and secrets are fields of bytes, of which only the length is ever shown.</remarks>
    private static StoredEvent ReadSecurity(sbyte type, ref KafkaReader reader) => (SecurityCodec.EventType)type switch
    {
        SecurityCodec.EventType.AclsChanged => Read<AclsChangedEvent>(ref reader),
        SecurityCodec.EventType.UserChanged => Read<UserChangedEvent>(ref reader),
        SecurityCodec.EventType.DecoySecretCreated => Read<DecoySecretCreatedEvent>(ref reader),
        SecurityCodec.EventType.QuotasChanged => Read<QuotasChangedEvent>(ref reader),
        SecurityCodec.EventType.ClosedChanged => Read<ClosedChangedEvent>(ref reader),
        _ => throw new KafkaFormatException($"its event of type {type} is not known"),
    };

    private static StoredEvent ReadGroup(sbyte type, ref KafkaReader reader) => (GroupCodec.EventType)type switch
    {
        GroupCodec.EventType.MemberJoined => Read<GroupMemberJoinedEvent>(ref reader),
        GroupCodec.EventType.RebalanceStarted => Read<GroupRebalanceStartedEvent>(ref reader),
        GroupCodec.EventType.GenerationStarted => Read<GroupGenerationStartedEvent>(ref reader),
        GroupCodec.EventType.MembersAssigned => Read<GroupMembersAssignedEvent>(ref reader),
        GroupCodec.EventType.MembersRemoved => Read<GroupMembersRemovedEvent>(ref reader),
        GroupCodec.EventType.MembersSeen => Read<GroupMembersSeenEvent>(ref reader),
        GroupCodec.EventType.OffsetsCommitted => Read<OffsetsCommittedEvent>(ref reader),
        GroupCodec.EventType.OffsetRetentionSet => Read<OffsetRetentionSetEvent>(ref reader),
        GroupCodec.EventType.OffsetsDeleted => Read<OffsetsDeletedEvent>(ref reader),
        GroupCodec.EventType.GroupDeleted => Read<GroupDeletedEvent>(ref reader),
        GroupCodec.EventType.ConsumerSubscribed => Read<ConsumerSubscribedEvent>(ref reader),
        GroupCodec.EventType.ConsumerProgressed => Read<ConsumerProgressedEvent>(ref reader),
        GroupCodec.EventType.ConsumerTopicsFound => Read<ConsumerTopicsFoundEvent>(ref reader),
        GroupCodec.EventType.ConsumerTargetsAssigned => Read<ConsumerTargetsAssignedEvent>(ref reader),
        GroupCodec.EventType.MemberAdmitted => Read<GroupMemberAdmittedEvent>(ref reader),
        GroupCodec.EventType.EpochRaised => Read<GroupEpochRaisedEvent>(ref reader),
        GroupCodec.EventType.MembersDeparted => Read<GroupMembersDepartedEvent>(ref reader),
        _ when StreamsCodec.Has(type) => StreamsCodec.ReadStored(type, ref reader),
        _ when ShareCodec.Has(type) => ShareCodec.ReadStored(type, ref reader),
        _ => throw new KafkaFormatException($"its event of type {type} is not known"),
    };

    private static StoredEvent ReadTransaction(sbyte type, ref KafkaReader reader) => (TransactionCodec.EventType)type switch
    {
        TransactionCodec.EventType.ProducerInitialized => Read<TransactionProducerInitializedEvent>(ref reader),
        TransactionCodec.EventType.TransactionGrew => Read<TransactionGrewEvent>(ref reader),
        TransactionCodec.EventType.TransactionPrepared => Read<TransactionPreparedEvent>(ref reader),
        TransactionCodec.EventType.TransactionCompleted => Read<TransactionCompletedEvent>(ref reader),
        TransactionCodec.EventType.TransactionalIdExpired => Read<TransactionalIdExpiredEvent>(ref reader),
        TransactionCodec.EventType.MarkerAppended => Read<TransactionMarkerAppendedEvent>(ref reader),
        TransactionCodec.EventType.PendingOffsetsCommitted => Read<GroupPendingOffsetsCommittedEvent>(ref reader),
        TransactionCodec.EventType.PendingOffsetsEnded => Read<GroupPendingOffsetsEndedEvent>(ref reader),
        TransactionCodec.EventType.GroupProducersForgotten => Read<GroupProducersForgottenEvent>(ref reader),
        _ => throw new KafkaFormatException($"its event of type {type} is not known"),
    };

    /// <summary>Hides the keys of users, which format level 1 stores like configurations.</summary>
    private static StoredEvent WithoutKeys(StoredEvent stored)
    {
        var changed = (OwnerConfigsChangedEvent)stored.Fields;
        if (LevelOneCodec.IsSecret(changed.OwnerName))
        {
            Array.ForEach(changed.Configs, static config => config.Value = "(hidden)");
        }

        return stored;
    }

    /// <summary>Reads the stored message of an event.</summary>
    public static StoredEvent Read<T>(ref KafkaReader reader)
        where T : IMessage<T>, IDescribed => new(typeof(T).Name, EventFrame.Read<T>(ref reader));
}

/// <summary>An event in its stored form.</summary>
/// <param name="name">Name of the stored message, such as <c>TopicCreatedEvent</c>.</param>
/// <param name="fields">Fields of the stored message.</param>
public sealed class StoredEvent(string name, IDescribed fields)
{
    /// <summary>Name of the stored message, such as <c>TopicCreatedEvent</c>.</summary>
    public string Name { get; } = name;

    /// <summary>Fields of the stored message.</summary>
    public IDescribed Fields { get; } = fields;
}
