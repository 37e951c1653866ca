using Tansu.Codec.Messages;

namespace Tansu.Host.Commands.Mirror;

/// <summary>A chosen topic of the source.</summary>
internal sealed class MirroredTopic(string name, Guid id, string targetName)
{
    public string Name => name;

    /// <summary>The id at the source, which changes if the topic is created again.</summary>
    public Guid Id => id;

    public string TargetName => targetName;

    /// <summary>The number of partitions at the source.</summary>
    public int PartitionCount { get; set; }

    /// <summary>The partitions that both clusters have.</summary>
    public List<MirroredPartition> Partitions { get; } = [];

    /// <summary>The configurations at the source.</summary>
    public DescribeConfigsResponse.DescribeConfigsResourceResult[] Configs { get; set; } = [];

    /// <summary>The values in force at the target, by name; null until the configurations are copied.</summary>
    public Dictionary<string, string?>? TargetConfigs { get; set; }

    /// <summary>Whether the topic is left out after a failure, which has been reported.</summary>
    public bool HasFailed { get; private set; }

    /// <summary>Whether either cluster compacts the topic by key.</summary>
    public bool IsCompacted =>
        $"{Array.Find(Configs, config => config.Name == "cleanup.policy")?.Value},{AtTarget("cleanup.policy")}".Contains("compact", StringComparison.Ordinal);

    /// <summary>The value of a configuration at the target; null if it is not known.</summary>
    public string? AtTarget(string config) => TargetConfigs?.GetValueOrDefault(config);

    /// <summary>Leaves the topic out from now on. Only the first reason is reported.</summary>
    public void Fail(CommandOutput output, string reason)
    {
        if (!HasFailed)
        {
            HasFailed = true;
            output.Fail($"topic {name}: {reason}");
        }
    }
}
