using Amazon;
using Amazon.Runtime;
using Amazon.Runtime.Signing;

namespace Tansu.Lake.Catalogs;

/// <summary>Signs a request with AWS Signature Version 4, for any service but S3.</summary>
public static class SigV4
{
    /// <summary>Adds the headers of the signature.</summary>
    internal static void Sign(
        HttpRequestMessage request, byte[] body, AwsKeys keys, string region, string service, DateTimeOffset now)
    {
        var url = request.RequestUri;
        var unsigned = new AWSSigningRequest { HttpMethod = request.Method, RequestUri = url, Content = body };
        foreach (var (name, value) in AWSSigV4Signer.Sign(unsigned, ParametersOf(keys, region, service, now)).Headers)
        {
            request.Headers.TryAddWithoutValidation(name, value);
        }
    }

    /// <summary>Returns the parameters of a presigned GET of a host's root, which is valid for 15 minutes.</summary>
    public static IEnumerable<(string Name, string Value)> Presign(
        string host, string action, AwsKeys keys, string region, string service, DateTimeOffset now)
    {
        var url = new UriBuilder("https", host) { Query = $"Action={Uri.EscapeDataString(action)}" }.Uri;
        var unsigned = new AWSSigningRequest { HttpMethod = HttpMethod.Get, RequestUri = url };
        var parameters = ParametersOf(keys, region, service, now);
        return AWSSigV4Signer.Presign(unsigned, parameters, TimeSpan.FromMinutes(15)).Uri.Query[1..].Split('&')
            .Select(static pair => pair.Split('=', 2))
            .Select(static pair => (pair[0], Uri.UnescapeDataString(pair[1])));
    }

    private static AWSSigV4Parameters ParametersOf(AwsKeys keys, string region, string service, DateTimeOffset now) =>
        new()
        {
            Credentials = keys.SessionToken is { Length: > 0 } token
                ? new SessionAWSCredentials(keys.Id, keys.Secret, token)
                : new BasicAWSCredentials(keys.Id, keys.Secret),
            Region = RegionEndpoint.GetBySystemName(region),
            Service = service,
            SignedAt = now.UtcDateTime,
        };
}
