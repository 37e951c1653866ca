using System.Globalization;
using Microsoft.FSharp.Collections;
using Microsoft.FSharp.Core;
using Tansu.Client;
using Tansu.CommandLine;
using Tansu.Domain;
using Tansu.Engine.Groups;
using Tansu.Tool.Connecting;

namespace Tansu.Tool.Applying;

/// <summary>A validated file with topics, ACLs, quotas and limits. See docs/guides/topics-from-a-file.md.</summary>
internal sealed class ClusterFile
{
    /// <summary>The name that stands for a default quota, as in <c>tansu quota</c>.</summary>
    public const string DefaultEntity = "default";

    /// <summary>The prefix that stands for all names without a limit of their own.</summary>
    public const string OtherNames = "*";

    private static readonly string[] ConfigNames = Array.ConvertAll(TopicConfig.definitions, static one => one.Name);

    private readonly Dictionary<string, (TopicSpec Spec, FileNode Node)> _topics = [];
    private readonly Dictionary<Acl, FileNode> _acls = [];
    private readonly Dictionary<QuotaEntity, (QuotaSpec Spec, FileNode Node)> _quotas = [];
    private readonly Dictionary<string, string> _limits = [];

    /// <summary>Parses the text of a file.</summary>
    /// <exception cref="ClusterFileException">The file is invalid.</exception>
    public ClusterFile(string path, string text)
    {
        Path = path;
        foreach (var document in new YamlReader(path, text).ReadDocuments())
        {
            // As in Compose files, keys that start with x- hold anchors.
            var extensions = document.Entries?.Keys.Where(static key => key is ['x', '-', ..]) ?? [];
            document.ExpectKeys("the file", ["topics", "acls", "quotas", "limits", .. extensions]);
            document["topics"]?.AsList("topics").ForEach(AddTopic);
            document["acls"]?.AsList("acls").ForEach(AddAcls);
            document["quotas"]?.AsList("quotas").ForEach(AddQuota);
            document["limits"]?.AsList("limits").ForEach(AddLimits);
        }

        Spec = new(
            [.. _topics.Values.Select(static one => one.Spec)],
            [.. _acls.Keys],
            [.. _quotas.Values.Select(static one => one.Spec)],
            PrefixLimits.ofConfigs(MapModule.OfSeq(_limits.Select(static one => Tuple.Create(one.Key, one.Value)))));
    }

    /// <summary>The path as the user gave it.</summary>
    public string Path { get; }

    /// <summary>The contents.</summary>
    public ClusterSpec Spec { get; }

    /// <summary>Reads the file that a flag or command names.</summary>
    /// <exception cref="ClusterFileException">The file is unreadable or invalid.</exception>
    public static ClusterFile Read(string setting, string path, int maxBytes = CertificateFiles.MostBytes)
    {
        try
        {
            // A failed export leaves an empty file, which must not pass for a cluster without differences.
            var text = CertificateFiles.ReadText(setting, path, maxBytes);
            return string.IsNullOrWhiteSpace(text)
                ? throw new ClusterFileException($"{path} is empty; to declare nothing, write 'topics: []'")
                : new(path, text);
        }
        catch (KafkaClientException failure)
        {
            throw new ClusterFileException(failure.Message);
        }
    }

    /// <summary>The key for a resource type, such as <c>transactionalId</c>.</summary>
    public static string KeyOf(ResourceType type) => System.Text.Json.JsonNamingPolicy.CamelCase.ConvertName($"{type}");

    /// <summary>The key for one of Kafka's entity types.</summary>
    public static string KeyOf(string entityType) => entityType == ClientQuota.ClientId ? "clientId" : entityType;

    /// <summary>The key for a kind of limit.</summary>
    public static string KeyOf(LimitKind kind) => kind.IsPartitions ? "partitions" : "retention.ms";

    /// <summary>A limit's prefix as the file has it.</summary>
    public static string PrefixOf(PrefixLimit limit) =>
        limit.LimitedPrefix.Length == 0 ? OtherNames : limit.LimitedPrefix;

    /// <summary>The file, line and name of a topic, for the start of a message.</summary>
    public string PlaceOf(string topic) => $"{_topics[TopicName.collisionKey(topic)].Node.Place}: topic {topic}";

    /// <summary>The file and line of an ACL.</summary>
    public string PlaceOf(Acl acl) => _acls[acl].Place;

    private static T Valid<T>(FileNode node, FSharpResult<T, string> result, string prefix = "") =>
        result.IsOk ? result.ResultValue : throw node.Error(prefix + result.ErrorValue);

    private static FileNode Required(FileNode node, string key) => node[key] ?? throw node.Error($"'{key}' is missing");

    private static int CountOf(FileNode topic, string key, int max) =>
        topic[key] is not { Scalar: not "-1" } node ? -1
        : int.TryParse(node.Text(key), CultureInfo.InvariantCulture, out var count) && count > 0 && count <= max ? count
        : throw node.Error($"{key} must be an integer from 1 to {max}, not '{node.Scalar}'");

    /// <summary>Accepts the spellings of all tools: DescribeConfigs, DESCRIBE_CONFIGS and describe-configs.</summary>
    private static T Choice<T>(FileNode node, string what, string? text = null)
        where T : struct, Enum
    {
        text ??= node.Text(what);
        var word = string.Concat(text.Split('-', '_'));
        return word.All(char.IsAsciiLetter) && Enum.TryParse<T>(word, ignoreCase: true, out var value)
            ? value
            : throw node.Error($"unknown {what} '{text}'. Use {string.Join(", ", Enum.GetNames<T>())}.");
    }

