using System.Globalization;
using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Domain;

namespace Tansu.Broker.Configs;

/// <summary>A change of a configuration in a request.</summary>
/// <param name="Name">The name of the configuration.</param>
/// <param name="Operation">The operation: 0 set, 1 delete, 2 append, 3 subtract (KIP-339).</param>
/// <param name="Value">The value, where the operation takes one.</param>
internal readonly record struct AlteredConfig(string Name, sbyte Operation, string? Value);

/// <summary>The changes of a resource in a request.</summary>
internal sealed record AlteredResource(sbyte Type, string Name, AlteredConfig[] Configs);

/// <summary>Changes configurations, for both AlterConfigs and IncrementalAlterConfigs.</summary>
internal static class ConfigAlteration
{
    private const sbyte Set = 0;
    private const sbyte Delete = 1;
    private const sbyte Append = 2;
    private const sbyte Subtract = 3;

    /// <summary>Judges each resource by itself, and applies all valid changes with a single command.</summary>
    public static async ValueTask<AlteredResult[]> AlterAsync(
        ClusterAccess broker,
        RequestContext context,
        AlteredResource[] resources,
        bool replacesAll,
        bool validateOnly)
    {
        var results = new AlteredResult[resources.Length];
        var sound = new List<(int Index, TopicConfigChanges Changes)>();
        var owned = new List<(int Index, OwnerConfigChanges Changes)>();
        var repeated = Repeated.In(resources, static resource => (resource.Type, resource.Name));
        for (var index = 0; index < resources.Length; index++)
        {
            var resource = resources[index];
            results[index] = repeated.Contains((resource.Type, resource.Name))
                ? new AlteredResult(ErrorCode.InvalidRequest, "Each resource must appear at most once.")
                : Check(broker, context, resource, replacesAll);
            if (results[index].Error != ErrorCode.None)
            {
                continue;
            }

            ConfigChange[] changes = [.. resource.Configs.Select(ToChange)];
            if (ConfigResources.OwnerOf(resource) is { } owner)
            {
                owned.Add((index, new OwnerConfigChanges(owner, replacesAll, changes)));
            }
            else
            {
                sound.Add((index, new TopicConfigChanges(resource.Name, replacesAll, changes)));
            }
        }

        var command = CatalogCommand.NewAlterTopicConfigs([.. sound.Select(static item => item.Changes)], validateOnly);
        var outcomes = await broker.JudgeTopicsAsync(context, command, sound.Count, 0);
        for (var place = 0; place < sound.Count; place++)
        {
            results[sound[place].Index] = new AlteredResult(outcomes[place].Error, outcomes[place].Message);
        }

        var altered = await SideBySide.RunAsync(owned, item => broker.AlterAsync(context, CatalogCommand.NewAlterOwnerConfigs(item.Changes, validateOnly)));
        for (var place = 0; place < owned.Count; place++)
        {
            results[owned[place].Index] = altered[place];
        }

        return results;
    }

