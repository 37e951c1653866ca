using System.Globalization;
using System.Security.Cryptography;
using System.Text;

namespace Tansu.Lake.Catalogs;

/// <summary>Signs a request with AWS Signature Version 4, for any service but S3.</summary>
/// <remarks>
/// The AWS SDK's signer does not fit self-hosted catalogs. It rejects regions that are not host names, and encodes
/// paths differently for the signing name <c>s3</c>.
/// </remarks>
public static class SigV4
{
    /// <summary>Adds the headers of the signature. The request's query is already encoded and sorted.</summary>
    internal static void Sign(
        HttpRequestMessage request, byte[] body, AwsKeys keys, string region, string service, DateTimeOffset now)
    {
        var url = request.RequestUri!;
        var time = TimeOf(now);
        var bodyHash = HashOf(body);
        List<(string Name, string Value)> headers =
            [("host", url.Authority), ("x-amz-content-sha256", bodyHash), ("x-amz-date", time)];
        if (keys.SessionToken is { Length: > 0 } session)
        {
            headers.Add(("x-amz-security-token", session));
        }

        var names = string.Join(';', headers.Select(header => header.Name));
        var canonical = string.Join(
            '\n',
            request.Method.Method,
            string.Join('/', url.AbsolutePath.Split('/').Select(Uri.EscapeDataString)),
            url.Query.TrimStart('?'),
            string.Concat(headers.Select(header => $"{header.Name}:{header.Value}\n")),
            names,
            bodyHash);
        string[] scope = [time[..8], region, service, "aws4_request"];
        headers.Add((
            "Authorization",
            $"AWS4-HMAC-SHA256 Credential={keys.Id}/{string.Join('/', scope)}, SignedHeaders={names}, "
            + $"Signature={SignatureOf(canonical, keys, time, scope)}"));
        foreach (var (name, value) in headers.Skip(1))
        {
            request.Headers.TryAddWithoutValidation(name, value);
        }
    }

    /// <summary>Returns the parameters of a presigned GET of a host's root, which is valid for 15 minutes.</summary>
    public static IReadOnlyList<(string Name, string Value)> Presign(
        string host, string action, AwsKeys keys, string region, string service, DateTimeOffset now)
    {
        var time = TimeOf(now);
        string[] scope = [time[..8], region, service, "aws4_request"];
        List<(string Name, string Value)> sorted =
        [
            ("Action", action),
            ("X-Amz-Algorithm", "AWS4-HMAC-SHA256"),
            ("X-Amz-Credential", $"{keys.Id}/{string.Join('/', scope)}"),
            ("X-Amz-Date", time),
            ("X-Amz-Expires", "900"),
            ("X-Amz-Security-Token", keys.SessionToken ?? ""),
            ("X-Amz-SignedHeaders", "host"),
        ];
        sorted.RemoveAll(one => one.Value.Length == 0);
        var query = string.Join('&', sorted.Select(one => $"{one.Name}={Uri.EscapeDataString(one.Value)}"));
        var canonical = $"GET\n/\n{query}\nhost:{host}\n\nhost\n{HashOf([])}";
        sorted.Add(("X-Amz-Signature", SignatureOf(canonical, keys, time, scope)));
        return sorted;
    }

    private static string SignatureOf(string canonical, AwsKeys keys, string time, string[] scope)
    {
        var text = $"AWS4-HMAC-SHA256\n{time}\n{string.Join('/', scope)}\n{HashOf(Encoding.UTF8.GetBytes(canonical))}";
        return Convert.ToHexStringLower(scope.Append(text).Aggregate(
            Encoding.UTF8.GetBytes("AWS4" + keys.Secret),
            (key, part) => HMACSHA256.HashData(key, Encoding.UTF8.GetBytes(part))));
    }

    private static string TimeOf(DateTimeOffset now) =>
        now.UtcDateTime.ToString("yyyyMMdd'T'HHmmss'Z'", CultureInfo.InvariantCulture);

    private static string HashOf(byte[] bytes) => Convert.ToHexStringLower(SHA256.HashData(bytes));
}
