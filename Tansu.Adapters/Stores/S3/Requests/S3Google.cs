using System.Globalization;
using System.Net;
using System.Net.Http.Headers;
using System.Security.Cryptography;
using System.Text;
using Amazon.Runtime;

namespace Tansu.Adapters.Stores;

/// <summary>
/// Translates conditional writes for Google Cloud Storage, whose S3 interface ignores the conditions of a PUT.
/// </summary>
/// <remarks>
/// <para>Google has a condition of its own, on an object's generation: a number that each write changes, with 0 for no
/// object. So this handler presents a response's generation as its ETag, and sends a condition on an ETag as one on a
/// generation.</para>
/// <para>Google refuses a request that has both its own headers and Amazon's, which include those of the signature. It
/// also ignores its own condition under an Amazon name. A conditional PUT is therefore signed again in Google's way
/// (V4, with the same HMAC key). With a workload identity, a token replaces every signature.</para>
/// </remarks>
internal sealed class S3Google(
    HttpMessageHandler inner, AWSCredentials credentials, TokenSource? tokens, StoreClock clock)
    : DelegatingHandler(inner)
{
    private const string Algorithm = "GOOG4-HMAC-SHA256";
    private const string UnsignedPayload = "UNSIGNED-PAYLOAD";
    private const string AmazonHeaders = "x-amz-";
    private const string GoogleHeaders = "x-goog-";

    /// <summary>Begins the ETag that stands for a generation.</summary>
    private const string Generation = "generation-";

    protected override async Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
    {
        if (request.Method == HttpMethod.Put && TakeGeneration(request.Headers) is { } generation)
        {
            request.Headers.Add("x-goog-if-generation-match", generation);
        }

        if (tokens is not null)
        {
            RemoveAmazons(request);
            request.Headers.Authorization = new("Bearer", await tokens.GetAsync(GoogleIdentity.Http, cancellationToken));
        }
        else if (request.RequestUri!.Query.Length == 0 && request.Headers.NonValidated.Any(IsGoogles))
        {
            Sign(request, await credentials.GetCredentialsAsync().ConfigureAwait(false));
        }

        var response = await base.SendAsync(request, cancellationToken).ConfigureAwait(false);
        if (response.StatusCode == HttpStatusCode.Unauthorized)
        {
            tokens?.Drop(request.Headers.Authorization?.Parameter);
        }

        if (response.Headers.TryGetValues("x-goog-generation", out var written))
        {
            response.Headers.ETag = new EntityTagHeaderValue($"\"{Generation}{written.First()}\"");
        }

        return response;
    }

    /// <summary>
    /// Removes the condition on an ETag, and returns the generation that it stands for. Null if there is no condition.
    /// </summary>
    private static string? TakeGeneration(HttpRequestHeaders headers)
    {
        var generation = headers.NonValidated.Contains("If-None-Match") ? "0"
            : headers.NonValidated.TryGetValues("If-Match", out var eTags) ? eTags.ToString().Trim('"')[Generation.Length..]
            : null;
        headers.Remove("If-None-Match");
        headers.Remove("If-Match");
        return generation;
    }

    private void Sign(HttpRequestMessage request, ImmutableCredentials key)
    {
        RemoveAmazons(request);
        var now = DateTimeOffset.UtcNow + clock.WallClockLag;
        var date = now.ToString("yyyyMMdd", CultureInfo.InvariantCulture);
        var time = now.ToString("yyyyMMdd'T'HHmmss'Z'", CultureInfo.InvariantCulture);
        request.Headers.Add("x-goog-date", time);
        request.Headers.Add("x-goog-content-sha256", UnsignedPayload);

        var signed = request.Headers.NonValidated
            .Where(IsGoogles)
            .Select(static header => (Name: header.Key.ToLowerInvariant(), Value: header.Value.ToString()))
            .Append((Name: "host", Value: request.Headers.Host ?? request.RequestUri!.Authority))
            .OrderBy(static header => header.Name, StringComparer.Ordinal)
            .ToList();
        var names = string.Join(';', signed.Select(static header => header.Name));
        var headers = string.Concat(signed.Select(static header => $"{header.Name}:{header.Value}\n"));
        var canonical = $"{request.Method}\n{request.RequestUri!.AbsolutePath}\n\n{headers}\n{names}\n{UnsignedPayload}";

        // Any region is valid, because the bucket's name determines the location.
        var scope = $"{date}/auto/storage/goog4_request";
        var toSign = $"{Algorithm}\n{time}\n{scope}\n{Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(canonical)))}";
        var secret = Encoding.UTF8.GetBytes("GOOG4" + key.SecretKey);
        foreach (var part in scope.Split('/'))
        {
            secret = HMACSHA256.HashData(secret, Encoding.UTF8.GetBytes(part));
        }

        var signature = Convert.ToHexStringLower(HMACSHA256.HashData(secret, Encoding.UTF8.GetBytes(toSign)));
        request.Headers.Remove("Authorization");
        request.Headers.TryAddWithoutValidation(
            "Authorization",
            $"{Algorithm} Credential={key.AccessKey}/{scope}, SignedHeaders={names}, Signature={signature}");
    }

    private static void RemoveAmazons(HttpRequestMessage request)
    {
        foreach (var name in request.Headers.NonValidated.Select(static header => header.Key).Where(IsAmazons).ToList())
        {
            request.Headers.Remove(name);
        }
    }

    private static bool IsGoogles(KeyValuePair<string, HeaderStringValues> header) =>
        header.Key.StartsWith(GoogleHeaders, StringComparison.OrdinalIgnoreCase);

    public static bool IsAmazons(string name) => name.StartsWith(AmazonHeaders, StringComparison.OrdinalIgnoreCase);
}
