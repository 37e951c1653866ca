using Tansu.CommandLine;

namespace Tansu.Broker.Login;

/// <summary>How tokens are judged. The names in brackets are Kafka's, after <c>sasl.oauthbearer.</c></summary>
internal sealed record TokenSettings
{
    /// <summary>The URL of the issuer's public keys, a JWKS document (<c>jwks.endpoint.url</c>).</summary>
    public required Uri Keys { get; init; }

    /// <summary>The issuer that a token must name; null for any (<c>expected.issuer</c>).</summary>
    public string? Issuer { get; init; }

    /// <summary>The audiences of which a token must name one; none for any (<c>expected.audience</c>).</summary>
    public IReadOnlyList<string> Audiences { get; init; } = [];

    /// <summary>The claim that names the user (<c>sub.claim.name</c>).</summary>
    public string PrincipalClaim { get; init; } = BrokerFlags.OauthPrincipalClaim.Default;

    /// <summary>The claim that names the user's groups; null to read none.</summary>
    public string? GroupsClaim { get; init; }

    /// <summary>How far the clocks of issuer and broker may differ (<c>clock.skew.seconds</c>).</summary>
    public TimeSpan ClockSkew { get; init; } = BrokerFlags.OauthClockSkew.Default;
}
