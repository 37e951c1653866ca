using Tansu.CommandLine;
using Tansu.Tool.Connecting;
using Tansu.Tool.Records;

namespace Tansu.Tool.KafkaTools;

/// <summary>Turns the console producer and consumer into `tansu cat`.</summary>
internal static class ConsoleTools
{
    /// <summary>Runs <c>kafka-console-producer</c>.</summary>
    public static async Task<int> ProduceAsync(string[] arguments, ToolContext context)
    {
        var flags = new ToolFlags(
            arguments,
            "bootstrap-server broker-list command-config producer.config topic property reader-property "
            + "producer-property command-property compression-codec request-required-acks",
            "sync");
        var reader = flags.Pairs("property", "reader-property");
        var client = flags.Pairs("producer-property", "command-property");
        var separator = Take(reader, "key.separator") ?? "\t";
        var acks = Take(client, "acks") ?? flags.Find("request-required-acks");
        var use = context.Parse(flags,
        [
            "cat", "produce", $"--topic={flags.Require("topic")}",
            .. Flag("--key-separator", IsTrue(Take(reader, "parse.key")) ? separator : null),
            .. Flag("--null-value", Take(reader, "null.marker")),
            .. Flag("--compression", Take(client, "compression.type") ?? flags.Find("compression-codec")),
            .. Flag("--acks", acks == "-1" ? "all" : acks),
        ]);
        RequireTaken(reader, client);
        await using var connected = await context.ConnectAsync(flags);
        var task = ((ClientTask.ProduceRecords)use.task).Item;
        var producer = new ProduceCommand(connected, task, context.Input, context.Errors)
        {
            IsKafkaTool = true,
            Prompt = context.IsTerminal ? () => context.Output.Write(">"u8) : null,
        };
        return await producer.RunAsync(context.Stop) ? 0 : 1;
    }

    /// <summary>Runs <c>kafka-console-consumer</c>.</summary>
    public static async Task<int> ConsumeAsync(string[] arguments, ToolContext context)
    {
        var flags = new ToolFlags(
            arguments,
            "bootstrap-server command-config consumer.config topic partition offset group max-messages timeout-ms "
            + "isolation-level formatter property formatter-property consumer-property command-property "
            + "include whitelist key-deserializer value-deserializer",
            "from-beginning",
            newer: "include");
        var source = flags.OneOf("topic include whitelist");
        var pattern = source == "topic" ? null : new TopicPattern(flags.Require(source));
        if (pattern is not null)
        {
            flags.RejectWith(source, "partition offset");
        }

        var formatter = FormatterOf(flags);
        var (options, properties) = context.ReadSettings(flags);
        var overrides = flags.Pairs("consumer-property", "command-property");
        var commits = IsTrue(Take(overrides, "enable.auto.commit") ?? properties["enable.auto.commit"] ?? "true");
        var use = context.Parse(flags, ConsumeArguments(flags, overrides, properties, context));
        await using var client = await context.ConnectAsync(flags, options: options);
        if (pattern is null)
        {
            await client.CreatedTopicAsync(flags.Require("topic"), context.Stop);
        }

        // The timeout counts from the last record.
        using var idle = CancellationTokenSource.CreateLinkedTokenSource(context.Stop);
        var (timeoutMs, count) = (Math.Max(Timeout.Infinite, flags.Number("timeout-ms") ?? Timeout.Infinite), 0L);
        idle.CancelAfter(timeoutMs);
        var task = ((ClientTask.ConsumeRecords)use.task).Item;
        var consumer = new ConsumeCommand(client, task, decoder: null, context.Output, context.Errors)
        {
            Commits = commits,
            Formatter = (batch, record, output) =>
            {
                formatter.Print(batch, record, output);
                count++;
                idle.CancelAfter(timeoutMs);
            },
        };
        await (pattern is null
            ? consumer.RunAsync(idle.Token)
            : new PatternSubscription(client, pattern, context).RunAsync(consumer, idle.Token));
        context.Warn($"Processed a total of {count} messages");
        return 0;
    }

    /// <summary>Reads a boolean property as Java does.</summary>
    public static bool IsTrue(string? text) => "true".Equals(text?.Trim(), StringComparison.OrdinalIgnoreCase);

    private static MessageFormatter FormatterOf(ToolFlags flags)
    {
        if (flags.Find("formatter")?.Split('.') is [.., not "DefaultMessageFormatter"])
        {
            throw new ToolUsageException("--formatter supports only DefaultMessageFormatter here");
        }

        var format = flags.Pairs("property", "formatter-property");
        var formatter = new MessageFormatter(name =>
        {
            // The flags --key-deserializer and --value-deserializer override their properties.
            var property = Take(format, name);
            return flags.Find(name.Replace('.', '-')) ?? property;
        });
        RequireTaken(format, []);
        return formatter;
    }

    private static string[] ConsumeArguments(
        ToolFlags flags, Dictionary<string, string> client, ClientProperties file, ToolContext context)
    {
        // As in Kafka, the file does not affect a position that the flags select.
        var seeks = flags.Has("partition") || flags.Has("offset");
        var reset = Take(client, "auto.offset.reset") ?? (seeks ? null : ResetOf(file, context));
        var isolation = Take(client, "isolation.level") ?? flags.Find("isolation-level") ?? file["isolation.level"];
        var group = Take(client, "group.id") ?? flags.Find("group") ?? (seeks ? null : GroupOf(file, context));
        RequireTaken([], client);
        var start = (flags.Find("offset") ?? reset) switch
        {
            _ when flags.Has("from-beginning") => "beginning",
            "earliest" => "beginning",
            "latest" or null => "end",
            var offset => offset,
        };
        return
        [
            "cat", "consume", $"--topic={flags.Find("topic") ?? "placeholder"}", "--follow", $"--from={start}",
            $"--isolation={isolation ?? "read_uncommitted"}",
            .. Flag("--count", flags.Number("max-messages") is >= 0 and var most ? $"{most}" : null),
            .. Flag("--partition", flags.Find("partition")),
            .. Flag("--group", group),
        ];
    }

    private static string? ResetOf(ClientProperties file, ToolContext context)
    {
        var reset = file["auto.offset.reset"];
        if (reset is null or "earliest" or "latest")
        {
            return reset;
        }

        context.Warn("note: the file's auto.offset.reset is ignored, because only earliest and latest are supported");
        return null;
    }

    private static string? GroupOf(ClientProperties file, ToolContext context)
    {
        var (group, assignors) = (file["group.id"], file["partition.assignment.strategy"]);
        if (group is null || assignors is null || assignors.Contains("range", StringComparison.OrdinalIgnoreCase))
        {
            return group;
        }

        // The group's other members would have no assignor in common with this one.
        context.Warn("note: the file's group.id is ignored, because partition.assignment.strategy lacks RangeAssignor");
        return null;
    }

    private static string[] Flag(string name, string? value) => value is null ? [] : [$"{name}={value}"];

    private static string? Take(Dictionary<string, string> properties, string name) =>
        properties.Remove(name, out var value) ? value : null;

    private static void RequireTaken(Dictionary<string, string> format, Dictionary<string, string> client)
    {
        // ToolContext.ConnectAsync applies the properties of the connection.
        var unused = client.Keys.Where(static one =>
            one.Split('.') is not (["security" or "ssl" or "sasl", ..] or ["client", "id"]));
        if (format.Keys.Concat(unused).FirstOrDefault() is { } name)
        {
            throw new ToolUsageException($"the property {name} is not supported here");
        }
    }
}
