using System.Globalization;
using Tansu.Client;
using Tansu.Codec;
using Tansu.Codec.Messages;

namespace Tansu.Tool.KafkaTools;

/// <summary>The front ends that health checks use to ask whether a broker responds.</summary>
internal static class ClusterTools
{
    /// <summary>Kafka's tool tries each bootstrap server for this long.</summary>
    private static readonly TimeSpan VersionsTimeout = TimeSpan.FromSeconds(5);

    /// <summary>Runs <c>kafka-broker-api-versions</c>.</summary>
    public static async Task<int> ListVersionsAsync(string[] arguments, ToolContext context)
    {
        var flags = new ToolFlags(arguments, "bootstrap-server command-config");
        await using var client = await context.ConnectAsync(flags, VersionsTimeout);
        var brokers = await client.AskAsync(
            client.AnyAsync, new MetadataRequest { Topics = [] }, static _ => null, context.Stop);
        var request = new ApiVersionsRequest { ClientSoftwareName = "tansu", ClientSoftwareVersion = context.Version };
        foreach (var broker in brokers.Brokers)
        {
            var served = await client.AskAsync(client.Node(broker.NodeId), request, static _ => null, context.Stop);
            var rack = broker.Rack ?? "null";
            context.Line($"{broker.Host}:{broker.Port} (id: {broker.NodeId} rack: {rack} isFenced: false) -> (");
            context.Line(string.Join(",\n", served.ApiKeys.OrderBy(static api => api.ApiKey).Select(Describe)));
            context.Line(")");
        }

        return 0;
    }

    /// <summary>Runs <c>kafka-cluster cluster-id</c>.</summary>
    public static async Task<int> PrintIdAsync(string[] arguments, ToolContext context)
    {
        string[] spelled = [.. arguments.Select(static one => one == "--config" ? "--command-config" : one)];
        var flags = new ToolFlags(spelled, "bootstrap-server command-config b c");
        if (flags.Words is not ["cluster-id"])
        {
            throw new ToolUsageException("only cluster-id is supported here");
        }

        await using var client = await context.ConnectAsync(flags);
        context.Line($"Cluster ID: {(await client.MetadataAsync([], context.Stop)).ClusterId}");
        return 0;
    }

    /// <summary>Runs <c>cub kafka-ready BROKERS SECONDS</c>.</summary>
    public static async Task<int> AwaitBrokersAsync(string[] arguments, ToolContext context)
    {
        var flags = new ToolFlags([.. arguments.Select(ShortFormOf)], "b z c s");
        if (flags.Words is ["zk-ready", ..])
        {
            context.Warn("note: Tansu needs no ZooKeeper, so there is nothing to wait for");
            return 0;
        }

        if (flags.Words is not ["kafka-ready", var brokers, var seconds]
            || !ushort.TryParse(brokers, CultureInfo.InvariantCulture, out var expected)
            || !ushort.TryParse(seconds, CultureInfo.InvariantCulture, out var limit))
        {
            throw new ToolUsageException("only kafka-ready -b HOST:PORT BROKERS SECONDS is supported here");
        }

        var (clock, timeout) = (TimeProvider.System, TimeSpan.FromSeconds(limit));
        var begun = clock.GetTimestamp();
        await using var client = await context.ConnectAsync(flags, timeout);
        while ((await client.MetadataAsync([], context.Stop)).Nodes.Count is var found && found < expected)
        {
            if (clock.GetElapsedTime(begun) >= timeout)
            {
                throw new KafkaClientException($"expected {expected} brokers, but found {found}", isRetriable: false);
            }

            await Task.Delay(client.Options.MaxBackoff, clock, context.Stop);
        }

        return 0;
    }

    private static string ShortFormOf(string argument) => argument switch
    {
        "--bootstrap_broker_list" or "--bootstrap-server" => "-b",
        "--zookeeper_connect" => "-z",
        "--config" => "-c",
        "--security-protocol" => "-s",
        _ => argument,
    };

    private static string Describe(ApiVersionsResponse.ApiVersion api)
    {
        var name = ApiKeys.TryGet(api.ApiKey, out var known) ? known.Name : "UNKNOWN";
        var range = api.MinVersion == api.MaxVersion ? $"{api.MaxVersion}" : $"{api.MinVersion} to {api.MaxVersion}";
        return $"\t{name}({api.ApiKey}): {range} [usable: {api.MaxVersion}]";
    }
}
