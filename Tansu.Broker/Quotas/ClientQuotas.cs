using Tansu.Domain;

namespace Tansu.Broker.Quotas;

/// <summary>The quotas of one client, each with what was used of it; null where the client has none.</summary>
/// <param name="Index">The cluster's quotas, of which these were chosen.</param>
/// <param name="Principal">The client's user, as permissions name it.</param>
/// <param name="ClientId">The client's <c>client.id</c>.</param>
internal sealed record ClientQuotas(QuotaIndex Index, string Principal, string ClientId)
{
    /// <summary>The bytes of produce requests.</summary>
    public QuotaUse? Produced { get; init; }

    /// <summary>The bytes of fetched records.</summary>
    public QuotaUse? Fetched { get; init; }

    /// <summary>The time that requests take, in percent of a second.</summary>
    public QuotaUse? RequestTime { get; init; }

    /// <summary>The partitions that were created or deleted.</summary>
    public QuotaUse? Mutations { get; init; }

    /// <summary>Whether the broker has forgotten one of the uses, so that the quotas must be looked up again.</summary>
    public bool IsForgotten =>
        Produced is { IsForgotten: true } || Fetched is { IsForgotten: true } || RequestTime is { IsForgotten: true } || Mutations is { IsForgotten: true };
}
