using System.Net;
using Tansu.Client.Operations;

namespace Tansu.Broker.Usage;

/// <summary>Counts this broker's requests by client, user and topic, in about 4 MB. Safe for any thread.</summary>
internal sealed class BrokerUsage(TimeProvider clock)
{
    /// <summary>Longer client ids and users are cut.</summary>
    public const int MaxNameLength = 200;

    private long _olderAt = clock.GetTimestamp();
    private long _newerAt = clock.GetTimestamp();
    private volatile int _interval;

    public TallyTable Clients { get; } = new(1000, clock);

    public TallyTable Users { get; } = new(200, clock);

    public TallyTable Topics { get; } = new(1000, clock);

    public FetchTimes Fetches { get; } = new(clock);

    public Creators NewProducers { get; } = new("producers", clock);

    public Creators NewGroups { get; } = new("groups", clock);

    public Creators NewPartitions { get; } = new("partitions", clock);

    /// <summary>The client that creates the most, for each kind of things that take memory in the state.</summary>
    public IEnumerable<Creations> TopCreators =>
        new[] { NewProducers.Top(), NewGroups.Top(), NewPartitions.Top() }.OfType<Creations>();

    /// <summary>The time over which <see cref="Rates"/> measures.</summary>
    public TimeSpan Window => clock.GetElapsedTime(Volatile.Read(ref _olderAt));

    /// <summary>Cuts a name, but not within a character.</summary>
    public static ReadOnlySpan<char> Cut(ReadOnlySpan<char> name) => name.Length <= MaxNameLength
        ? name
        : name[..(char.IsHighSurrogate(name[MaxNameLength - 1]) ? MaxNameLength - 1 : MaxNameLength)];

    /// <summary>Finds the tallies of a request. Those of the connection's last request serve for an interval.</summary>
    public Sender SenderOf(string principal, string? clientId, IPAddress address, Sender? last)
    {
        var interval = _interval;
        if (last?.Interval == interval && last.Principal == principal && Cut(clientId).SequenceEqual(last.ClientId))
        {
            return last;
        }

        var (user, id) = (Cut(principal).ToString(), Cut(clientId).ToString());
        return new(principal, id, Clients.Of(id, user, address.ToString()), Users.Of(user), interval);
    }

    /// <summary>Begins a new interval.</summary>
    public void Roll()
    {
        Clients.Roll();
        Users.Roll();
        Topics.Roll();
        Fetches.Roll();
        Volatile.Write(ref _olderAt, _newerAt);
        _newerAt = clock.GetTimestamp();
        _interval++;
    }

    /// <summary>The rates of all clients, users and topics with recent requests.</summary>
    public IEnumerable<UsageReport> Rates()
    {
        var seconds = Math.Max(1, Window.TotalSeconds);
        IEnumerable<UsageReport> Of(TallyTable table, string kind) =>
            table.All.Where(static one => one.IsActive).Select(one => one.RatesOver(seconds, kind));
        return Of(Clients, "client").Concat(Of(Users, "user")).Concat(Of(Topics, "topic"));
    }
}
