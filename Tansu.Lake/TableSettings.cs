namespace Tansu.Lake;

/// <summary>The format of a table.</summary>
public enum TableFormat
{
    /// <summary>Apache Iceberg, version 2.</summary>
    Iceberg,

    /// <summary>Delta Lake.</summary>
    Delta,

    /// <summary>Parquet files alone, for readers that list a folder.</summary>
    Parquet,
}

/// <summary>An earlier topic with whose records a restored topic begins.</summary>
/// <param name="TopicId">The id of the earlier topic.</param>
/// <param name="Ends">For each partition, the offset after the records that both topics have.</param>
public sealed record TableOrigin(Guid TopicId, IReadOnlyList<long> Ends);

/// <summary>The settings of a topic's table.</summary>
/// <param name="Name">The topic's name, which is the table's folder in the lake.</param>
/// <param name="TopicId">The topic's id. The table keeps the offsets of each id apart.</param>
/// <param name="Format">The format. A folder that holds a table of another format is refused.</param>
public sealed record TableSettings(string Name, Guid TopicId, TableFormat Format)
{
    /// <summary>The origins of a restored topic. A record that the table has from one of them is left out.</summary>
    public IReadOnlyList<TableOrigin> Origins { get; init; } = [];

    /// <summary>The leader epoch of the cluster's last promotion; 0 for none. Commits note it.</summary>
    public int PromotionEpoch { get; init; }

    /// <summary>Whether the table has only the newest row of each key in each partition of the topic.</summary>
    public bool IsUpsert { get; init; }

    /// <summary>
    /// The table's partitioning: <c>none</c>, or up to four terms with commas between them. A term is a column, or
    /// <c>hour</c>, <c>day</c>, <c>month</c> or <c>year</c>. These four take a column in brackets, by default
    /// <c>kafka_timestamp</c>. A term without a fitting column stops the first commit, and later is left out.
    /// </summary>
    public string PartitionBy { get; init; } = "day";

    /// <summary>Whether values are Debezium's change events. Such a table has upserts too.</summary>
    public bool ReadsChanges { get; init; }

    /// <summary>Whether the fields of JSON without a schema become columns.</summary>
    public bool Infers { get; init; }

    /// <summary>The paths of the fields that the table stores nowhere, with commas between them.</summary>
    public string Exclude { get; init; } = "";

    /// <summary>Whether values without a schema are bytes even if they are UTF-8.</summary>
    public bool ValuesAreBytes { get; init; }

    /// <summary>The age of <c>kafka_timestamp</c> at which a row is deleted; null for never.</summary>
    public TimeSpan? Retention { get; init; }

    /// <summary>The time for which a replaced snapshot stays readable.</summary>
    public TimeSpan History { get; init; } = TimeSpan.FromMinutes(15);

    /// <summary>Whether a Delta table with upserts uses deletion vectors if it has that feature.</summary>
    public bool UsesDeletionVectors { get; init; }

    /// <summary>Whether a table with <see cref="UsesDeletionVectors"/> gets the feature if it lacks it.</summary>
    public bool AddsDeletionVectors { get; init; }

    /// <summary>The size up to which a commit rewrites the table to give a numeric column a wider type.</summary>
    public long MaxRewriteBytes { get; init; } = 256 << 20;

    /// <summary>The memory for one commit or one round of upkeep. A data file has at most a quarter of it.</summary>
    public long MemoryBytes { get; init; } = 32 << 20;
}
