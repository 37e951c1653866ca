using Tansu.CommandLine;

namespace Tansu.Broker.Login;

/// <summary>How clients log in. The names in brackets are Kafka's configurations.</summary>
internal sealed record LoginSettings
{
    /// <summary>The mechanisms that do not need further settings.</summary>
    public static readonly IReadOnlyList<string> PasswordMechanisms =
        [PlainExchange.Name, ScramMechanism.Sha256.Name, ScramMechanism.Sha512.Name];

    /// <summary>The SASL mechanisms that clients may use (<c>sasl.enabled.mechanisms</c>).</summary>
    public IReadOnlyList<string> Mechanisms { get; init; } = PasswordMechanisms;

    /// <summary>
    /// The least time from a wrong login to its answer (<c>connection.failed.authentication.delay.ms</c>). It also
    /// hides whether the user exists, since some checks take longer than others.
    /// </summary>
    public TimeSpan FailureDelay { get; init; } = BrokerFlags.FailedAuthenticationDelay.Default;

    /// <summary>
    /// The time after which a client must log in again (<c>connections.max.reauth.ms</c>, KIP-368); zero for never.
    /// </summary>
    public TimeSpan MaxSession { get; init; }

    /// <summary>How tokens are judged; null if clients cannot log in by OAUTHBEARER.</summary>
    public TokenSettings? Tokens { get; init; }

    /// <summary>Makes the settings from the command line's options.</summary>
    public static LoginSettings From(LoginOptions options) => new()
    {
        Mechanisms = options.Mechanisms is { Length: > 0 } chosen
            ? chosen
            : [.. PasswordMechanisms, .. options.TokenKeysUrl is null ? (string[])[] : [BearerExchange.Name]],
        FailureDelay = TimeSpan.FromMilliseconds(options.FailureDelayMs),
        MaxSession = TimeSpan.FromMilliseconds(options.MaxReauthMs),
        Tokens = options.TokenKeysUrl is not { } url ? null : new TokenSettings
        {
            Keys = url,
            Issuer = options.TokenIssuer,
            Audiences = AudiencesOf(options.TokenAudience),
            PrincipalClaim = options.TokenPrincipalClaim,
            GroupsClaim = options.TokenGroupsClaim,
            ClockSkew = TimeSpan.FromSeconds(options.TokenClockSkewSeconds),
        },
    };

    /// <summary>Splits a list as Kafka does. Empty items stay, so that a lone comma does not let in all.</summary>
    private static string[] AudiencesOf(string? list) => list?.Split(',', StringSplitOptions.TrimEntries) ?? [];
}
