using System.Text.RegularExpressions;
using Tansu.Codec.Messages;

namespace Tansu.Broker.Network;

/// <summary>
/// The behaviours of client libraries for which the broker deviates from Kafka. Handlers ask for a quirk, never for a
/// client. The remarks name a test that fails without the quirk.
/// </summary>
[Flags]
internal enum Quirk
{
    None = 0,

    /// <summary>An idempotent librdkafka producer has five requests of one partition each in flight per node.</summary>
    /// <remarks>Test: <c>twelve quiet partitions get aliases</c>.</remarks>
    NeedsAliases = 1 << 0,

    /// <summary>Before 2.10, librdkafka takes nodes with the same host and port for one.</summary>
    /// <remarks>Test: <c>Metadata on a replaced connection learns its producer</c>.</remarks>
    MergesEqualAddresses = 1 << 1,

    /// <summary>librdkafka can send a later batch first, and treats the resulting error as fatal.</summary>
    /// <remarks>Test: <c>batches may overtake for long</c>.</remarks>
    OvertakesOwnBatches = 1 << 2,

    /// <summary>Java bumps its epoch if a batch overtakes another at a leader move, and duplicates records.</summary>
    /// <remarks>Test: <c>a gap is reported at once</c>.</remarks>
    BumpsEpochWhenOvertaken = 1 << 3,

    /// <summary>librdkafka forgets a new leader for a second if the same Metadata response omits the old one.</summary>
    /// <remarks>Test: <c>only librdkafka is told of a broker that has left</c>.</remarks>
    NeedsDepartedLeaders = 1 << 4,

    /// <summary>librdkafka waits without a limit for a departed group coordinator in a transaction.</summary>
    /// <remarks>Scenario in <c>Handovers.fs</c>: <c>librdkafka is woken if its offsets do not arrive</c>.</remarks>
    HangsBeforeSendingOffsets = 1 << 5,

    /// <summary>A librdkafka consumer joins with a new member id without leaving, so its group would wait.</summary>
    /// <remarks>Test: <c>librdkafka's new member id replaces the one that has committed</c>.</remarks>
    AbandonsMemberIds = 1 << 6,

    /// <summary>librdkafka follows a leader hint without refreshing its metadata, so other partitions stay.</summary>
    /// <remarks>Scenario in <c>Handovers.fs</c>: <c>errors name the new leader</c>.</remarks>
    SkipsRefreshAfterHint = 1 << 7,

    /// <summary>librdkafka's default producer has no sequences, but retries after a disconnect.</summary>
    /// <remarks>Scenario in <c>Elasticity.fs</c>: <c>librdkafka moves without an error</c>.</remarks>
    RetriesWithoutIdempotence = 1 << 8,

    /// <summary>Java retries an unknown topic id in OffsetFetch until it times out, unless it reconnects.</summary>
    /// <remarks>Test: <c>Java is disconnected if it asks for the offsets of the replaced id</c>.</remarks>
    KeepsUnknownTopicIds = 1 << 9,

    /// <summary>Java never retries an asynchronous commit, so a lower offset from it is a seek.</summary>
    /// <remarks>Test: <c>Java may seek back to the offset of a failed commit</c>.</remarks>
    NeverRetriesCommits = 1 << 10,

    /// <summary>KafkaJS fetches at its old positions after a rejected join, except for NOT_COORDINATOR.</summary>
    /// <remarks>Test: <c>a static classic member is removed before the swap</c>.</remarks>
    FetchesAfterRejectedJoin = 1 << 11,

    /// <summary>KafkaJS hangs if a broker sends it records after it has redirected a commit.</summary>
    /// <remarks>Scenario in <c>Handovers.fs</c>: <c>KafkaJS gets no records after a redirected commit</c>.</remarks>
    HangsOnRecordsAfterRedirect = 1 << 12,

    /// <summary>The retry of a KafkaJS send skips brokers that have responded, and so loses moved partitions.</summary>
    /// <remarks>Scenario in <c>Elasticity.fs</c>: <c>KafkaJS gets one leader</c>.</remarks>
    LosesPartialSends = 1 << 13,

    /// <summary>
    /// Redirects and disconnects can reach the application as failures. Only Java, librdkafka and franz-go hide them.
    /// </summary>
    /// <remarks>Scenario in <c>Elasticity.fs</c>: <c>other producers stay</c>.</remarks>
    FailsWhenMoved = 1 << 14,

    /// <summary>Since 2.8, librdkafka follows a leader hint even if its batch was stored.</summary>
    /// <remarks>Scenario in <c>Elasticity.fs</c>: <c>librdkafka moves without an error</c>.</remarks>
    FollowsHintsWithoutError = 1 << 15,

    /// <summary>KafkaJS asks departed brokers for coordinators until an error makes it refresh its metadata.</summary>
    /// <remarks>Scenario in <c>Elasticity.fs</c>: <c>KafkaJS learns that another broker has left</c>.</remarks>
    KeepsDepartedBrokers = 1 << 16,

    /// <summary>librdkafka aborts a transaction that it has failed to begin, and a rejection is fatal.</summary>
    /// <remarks>Test: <c>an abort after a failed addition</c>.</remarks>
    AbortsAfterFailedAddition = 1 << 17,

