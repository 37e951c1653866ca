using System.Collections.Concurrent;
using System.Net;
using Tansu.Domain;

namespace Tansu.Broker.Quotas;

/// <summary>
/// Finds the quotas of clients and addresses, and keeps what was used of them. Each broker measures by itself, as in
/// Kafka. Safe to use from any thread.
/// </summary>
/// <param name="catalog">Returns the newest catalog that this broker knows, which has the quotas.</param>
/// <param name="settings">The time over which the use is measured.</param>
/// <param name="timeProvider">The clock.</param>
internal sealed class QuotaManager(Func<CatalogState> catalog, QuotaSettings settings, TimeProvider timeProvider)
{
    /// <summary>The part of a client id that counts, in characters. Longer ones would take much memory.</summary>
    private const int MaxClientIdLength = 255;

    private readonly ConcurrentDictionary<UseKey, QuotaUse> _uses = new();
    private volatile QuotaIndex _index = new(Security.initial.Quotas);
    private long _tidiedAt = timeProvider.GetTimestamp();

    /// <summary>The requests and connections that have exceeded a quota.</summary>
    public QuotaCounts Throttled { get; } = new();

    /// <summary>The cluster's quotas.</summary>
    public QuotaIndex Index
    {
        get
        {
            var (quotas, index) = (catalog().Security.Quotas, _index);
            return ReferenceEquals(index.Quotas, quotas) ? index : _index = new QuotaIndex(quotas);
        }
    }

    /// <summary>
    /// Finds the quotas of a client; null if the cluster has none, which costs next to nothing. Returns the
    /// <paramref name="known"/> ones while they apply.
    /// </summary>
    public ClientQuotas? Of(string principal, string? clientId, ClientQuotas? known)
    {
        var index = Index;
        if (!index.HasQuotasOfClients)
        {
            return null;
        }

        clientId = clientId is { Length: > MaxClientIdLength } ? clientId[..MaxClientIdLength] : clientId ?? "";
        return known is not null && ReferenceEquals(known.Index, index) && known.ClientId == clientId
            && known.Principal == principal && !known.IsForgotten
            ? known
            : Find(index, principal, clientId);
    }

    /// <summary>
    /// Finds a user's quota of request time; null without one. A quota of the client id alone does not count, since all
    /// users of an HTTP site share that id.
    /// </summary>
    public QuotaUse? RequestTimeOfUser(string principal, string clientId)
    {
        const QuotaKind Kind = QuotaKind.RequestPercentage;
        var index = Index;
        var user = principal[(principal.IndexOf(':') + 1)..];
        return index.HasQuotasOfClients
            && index.Find(Kind, user, clientId) is { IsSome: true, Value: { IsOfUser: true } share }
            ? Use(new UseKey(Kind, user, share.IsOfClientId ? clientId : null), share.Limit)
            : null;
    }

    /// <summary>Counts a new connection of an address.</summary>
    /// <returns>The time after which to close the connection; zero to serve it.</returns>
    public TimeSpan Admit(IPAddress address)
    {
        var index = Index;
        return index.HasQuotasOfAddresses && index.FindOfAddress(address) is { IsSome: true, Value: var limit }
            ? Use(new UseKey(QuotaKind.ConnectionCreationRate, address.ToString(), null), limit).TryRecord(1)
            : TimeSpan.Zero;
    }

    private ClientQuotas Find(QuotaIndex index, string principal, string clientId)
    {
        var user = principal[(principal.IndexOf(':') + 1)..];
        return new ClientQuotas(index, principal, clientId)
        {
            Produced = UseOf(QuotaKind.ProducerByteRate),
            Fetched = UseOf(QuotaKind.ConsumerByteRate),
            RequestTime = UseOf(QuotaKind.RequestPercentage),
            Mutations = UseOf(QuotaKind.ControllerMutationRate),
        };

        QuotaUse? UseOf(QuotaKind kind) => index.Find(kind, user, clientId) is { IsSome: true, Value: var share }
            ? Use(new UseKey(kind, share.IsOfUser ? user : null, share.IsOfClientId ? clientId : null), share.Limit)
            : null;
    }

    private QuotaUse Use(UseKey key, double limit)
    {
        if (!_uses.TryGetValue(key, out var use))
        {
            Tidy();
            use = new QuotaUse(key.Kind, settings, Throttled, timeProvider) { Limit = limit };

            // A flood of client ids or addresses must not multiply the quota of a user.
            var isOfUser = key.ClientId is null && key.Kind != QuotaKind.ConnectionCreationRate;
            use = _uses.Count < (isOfUser ? QuotaSettings.UsualUses : settings.MaxUses)
                ? _uses.GetOrAdd(key, use)
                : use;
        }

        use.Limit = limit;
        return use;
    }

    /// <summary>Forgets uses that no longer count, at most once in the time over which they are measured.</summary>
    private void Tidy()
    {
        var tidiedAt = Volatile.Read(ref _tidiedAt);
        if (timeProvider.GetElapsedTime(tidiedAt).TotalSeconds < settings.WindowSeconds
            || Interlocked.CompareExchange(ref _tidiedAt, timeProvider.GetTimestamp(), tidiedAt) != tidiedAt)
        {
            return;
        }

        foreach (var (key, use) in _uses)
        {
            if (use.IsOver)
            {
                use.IsForgotten = true;
                _uses.TryRemove(key, out _);
            }
        }
    }

    /// <summary>The clients that share a use: those of a user, with a client id, or both.</summary>
    private readonly record struct UseKey(QuotaKind Kind, string? User, string? ClientId);
}
