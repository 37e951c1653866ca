// The state, commands, events and replies of the catalog. Catalog.fs has the rules.
namespace Tansu.Domain

open System
open System.Collections.Immutable

/// The shards of a topic's partitions that were created after shards were added.
type ShardSpread = {
    /// The first of these partitions. The spread holds up to the topic's next one.
    FromPartition: int
    /// The shard of that partition. The following partitions take the following shards in turn.
    FromShard: int
    /// The number of shards that the cluster had then.
    OverShards: int
}

/// The second store of a cluster, which holds its objects (`--data-store`).
type DataStore = {
    /// A random id, which the data store holds too. Its URL may change.
    DataStoreId: System.Guid
    /// The kind and place of the data store when the cluster gained it, without secrets.
    DataStorePlace: string
}

/// A topic. `Configs` holds only what was set on the topic itself.
type Topic = {
    /// The topic's id, which never changes.
    Id: TopicId
    /// The topic's name, which never changes.
    Name: string
    /// The number of partitions.
    PartitionCount: int
    /// The shard of partition 0; partition n is on shard `(FirstShard + n) mod K`, unless a spread has it.
    FirstShard: int
    /// The number of replicas that clients are told of. The store keeps the records durable, whatever this says.
    ReplicationFactor: int
    /// Overrides of the broker's defaults, by Kafka's config name.
    Configs: Map<string, string>
    /// The time of creation, in milliseconds since 1970.
    CreatedAtMs: int64
    /// The shards of later partitions, in the order of the partitions. Empty in a cluster without added shards.
    Spreads: ShardSpread[]
    /// The nodes that clients have assigned to partitions, the leader first. See `PreferredReplicas`.
    AssignedReplicas: Map<int, int[]>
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
    /// K, the number of shards that the cluster was created with. Groups and transactional ids stay on these.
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
    /// The number of shards beyond those that the cluster was created with.
    AddedShards: int
    /// The store of the cluster's objects, if they are not in the store of the logs.
    DataStore: DataStore voption
    /// Whether the store has the log of schemas. Until then brokers do not look for it.
    HasSchemaLog: bool
    /// The leader epochs with which this cluster and its sources have begun or continued, the oldest first.
    EpochStarts: EpochStart[]
    /// The database's timeline on which brokers last opened the cluster; 0 if unknown, and for other stores.
    StoreTimeline: int64
    /// Lakes and tables.
    Lake: LakeState
    /// The length of the history, deleted topics, and restores under way.
    History: HistoryState
    /// Defaults of topics that were set for the whole cluster, by the topics' names of the configurations. Also
    /// holds the `PrefixLimits`.
    DefaultConfigs: Map<string, string>
    /// Configurations of groups, by group id. Groups without any are left out.
    GroupConfigs: Map<string, Map<string, string>>
    /// Configurations of single brokers, by node id. Brokers without any are left out.
    BrokerConfigs: Map<int, Map<string, string>>
    /// The advertised addresses of each node's further listeners, by the listeners' names. `Node` has the first one.
    Listeners: Map<int, Map<string, struct (string * int)>>
    /// ACLs, users and quotas.
    Security: SecurityState
    /// The newest administrative changes.
    Trail: AuditTrail
    /// A number that rises with each change that keeps more; 0 before the first. The shards follow it.
    RetentionEpoch: int64
    /// The format level of the log. No rule depends on it: the decider raises it with the first change.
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
    /// Decide a command about topics, and assign replicas by partition for each item that succeeds. The assignments are
    /// in the order of the items. The command must not be `validateOnly`.
    | WithReplicas of assignments: Map<int, int[]>[] * command: CatalogCommand
    /// Change topics' configurations; each topic succeeds or fails by itself.
    | AlterTopicConfigs of requests: TopicConfigChanges[] * validateOnly: bool
    /// Change the configurations of an owner other than a topic.
    | AlterOwnerConfigs of request: OwnerConfigChanges * validateOnly: bool
    /// Change ACLs, users or quotas.
    | AlterSecurity of command: SecurityCommand * validateOnly: bool
    /// Replace the further listeners of a node.
    | SetListeners of nodeId: int * listeners: Map<string, struct (string * int)>
    /// Raise the log to the highest format level. Any other level is rejected.
    | RaiseClusterLevel of level: int * validateOnly: bool
    /// Add shards, so that the cluster has this many. Asking for the present number is no error.
    | RaiseShardCount of shardCount: int * validateOnly: bool
    /// Give the cluster a data store, unless it has one. The caller finds the outcome in the state.
    | AttachDataStore of dataStore: DataStore
    /// Note that the store has the log of schemas.
    | AddSchemaLog
    /// Tell the cluster of a lake or a table.
    | AlterLake of command: LakeCommand
    /// Set the time for which the cluster can go back, in milliseconds; none for the brokers' default.
    | SetHistory of keptMs: int64 voption
    /// Announce a topic that shards will get from the history. `source` names its topic and moment for the audit trail.
    | BeginRestore of topic: Topic * source: string * validateOnly: bool
    /// Create the topic of a restore, after all shards have got their parts. `sourceId` is zero but for an undelete.
    /// `lakeUrl` names the lake of a table that goes on, and is otherwise empty.
    | FinishRestore of topic: Topic * sourceId: TopicId * origins: RecordOrigin[] * lakeUrl: string
    /// Give a restore up, unless it has finished.
    | AbandonRestore of topicId: TopicId
    /// Decide a command, and record its changes with their author in the same entry.
    | Audited of actor: Actor * command: CatalogCommand
    /// Record changes that were made in a shard. The records get the time `begunAtMs` if that is earlier than their
    /// entry, so that a restore of the moment before a record lacks its change.
    | RecordChanges of actor: Actor * changes: AuditedChange[] * begunAtMs: int64
    /// Give the caller a block of producer ids that no other broker gets.
    | AllocateProducerIds of count: int
    /// Register an advertised address as a node, or renew its lease. A broker that sees no other node sends
    /// `Lease.WithoutEnd` as `leaseMs`. A lease that ends also cuts the endless leases of other nodes to that length,
    /// so that they renew from now on.
    | RegisterNode of host: string * port: int * leaseMs: int64
    /// End the lease of a node that leaves. Its address keeps the id.
    | DeregisterNode of nodeId: int
    /// Note the database's timeline. A change begins a leader epoch at these end offsets.
    | NoteStoreTimeline of timeline: int64 * ends: Map<Guid, int64[]>
    /// Begin a leader epoch because the store has lost commits that a broker saw in `seenEpoch`, unless later epochs
    /// already report these end offsets.
    | NoteRollback of seenEpoch: int * ends: Map<Guid, int64[]>
    /// Decide a step of a restore as if this topic were deleted. The step that creates the restored topic deletes it in
    /// the same entry, so that no client can take the name in between.
    | ReplacingTopic of topicId: TopicId * command: CatalogCommand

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
    /// Partitions have new preferred replicas. The topic's other partitions keep theirs.
    | ReplicasAssigned of topicId: TopicId * replicas: Map<int, int[]>
    /// The further listeners of a node changed; `listeners` holds all of them.
    | ListenersChanged of nodeId: int * listeners: Map<string, struct (string * int)>
    /// ACLs, users or quotas changed.
    | SecurityChanged of event: SecurityEvent
    /// The cluster has a higher format level. Brokers that do not know the level cannot read past this event.
    | ClusterLevelRaised of level: int
    /// The same entry has a change that keeps more.
    | RetentionEpochRaised of epoch: int64
    /// The cluster has this many more shards.
    | ShardsAdded of count: int
    /// New partitions of a topic are on shards that include added ones. The same entry creates the partitions.
    | PartitionsSpread of topicId: TopicId * spread: ShardSpread
    /// The cluster keeps its objects in a data store from now on.
    | DataStoreAttached of dataStore: DataStore
    /// The store has the log of schemas from now on.
    | SchemaLogAdded
    /// The cluster has a new leader epoch, as a copy or after a rollback.
    | EpochStarted of start: EpochStart
    /// Brokers have opened the cluster on this timeline of the database.
    | StoreTimelineNoted of timeline: int64
    /// A lake or a table has changed.
    | LakeChanged of event: LakeEvent
    /// The catalog's part of the history has changed.
    | HistoryChanged of event: HistoryEvent
    /// The audit trail has a new record.
    | ChangeRecorded of record: AuditRecord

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
    /// The reply to Audited: that of its command, and all changes.
    | AuditedReply of reply: CatalogReply * changes: AuditedChange[]
    /// The reply to AllocateProducerIds.
    | ProducerIdBlock of firstProducerId: int64 * count: int
    /// The reply to RegisterNode.
    | NodeIs of node: Node
    /// The reply to commands that have nothing to report.
    | CatalogDone
