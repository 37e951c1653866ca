namespace Tansu.CommandLine

/// A header to add to every record.
[<NoComparison>]
type RecordHeaderText = { Name: string; Value: string }

/// Consecutive lines of an input, counted from 1. `Last` is the largest number for all lines up to the end.
[<NoComparison>]
type LineRange = { First: int64; Last: int64 }

/// The settings of `tansu cat produce`.
[<NoComparison>]
type ProduceTask = {
    Topic: string
    /// The partition; -1 to choose it by the key, or in turn.
    Partition: int
    /// The hash of keys: `murmur2`, `crc32` or `fnv1a`. Null is murmur2 and `kcat` is kcat's, which a sample checks.
    Partitioner: string | null
    /// The key of every record; null for none.
    Key: string | null
    /// The text between key and value in a line; null if lines are values.
    KeySeparator: string | null
    Headers: RecordHeaderText array
    /// The text that stands for a null value; null if none does.
    NullValue: string | null
    /// Whether each line is a JSON object with the key, the value and so on.
    IsJson: bool
    /// Whether the input is JSON in any layout, whose array elements or objects are the values.
    AreJsonValues: bool
    /// Whether the input is CSV with a heading, whose rows become JSON objects.
    IsCsv: bool
    /// The column or JSON field that is the key; null for none.
    KeyField: string | null
    /// The character between the cells of CSV; null to take that of the heading.
    CsvSeparator: string | null
    /// The point or comma before the fraction of a number in CSV; null to reject numbers that depend on it.
    DecimalMark: string | null
    /// The subject whose latest schema encodes the JSON of keys; null to write keys as they are.
    KeySubject: string | null
    /// The same for values.
    ValueSubject: string | null
    /// Whether bytes and timestamps stay exactly as the input has them.
    IsRaw: bool
    /// Whether a record goes to the partition that its JSON object names, whatever its key is.
    KeepsPartitions: bool
    /// The file whose whole content is one value, or `-` for standard input; null to read lines.
    WholeFile: string | null
    /// The lines to write.
    Lines: LineRange array
    /// The codec: `none`, `gzip`, `snappy`, `lz4` or `zstd`.
    Compression: string
    /// The acknowledgement to wait for: 0, 1, or -1 for all.
    Acks: int
    BatchBytes: int
    /// The time for which a record waits for more records to fill its batch, in milliseconds.
    LingerMs: int
    /// The transactional id of the transaction with all records; null for none.
    TransactionalId: string | null
}

/// The position at which a consumer starts or stops in each partition.
[<NoComparison>]
type StartPosition =
    | FromBeginning
    | FromEnd
    | FromOffset of offset: int64
    /// A number of records before the end.
    | FromLast of records: int64
    /// The first record that is not older than a time in milliseconds since 1970.
    | FromTime of timestampMs: int64
    /// The first record that is not older than a duration before now.
    | FromAgo of milliseconds: int64

/// The settings of `tansu cat consume`.
[<NoComparison>]
type ConsumeTask = {
    Topics: string array
    /// The partitions to read of each topic; empty for all.
    Partitions: int array
    /// The start position. In a group it applies only to partitions without a committed offset.
    From: StartPosition
    /// The first position that is not printed, unless the consumer follows.
    Until: StartPosition
    /// Whether to wait for more records at the end.
    Follows: bool
    /// The most records to print; -1 for all.
    Count: int64
    IsReadCommitted: bool
    /// The group to join; null for none.
    Group: string | null
    /// A format with `%k`, `%v` and so on, in which escapes are already replaced; null to print only values.
    Format: string | null
    /// Whether to print a JSON object for each record.
    IsJson: bool
    /// Whether to print keys and values that name a schema as JSON.
    Decodes: bool
    /// Whether that JSON has decimals, dates, times and UUIDs as people write them.
    IsReadable: bool
    /// The text to print for null.
    NullValue: string
    /// Whether to print each record on several lines, with its position, time, key and headers.
    ShowsDetails: bool
    /// The key that a record must have; null for any.
    OnlyKey: string | null
    /// The text that a record's key, value or headers must contain, in any case; null for any.
    Search: string | null
    /// The conditions that a record's fields must all meet.
    Conditions: FieldCondition array
    /// The fields to print as a table or as CSV; empty for none.
    Columns: FieldPath array
    /// Whether to print CSV. Without columns, it has each record's position, time, key and value.
    IsCsv: bool
} with

    /// The same task for only one record.
    member this.OnlyAt(partition: int, offset: int64) = {
        this with
            Partitions = [| partition |]
            From = FromOffset offset
            Until = FromOffset(offset + 1L)
    }

