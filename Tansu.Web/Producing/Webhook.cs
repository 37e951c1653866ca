using System.Collections.Frozen;
using System.Text;
using Tansu.Codec.Records;
using Tansu.Web.Http;

namespace Tansu.Web.Producing;

/// <summary>Turns a request into one record: its body is the value, and its headers are the record's.</summary>
internal static class Webhook
{
    /// <summary>Credentials, cookies, and the headers that describe only this connection (RFC 9110, 7.6.1).</summary>
    private static readonly FrozenSet<string> Omitted = FrozenSet.Create(
        StringComparer.Ordinal,
        "authorization",
        "proxy-authorization",
        "cookie",
        "connection",
        "proxy-connection",
        "keep-alive",
        "te",
        "trailer",
        "transfer-encoding",
        "upgrade",
        "expect",
        "content-length",
        "host");

    /// <summary>Adds the record of a request whose body has been read.</summary>
    /// <returns>The error; null if the record was added.</returns>
    public static PostError? Read(HttpRequest request, PostedRecords records)
    {
        var ofConnection = request.Header("Connection")?.Split(',', StringSplitOptions.TrimEntries) ?? [];
        var keyHeader = request.Parameter("key-header");
        var key = request.Parameter("key") is { } text ? Encoding.UTF8.GetBytes(text) : (ReadOnlyMemory<byte>?)null;

        // Senders add parameters of their own, so only those that look like ours are checked.
        var keyParameters = request.Query.Split('&')
            .Count(static one => string.Concat(one.Split('=')[0].Where(char.IsLetterOrDigit)).ToLowerInvariant()
                is "key" or "keyheader");
        if (keyParameters > (key is null && keyHeader is null ? 0 : 1))
        {
            return PostError.Invalid("Specify the key once, as ?key=VALUE or ?key-header=NAME.");
        }

        var headers = new List<RecordHeader>(request.Headers.Length);
        foreach (var line in request.Headers)
        {
            // Proxies change the case of names, so consumers get one spelling. Latin-1 returns the value's bytes.
            var colon = line.IndexOf(':', StringComparison.Ordinal);
            var name = line[..colon].ToLowerInvariant();
            if (!Omitted.Contains(name) && !ofConnection.Contains(name, StringComparer.OrdinalIgnoreCase))
            {
                var value = Encoding.Latin1.GetBytes(line, colon + 2, line.Length - colon - 2);
                headers.Add(new(Encoding.Latin1.GetBytes(name), value));
                if (name.Equals(keyHeader, StringComparison.OrdinalIgnoreCase))
                {
                    key ??= value;
                }
            }
        }

        if (keyHeader is not null && key is null)
        {
            return PostError.Invalid($"The request has no header {keyHeader} that can be the key. Check ?key-header.");
        }

        records.Add(partition: null, key, request.Body, [.. headers]);
        return null;
    }
}
