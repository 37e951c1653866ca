using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using System.Security.Cryptography.X509Certificates;
using Tansu.Codec.Network;

namespace Tansu.Client;

/// <summary>Starts TLS on connections to brokers, and says in words why a broker is not trusted.</summary>
internal sealed class TlsClient
{
    /// <summary>The trusted certificates; null for those of the system.</summary>
    public X509Certificate2Collection? Authorities { get; init; }

    /// <summary>The client's own certificate with its chain; null for none.</summary>
    public SslStreamCertificateContext? Certificate { get; init; }

    /// <summary>Whether the certificate has to be for the name by which the client has found the broker.</summary>
    public bool ChecksName { get; init; } = true;

    /// <summary>Whether any certificate is accepted. Only for requests that have no secret or effect.</summary>
    public bool TrustsAnyone { get; init; }

    /// <summary>The versions of TLS to offer; `None` for those of the system.</summary>
    public SslProtocols Versions { get; init; }

    /// <summary>The cipher suites to offer; null for those of the system.</summary>
    public CipherSuitesPolicy? CipherSuites { get; init; }

    private PeerTrust Trust => new(Authorities, "ssl.truststore.location or BOOTSTRAP_CA", peerIsClient: false);

    /// <summary>Starts TLS on a connection.</summary>
    /// <exception cref="KafkaClientException">The broker is not trusted, or does not speak TLS.</exception>
    public async Task<SslStream> StartAsync(Socket socket, BrokerAddress address, CancellationToken cancellationToken)
    {
        string? problem = null;
        var options = new SslClientAuthenticationOptions
        {
            TargetHost = address.Host,
            EnabledSslProtocols = Versions,
            CipherSuitesPolicy = CipherSuites,
            CertificateChainPolicy = Trust.NewPolicy(),
            ClientCertificateContext = Certificate,
            RemoteCertificateValidationCallback = (_, certificate, chain, errors) =>
            {
                problem = TrustsAnyone ? null : ProblemOf(certificate as X509Certificate2, chain, errors, address.Host);
                return problem is null;
            },
        };
        var name = address.Text;
        var stream = new SslStream(new NetworkStream(socket, ownsSocket: false));
        try
        {
            await stream.AuthenticateAsClientAsync(options, cancellationToken);
            return stream;
        }
        catch (Exception failure) when (failure is AuthenticationException or IOException)
        {
            await stream.DisposeAsync();
            if (problem is not null)
            {
                throw new KafkaClientException($"{name} is not trusted: {problem}", isRetriable: false, failure);
            }

            // A broker that stops closes connections too, so try again if it has answered before.
            throw new KafkaClientException(
                $"TLS handshake with {name} failed: {Describe(failure)}", isRetriable: failure is IOException, failure);
        }
        catch
        {
            await stream.DisposeAsync();
            throw;
        }
    }

    /// <summary>Whether a server answers at an address with a certificate. Used only to explain a failure.</summary>
    public static async Task<bool> IsSpokenAtAsync(BrokerAddress address, CancellationToken cancellationToken)
    {
        using var patience = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        patience.CancelAfter(TimeSpan.FromSeconds(2));
        var hasCertificate = false;
        try
        {
            using var socket = await Dialer.ConnectAsync(address.Host, address.Port, patience.Token);
            await using var stream = new SslStream(new NetworkStream(socket, ownsSocket: false));
            await stream.AuthenticateAsClientAsync(
                new SslClientAuthenticationOptions
                {
                    TargetHost = address.Host,
                    RemoteCertificateValidationCallback = (_, certificate, _, _) =>
                    {
                        hasCertificate = certificate is not null;
                        return false;
                    },
                },
                patience.Token);
        }
        catch (Exception failure) when (failure is AuthenticationException or IOException or SocketException or OperationCanceledException)
        {
            // The handshake always fails, because the callback refuses each certificate.
        }

        return hasCertificate;
    }

    /// <summary>Says why a read or write over TLS failed; null if the connection just broke.</summary>
    public static string? AlertOf(Exception failure)
    {
        var text = failure.GetBaseException().Message;
        return text.Contains("certificate required", StringComparison.OrdinalIgnoreCase)
            || text.Contains("bad certificate", StringComparison.OrdinalIgnoreCase)
            || text.Contains("alert number 116", StringComparison.Ordinal)
            || text.Contains("alert number 42", StringComparison.Ordinal)
                ? "it requires a client certificate, or a different one (ssl.keystore.location)"
                : text.Contains("alert", StringComparison.OrdinalIgnoreCase) ? text.TrimEnd('.') : null;
    }

    private static string Describe(Exception failure) => AlertOf(failure) ?? failure switch
    {
        AuthenticationException { InnerException: null } =>
            "the server does not speak TLS; this may be a plaintext listener",
        IOException =>
            "it closed the connection during the handshake; the broker is unavailable or at a connection limit, or "
            + "this is a plaintext listener",
        _ => failure.GetBaseException().Message.TrimEnd('.'),
    };

    private string? ProblemOf(X509Certificate2? certificate, X509Chain? chain, SslPolicyErrors errors, string host)
    {
        if (certificate is null)
        {
            return "it has no certificate";
        }

        if (Trust.ProblemOf(chain, errors) is { } problem)
        {
            return $"its certificate {problem}";
        }

        return ChecksName && errors.HasFlag(SslPolicyErrors.RemoteCertificateNameMismatch)
            ? $"its certificate is for {NamesOf(certificate)}, not for {host}"
            : null;
    }

    private static string NamesOf(X509Certificate2 certificate)
    {
        var names = certificate.Extensions.OfType<X509SubjectAlternativeNameExtension>()
            .SelectMany(extension => extension.EnumerateDnsNames().Concat(extension.EnumerateIPAddresses().Select(ip => ip.ToString())))
            .ToArray();
        return names.Length > 0 ? string.Join(", ", names) : certificate.Subject;
    }
}
