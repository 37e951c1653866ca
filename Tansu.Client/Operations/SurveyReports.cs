// The answers to a survey. They travel between brokers too, so a new field needs a default.
namespace Tansu.Client.Operations;

/// <summary>The answer of one broker, or of all together. Only the parts that the question needs are filled.</summary>
internal sealed record SurveyReport
{
    /// <summary>The names of the brokers that have answered.</summary>
    public string[] Brokers { get; set; } = [];

    /// <summary>The names of live brokers that are not linked, are too old, or have not answered in time.</summary>
    public string[] Missing { get; set; } = [];

    public LostBrokerReport[] Lost { get; set; } = [];

    public RoundTripReport[] RoundTrips { get; set; } = [];

    public WarningReport[] Warnings { get; set; } = [];

    public ProblemReport[] Problems { get; set; } = [];

    /// <summary>The standby's replication lag; null without a standby, or before its first copy is complete.</summary>
    public long? StandbyLagMs { get; set; }

    /// <summary>The recovery point of the last backup; 0 if none is recorded, and null if that is unknown.</summary>
    public long? LastBackupMs { get; set; }

    /// <summary>The clients that need other settings. Only users who may list clients get them.</summary>
    public SlowClientReport[] SlowClients { get; set; } = [];

    public UsageReport[] Usage { get; set; } = [];

    /// <summary>The time since the last fetch of each topic.</summary>
    public Dictionary<string, long> FetchAgesMs { get; set; } = [];

    /// <summary>The shortest time for which a broker has noted fetches.</summary>
    public long? FetchesWatchedMs { get; set; }

    public ConnectionReport[] Connections { get; set; } = [];

    /// <summary>The number of connections that fit the survey's words, listed or not.</summary>
    public int ConnectionCount { get; set; }

    public CostReport[] Costs { get; set; } = [];

    public SavingReport[] Savings { get; set; } = [];

    /// <summary>The shortest time over which a broker has measured its rates.</summary>
    public long MeasuredMs { get; set; }

    public SupportReport[] Support { get; set; } = [];
}

/// <summary>A problem and its cure. The texts name no topic, group, user or address.</summary>
internal sealed record ProblemReport(string Kind, string Text, string Cure)
{
    /// <summary>The brokers that have the problem; none for a problem of the whole cluster.</summary>
    public string[] Brokers { get; set; } = [];

    /// <summary>The start of the problem, in milliseconds since 1970.</summary>
    public long? SinceMs { get; set; }

    /// <summary>The cause of a store failure, such as <c>throttled</c>.</summary>
    public string? Cause { get; set; }

    /// <summary>The HTTP status of the latest failed request.</summary>
    public int? Status { get; set; }

    /// <summary>The store's error code for that request.</summary>
    public string? ErrorCode { get; set; }

    /// <summary>The store's id of that request.</summary>
    public string? RequestId { get; set; }
}

/// <summary>A broker that left without a graceful shutdown. Its state is crashed or unresponsive.</summary>
internal sealed record LostBrokerReport(string Broker, string State, long SinceMs);

/// <summary>The time of a broker's small writes. A distant broker leaves its roles to those near the store.</summary>
internal sealed record RoundTripReport(string Broker, double Ms, bool Distant);

/// <summary>A line of a broker's log. Its level is warning or error.</summary>
internal sealed record WarningReport(string Broker, long TimeMs, string Level, string Text);

/// <summary>A client that a slow store holds up, with the settings that help in the client's own spelling.</summary>
internal sealed record SlowClientReport(string ClientId, string Software, string Text, string Cure);

/// <summary>
/// The rates of a client, a user or a topic, each for a second. Only a client has a user and a host.
/// <c>ThrottleMs</c> is the last pause that a quota has asked for; 0 if there was none lately.
/// </summary>
internal sealed record UsageReport(
    string Kind,
    string Name,
    string? User,
    string? Host,
    double Requests,
    double BytesIn,
    double BytesOut,
    double RecordsIn,
    double RecordsOut,
    double Errors,
    long ThrottleMs);

/// <summary>A client's connection. <c>IdleMs</c> is the time since its last request began.</summary>
internal sealed record ConnectionReport(
    string Id,
    string Broker,
    string Address,
    string Listener,
    string User,
    string? ClientId,
    string? Software,
    long AgeMs,
    string? LastRequest,
    long IdleMs);

/// <summary>A line of a month's bill.</summary>
/// <param name="Item">The thing that is paid for.</param>
/// <param name="Quantity">The units in a month.</param>
/// <param name="Unit">The unit, such as GB.</param>
/// <param name="PriceName">The name by which users change the price.</param>
/// <param name="Price">The US dollars for a unit.</param>
/// <param name="Source">The origin of the price.</param>
internal sealed record CostReport(
    string Item, double Quantity, string Unit, string PriceName, double Price, string Source)
{
    public double Dollars => Quantity * Price;
}

/// <summary>A setting that would take up to this quantity off an item of the bill, and its drawback.</summary>
internal sealed record SavingReport(string Setting, string Drawback, string Item, double Quantity);

/// <summary>The facts about one broker that help with a bug report.</summary>
internal sealed record SupportReport(
    string Broker,
    Dictionary<string, string> Facts,
    Dictionary<string, string> Settings,
    string[] Warnings,
    string[] Metrics);

/// <summary>The times of a group in a topic, by partition; -1 where a time is not known.</summary>
/// <param name="Topic">The topic.</param>
/// <param name="CommitTimesMs">The moments of the last commits.</param>
/// <param name="LagsMs">The times for which the first unread records have waited; 0 where all are read.</param>
/// <param name="Stalled">The stalled partitions.</param>
/// <param name="Expired">The records that expired before the members read them.</param>
internal sealed record LagTimesReport(string Topic, long[] CommitTimesMs, long[] LagsMs, int[] Stalled, long[] Expired);

/// <summary>The roles and the recent load of one broker, as the console's overview shows them.</summary>
internal sealed record LoadReport(
    bool Self,
    string? Rack,
    bool WritesCatalog,
    int[] WritesShards,
    double BytesInPerSecond,
    double BytesOutPerSecond,
    double RequestsPerSecond);
