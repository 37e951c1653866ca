using System.Net;
using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace Tansu.Benchmarks;

/// <summary>A self-signed certificate with which <see cref="TimedS3"/> serves HTTPS.</summary>
internal sealed class S3Certificate : IDisposable
{
    private readonly X509Certificate2 _certificate;
    private readonly string _path;

    /// <summary>Makes the certificate, and saves it in a directory for the brokers.</summary>
    public S3Certificate(string directory)
    {
        using var key = RSA.Create(2048);
        var request = new CertificateRequest("CN=S3 mock", key, HashAlgorithmName.SHA256, RSASignaturePadding.Pkcs1);
        var names = new SubjectAlternativeNameBuilder();
        names.AddIpAddress(IPAddress.Loopback);
        request.CertificateExtensions.Add(names.Build());
        _certificate = request.CreateSelfSigned(DateTimeOffset.UtcNow.AddDays(-1), DateTimeOffset.UtcNow.AddDays(1));
        _path = Path.Combine(directory, "s3.crt");
        File.WriteAllText(_path, _certificate.ExportCertificatePem());
        Context = SslStreamCertificateContext.Create(_certificate, additionalCertificates: null, offline: true);
    }

    public SslStreamCertificateContext Context { get; }

    /// <summary>The variables with which a broker uses a server that has this certificate.</summary>
    public string[] VariablesFor(TimedS3 s3) =>
    [
        .. s3.Variables, $"AWS_ENDPOINT_URL_S3=https://127.0.0.1:{s3.Port}", $"AWS_CA_BUNDLE={_path}",
        $"LINK_URL=tcp://127.0.0.1:{Scratch.FreePort()}",
    ];

    public void Dispose() => _certificate.Dispose();
}
