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
    /// <remarks>TEST</remarks>
    NeedsAliases = 1 << 0,

    /// <summary>Before 2.10, librdkafka takes nodes with the same host and port for one.</summary>
    /// <remarks>TEST</remarks>
    MergesEqualAddresses = 1 << 1,

    /// <summary>librdkafka can send a later batch first, and treats the resulting error as fatal.</summary>
    /// <remarks>TEST</remarks>
    OvertakesOwnBatches = 1 << 2,

    /// <summary>Java bumps its epoch if a batch overtakes another at a leader move, and duplicates records.</summary>
    /// <remarks>TEST</remarks>
    BumpsEpochWhenOvertaken = 1 << 3,

    /// <summary>librdkafka forgets a new leader for a second if the same Metadata response omits the old one.</summary>
    /// <remarks>TEST</remarks>
    NeedsDepartedLeaders = 1 << 4,

    /// <summary>librdkafka waits without a limit for a departed group coordinator in a transaction.</summary>
    /// <remarks>TEST</remarks>
    HangsBeforeSendingOffsets = 1 << 5,

    /// <summary>A librdkafka consumer joins with a new member id without leaving, so its group would wait.</summary>
    /// <remarks>TEST</remarks>
    AbandonsMemberIds = 1 << 6,

    /// <summary>librdkafka follows a leader hint without refreshing its metadata, so other partitions stay.</summary>
    /// <remarks>TEST</remarks>
    SkipsRefreshAfterHint = 1 << 7,

    /// <summary>librdkafka retries NOT_LEADER_OR_FOLLOWER even with <c>retries=0</c>.</summary>
    /// <remarks>TEST</remarks>
    AlwaysRetriesRedirects = 1 << 8,

    /// <summary>Java retries an unknown topic id in OffsetFetch until it times out, unless it reconnects.</summary>
    /// <remarks>TEST</remarks>
    KeepsUnknownTopicIds = 1 << 9,

    /// <summary>Java never retries an asynchronous commit, so a lower offset from it is a seek.</summary>
    /// <remarks>TEST</remarks>
    NeverRetriesCommits = 1 << 10,

    /// <summary>KafkaJS fetches at its old positions after a rejected join, except for NOT_COORDINATOR.</summary>
    /// <remarks>TEST</remarks>
    FetchesAfterRejectedJoin = 1 << 11,

    /// <summary>KafkaJS hangs if a broker sends it records after it has redirected a commit.</summary>
    /// <remarks>TEST</remarks>
    HangsOnRecordsAfterRedirect = 1 << 12,

    /// <summary>The retry of a KafkaJS send skips brokers that have responded, and so loses moved partitions.</summary>
    /// <remarks>TEST</remarks>
    LosesPartialSends = 1 << 13,

    /// <summary>
    /// Redirects and disconnects can reach the application as failures. Only Java, librdkafka and franz-go hide them.
    /// </summary>
    /// <remarks>TEST</remarks>
    FailsWhenMoved = 1 << 14,

    /// <summary>Since 2.8, librdkafka follows a leader hint even if its batch was stored.</summary>
    /// <remarks>TEST</remarks>
    FollowsHintsWithoutError = 1 << 15,
}

/// <summary>The facts by which a connection's client library is recognized.</summary>
/// <param name="Software">The name and version from ApiVersions (KIP-511); null if the client has sent none.</param>
internal readonly partial record struct ClientTraits(string? Software)
{
    private const Quirk OfLibrdkafka = Quirk.OvertakesOwnBatches | Quirk.NeedsDepartedLeaders | Quirk.AbandonsMemberIds;
    private const Quirk OfJava = Quirk.KeepsUnknownTopicIds | Quirk.NeverRetriesCommits;
    private const short ApiVersionsOfKafkaJs = 2;
    private const short MetadataOfKafkaJs = 6;

    /// <summary>The quirks that the first <c>client.id</c> suggests; null before the first request.</summary>
    private Quirk? OfId { get; init; }

    private short? ApiVersionsVersion { get; init; }

    private short? MetadataVersion { get; init; }

    /// <summary>Adds the facts of a request's header.</summary>
    public ClientTraits With(short apiKey, short version, string? clientId) => this with
    {
        OfId = OfId ?? (NamesLibrdkafka(clientId) ? OfLibrdkafka : Has(clientId, "-StreamThread-") ? OfJava : 0),
        ApiVersionsVersion = apiKey == ApiVersionsRequest.ApiKey ? version : ApiVersionsVersion,
        MetadataVersion = apiKey == MetadataRequest.ApiKey ? version : MetadataVersion,
    };

    /// <summary>Decides the connection's quirks.</summary>
    public Quirk Quirks() => Software switch
    {
        null => Quirk.FailsWhenMoved | Quirk.FetchesAfterRejectedJoin | Quirk.HangsOnRecordsAfterRedirect
            | (OfId ?? 0) | (HasVersionsOfKafkaJs() ? Quirk.LosesPartialSends : 0),
        _ when NamesLibrdkafka(Software) => OfLibrdkafka | Quirk.NeedsAliases | Quirk.HangsBeforeSendingOffsets
            | Quirk.SkipsRefreshAfterHint | Quirk.AlwaysRetriesRedirects
            | (MayPredate(Software, new Version(2, 8)) ? 0 : Quirk.FollowsHintsWithoutError)
            | (MayPredate(Software, new Version(2, 10)) ? Quirk.MergesEqualAddresses : 0),
        _ when Has(Software, "kafka-java") => OfJava | Quirk.BumpsEpochWhenOvertaken,
        _ when Software.StartsWith("kgo ", StringComparison.Ordinal) => Quirk.None,
        _ => Quirk.FailsWhenMoved | (OfId ?? 0),
    };

    private static bool Has(string? text, string mark) => text?.Contains(mark, StringComparison.Ordinal) == true;

    private static bool NamesLibrdkafka(string? text) => Has(text, "rdkafka") || Has(text, "confluent-kafka-");

    private static bool MayPredate(string software, Version release) =>
        LibrdkafkaVersion().Match(software) is not { Success: true } found
        || Version.Parse(found.Groups[1].ValueSpan) < release;

    // Bindings name librdkafka's version after their own. Those for .NET and Go name only that of librdkafka.
    [GeneratedRegex(@"(?:rdkafka-v?|^(?:librdkafka|confluent-kafka-(?:dotnet|go)) )([0-9]{1,4}\.[0-9]{1,4})")]
    private static partial Regex LibrdkafkaVersion();

    /// <summary>KafkaJS never names its software, and sends ApiVersions only on its first connection.</summary>
    private bool HasVersionsOfKafkaJs() =>
        MetadataVersion == MetadataOfKafkaJs && ApiVersionsVersion is null or ApiVersionsOfKafkaJs;
}