    private static AlteredResult Check(
        ClusterAccess broker, RequestContext context, AlteredResource resource, bool replacesAll)
    {
        if (!Enum.IsDefined((ConfigResourceType)resource.Type))
        {
            return Invalid($"Unknown resource type {resource.Type}");
        }

        var (type, name) = ConfigResources.ProtectedBy((ConfigResourceType)resource.Type, resource.Name);
        if (broker.Check(context, Operation.AlterConfigs, type, name) is var denied and not ErrorCode.None)
        {
            return new AlteredResult(denied, null);
        }

        if (resource.Configs.Select(static config => config.Name).Distinct(StringComparer.Ordinal).Count() != resource.Configs.Length)
        {
            return Invalid("Error due to duplicate config keys");
        }

        var nulls = resource.Configs.Where(static config => config.Operation != Delete && config.Value is null).Select(static config => config.Name).ToArray();
        if (nulls.Length > 0)
        {
            return Invalid($"Null value not supported for : {string.Join(", ", nulls)}");
        }

        var unknown = Array.Find(resource.Configs, static config => config.Operation is < Set or > Subtract);
        if (unknown.Name is not null)
        {
            return Invalid($"Unknown operations type {unknown.Operation}");
        }

        var values = resource.Configs.Where(static config => config.Operation is Set or Append)
            .Select(static config => KeyValuePair.Create(config.Name, config.Value!));
        var denial = (ConfigResourceType)resource.Type switch
        {
            ConfigResourceType.Topic =>
                broker.DenyTopicSettings(context, resource.Name, values, broker.ConfigsOfTopic(resource.Name)),
            ConfigResourceType.Group =>
                broker.DenyGroupSettings(context, values, broker.OwnConfigsOfGroup(resource.Name)),
            _ => null,
        };
        if (denial is not null)
        {
            return new AlteredResult(ErrorCode.TopicAuthorizationFailed, denial);
        }

        return (ConfigResourceType)resource.Type switch
        {
            ConfigResourceType.Topic => new AlteredResult(ErrorCode.None, null),
            ConfigResourceType.Broker when resource.Name.Length > 0 && ConfigResources.CheckBroker(broker, resource.Name) is { } problem => Invalid(problem),
            ConfigResourceType.Group when resource.Name.Length == 0 => Invalid("Group name must not be empty"),

            // The catalog uses group names with a leading zero byte for the configurations of single brokers.
            ConfigResourceType.Group when resource.Name[0] == '\0' => Invalid("Group name must not begin with a zero byte"),
            ConfigResourceType.Group => CheckGroupLimits(broker, resource, replacesAll),
            ConfigResourceType.Broker => new AlteredResult(ErrorCode.None, null),
            ConfigResourceType.BrokerLogger => Invalid("The log level is set by --log-level when the broker starts; it cannot be changed while it runs."),
            _ => Invalid("This broker does not collect client metrics."),
        };
    }

    /// <summary>Checks only new values, so that a value from a time of wider limits blocks no other change.</summary>
    private static AlteredResult CheckGroupLimits(ClusterAccess broker, AlteredResource resource, bool replacesAll)
    {
        foreach (var config in resource.Configs)
        {
            if (config.Operation == Set
                && broker.Settings.GroupLimitsOf(config.Name) is var (least, most)
                && int.TryParse(config.Value!.Trim(), CultureInfo.InvariantCulture, out var value)
                && (value < least || value > most))
            {
                return new(ErrorCode.InvalidConfig, $"{config.Name} must be in the range {least} to {most} inclusive.");
            }
        }

        return CheckHeartbeats(broker, resource, replacesAll);
    }

    /// <summary>Refuses a change after which members would expire between two heartbeats.</summary>
    private static AlteredResult CheckHeartbeats(ClusterAccess broker, AlteredResource resource, bool replacesAll)
    {
        var stored = broker.OwnConfigsOfGroup(resource.Name);
        int? After(string name)
        {
            var own = Array.Find(resource.Configs, config => config.Name == name) is { Name: not null } change
                ? (change.Operation == Set ? change.Value : null)
                : (replacesAll ? null : stored.GetValueOrDefault(name));
            var text = own ?? broker.Settings.GroupDefaultOf(GroupConfig.definitions.First(one => one.Name == name));
            return int.TryParse(text, CultureInfo.InvariantCulture, out var value) ? value : null;
        }

        foreach (var kind in (string[])["consumer", "share", "streams"])
        {
            var (session, interval) = ($"{kind}.session.timeout.ms", $"{kind}.heartbeat.interval.ms");
            if (resource.Configs.Any(config => config.Name == session || config.Name == interval)
                && After(session) <= After(interval))
            {
                return new(ErrorCode.InvalidConfig, $"{session} must be greater than {interval}.");
            }
        }

        return new AlteredResult(ErrorCode.None, null);
    }

    private static AlteredResult Invalid(string message) => new(ErrorCode.InvalidRequest, message);

    private static ConfigChange ToChange(AlteredConfig config) => config.Operation switch
    {
        Delete => ConfigChange.NewDeleteConfig(config.Name),
        Append => ConfigChange.NewAppendConfig(config.Name, config.Value!),
        Subtract => ConfigChange.NewSubtractConfig(config.Name, config.Value!),
        _ => ConfigChange.NewSetConfig(config.Name, config.Value!),
    };
}