/// The keys of `tansu cat get` and `tansu cat delete`.
[<NoComparison>]
type KeyTask = {
    KeyTopic: string
    /// The keys as text, or as the JSON of keys that have a schema.
    WantedKeys: string array
    /// Whether the keys are stored bytes in Base64 instead.
    AreBase64: bool
}

/// Offsets of a partition. `EndOffset` is the offset after the last one.
[<NoComparison>]
type ResendRange = { SourcePartition: int; StartOffset: int64; EndOffset: int64 }

/// The settings of `tansu cat resend`.
[<NoComparison>]
type ResendTask = {
    /// The records to resend, from one topic.
    Selection: ConsumeTask
    /// The topic that gets the records; null for the original topic in each record's headers.
    TargetTopic: string | null
    /// The hash of keys, as in `ProduceTask`.
    Partitioner: string | null
    /// The offsets that an interrupted run has left. If there are any, they replace the selection's positions.
    Remaining: ResendRange array
    /// Whether to list the records that cannot be resent and continue, instead of stopping at the first.
    SkipsRejected: bool
}

/// The kinds of measurements of `tansu perf`.
[<NoComparison>]
type PerfKind =
    | PerfProduce
    | PerfConsume
    | PerfLatency

/// The settings of `tansu perf`.
[<ReferenceEquality>]
type PerfTask = {
    Kind: PerfKind
    /// The topics. Only consumers may have more than one.
    Topics: string array
    /// The group that keeps the offsets of consumers; null for none.
    Group: string | null
    /// Whether to create the topic if it does not exist. `Partitions` is then its number of partitions; -1 for the
    /// broker's default.
    Creates: bool
    Partitions: int
    /// The number of records of all clients together; -1 for no limit but the duration.
    Records: int64
    /// The longest duration, in milliseconds; -1 for no limit.
    DurationMs: int64
    /// The length of each value, in bytes.
    RecordSize: int
    /// The number of producers or consumers.
    Clients: int
    /// The records per second of all clients together; 0 for as many as possible.
    RecordsPerSecond: float
    Compression: string
    Acks: int
    BatchBytes: int
    LingerMs: int
    /// The number of batches in flight, for each client.
    InFlight: int
    /// The number of records in each transaction of a client; 0 for no transactions.
    TransactionRecords: int64
    IsReadCommitted: bool
} with

    /// The topic, or all topics with commas between.
    member this.Topic = String.concat "," this.Topics

/// The settings of `tansu dump`.
[<NoComparison>]
type DumpTask = {
    /// The name of the log: `catalog`, `shard-0` and so on.
    Log: string
    /// The first entry to print; 0 for the oldest in the store.
    From: int64
    /// The most entries to print; -1 for all.
    Count: int64
    /// Whether to print snapshots instead of entries.
    Snapshots: bool
    /// Whether to print JSON objects instead of text.
    Json: bool
}

/// The task of `tansu check`.
type CheckTask = {
    /// Whether to restore what other copies have, and discard the rest.
    Repair: bool
    /// Whether to repair without asking.
    IsConfirmed: bool
    /// Whether to show the plan of the repair, and change nothing.
    OnlyPlansRepair: bool
    /// Whether to discard data although another copy may still have it.
    AcceptsLoss: bool
    /// The stores to repair from, besides the one that the cluster records.
    CopyUrls: string array
    /// The URL of the cluster's data store, if one is given.
    DataStoreUrl: string | null
    /// Whether to print a JSON document instead of text.
    Json: bool
}
