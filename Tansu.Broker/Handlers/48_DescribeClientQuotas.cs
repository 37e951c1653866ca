using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;

namespace Tansu.Broker.Handlers;

/// <summary>DescribeClientQuotas (API key 48, KIP-546). Version 1 is flexible.</summary>
internal sealed class DescribeClientQuotasHandler(ClusterAccess broker) : Handler<DescribeClientQuotasRequest, DescribeClientQuotasResponse>
{
    private const sbyte MatchesExactly = 0;
    private const sbyte MatchesDefault = 1;
    private const sbyte MatchesAny = 2;

    public override async ValueTask<DescribeClientQuotasResponse?> HandleAsync(
        RequestContext context,
        DescribeClientQuotasRequest request)
    {
        if (broker.Check(context, Operation.DescribeConfigs, ResourceType.Cluster, null) is var denied and not ErrorCode.None)
        {
            return new DescribeClientQuotasResponse { ErrorCode = denied, Entries = null };
        }

        var (error, message) = Judge(request.Components);
        if (error != ErrorCode.None)
        {
            return new DescribeClientQuotasResponse { ErrorCode = error, ErrorMessage = message, Entries = null };
        }

        await broker.RenewCatalogAsync();
        var filter = Array.ConvertAll(request.Components, static component => KeyValuePair.Create(component.EntityType, component.MatchType switch
        {
            MatchesExactly => QuotaFilter.NewWithName(QuotaName.NewOneName(component.Match ?? "")),
            MatchesDefault => QuotaFilter.NewWithName(QuotaName.DefaultName),
            _ => QuotaFilter.WithAnyName,
        }));
        var matching = broker.Quotas.Quotas.Where(entry => ClientQuota.matches(filter, request.Strict, entry.Key));
        var partBytes = matching.SelectMany(static entry => ClientQuota.partsOf(entry.Key))
            .Select(static part =>
                (2 * MessageBudget.ItemBytes) + MessageBudget.ItemOf((part.Value as QuotaName.OneName)?.name));
        await broker.Messages.HoldResponseAsync(context, partBytes);
        return new DescribeClientQuotasResponse
        {
            Entries = [.. matching
                .Select(static entry => new DescribeClientQuotasResponse.EntryData
                {
                    Entity = Array.ConvertAll(ClientQuota.partsOf(entry.Key), static part => new DescribeClientQuotasResponse.EntityData
                    {
                        EntityType = part.Key,
                        EntityName = part.Value is QuotaName.OneName one ? one.name : null,
                    }),
                    Values = Array.ConvertAll(ClientQuota.named(entry.Value), static quota => new DescribeClientQuotasResponse.ValueData
                    {
                        Key = quota.Key,
                        Value = quota.Value,
                    }),
                })],
        };
    }

    private static (ErrorCode Error, string? Message) Judge(DescribeClientQuotasRequest.ComponentData[] components)
    {
        var seen = new HashSet<string>(StringComparer.Ordinal);
        foreach (var component in components)
        {
            if (component.EntityType.Length == 0)
            {
                return (ErrorCode.InvalidRequest, "Invalid empty entity type.");
            }

            if (!seen.Add(component.EntityType))
            {
                return (ErrorCode.InvalidRequest, $"Entity type {component.EntityType} cannot appear more than once in the filter.");
            }

            if (component.EntityType is not (ClientQuota.User or ClientQuota.ClientId or ClientQuota.Ip))
            {
                return (ErrorCode.UnsupportedVersion, $"Unsupported entity type {component.EntityType}");
            }

            if (component.MatchType is < 0 or > MatchesAny)
            {
                return (ErrorCode.InvalidRequest, $"Unknown match type {component.MatchType}");
            }
        }

        return seen.Contains(ClientQuota.Ip) && seen.Count > 1
            ? (ErrorCode.InvalidRequest, "Invalid entity filter component combination. IP filter component should not be used with user or clientId filter component.")
            : (ErrorCode.None, null);
    }
}
