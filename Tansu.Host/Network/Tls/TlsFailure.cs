using System.Globalization;
using System.Net.Sockets;
using System.Text.RegularExpressions;
using Tansu.Broker.Network;

namespace Tansu.Host.Network;

/// <summary>Names the causes of failed handshakes in the log.</summary>
internal static partial class TlsFailure
{
    /// <summary>OpenSSL's error codes for alerts are this number and the alert's own.</summary>
    private const int FirstAlertError = 1000;
    private const int CertificateExpired = 45;

    /// <summary>The first byte of a TLS record with an alert.</summary>
    private const byte Alert = 21;

    /// <summary>Returns the cause; empty if the client has gone before any response, as health checks do.</summary>
    /// <param name="error">The error of SslStream.</param>
    /// <param name="transport">The connection's bytes.</param>
    /// <param name="certificate">The broker's certificate, if the client got so far.</param>
    /// <param name="refusal">The reason against the client's certificate, if it was refused.</param>
    public static string Describe(Exception error, TlsTransport transport, ServerCertificate? certificate, string? refusal)
    {
        if (refusal is not null)
        {
            return refusal;
        }

        // Some clients say goodbye before they have said hello. Others time out while the broker waits for its store.
        if (transport.FirstBytes is [Alert, ..] || transport.HasLeftUnanswered)
        {
            return "";
        }

        if (transport.FirstBytes is [not TlsTransport.Handshake, ..])
        {
            return NotTls(transport.FirstBytes);
        }

        var reason = Innermost(error);
        if (Code(reason.Message) is { } code)
        {
            return Cause(code, certificate) ?? $"the TLS handshake failed: {reason.Message}";
        }

        if (transport.IsEnded || reason is SocketException or ObjectDisposedException)
        {
            return transport.FirstBytes.Length == 0 ? "" : GoneWithoutReason(certificate);
        }

        return $"the TLS handshake failed: {reason.Message}";
    }

    /// <summary>Returns the first cause of an error.</summary>
    public static Exception Innermost(Exception error) => error.GetBaseException();

    // Node.js sends no alert if it does not trust the broker, but neither does a client that times out.
    private static string GoneWithoutReason(ServerCertificate? certificate) => certificate switch
    {
        null => "the client aborted the TLS handshake without a reason",
        { Expired: { } expired } =>
            $"the client aborted the TLS handshake, and the broker's certificate has expired: {expired}",
        _ =>
            "the client aborted the TLS handshake without a reason; it may have timed out or shut down. If it never "
            + "connects, check that it trusts the broker's CA and that the certificate matches the address it uses",
    };

    private static string NotTls(byte[] first) => first switch
    {
        _ when ProxyHeader.Begins(first) => FrameReader.UnexpectedProxyHeader,
        [(byte)'G', (byte)'E', (byte)'T', ..] or [(byte)'P', (byte)'O' or (byte)'U', ..] or [(byte)'H', (byte)'E', ..] =>
            "this listener requires TLS, but the client sent plain HTTP",
        _ => "this listener requires TLS, but the client sent plaintext (set security.protocol=SSL or SASL_SSL)",
    };

    /// <summary>Returns the number of OpenSSL's reason in a text such as "error:0A000418:SSL routines::…".</summary>
    private static int? Code(string message)
    {
        var found = ErrorCode().Match(message);
        return found.Success ? int.Parse(found.Groups[1].ValueSpan, NumberStyles.HexNumber, CultureInfo.InvariantCulture) & 0xfff : null;
    }

    private static string? Cause(int code, ServerCertificate? certificate) => (code - FirstAlertError) switch
    {
        >= 42 and <= 49 when certificate?.Expired is { } expired =>
            $"the client rejected the broker's certificate, which has expired: {expired}",
        42 or 43 or 44 or 46 =>
            "the client rejected the broker's certificate; check that it trusts the CA and that the certificate "
            + "matches the address it connects to",
        CertificateExpired => "the client reports that the broker's certificate, or one of its CAs, has expired",
        48 =>
            "the client does not trust the CA of the broker's certificate (ssl.truststore.location or ssl.ca.location)",
        70 => "the client and the broker have no TLS version in common; the broker supports 1.2 and 1.3",
        40 => "the client could not negotiate TLS parameters (handshake_failure)",
        _ => code switch
        {
            193 => "the client and the broker have no cipher in common",
            258 or 266 or 267 =>
                "the client and the broker have no TLS version in common; the broker supports 1.2 and 1.3",
            _ => null,
        },
    };

    [GeneratedRegex("error:([0-9A-Fa-f]{8}):")]
    private static partial Regex ErrorCode();
}
