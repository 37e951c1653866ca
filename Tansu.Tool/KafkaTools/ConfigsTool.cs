using Tansu.Client;
using Tansu.Codec;

namespace Tansu.Tool.KafkaTools;

/// <summary>Runs <c>kafka-configs</c> for topics, brokers and SCRAM passwords.</summary>
internal sealed class ConfigsTool(string[] arguments, ToolContext context)
{
    /// <summary>The names of the sources of a configuration, by their number in the protocol.</summary>
    private static readonly string[] Sources =
    [
        "UNKNOWN", "DYNAMIC_TOPIC_CONFIG", "DYNAMIC_BROKER_CONFIG", "DYNAMIC_DEFAULT_BROKER_CONFIG",
        "STATIC_BROKER_CONFIG", "DEFAULT_CONFIG",
    ];

    private readonly ToolFlags _flags = new(
        arguments,
        $"{ToolContext.ClusterFlags} entity-type entity-name topic broker user add-config delete-config",
        "describe alter all entity-default broker-defaults force");

    private string Type => _flags.All("entity-type") is [var only] ? only
        : _flags.Has("topic") ? "topics"
        : _flags.Has("user") ? "users"
        : _flags.Has("broker") || _flags.Has("broker-defaults") ? "brokers"
        : "";

    /// <summary>The entity; empty for the default of all brokers, and null for each entity.</summary>
    private string? Name => _flags.Find("entity-name", "topic", "broker", "user")
        ?? (_flags.Has("entity-default") || _flags.Has("broker-defaults") ? "" : null);

    private ConfigResourceType Resource => Type == "topics" ? ConfigResourceType.Topic : ConfigResourceType.Broker;

    /// <summary>Runs the action, and returns the exit code.</summary>
    public async Task<int> RunAsync()
    {
        var alters = _flags.Has("alter");
        if (alters == _flags.Has("describe") || Type is not ("topics" or "brokers" or "users")
            || (alters && Name is null) || (Name == "" && Type != "brokers"))
        {
            throw new ToolUsageException("expected --describe, or --alter with the name of a topic, broker or user");
        }

        if (!alters)
        {
            await using var client = await context.ConnectAsync(_flags);
            await (Type == "users" ? DescribeUsersAsync(new(client)) : DescribeAsync(client));
            return 0;
        }

        await AlterAsync(Name!);
        return 0;
    }

    private async Task AlterAsync(string name)
    {
        var lists = Array.ConvertAll(_flags.All("add-config"), ConfigList.Parse);
        var deleted = _flags.All("delete-config").SelectMany(static list => list.Split(','));
        (string Name, string? Value)[] changes =
        [
            .. lists.SelectMany(static list => list).Select(static one => (one.Name, (string?)one.Value)),
            .. deleted.Select(static one => (one.Trim(), (string?)null)),
        ];
        if (changes.Length == 0 || Array.Exists(lists, static list => list.Length == 0))
        {
            throw new ToolUsageException("--alter needs --add-config name=value,... or --delete-config name,...");
        }

        if (Type == "users")
        {
            await new PasswordChange(name, changes).ApplyAsync(_flags, context);
        }
        else
        {
            await using var client = await context.ConnectAsync(_flags);
            await new KafkaAdmin(client).AlterConfigsAsync(Resource, name, changes, context.Stop);
        }

        context.Line(name == ""
            ? "Completed updating default config for brokers in the cluster."
            : $"Completed updating config for {Type[..^1]} {name}.");
    }

    private async Task DescribeUsersAsync(KafkaAdmin admin)
    {
        foreach (var user in await admin.DescribeUsersAsync(Name is { } name ? [name] : [], context.Stop))
        {
            var credentials = user.CredentialInfos.Select(static one =>
                $"SCRAM-SHA-{(one.Mechanism == 1 ? 256 : 512)}=iterations={one.Iterations}");
            if (string.Join(", ", credentials) is { Length: > 0 } list)
            {
                context.Line($"SCRAM credential configs for user-principal '{user.User}' are {list}");
            }
        }
    }

    private async Task DescribeAsync(KafkaClient client)
    {
        var outline = await client.RetryAsync(client.OutlineAsync, context.Stop);
        var all = Type == "topics" ? outline.TopicNames : outline.Brokers.Nodes.Keys.Select(static id => $"{id}");
        var reads = client.PipelineAsync(
            Name is { } given ? [given] : all.Order(StringComparer.Ordinal).ToArray(),
            name => new KafkaAdmin(client).DescribeConfigsAsync(Resource, name, context.Stop));
        await foreach (var (name, read) in reads)
        {
            var configs = await read;
            var own = Type == "topics" ? 1 : name == "" ? 3 : 2;
            context.Line(name == ""
                ? "Default configs for brokers in the cluster are:"
                : $"{(_flags.Has("all") ? "All" : "Dynamic")} configs for {Type[..^1]} {name} are:");
            foreach (var config in configs.Where(one => _flags.Has("all") || one.ConfigSource == own)
                .OrderBy(static one => one.Name, StringComparer.Ordinal))
            {
                var synonyms = config.Synonyms.Select(static one =>
                    $"{Sources.ElementAtOrDefault(one.Source)}:{one.Name}={one.Value ?? "null"}");
                context.Line(
                    $"  {config.Name}={config.Value ?? "null"} sensitive={(config.IsSensitive ? "true" : "false")} "
                    + $"synonyms={{{string.Join(", ", synonyms)}}}");
            }
        }
    }
}
