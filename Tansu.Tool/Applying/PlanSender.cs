using Tansu.Client;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;
using Tansu.Tool.Connecting;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Applying;

/// <summary>Sends a plan in batches, which share commits. Reports each rejection to the output.</summary>
internal sealed class PlanSender(
    KafkaClient client, ClusterFile file, CommandOutput output, bool validateOnly, CancellationToken token)
{
    private const int BatchSize = ClusterReader.TopicsPerRequest;

    /// <summary>Kafka's controller rejects a request that needs more than 10,000 metadata records.</summary>
    private const int MaxRecords = 9000;

    /// <summary>Whether this is a dry run with new limits, by which the cluster cannot judge topics yet.</summary>
    private bool _hasPendingLimits;

    private int TimeoutMs => (int)client.Options.Timeout.TotalMilliseconds;

    /// <summary>Validates or applies the plan.</summary>
    /// <param name="plan">The changes.</param>
    /// <param name="limitsFirst">See <see cref="Provisioning.setsLimitsFirst"/>.</param>
    public async Task SendAsync(Provisioning.Plan plan, bool limitsFirst)
    {
        await SetLimitsAsync(limitsFirst ? plan.ChangedLimits : []);
        foreach (var batch in Batches(plan.Missing.TopicSpecs))
        {
            await CreateAsync(batch);
        }

        var drifted = plan.DriftedTopics;
        foreach (var batch in Batches(drifted.Select(one => one.Wanted).Where(one => !one.SpecConfigs.IsEmpty)))
        {
            await ConfigureAsync(batch);
        }

        foreach (var batch in Batches(drifted.Where(one => one.Grows).Select(one => one.Wanted)))
        {
            await GrowAsync(batch);
        }

        foreach (var batch in plan.Missing.QuotaSpecs.Concat(plan.DriftedQuotas).Chunk(BatchSize))
        {
            await SetQuotasAsync(batch);
        }

        await SetLimitsAsync(limitsFirst ? [] : plan.ChangedLimits);

        // ACLs come last and together, since they may take away this client's own access.
        if (!validateOnly && !output.HasFailed)
        {
            var acls = Array.ConvertAll(plan.Missing.AclSpecs, ClientValues.ToBinding);
            var outcomes = await new KafkaAdmin(client).CreateAclsAsync(acls, token);
            Report(outcomes.Select(one => new Outcome<string>(file.PlaceOf(one.Key.ToAcl()), one.Error)));
        }
    }

    private static List<List<TopicSpec>> Batches(IEnumerable<TopicSpec> topics)
    {
        var batches = new List<List<TopicSpec>>();
        var records = 0L;
        foreach (var topic in topics)
        {
            var needed = 1L + Math.Max(1, topic.SpecPartitions) + topic.SpecConfigs.Count;
            if (batches.Count == 0 || batches[^1].Count == BatchSize || records + needed > MaxRecords)
            {
                batches.Add([]);
                records = 0;
            }

            batches[^1].Add(topic);
            records += needed;
        }

        return batches;
    }

    // A topic that exists by now was created by a retry, or by another client with the same file.
    private Task CreateAsync(List<TopicSpec> topics) => AskAsync(
        new CreateTopicsRequest
        {
            ValidateOnly = validateOnly,
            TimeoutMs = TimeoutMs,
            Topics = [.. topics.Select(static topic => new CreateTopicsRequest.CreatableTopic
            {
                Name = topic.SpecName,
                NumPartitions = topic.SpecPartitions,
                ReplicationFactor = (short)topic.SpecReplicas,
                Configs = [.. topic.SpecConfigs.Select(static config =>
                    new CreateTopicsRequest.CreatableTopicConfig { Name = config.Key, Value = config.Value })],
            })],
        },
        response => response.Topics
            .Where(static one => one.ErrorCode != ErrorCode.TopicAlreadyExists)
            .Select(one => OfTopic(one.Name, one.ErrorCode, one.ErrorMessage)));

    private Task ConfigureAsync(List<TopicSpec> topics) => AskAsync(
        new IncrementalAlterConfigsRequest
        {
            ValidateOnly = validateOnly,
            Resources = [.. topics.Select(static topic => new IncrementalAlterConfigsRequest.AlterConfigsResource
            {
                ResourceType = (sbyte)ConfigResourceType.Topic,
                ResourceName = topic.SpecName,
                Configs = [.. topic.SpecConfigs.Select(static config =>
                    new IncrementalAlterConfigsRequest.AlterableConfig { Name = config.Key, Value = config.Value })],
            })],
        },
        response => response.Responses.Select(one => OfTopic(one.ResourceName, one.ErrorCode, one.ErrorMessage)));

    // Once validation has passed, INVALID_PARTITIONS means that a retry or another client has added them.
    private Task GrowAsync(List<TopicSpec> topics) => AskAsync(
        new CreatePartitionsRequest
        {
            ValidateOnly = validateOnly,
            TimeoutMs = TimeoutMs,
            Topics = [.. topics.Select(static topic => new CreatePartitionsRequest.CreatePartitionsTopic
            {
                Name = topic.SpecName,
                Count = topic.SpecPartitions,
                Assignments = null,
            })],
        },
        response => response.Results
            .Where(one => validateOnly || one.ErrorCode != ErrorCode.InvalidPartitions)
            .Select(one => OfTopic(one.Name, one.ErrorCode, one.ErrorMessage)));

    private Task SetQuotasAsync(QuotaSpec[] quotas) => AskAsync(
        new AlterClientQuotasRequest
        {
            ValidateOnly = validateOnly,
            Entries = Array.ConvertAll(quotas, static quota => new AlterClientQuotasRequest.EntryData
            {
                Entity = Array.ConvertAll(ClientQuota.partsOf(quota.SpecEntity), static part =>
                    new AlterClientQuotasRequest.EntityData
                    {
                        EntityType = part.Key,
                        EntityName = (part.Value as QuotaName.OneName)?.name,
                    }),
                Ops = [.. quota.SpecLimits.Select(static limit =>
                    new AlterClientQuotasRequest.OpData { Key = limit.Key, Value = limit.Value })],
            }),
        },
        response => response.Entries.Select(one =>
            new Outcome<string>($"{file.Path}: quotas", KafkaError.Of(one.ErrorCode, one.ErrorMessage))));

    private async Task SetLimitsAsync(PrefixLimit[] limits)
    {
        if (limits.Length == 0)
        {
            return;
        }

        _hasPendingLimits = validateOnly;
        var resource = new IncrementalAlterConfigsRequest.AlterConfigsResource
        {
            ResourceType = (sbyte)ConfigResourceType.Broker,
            ResourceName = "",
            Configs = [.. limits.Select(PrefixLimits.toConfig).Select(static config =>
                new IncrementalAlterConfigsRequest.AlterableConfig { Name = config.Item1, Value = config.Item2 })],
        };
        await AskAsync(
            new IncrementalAlterConfigsRequest { ValidateOnly = validateOnly, Resources = [resource] },
            response => response.Responses.Select(one =>
                new Outcome<string>($"{file.Path}: limits", KafkaError.Of(one.ErrorCode, one.ErrorMessage))));
    }

    private Outcome<string> OfTopic(string name, ErrorCode code, string? message) => new(
        file.PlaceOf(name),
        _hasPendingLimits && code == ErrorCode.PolicyViolation ? null : KafkaError.Of(code, message));

    private async Task AskAsync<TRequest, TResponse>(
        IRequest<TRequest, TResponse> request, Func<TResponse, IEnumerable<Outcome<string>>> outcomesOf)
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : IMessage<TResponse>
    {
        KafkaError? RetriableIn(TResponse response) => outcomesOf(response)
            .FirstOrDefault(static one => one.Error is { } error && KafkaError.IsRetriable(error.Code))?.Error;
        Report(outcomesOf(await client.AskAsync(client.ControllerAsync, request, RetriableIn, token)));
    }

    private void Report(IEnumerable<Outcome<string>> outcomes)
    {
        foreach (var (place, error) in outcomes.Where(static one => one.Error is not null).Distinct())
        {
            output.Fail($"{place}: {error}");
        }
    }
}
