using System.Globalization;
using System.Net.Security;
using System.Security.Cryptography.X509Certificates;

namespace Tansu.Host.Network;

/// <summary>A certificate of the broker.</summary>
/// <param name="File">The file of the certificate.</param>
/// <param name="Certificate">The certificate with its key.</param>
/// <param name="Context">The certificate with its chain, ready for handshakes.</param>
internal sealed record ServerCertificate(string File, X509Certificate2 Certificate, SslStreamCertificateContext Context)
{
    /// <summary>The file and the end of an expired certificate; null if the certificate is still valid.</summary>
    public string? Expired => Certificate.NotAfter < DateTime.Now
        ? string.Create(CultureInfo.InvariantCulture, $"{File}, on {Certificate.NotAfter.ToUniversalTime():yyyy-MM-dd HH:mm} UTC")
        : null;
}
