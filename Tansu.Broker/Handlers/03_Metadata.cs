using Microsoft.FSharp.Collections;
using Tansu.Adapters.Threads;
using Tansu.Broker.Access;
using Tansu.Broker.Aliases;
using Tansu.Broker.Leaders;
using Tansu.Broker.Network;
using Tansu.Broker.Requests;
using Tansu.Broker.Settings;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.CommandLine;
using Tansu.Domain;
using Tansu.Domain.Clients;
using Tansu.Engine.Nodes;

namespace Tansu.Broker.Handlers;

/// <summary>
/// Metadata (API key 3). In version 0 an empty list asks for all topics; since version 1 null does. Version 4 lets
/// clients decline auto-creation, 5 brought offline replicas, 7 leader epochs, 8 authorized operations, 9 flexible
/// encoding. Version 10 brought topic ids, 12 topics by id alone, 13 a top-level error.
/// </summary>
internal sealed class MetadataHandler(TopicAccess topicAccess, ClusterAccess clusterAccess, ProducerWatches watches)
    : Handler<MetadataRequest, MetadataResponse>
{
    private const short FirstVersionWithNone = 1;
    private const short FirstVersionWithIdLookup = 12;
    private const short FirstVersionWithChoice = 4;

    private readonly SharedMetadata _shared = new(topicAccess);

    public override async ValueTask<MetadataResponse?> HandleAsync(
        RequestContext context,
        MetadataRequest request)
    {
        // Consumers create no topics, unless they are set to.
        var watch = request is { Topics: [_, ..], AllowAutoTopicCreation: true } ? watches.OfMetadata(context) : null;
        if (watch is not null)
        {
            await watch.UntilProducerKnownAsync();
        }

        await clusterAccess.RenewRolesAsync();
        var wantsAll = request.Topics is null || (context.Version < FirstVersionWithNone && request.Topics.Length == 0);
        var named = wantsAll ? [] : await FindNamedAsync(context, request);
        var topics = wantsAll
            ? topicAccess.Topics(context, Operation.Describe)
            : named.Select(static one => one.Topic).OfType<Topic>();
        watch?.NoteTopics(topics);
        var nodes = clusterAccess.NodesFor(context);
        var layout = watches.LayoutFor(context, nodes);
        var onlyLeader = ClusterAccess.OnlyNodeFor(context, nodes)?.Id;

        // Other clients would keep asking a departed node for coordinators.
        var listsDeparted = nodes.JustLeft.Count > 0
            && request.Topics is [_, ..]
            && context.Connection.Has(Quirk.NeedsDepartedLeaders);
        var listed = listsDeparted ? nodes.All.Concat(nodes.JustLeft) : nodes.All;
        var response = new MetadataResponse
        {
            ClusterId = clusterAccess.ClusterId,
            ControllerId = nodes.Controller.Id,
            Brokers = [.. listed.SelectMany(node => Describe(context, node, nodes, layout?.Aliases ?? 0))],
            ClusterAuthorizedOperations = request.IncludeClusterAuthorizedOperations
                ? topicAccess.AllowedOperations(context, ResourceType.Cluster, name: null)
                : AuthorizedOperations.NotAsked,
        };
        var shown = topics.Select(topic => Show(context, request, topic, layout, onlyLeader));
        if (IsLarge(shown, context.Version, PartitionLeaders.MostForZones(nodes)))
        {
            var written = _shared.Use(wantsAll ? shown : shown.Distinct(), nodes, context.Version);
            context.DisposeAfterReply(written);
            var bytes = await written.Bytes;
            response.Topics = [.. named.Select(static one => one.Failure).OfType<MetadataResponse.MetadataResponseTopic>()];
            context.WriteResponse = writer => MetadataWriter.Write(writer, response, bytes, written.Count, context.Version);
            return response;
        }

        var leaders = new PartitionLeaders(topicAccess, nodes);
        response.Topics = wantsAll
            ? [.. shown.Select(topic => topic.Describe(leaders))]
            : Array.ConvertAll(
                named, one => one.Failure ?? Show(context, request, one.Topic!, layout, onlyLeader).Describe(leaders));
        return response;
    }

    /// <summary>Lists a node and its aliases. A node of another zone leads nothing, and so needs none.</summary>
    private static IEnumerable<MetadataResponse.MetadataResponseBroker> Describe(
        RequestContext context, Node node, LiveNodes nodes, int aliases)
    {
        var rack = nodes.RackOf(node.Id);
        var isElsewhere = nodes.Zone is not null && rack is not null && rack != nodes.Zone;
        var needsOwnHosts = aliases > 0 && context.Connection.Has(Quirk.MergesEqualAddresses);
        return Enumerable.Range(0, isElsewhere ? 1 : aliases + 1)
            .Select(number => new MetadataResponse.MetadataResponseBroker
            {
                NodeId = AliasRules.idOf(node.Id, number),
                Host = needsOwnHosts && number > 0 ? HostSpellings.Spell(node.Host, number) : node.Host,
                Port = node.Port,
                Rack = rack,
            });
    }

    private static bool IsLarge(IEnumerable<ShownTopic> topics, short version, int zoneReplicas)
    {
        long bytes = 0;
        return topics.Any(topic => (bytes += topic.BytesIn(version, zoneReplicas)) > MessageBudget.FreeBytes);
    }

    /// <summary>Finds each named topic, or else its part of the response with the error.</summary>
    private async ValueTask<(Topic? Topic, MetadataResponse.MetadataResponseTopic? Failure)[]> FindNamedAsync(
        RequestContext context,
        MetadataRequest request)
    {
        if (Array.Exists(request.Topics!, topic => !IsKnown(topic)))
        {
            // Another broker may have created the topic.
            await topicAccess.CatchUpCatalogAsync();
        }

        var failures = await CreateMissingAsync(context, request);
        return Array.ConvertAll(request.Topics!, wanted =>
        {
            var (topic, error) = topicAccess.FindTopic(context, Operation.Describe, wanted.TopicId != Guid.Empty, wanted.TopicId, wanted.Name);
            return (topic, topic is null ? Failed(context, wanted, failures, error) : null);
        });
    }

    /// <summary>Creates the topics that do not exist.</summary>
    /// <returns>The errors of topics that could not be created, by name.</returns>
    private async ValueTask<Dictionary<string, ErrorCode>> CreateMissingAsync(RequestContext context, MetadataRequest request)
    {
        var failures = new Dictionary<string, ErrorCode>(StringComparer.Ordinal);
        var mayCreate = context.Version < FirstVersionWithChoice || request.AllowAutoTopicCreation;
        if (!mayCreate || !topicAccess.Settings.Get(BrokerFlags.AutoCreateTopics))
        {
            return failures;
        }

        var missing = new Dictionary<string, NewTopic>(StringComparer.Ordinal);
        foreach (var topic in request.Topics!)
        {
            if (topic.TopicId != Guid.Empty || topic.Name is not { } name || IsKnown(topic))
            {
                continue;
            }

            if (topicAccess.Check(context, Operation.Describe, ResourceType.Topic, name) != ErrorCode.None)
            {
                // The response must not tell whether there is such a topic, so none is created.
                continue;
            }

            if (topicAccess.Check(context, Operation.Create, ResourceType.Topic, name) is var denied and not ErrorCode.None)
            {
                failures[name] = denied;
            }
            else if (!missing.ContainsKey(name)
                && !context.TryMutate(topicAccess.Settings.Get(BrokerFlags.DefaultPartitions), isRefusable: true))
            {
                // The client asks again after this error, and is held back until then.
                failures[name] = ErrorCode.LeaderNotAvailable;
            }
            else
            {
                missing[name] = new NewTopic(
                    name,
                    TopicId.NewTopicId(RandomGuid.Next()),
                    topicAccess.Settings.Get(BrokerFlags.DefaultPartitions),
                    BrokerSettings.DefaultReplicationFactor,
                    MapModule.Empty<string, string>());
            }
        }

        if (missing.Count == 0)
        {
            return failures;
        }

        NewTopic[] topics = [.. missing.Values];
        var outcomes = await topicAccess.JudgeTopicsAsync(context, CatalogCommand.NewCreateTopics(topics, false), topics.Length, 0);
        for (var index = 0; index < topics.Length; index++)
        {
            // Another client may have created the topic in the meantime, which is no error. Clients ask again after
            // LEADER_NOT_AVAILABLE, so it stands for a store that does not answer.
            if (outcomes[index].Error is not (ErrorCode.None or ErrorCode.TopicAlreadyExists))
            {
                failures[topics[index].Name] = outcomes[index].Error is ErrorCode.RequestTimedOut or ErrorCode.KafkaStorageError
                    ? ErrorCode.LeaderNotAvailable
                    : outcomes[index].Error;
            }

            // The response has no place for the reason.
            if (outcomes[index].Error == ErrorCode.PolicyViolation && topicAccess.MayLog("rejected topics"))
            {
                topicAccess.Log.Warning(
                    "Topic {Topic} was not created automatically for {Principal:l}: {Reason:l}",
                    topics[index].Name, context.Connection.Principal, outcomes[index].Message);
            }
        }

        return failures;
    }

    private bool IsKnown(MetadataRequest.MetadataRequestTopic wanted) =>
        topicAccess.Knows(wanted.TopicId != Guid.Empty, wanted.TopicId, wanted.Name);

    private static MetadataResponse.MetadataResponseTopic Failed(
        RequestContext context,
        MetadataRequest.MetadataRequestTopic wanted,
        Dictionary<string, ErrorCode> failures,
        ErrorCode error)
    {
        if (wanted.TopicId != Guid.Empty)
        {
            return new MetadataResponse.MetadataResponseTopic
            {
                ErrorCode = error,
                TopicId = wanted.TopicId,
                Name = context.Version >= FirstVersionWithIdLookup ? null : "",
            };
        }

        var name = wanted.Name ?? "";
        if (error == ErrorCode.UnknownTopicOrPartition)
        {
            error = failures.TryGetValue(name, out var failure) ? failure
                : TopicName.validate(name).IsOk ? error
                : ErrorCode.InvalidTopicException;
        }

        return new MetadataResponse.MetadataResponseTopic { ErrorCode = error, Name = name };
    }

    private ShownTopic Show(
        RequestContext context, MetadataRequest request, Topic topic, ProducerLayout? layout, int? onlyLeader) => new(
        topic,
        request.IncludeTopicAuthorizedOperations ? topicAccess.AllowedOperations(context, ResourceType.Topic, topic.Name) : AuthorizedOperations.NotAsked)
        {
            Layout = layout,
            OnlyLeader = onlyLeader,
        };
}
