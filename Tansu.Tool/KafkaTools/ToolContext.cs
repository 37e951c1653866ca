using System.Text.RegularExpressions;
using Tansu.Client;
using Tansu.Codec.Platform;
using Tansu.Codec.Text;
using Tansu.CommandLine;
using Tansu.Tool.Connecting;

namespace Tansu.Tool.KafkaTools;

/// <summary>The streams of a Kafka tool's front end, and its way to the cluster.</summary>
internal sealed partial record ToolContext(
    Stream Input, Stream Output, TextWriter Errors, string Version, CancellationToken Stop)
{
    /// <summary>The flags with which the tools select a cluster.</summary>
    public const string ClusterFlags = "bootstrap-server command-config zookeeper";

    /// <summary>Kafka's <c>default.api.timeout.ms</c>. Init containers rely on that wait for the broker.</summary>
    private static readonly TimeSpan DefaultTimeout = TimeSpan.FromSeconds(60);

    /// <summary>With <c>--zookeeper</c>, the image's script has already waited for the container's broker.</summary>
    private static readonly TimeSpan LocalTimeout = TimeSpan.FromSeconds(5);

    private static readonly TimeSpan Backoff = TimeSpan.FromMilliseconds(100);

    /// <summary>Writes a line to standard output.</summary>
    public void Line(string text) =>
        Output.Write(System.Text.Encoding.UTF8.GetBytes($"{ControlCharacters.EscapeLines(text)}\n"));

    /// <summary>Whether standard input and output are both a terminal, where Kafka's tools prompt.</summary>
    public bool IsTerminal { get; init; } =
        Output is StandardOutputStream && !Console.IsInputRedirected && !Console.IsOutputRedirected;

    /// <summary>Writes a line to standard error.</summary>
    public void Warn(string text) => Errors.WriteLine(ControlCharacters.EscapeLine(text));

    /// <summary>Reads a command line of `tansu`, with the cluster that a tool's flags select.</summary>
    /// <exception cref="ToolUsageException">The flags select no cluster, or `tansu` rejects a value.</exception>
    public Command.UseCluster Parse(ToolFlags flags, params string[] command)
    {
        var servers = ServersOf(flags);
        var file = flags.Find("command-config", "producer.config", "consumer.config", "config-file", "c");
        if (servers is null && flags.Find("zookeeper", "z") is not null)
        {
            (servers, var note) = LocalListeners.Choose(hasProperties: file is not null);
            Warn($"note: {note}");
        }

        string[] arguments =
        [
            .. command,
            $"--bootstrap-server={Scheme().Replace(servers ?? flags.Require("bootstrap-server"), "")}",
            .. file is null ? [] : new[] { $"--command-config={file}" },
        ];
        return CommandLine.CommandLine.Parse(arguments, Version, static _ => null, null) switch
        {
            Command.UseCluster use => use,
            Command.Refuse refusal => throw new ToolUsageException(refusal.text),
            _ => throw new ToolUsageException("the arguments ask for no request"),
        };
    }

    /// <summary>Reads the cluster and the client properties that a tool's flags select.</summary>
    public (ClientOptions Options, ClientProperties Properties) ReadSettings(ToolFlags flags)
    {
        var settings = Parse(flags, "topic", "list").settings;
        var overrides = flags.Pairs("command-property", "producer-property", "consumer-property");
        var protection = ClientProtection.OfProperties(settings.Security, [.. overrides]);
        return (Clients.OptionsOf(settings, Version, protection), protection.Properties!);
    }

    /// <summary>Connects to the cluster that a tool's flags select, and waits for a broker that is starting.</summary>
    /// <exception cref="KafkaClientException">No broker has responded in time, or one rejects the client.</exception>
    public async Task<KafkaClient> ConnectAsync(
        ToolFlags flags, TimeSpan? timeout = null, ClientOptions? options = null)
    {
        var client = new KafkaClient(options ?? ReadSettings(flags).Options);
        client.OnUnreachableAddress = notice => Warn($"note: {notice}");
        timeout ??= ServersOf(flags) is null ? LocalTimeout : DefaultTimeout;
        var clock = client.Options.TimeProvider;
        for (var begun = clock.GetTimestamp(); ; await Task.Delay(Backoff, clock, Stop))
        {
            try
            {
                await client.MetadataAsync([], Stop);
                return client;
            }
            catch (KafkaClientException failure)
            {
                var isAway = failure.IsRetriable
                    || failure.InnerException is KafkaClientException { IsRetriable: true };
                if (!isAway || clock.GetElapsedTime(begun) >= timeout)
                {
                    await client.DisposeAsync();
                    throw;
                }
            }
        }
    }

    private static string? ServersOf(ToolFlags flags) => flags.Find("bootstrap-server", "broker-list", "b");

    /// <summary>Kafka's clients ignore a listener's name before an address.</summary>
    [GeneratedRegex(@"[\w.-]+://")]
    private static partial Regex Scheme();
}