    private static string Joined(FileNode node, string what) =>
        string.Join(',', (node.Items ?? [node]).Select(item => item.Text(what)));

    private static FSharpMap<string, string> ConfigsOf(FileNode? node)
    {
        var configs = MapModule.Empty<string, string>();
        node?.ExpectKeys("config", ConfigNames);
        foreach (var (name, (_, value)) in node?.Entries ?? [])
        {
            var text = Units.configValue(name, Joined(value, name).Trim());
            configs = configs.Add(name, Valid(value, TopicConfig.validate(name, text)));
        }

        return configs;
    }

    private void AddTopic(FileNode node)
    {
        if (node.Scalar is null)
        {
            node.ExpectKeys("a topic", "name", "partitions", "replicationFactor", "config");
        }

        var name = node.Scalar ?? Required(node, "name").Text("name");
        Valid(node["name"] ?? node, TopicName.validate(name), "invalid topic name: ");
        if (InternalTopics.IsInternal(name))
        {
            throw node.Error($"{name} is an internal topic; remove it from the file");
        }

        var topic = new TopicSpec(
            name,
            CountOf(node, "partitions", int.MaxValue),
            CountOf(node, "replicationFactor", short.MaxValue),
            ConfigsOf(node["config"]));
        var key = TopicName.collisionKey(name);
        if (!_topics.TryAdd(key, (topic, node)))
        {
            var (other, first) = _topics[key];
            throw node.Error($"topic {name} collides with topic {other.SpecName} on line {first.Line}");
        }
    }

    private void AddAcls(FileNode node)
    {
        var types = Enum.GetValues<ResourceType>();
        node.ExpectKeys("an ACL", ["principal", "operations", "pattern", "permission", "host", .. types.Select(KeyOf)]);
        if (Array.FindAll(types, one => node[KeyOf(one)] is not null) is not [var type])
        {
            throw node.Error("an ACL needs exactly one resource: topic, group, transactionalId or cluster");
        }

        var resource = new ResourcePattern(
            type,
            Required(node, KeyOf(type)).Text(KeyOf(type)),
            node["pattern"] is { } pattern ? Choice<PatternType>(pattern, "pattern") : PatternType.Literal);
        var principal = Required(node, "principal").Text("principal");
        var host = node["host"]?.Text("host") ?? AclModule.Wildcard;
        var permission = node["permission"] is { } given
            ? Choice<PermissionType>(given, "permission")
            : PermissionType.Allow;
        var operations = Required(node, "operations");
        foreach (var word in Joined(operations, "operations").Split(',', StringSplitOptions.TrimEntries))
        {
            var operation = Choice<Operation>(operations, "operation", word);
            var acl = new Acl(resource, new AclEntry(principal, host, operation, permission));
            Valid(node, AclModule.validate(acl));
            if (AclModule.findInert(acl) is { } inert)
            {
                throw node.Error(inert.Value);
            }

            _acls.TryAdd(acl, node);
        }
    }

    private void AddLimits(FileNode node)
    {
        LimitKind[] kinds = [LimitKind.Partitions, LimitKind.Retention];
        node.ExpectKeys("a limit", ["prefix", .. kinds.Select(KeyOf)]);
        var prefix = Required(node, "prefix").Text("prefix");
        if (node.Entries!.Count == 1)
        {
            throw node.Error("a prefix needs a limit, such as 'partitions: 500'");
        }

        foreach (var kind in kinds)
        {
            var name = PrefixLimits.nameOf(kind, prefix == OtherNames ? "" : prefix);
            if (node[KeyOf(kind)] is { } value && !_limits.TryAdd(
                name, Valid(value, PrefixLimits.validate(name, Units.configValue(name, value.Text(KeyOf(kind)))))))
            {
                throw value.Error($"the prefix '{prefix}' already has a limit for {KeyOf(kind)}");
            }
        }
    }

    private void AddQuota(FileNode node)
    {
        string[] types = [ClientQuota.User, ClientQuota.ClientId, ClientQuota.Ip];
        node.ExpectKeys("a quota", [.. types.Select(KeyOf), .. ClientQuota.Names]);
        var parts =
            from type in types
            let name = node[KeyOf(type)]?.Text(KeyOf(type))
            where name is not null
            select KeyValuePair.Create(
                type, name is DefaultEntity or "<default>" ? QuotaName.DefaultName : QuotaName.NewOneName(name));
        var entity = Valid(node, ClientQuota.entityOf([.. parts]));
        var limits = MapModule.Empty<string, double>();
        foreach (var name in ClientQuota.Names)
        {
            if (node[name] is { } value)
            {
                var limit = Units.quotaValue(name, value.Text(name))?.Value
                    ?? throw value.Error($"{name} must be a positive number, not '{value.Scalar}'");
                Valid(value, ClientQuota.validate(entity, name, limit));
                limits = limits.Add(name, limit);
            }
        }

        if (limits.IsEmpty)
        {
            throw node.Error("a quota needs a limit, such as 'producer_byte_rate: 10MB'");
        }

        if (!_quotas.TryAdd(entity, (new(entity, limits), node)))
        {
            throw node.Error($"line {_quotas[entity].Node.Line} already has quotas for the same clients");
        }
    }
}
