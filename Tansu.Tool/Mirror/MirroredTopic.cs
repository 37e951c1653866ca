using Tansu.Codec.Messages;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Mirror;

/// <summary>A chosen topic of the source.</summary>
internal sealed class MirroredTopic(string name, Guid id, string targetName)
{
    private string? _failure;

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
    public bool HasFailed => _failure is not null;

    /// <summary>The reason of the failure; null without one.</summary>
    public string? Failure => _failure;

    /// <summary>Whether the source has deleted the topic during this run.</summary>
    public bool IsDeleted { get; set; }

    /// <summary>Whether the source has had another topic of this name during this run.</summary>
    public bool IsCreatedAnew { get; init; }

    /// <summary>The number of partitions that a dry run has found at the target; 0 if it lacks the topic.</summary>
    public int PresentCount { get; set; }

    /// <summary>The configurations that the target does not get, as `name=value`.</summary>
    public List<string> LeftOut { get; } = [];

    /// <summary>Whether either cluster compacts the topic by key.</summary>
    public bool IsCompacted =>
        $"{Array.Find(Configs, config => config.Name == "cleanup.policy")?.Value},{AtTarget("cleanup.policy")}".Contains("compact", StringComparison.Ordinal);

    /// <summary>The value of a configuration at the target; null if it is not known.</summary>
    public string? AtTarget(string config) => TargetConfigs?.GetValueOrDefault(config);

    /// <summary>Leaves the topic out from now on. Only the first reason is reported.</summary>
    public void Fail(CommandOutput output, string reason)
    {
        reason = IsCreatedAnew ? $"was recreated at the source, and {reason}" : reason;
        if (Interlocked.CompareExchange(ref _failure, reason, null) is null)
        {
            output.Fail($"topic {name}: {reason}");
        }
    }
}
