using System.Globalization;
using System.Net.Security;
using System.Security.Cryptography.X509Certificates;

namespace Tansu.Client;

/// <summary>
/// Decides whether the certificate of a TLS peer is trusted, for the broker and the command line. As in Java, a trusted
/// certificate can be a root CA, an intermediate CA or the peer's own.
/// </summary>
/// <param name="trusted">The trusted certificates; null for the system's CAs and rules.</param>
/// <param name="setting">The setting that specifies them, for messages.</param>
/// <param name="peerIsClient">Whether the peer is a client, and not a server.</param>
internal sealed class PeerTrust(X509Certificate2Collection? trusted, string setting, bool peerIsClient)
{
    private const X509ChainStatusFlags NoRoot = X509ChainStatusFlags.UntrustedRoot | X509ChainStatusFlags.PartialChain;

    /// <summary>Creates the policy for one handshake, to which SslStream adds the peer's chain.</summary>
    public X509ChainPolicy NewPolicy()
    {
        var policy = new X509ChainPolicy
        {
            RevocationMode = X509RevocationMode.NoCheck,
            DisableCertificateDownloads = true,
        };
        if (trusted is not null)
        {
            policy.TrustMode = X509ChainTrustMode.CustomRootTrust;

            // .NET prefers this store to the peer's chain, which may have the renewal of an intermediate CA.
            policy.CustomTrustStore.AddRange(trusted.Where(static one => !IsOutdatedIntermediate(one)).ToArray());

            // A peer need not send an intermediate CA that is trusted.
            policy.ExtraStore.AddRange(trusted);
        }

        return policy;
    }

    /// <summary>Returns the reason against a peer, to follow "the certificate"; null if it is trusted.</summary>
    /// <remarks>The reason can contain names that the peer has chosen. Host names are not checked.</remarks>
    public string? ProblemOf(X509Chain? chain, SslPolicyErrors errors)
    {
        var hasErrors = errors.HasFlag(SslPolicyErrors.RemoteCertificateChainErrors);
        if (chain is not { ChainElements.Count: > 0 } || (hasErrors && chain.ChainStatus.Length == 0))
        {
            return "cannot be verified";
        }

        X509Certificate2[] path = [.. chain.ChainElements.Select(static element => element.Certificate)];
        var flags = FlagsOf(chain.ChainStatus);
        var anchor = Array.FindIndex(path, IsTrusted);
        if (trusted is null ? (flags & NoRoot) != 0 : anchor < 0)
        {
            return $"was issued by an unknown CA, {path[^1].Issuer} ({setting} specifies the trusted CAs)";
        }

        // The issuer and the extensions of a certificate that is itself trusted do not matter.
        var problems = anchor == 0
            ? FlagsOf(chain.ChainElements[0].ChainElementStatus) & X509ChainStatusFlags.NotTimeValid
            : flags & ~NoRoot;

        // As in Java, the dates of a trusted intermediate CA do not matter.
        if (anchor > 0 && IsOutdatedIntermediate(path[anchor]) && path.Count(IsOutdated) == 1)
        {
            problems &= ~X509ChainStatusFlags.NotTimeValid;
        }

        if (problems != X509ChainStatusFlags.NoError)
        {
            return Describe(problems, path);
        }

        return trusted is null ? null : JavaChainRules.ProblemOf(path[..(anchor + 1)], peerIsClient);
    }

    // X509Certificate.Equals compares only the issuer and the serial number, which anyone can copy.
    private bool IsTrusted(X509Certificate2 certificate) =>
        trusted is not null && trusted.Any(one => one.RawDataMemory.Span.SequenceEqual(certificate.RawDataMemory.Span));

    private static bool IsOutdated(X509Certificate2 certificate) =>
        certificate.NotAfter.ToUniversalTime() < DateTime.UtcNow
        || certificate.NotBefore.ToUniversalTime() > DateTime.UtcNow;

    private static bool IsOutdatedIntermediate(X509Certificate2 certificate) =>
        IsOutdated(certificate) && certificate.Subject != certificate.Issuer;

    private string Describe(X509ChainStatusFlags problems, X509Certificate2[] path)
    {
        if (Array.Find(path, IsOutdated) is { } outdated)
        {
            return outdated.NotAfter < DateTime.Now
                ? $"has expired: {outdated.Subject} expired on {Utc(outdated.NotAfter)}"
                : $"is not valid yet: {outdated.Subject} is valid only from {Utc(outdated.NotBefore)}";
        }

        return problems.HasFlag(X509ChainStatusFlags.NotValidForUsage)
            ? $"is not valid for {(peerIsClient ? "client" : "server")} authentication (extended key usage)"
            : $"is not valid: {problems}";
    }

    private static X509ChainStatusFlags FlagsOf(X509ChainStatus[] statuses) =>
        statuses.Aggregate(X509ChainStatusFlags.NoError, static (all, one) => all | one.Status);

    private static string Utc(DateTime time) =>
        time.ToUniversalTime().ToString("yyyy-MM-dd HH:mm 'UTC'", CultureInfo.InvariantCulture);
}