    /// <summary>KafkaJS keeps a read replica that has left for five minutes, and reads nothing meanwhile.</summary>
    /// <remarks>Test: <c>KafkaJS is sent to no replica</c>.</remarks>
    KeepsDepartedReplicas = 1 << 18,

    /// <summary>Platformatic asks a new leader while it waits at the old one, and delivers both results.</summary>
    /// <remarks>Scenario in <c>Elasticity.fs</c>: <c>a long poll at a former leader is empty</c>.</remarks>
    FetchesFromBothLeaders = 1 << 19,

    /// <summary>
    /// KafkaJS does not retry the first request of <c>subscribe</c>, nor kafka-python that of a transaction.
    /// </summary>
    /// <remarks>Test: <c>lets KafkaJS wait for a place</c>.</remarks>
    FailsWhenClosedAfterLogin = 1 << 20,
}

/// <summary>The facts by which a connection's client library is recognized.</summary>
/// <param name="Software">The name and version from ApiVersions (KIP-511); null if the client has sent none.</param>
internal readonly partial record struct ClientTraits(string? Software)
{
    private const Quirk OfLibrdkafka = Quirk.OvertakesOwnBatches | Quirk.NeedsDepartedLeaders | Quirk.AbandonsMemberIds
        | Quirk.AbortsAfterFailedAddition;
    private const Quirk OfJava = Quirk.KeepsUnknownTopicIds | Quirk.NeverRetriesCommits;
    private const Quirk OfKafkaJs = Quirk.LosesPartialSends | Quirk.KeepsDepartedBrokers | Quirk.KeepsDepartedReplicas
        | Quirk.FailsWhenClosedAfterLogin;

    private const short FetchVersionOfPlatformatic = 17;

    /// <summary>The quirks that the first <c>client.id</c> suggests; null before the first request.</summary>
    private Quirk? OfId { get; init; }

    /// <summary>Whether a request had a version that KafkaJS never uses. That client names no software.</summary>
    private bool IsNotKafkaJs { get; init; }

    /// <summary>Whether a fetch had Platformatic's version. Its connections for fetches name no software.</summary>
    private bool HasRecentFetch { get; init; }

    /// <summary>Adds the facts of a request's header.</summary>
    public ClientTraits With(short apiKey, short version, string? clientId) => this with
    {
        OfId = OfId ?? (NamesLibrdkafka(clientId) ? OfLibrdkafka : Has(clientId, "-StreamThread-") ? OfJava : 0),
        IsNotKafkaJs = IsNotKafkaJs || (VersionOfKafkaJs(apiKey) ?? version) != version,
        HasRecentFetch = HasRecentFetch || (apiKey == FetchRequest.ApiKey && version >= FetchVersionOfPlatformatic),
    };

    /// <summary>Decides the connection's quirks.</summary>
    public Quirk Quirks() => Software switch
    {
        null => Quirk.FailsWhenMoved | Quirk.FetchesAfterRejectedJoin | Quirk.HangsOnRecordsAfterRedirect
            | (OfId ?? 0) | (IsNotKafkaJs ? 0 : OfKafkaJs) | (HasRecentFetch ? Quirk.FetchesFromBothLeaders : 0),
        _ when NamesLibrdkafka(Software) => OfLibrdkafka | Quirk.NeedsAliases | Quirk.HangsBeforeSendingOffsets
            | Quirk.SkipsRefreshAfterHint | Quirk.RetriesWithoutIdempotence
            | (MayPredate(Software, new Version(2, 8)) ? 0 : Quirk.FollowsHintsWithoutError)
            | (MayPredate(Software, new Version(2, 10)) ? Quirk.MergesEqualAddresses : 0),
        _ when Has(Software, "kafka-java") => OfJava | Quirk.BumpsEpochWhenOvertaken,
        _ when Software.StartsWith("kgo ", StringComparison.Ordinal) => Quirk.None,
        _ => Quirk.FailsWhenMoved | Quirk.FailsWhenClosedAfterLogin | (OfId ?? 0),
    };

    private static short? VersionOfKafkaJs(short apiKey) =>
        apiKey == ApiVersionsRequest.ApiKey ? 2
        : apiKey == MetadataRequest.ApiKey ? 6
        : apiKey == ProduceRequest.ApiKey ? 7
        : apiKey == FindCoordinatorRequest.ApiKey ? 2
        : null;

    private static bool Has(string? text, string mark) => text?.Contains(mark, StringComparison.Ordinal) == true;

    private static bool NamesLibrdkafka(string? text) => Has(text, "rdkafka") || Has(text, "confluent-kafka-");

    private static bool MayPredate(string software, Version release) =>
        LibrdkafkaVersion().Match(software) is not { Success: true } found
        || Version.Parse(found.Groups[1].ValueSpan) < release;

    // Bindings name librdkafka's version after their own. Those for .NET and Go name only that of librdkafka.
    [GeneratedRegex(@"(?:rdkafka-v?|^(?:librdkafka|confluent-kafka-(?:dotnet|go)) )([0-9]{1,4}\.[0-9]{1,4})")]
    private static partial Regex LibrdkafkaVersion();
}
