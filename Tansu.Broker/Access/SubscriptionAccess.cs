using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using Tansu.Broker.Core;
using Tansu.Broker.Requests;
using Tansu.Domain;
using Tansu.Engine;
using Tansu.Engine.Groups;

namespace Tansu.Broker.Access;

/// <summary>Finds what the catalog has for a consumer or streams group: subscribed topics, and settings.</summary>
internal sealed class SubscriptionAccess(BrokerAccess common) : TopicAccess(common)
{
    /// <summary>The memory for remembered matches, in bytes. Above it they are all forgotten.</summary>
    private const long MaxMatchBytes = 4 << 20;

    /// <summary>Shared by all heartbeats, each of which lists every topic of its group while it waits.</summary>
    private readonly ConditionalWeakTable<Topic, SubscribedTopic> _subscribed = [];
    private volatile Matches _matches = new(null);

    /// <summary>Finds a topic of a group, for whose name the member that subscribed to it needed an ACL.</summary>
    public Topic? FindOfGroup(string name) => TopicDirectory.Find(name);

    /// <summary>The shards that hold a topic's partitions.</summary>
    public IEnumerable<ClusterShard> ShardsOf(Topic topic) => Cluster.ShardsOf(topic);

    /// <inheritdoc cref="FindOfGroup"/>
    public SubscribedTopic FindSubscribed(string name) => FindOfGroup(name) is { } topic
        ? _subscribed.GetValue(topic, static found => new SubscribedTopic(found.Name, found.Id, found.PartitionCount))
        : ConsumerState.missing(name);

    /// <summary>Finds the topics that match a regular expression and that the client may describe.</summary>
    /// <returns>The sorted names, or the reason why the expression is refused.</returns>
    public (string[] Names, string? Problem) Match(RequestContext context, string regex)
    {
        var topics = Cluster.Catalog.TopicsByName;
        var matches = _matches;
        if (!ReferenceEquals(matches.Topics, topics) || Interlocked.Read(ref matches.Bytes) > MaxMatchBytes)
        {
            _matches = matches = new Matches(topics);
        }

        if (!matches.Found.TryGetValue(regex, out var found))
        {
            matches.Found[regex] = found = Match(regex, topics.Keys);
            Interlocked.Add(ref matches.Bytes, 256 + (2L * regex.Length) + (8L * found.Names.Length));
        }

        return (Array.FindAll(found.Names, name => Allows(context, Operation.Describe, ResourceType.Topic, name)), found.Problem);
    }

    /// <summary>The value of a group's setting that is a number: its own, else the broker's.</summary>
    public int SettingOf(string groupId, string name) => int.Parse(TextOf(groupId, name), System.Globalization.CultureInfo.InvariantCulture);

    /// <summary>The value of a group's setting: its own, else the broker's.</summary>
    public string TextOf(string groupId, string name) =>
        Catalog.ownerConfigs(Cluster.Catalog, ConfigOwner.NewOneGroup(groupId)).TryGetValue(name, out var own)
            ? own
            : Settings.GroupDefaultOf(Array.Find(GroupConfig.definitions, definition => definition.Name == name)!);

    private static (string[] Names, string? Problem) Match(string regex, IEnumerable<string> topics)
    {
        var compiled = PatternModule.compile(regex);
        if (compiled.IsError)
        {
            return ([], compiled.ErrorValue);
        }

        var names = new List<string>();
        foreach (var name in topics.Where(static name => !InternalTopics.IsInternal(name)))
        {
            var outcome = compiled.ResultValue.Match(name);
            if (outcome.IsTooCostly)
            {
                return ([], "matching it against the cluster's topics is too expensive");
            }

            if (outcome.IsMatch)
            {
                names.Add(name);
            }
        }

        names.Sort(StringComparer.Ordinal);
        return ([.. names], null);
    }

    /// <summary>The results of expressions for one set of topics, so that a heartbeat need not match anew.</summary>
    private sealed class Matches(object? topics)
    {
        public long Bytes;

        public object? Topics { get; } = topics;

        public ConcurrentDictionary<string, (string[] Names, string? Problem)> Found { get; } = new(StringComparer.Ordinal);
    }
}
