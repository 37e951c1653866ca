using Tansu.Client;
using Tansu.Codec;
using Tansu.CommandLine;
using Tansu.Tool.Connecting;
using Tansu.Tool.Terminal;
using Config = Tansu.Codec.Messages.DescribeConfigsResponse.DescribeConfigsResourceResult;

namespace Tansu.Tool.Admin;

/// <summary>Runs `tansu config`.</summary>
internal sealed class ConfigCommands(KafkaClient client, CommandOutput output)
{
    private readonly KafkaAdmin _admin = new(client);

    /// <summary>The defaults to show for configurations that the broker lists only where they are set.</summary>
    public IEnumerable<Config> Unlisted { get; init; } = [];

    /// <summary>Runs a task.</summary>
    /// <exception cref="KafkaClientException">The task failed.</exception>
    public Task RunAsync(ConfigTask task, CancellationToken cancellationToken) => task switch
    {
        ConfigTask.GetConfigs get => GetAsync(Owner.Of(get.owner), get.names, get.defaults, get.explain, cancellationToken),
        ConfigTask.SetConfigs set => SetAsync(Owner.Of(set.owner), set.changes, cancellationToken),
        _ => throw new ArgumentOutOfRangeException(nameof(task)),
    };

    private async Task GetAsync(Owner owner, string[] names, bool defaults, bool explain, CancellationToken cancellationToken)
    {
        var listed = await DescribeAsync(owner, cancellationToken);
        Config[] all = [.. listed.UnionBy(Unlisted, static one => one.Name)];
        if (Array.Exists(names, name => !Array.Exists(all, config => config.Name == name))
            || (defaults && owner.Resource == ConfigResourceType.Group))
        {
            all = [.. all.UnionBy(await UnsetAsync(owner, names, listed, cancellationToken), static one => one.Name)];
        }

        foreach (var name in names)
        {
            if (!Array.Exists(all, config => config.Name == name))
            {
                output.Fail(
                    $"{owner}: unknown configuration {name}", Spelling.Hint(name, all.Select(static one => one.Name)));
            }
        }

        var chosen = Array.FindAll(all, config =>
            names.Length > 0 ? Array.IndexOf(names, config.Name) >= 0 : defaults || ConfigWords.IsSet(config));
        Array.Sort(chosen, (one, other) => string.CompareOrdinal(one.Name, other.Name));
        if (explain)
        {
            Explain(chosen);
        }
        else
        {
            var table = new TextTable("CONFIG", "VALUE", "SOURCE");
            foreach (var config in chosen)
            {
                table.Add(config.Name, ValueOf(config), ConfigWords.Source(config.ConfigSource));
            }

            output.Table(table);
        }

        output.Document(json =>
        {
            json.WriteString("resource", owner.Word);
            json.WriteString("name", owner.Name);
            json.WriteObjects("configs", chosen, config =>
            {
                json.WriteString("name", config.Name);
                json.WriteString("value", config.Value);
                json.WriteString("source", ConfigWords.Source(config.ConfigSource));
                json.WriteBoolean("readOnly", config.ReadOnly);
                json.WriteBoolean("sensitive", config.IsSensitive);
                if (!explain)
                {
                    return;
                }

                json.WriteString("type", ConfigWords.Type(config.ConfigType));
                json.WriteString("documentation", config.Documentation);
                json.WriteObjects("synonyms", config.Synonyms, synonym =>
                {
                    json.WriteString("name", synonym.Name);
                    json.WriteString("value", synonym.Value);
                    json.WriteString("source", ConfigWords.Source(synonym.Source));
                });
            });
        });
    }

    /// <summary>Finds the configurations that a cluster accepts, but lists only once they are set.</summary>
    private async Task<List<Config>> UnsetAsync(
        Owner owner, string[] names, Config[] listed, CancellationToken cancellationToken)
    {
        var unset = new List<Config>();
        if (owner is { Resource: ConfigResourceType.Broker, Name: "" })
        {
            var id = (await client.MetadataAsync([], cancellationToken)).Nodes.Keys.Min();
            var ofBroker = await DescribeAsync(Owner.Of(ConfigOwner.NewOfBroker(id)), cancellationToken);
            unset.AddRange(ofBroker);
            foreach (var config in ofBroker.Where(one => names.Contains(one.Name) && ConfigWords.IsOfOneBroker(one)))
            {
                output.Notice($"{config.Name} is not set for all brokers, so this is the value of broker {id}");
            }
        }

        if ((await _admin.AnyFeaturesAsync(cancellationToken)).FormatLevel > 0)
        {
            var own = owner.Resource switch
            {
                ConfigResourceType.Topic => Domain.TopicConfig.definitions,
                ConfigResourceType.Group => Domain.GroupConfig.definitions.Where(
                    one => one.Name.StartsWith("tansu.", StringComparison.Ordinal) || names.Contains(one.Name)),
                _ => Domain.BrokerConfig.definitions,
            };
            unset.AddRange(own.Select(ConfigWords.DefaultOf));
            unset.AddRange(names.Except(listed.Select(static one => one.Name))
                .Where(name => owner.Resource == ConfigResourceType.Broker && Domain.PrefixLimits.isLimit(name))
                .Select(name => UnsetLimit(name, listed)));
        }

        return unset;
    }

