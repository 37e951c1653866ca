// Settings of one run of the simulated cluster, and its topics.
namespace Tansu.PropertyTests.Simulation

open System
open Tansu.Domain

/// Part of the product, or of an operator's work. Each is on in half of the runs, so that every pair meets.
[<RequireQualifiedAccess>]
type Feature =
    | Links
    /// Brokers have racks, and share reads over their links.
    | Zones
    /// All brokers are one node, so that each of them keeps house and writes tables.
    | OneAddress
    /// Passes have no time to rest, and give jobs to linked brokers. Brokers retain their unmerged records.
    | MergingElsewhere
    /// Late requests to the stores are sent a second time.
    | Hedging
    | DataStore
    /// Shards are added, and then a partition.
    | AddedShards
    /// The last topic gets the partition of its clients while they wait.
    | AddedPartition
    /// The cluster begins at a lower format level.
    | Upgrade
    | ChangedSettings
    | History
    /// Topics are deleted and created again. With a history they are also undeleted and restored.
    | Restores
    /// The cluster is restored or forked.
    | Copies
    | Erasure
    | Schemas
    | Tables
    | ConsumerGroups
    | StreamsGroups
    | ShareGroups

/// Settings of the links in a run.
type LinkSettings = {
    /// Number of brokers with links. The first ones have none, like released brokers.
    Linked: int
    LinkFaults: LinkFaults
    /// Mean time between cuts of links, orderly stops and strikes at writers; zero for none.
    MeanQuiet: TimeSpan
    /// Most bytes of batches under way to a writer. More go through the store.
    ForwardedBytes: int
    /// Time after which a writer that reports nothing is passed over. Any value has to be safe.
    WriterPatience: TimeSpan
}

/// Settings of a run, drawn from its seed.
type Settings = {
    Features: Set<Feature>
    Brokers: int
    /// Number of shards at the end.
    Shards: int
    /// Number of shards at the start, which have the groups and transactional ids. An operator adds the others.
    FirstShards: int
    /// Format level at the start.
    FirstLevel: int
    Partitions: int
    IdempotentProducers: int
    PlainProducers: int
    Readers: int
    /// Number of members in the consumer group.
    Members: int
    /// Number of transactional ids.
    TransactionalIds: int
    /// Number of producers that take each transactional id, one after another.
    Takeovers: int
    TransactionsPerProducer: int
    TransactionTimeout: TimeSpan
    BatchesPerProducer: int
    /// Longest time that a producer waits between batches.
    LongestThought: TimeSpan
    /// Number of producer ids that a broker reserves at once.
    ProducerIdBlockSize: int
    InlinePayloadBytes: int
    /// Size of data objects that bundle batches; 0 for no bundles.
    DataObjectBytes: int
    ReadAheadBytes: int
    /// Age, by the collecting broker's clock, from which unreferenced data objects are deleted. Any value has to be
    /// safe.
    ObjectGrace: TimeSpan
    /// Retention and compaction of each partition's topic at the start.
    Configs: Map<string, string>[]
    /// Configurations of the share group.
    ShareConfigs: Map<string, string>
    CompactionLimits: CompactionLimits
    Shelving: ShelvingLimits
    CompactionMemoryBytes: int64
    /// Time for which a broker claims compaction. With zero all brokers of a node compact at any time.
    ClaimLease: TimeSpan
    CompactionInterval: TimeSpan
    NodeLease: TimeSpan
    /// True if brokers read each other's entries all the time.
    Follows: bool
    SnapshotEveryEntries: int
    CommitInterval: TimeSpan
    /// Time after which a broker answers a request with a timeout.
    BrokerPatience: TimeSpan
    /// Time limit of a request to the store. A long one stands for timers that stop while a machine is suspended.
    RequestTimeout: TimeSpan
    Faults: Faults
    /// Faults of the data store and of the lake.
    OtherFaults: Faults
    Links: LinkSettings
    /// Mean time between crashes, pauses and disconnections; zero for none.
    MeanPeace: TimeSpan
    /// Longest pause of a broker.
    LongestPause: TimeSpan
    Control: Control
    /// True if the run writes out everything that happens.
    IsTold: bool
} with

    member this.Has feature = this.Features.Contains feature

/// Topics of a run's clients. They use only the last partition of each, so its number also names the topic.
[<RequireQualifiedAccess>]
module Topics =
    let name (number: int) = $"topic-{number}"

    let partition number : TopicPartition = {
        TopicId = TopicId(Guid(number + 1, 0s, 0s, Array.zeroCreate<byte> 8))
        Partition = number
    }

    let describe name topicId partitions configs : NewTopic = {
        Name = name
        Id = topicId
        PartitionCount = partitions
        ReplicationFactor = 1
        Configs = configs
    }

    /// Whether an operator adds this partition while the clients work.
    let isAdded (settings: Settings) (number: int) =
        (settings.Has Feature.AddedPartition || settings.Has Feature.AddedShards)
        && number > 0
        && number = settings.Partitions - 1

    /// Draws a cleanup policy: keep for ever, delete by time or size, compact, or both.
    let drawConfigs (random: Random) =
        let either (one: string) (other: string) =
            if random.Next 2 = 0 then one else other

        let upTo (most: int) = string (random.Next most)

        Map [
            "cleanup.policy", [| ""; "delete"; "delete"; "compact"; "compact"; "compact,delete" |][random.Next 6]
            "retention.ms", either "-1" (upTo 120_000)
            "retention.bytes", either "-1" (upTo 3000)
            "delete.retention.ms", upTo 40_000
            "min.compaction.lag.ms", either "0" (either "0" (upTo 10_000))
            "min.cleanable.dirty.ratio", either "0" "0.5"
            "segment.ms", either "1" (either "5000" "604800000")
        ]
