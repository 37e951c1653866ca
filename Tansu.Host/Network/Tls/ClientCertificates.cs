using System.Globalization;
using System.Net.Security;
using System.Security.Authentication;
using System.Security.Cryptography.X509Certificates;
using Serilog;
using Tansu.Broker.Network;
using Tansu.CommandLine;

namespace Tansu.Host.Network;

/// <summary>Checks the certificates of clients, and makes principals from them.</summary>
internal sealed class ClientCertificates : IDisposable
{
    private readonly TlsClientAuth _auth;
    private readonly PrincipalMapping _mapping;

    /// <summary>The CAs of clients; null if clients are not asked for a certificate.</summary>
    private readonly WatchedFiles<X509Certificate2Collection>? _authorities;

    /// <param name="auth">Whether clients have to show a certificate.</param>
    /// <param name="options">The files with the CAs of clients, and the rules for principals.</param>
    /// <param name="passwords">See <see cref="CertificateFiles.Read"/>.</param>
    /// <param name="log">The log, which tells of new CAs.</param>
    /// <param name="timeProvider">The clock for looking at the files again.</param>
    /// <exception cref="TlsFileException">The CAs or rules cannot be used.</exception>
    public ClientCertificates(
        TlsClientAuth auth, TlsOptions options, string[]? passwords, ILogger log, TimeProvider timeProvider)
    {
        _auth = auth;
        _mapping = PrincipalMapping.Parse(options.PrincipalMappingRules);
        _authorities = auth == TlsClientAuth.None ? null : new WatchedFiles<X509Certificate2Collection>(
            "client CAs",
            () => CertificateFiles.Read(options.ClientAuthorities ?? "", keys: null, passwords),
            static files => files.LoadAuthorities(),
            log,
            timeProvider);
    }

    /// <summary>Returns the options of one handshake.</summary>
    /// <param name="certificate">The broker's certificate.</param>
    /// <param name="isAccepted">Judges the client's certificate, also if there is none.</param>
    public SslServerAuthenticationOptions Options(ServerCertificate certificate, RemoteCertificateValidationCallback isAccepted) => new()
    {
        ServerCertificateContext = certificate.Context,
        EnabledSslProtocols = SslProtocols.Tls12 | SslProtocols.Tls13,
        ClientCertificateRequired = _auth != TlsClientAuth.None,

        // A resumed session has the client's certificate without its chain, so an intermediate CA would be missing.
        AllowTlsResume = _auth == TlsClientAuth.None,
        CertificateChainPolicy = _authorities is null ? null : Policy(_authorities.Loaded),
        RemoteCertificateValidationCallback = _auth == TlsClientAuth.None ? null : isAccepted,
    };

    /// <summary>Returns the reason against a client, as the end of a log line; null if it is accepted.</summary>
    public string? Judge(X509Certificate2? certificate, X509Chain? chain, SslPolicyErrors errors)
    {
        if (certificate is null)
        {
            return _auth == TlsClientAuth.Required
                ? "the client presented no certificate, but --tls-client-auth requires one"
                : null;
        }

        if (errors == SslPolicyErrors.None || IsFromIntermediate(chain, errors))
        {
            return null;
        }

        var subject = DistinguishedName.Printable(certificate.SubjectName);
        var flags = chain?.ChainStatus.Aggregate(X509ChainStatusFlags.NoError, (all, one) => all | one.Status) ?? X509ChainStatusFlags.NoError;
        if (flags.HasFlag(X509ChainStatusFlags.UntrustedRoot) || flags.HasFlag(X509ChainStatusFlags.PartialChain))
        {
            return $"the client's certificate ({subject}) was issued by a CA that is not in "
                + $"--tls-client-ca: {DistinguishedName.Printable(certificate.IssuerName)}";
        }

        if (flags.HasFlag(X509ChainStatusFlags.NotTimeValid))
        {
            return string.Create(
                CultureInfo.InvariantCulture,
                $"the client's certificate ({subject}) has expired or is not valid yet: it is valid from {certificate.NotBefore.ToUniversalTime():yyyy-MM-dd HH:mm} to {certificate.NotAfter.ToUniversalTime():yyyy-MM-dd HH:mm} UTC");
        }

        return flags.HasFlag(X509ChainStatusFlags.NotValidForUsage)
            ? $"the client's certificate ({subject}) is not valid for client authentication (extended key usage)"
            : $"the client's certificate ({subject}) is not valid: {flags}";
    }

    /// <summary>Returns the principal of an accepted certificate.</summary>
    /// <exception cref="TlsRefusedException">No rule gives it a name.</exception>
    public string PrincipalOf(X509Certificate2 certificate) =>
        _mapping.NameOf(DistinguishedName.Of(certificate.SubjectName)) is { } name
            ? $"User:{name}"
            : throw new TlsRefusedException(
                "no rule in --tls-principal-mapping-rules maps the client's certificate to a "
                + $"principal: {DistinguishedName.Printable(certificate.SubjectName)}");

    /// <summary>Stops looking for changed files.</summary>
    public void Dispose() => _authorities?.Dispose();

    /// <summary>
    /// Whether the chain is sound and leads to a named authority below another one. .NET trusts no such authority. Java
    /// does, and so it can be named here too.
    /// </summary>
    private bool IsFromIntermediate(X509Chain? chain, SslPolicyErrors errors) =>
        errors == SslPolicyErrors.RemoteCertificateChainErrors
        && chain is not null
        && _authorities?.Loaded is { } named
        && Array.TrueForAll(chain.ChainStatus, static one => one.Status is X509ChainStatusFlags.PartialChain or X509ChainStatusFlags.UntrustedRoot)
        && chain.ChainElements.Skip(1).Any(element =>
            named.Any(one => one.RawDataMemory.Span.SequenceEqual(element.Certificate.RawDataMemory.Span)));

    // Make a policy for each handshake: SslStream adds the client's own chain to it.
    private static X509ChainPolicy Policy(X509Certificate2Collection authorities)
    {
        var policy = new X509ChainPolicy
        {
            TrustMode = X509ChainTrustMode.CustomRootTrust,
            RevocationMode = X509RevocationMode.NoCheck,
            DisableCertificateDownloads = true,
        };
        policy.CustomTrustStore.AddRange(authorities);

        // A client need not send an intermediate CA that the broker has.
        policy.ExtraStore.AddRange(authorities);
        return policy;
    }
}