    /// <summary>A prefix without a limit of its own has that of the longest prefix that covers it.</summary>
    private Config UnsetLimit(string name, Config[] listed)
    {
        var limit = ConfigWords.DefaultOf(Domain.PrefixLimits.definitionOf(name));
        var limits = Array.FindAll(listed, static one => Domain.PrefixLimits.isLimit(one.Name));
        var shorter = limits.Where(one => name.StartsWith(one.Name, StringComparison.Ordinal));
        if (shorter.MaxBy(static one => one.Name.Length) is { } covering)
        {
            (limit.Value, limit.ConfigSource) = (covering.Value, covering.ConfigSource);
            output.Notice($"{name} is not set, so this is the value of {covering.Name}");
        }

        if (Array.Find(limits, one => one.Name.StartsWith(name, StringComparison.Ordinal)) is { } longer)
        {
            output.Notice($"{name} is not set, but {longer.Name} is {longer.Value}");
        }

        return limit;
    }

    private void Explain(Config[] configs)
    {
        foreach (var config in configs)
        {
            output.Line($"{config.Name} = {ValueOf(config)}");
            var notes = config.ReadOnly ? ", read-only" : "";
            output.Line($"    {ConfigWords.Type(config.ConfigType)}, {ConfigWords.Source(config.ConfigSource)}{notes}");
            foreach (var synonym in config.Synonyms)
            {
                output.Line($"    {ConfigWords.Source(synonym.Source)}: {synonym.Name} = {synonym.Value ?? "-"}");
            }

            if (!string.IsNullOrEmpty(config.Documentation))
            {
                output.Line($"    {config.Documentation.ReplaceLineEndings(" ")}");
            }
        }
    }

    private async Task SetAsync(Owner owner, ConfigChange[] changes, CancellationToken cancellationToken)
    {
        try
        {
            await _admin.AlterConfigsAsync(owner.Resource, owner.Name, changes.ToPairs(), cancellationToken);
        }
        catch (KafkaClientException failure) when (failure.Error is not null)
        {
            output.Fail($"{owner}: {failure.Message}", ErrorHints.For(failure.Error));
            return;
        }

        foreach (var change in changes)
        {
            output.Line(change.Value is null ? $"{owner}: {change.Name} deleted" : $"{owner}: {change.Name} = {change.Value}");

            // The console would take the notice for a failure, and has a warning of its own.
            if (output.Into is null
                && change is { Name: "errors.deadletterqueue.topic.name", Value: { Length: > 0 } topic })
            {
                await CheckDeadLetterTopicAsync(topic, cancellationToken);
            }

            if (output.Into is null && change.Name.Split('.') is ["tansu", var part, "schema", "subject"]
                && (await TopicSubject.ReadAsync(_admin, owner.Name, part == "key", cancellationToken)).IsUnframed)
            {
                output.Notice($"{part}s with a schema id are now rejected. If producers use a serializer, run: "
                    + $"tansu config set --topic {owner.Name} confluent.{part}.schema.validation=true");
            }
        }

        output.Document(json =>
        {
            json.WriteString("resource", owner.Word);
            json.WriteString("name", owner.Name);
            json.WriteObjects("changes", changes, change =>
            {
                json.WriteString("name", change.Name);
                json.WriteString("value", change.Value);
            });
        });
    }

    private async Task CheckDeadLetterTopicAsync(string topic, CancellationToken cancellationToken)
    {
        const string enable = "errors.deadletterqueue.group.enable";
        void Warn(string remedy) => output.Notice($"dead letters are dropped until you run: {remedy} {enable}=true");
        try
        {
            var configs = await _admin.DescribeConfigsAsync(ConfigResourceType.Topic, topic, cancellationToken);
            if (!Array.Exists(configs, static config => config is { Name: enable, Value: "true" }))
            {
                Warn($"tansu config set --topic {topic}");
            }
        }
        catch (KafkaClientException failure) when (failure.Code == ErrorCode.UnknownTopicOrPartition)
        {
            Warn($"tansu topic create {topic} --config");
        }
        catch (KafkaClientException failure)
        {
            output.Notice($"cannot check that topic {topic} accepts dead letters: {failure.Message}");
        }
    }

    private async Task<Config[]> DescribeAsync(Owner owner, CancellationToken cancellationToken)
    {
        try
        {
            return await _admin.DescribeConfigsAsync(owner.Resource, owner.Name, cancellationToken);
        }
        catch (KafkaClientException failure) when (failure.Error is { } error)
        {
            throw new KafkaClientException(error with { Message = $"{owner}: {error.Message}" });
        }
    }

    private static string? ValueOf(Config config) => config.IsSensitive ? "(hidden)" : config.Value;

    /// <summary>The owner of configurations, as the config APIs name it.</summary>
    private sealed record Owner(ConfigResourceType Resource, string Word, string Name)
    {
        public static Owner Of(ConfigOwner owner) => owner switch
        {
            ConfigOwner.OfTopic topic => new Owner(ConfigResourceType.Topic, "topic", topic.name),
            ConfigOwner.OfBroker broker => new Owner(ConfigResourceType.Broker, "broker", ValueText.Number(broker.id)),
            ConfigOwner.OfGroup group => new Owner(ConfigResourceType.Group, "group", group.name),
            _ => new Owner(ConfigResourceType.Broker, "broker", ""),
        };

        public override string ToString() => Name.Length == 0 ? "all brokers" : $"{Word} {Name}";
    }
}
