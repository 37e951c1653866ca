using System.Globalization;
using Microsoft.FSharp.Collections;
using Tansu.Codec.Records;
using Tansu.Domain;
using Tansu.Domain.Schemas;

namespace Tansu.Broker.Settings;

/// <summary>
/// A topic's configurations that every produce request needs. They are parsed once for each change of the topic.
/// </summary>
internal sealed class TopicSettings
{
    private readonly long _timestampBeforeMaxMs;
    private readonly long _timestampAfterMaxMs;
    private readonly bool _isCompacted;

    /// <param name="topic">The topic's name.</param>
    /// <param name="configs">The topic's configurations, by name.</param>
    /// <param name="defaults">The defaults of all topics, to notice when they change.</param>
    public TopicSettings(string topic, FSharpMap<string, string> configs, FSharpMap<string, string> defaults)
    {
        Defaults = defaults;
        SchemaRules = Domain.Schemas.SchemaRules.ofTopic(topic, configs);
        MaxMessageBytes = (int)Number(configs, "max.message.bytes");
        _timestampBeforeMaxMs = Number(configs, "message.timestamp.before.max.ms");
        _timestampAfterMaxMs = Number(configs, "message.timestamp.after.max.ms");
        var cleanup = CleanupModule.ofConfigs(configs);
        _isCompacted = cleanup.Compacts;
        DeletesRecords = cleanup.Deletes;
        UsesLogAppendTime = TopicConfig.effective("message.timestamp.type", configs) == "LogAppendTime";
        BypassesLogStore = TopicConfig.effective(TopicConfig.BypassLogStore, configs) == "true";
        AppendTimeRetentionMs = UsesLogAppendTime && cleanup.Deletes ? cleanup.RetentionMs : -1;
        Compression = TopicConfig.effective("compression.type", configs) switch
        {
            "uncompressed" => new(CompressionCodec.None),
            "gzip" => new(CompressionCodec.Gzip, (int)Number(configs, "compression.gzip.level")),
            "snappy" => new(CompressionCodec.Snappy),
            "lz4" => new(CompressionCodec.Lz4, (int)Number(configs, "compression.lz4.level")),
            "zstd" => new(CompressionCodec.Zstd, (int)Number(configs, "compression.zstd.level")),
            _ => (CompressionSetting?)null,
        };
    }

    /// <summary>The largest batch (<c>max.message.bytes</c>).</summary>
    public int MaxMessageBytes { get; }

    /// <summary>The codec of stored batches; null if they keep the producer's.</summary>
    public CompressionSetting? Compression { get; }

    /// <summary>The demands on keys and values; empty without schema validation.</summary>
    public SchemaRule[] SchemaRules { get; }

    /// <summary>The defaults of all topics at the time of parsing.</summary>
    public FSharpMap<string, string> Defaults { get; }

    /// <summary>Whether records get the broker's time instead of the producer's.</summary>
    public bool UsesLogAppendTime { get; }

    /// <summary>Whether records go directly to the data store, if there is one.</summary>
    public bool BypassesLogStore { get; }

    /// <summary>The retention time if it counts from LogAppendTime; otherwise -1.</summary>
    public long AppendTimeRetentionMs { get; }

    /// <summary>Whether old records may be deleted (<c>cleanup.policy</c> has <c>delete</c>).</summary>
    public bool DeletesRecords { get; }

    /// <summary>Returns the limits for a batch at this moment.</summary>
    public RecordBatchLimits BatchLimits(long nowMs, long clockLagMs, bool allowsZstd)
    {
        var limits = new RecordBatchLimits
        {
            MaxBatchBytes = MaxMessageBytes,
            AllowsZstd = allowsZstd,
            RequiresKeys = _isCompacted,
        };

        // Either clock may be the wrong one, so accept timestamps that suit the machine's or the store's.
        var afterMaxMs = Math.Min(_timestampAfterMaxMs, long.MaxValue - clockLagMs) + clockLagMs;
        return UsesLogAppendTime ? limits : limits.WithTimestampRange(nowMs, _timestampBeforeMaxMs, afterMaxMs);
    }

    private static long Number(FSharpMap<string, string> configs, string name) =>
        long.Parse(TopicConfig.effective(name, configs), CultureInfo.InvariantCulture);
}
