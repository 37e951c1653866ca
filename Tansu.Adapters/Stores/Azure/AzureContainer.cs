using System.Globalization;
using System.Net;
using System.Net.Http.Headers;
using System.Xml;
using Tansu.Codec.Network;

namespace Tansu.Adapters.Stores;

/// <summary>
/// Sends requests to a container (https://learn.microsoft.com/rest/api/storageservices/blob-service-rest-api).
/// </summary>
internal sealed class AzureContainer(S3Http http, AzureSettings settings) : IObjectServer
{
    /// <summary>The first API version whose listings mark the directories of a hierarchical namespace.</summary>
    private const string Version = "2020-10-02";

    /// <summary>Azure's limit for one page of a listing.</summary>
    private const int MaxPageKeys = 5000;

    private readonly HttpMessageInvoker _http = new(http, disposeHandler: false);
    private readonly StoreClock _clock = http.Clock;

    // Requests for tokens must not count as requests to the store, and their clock is not the store's.
    private readonly HttpMessageInvoker _tokens = settings.Credential.AsksDirectly
        ? new(Dialer.CreateHttpHandler(usesProxy: false))
        : new(http.InnerHandler!, disposeHandler: false);

    private readonly string _container = $"{settings.Endpoint.AbsoluteUri.TrimEnd('/')}/{settings.Container}";

    public ObjectPlace Place => settings;

    public async Task<ObjectReply> GetAsync(string key, long position, long bytes, CancellationToken cancellationToken)
    {
        var request = Request(HttpMethod.Get, key);
        if (bytes < long.MaxValue)
        {
            request.Headers.Add("x-ms-range", string.Create(CultureInfo.InvariantCulture, $"bytes={position}-{position + bytes - 1}"));
        }
        else if (position > 0)
        {
            request.Headers.Add("x-ms-range", string.Create(CultureInfo.InvariantCulture, $"bytes={position}-"));
        }

        var response = await SendAsync(request, cancellationToken).ConfigureAwait(false);
        var content = response.Content.Headers;
        var length = content.ContentLength.GetValueOrDefault();
        return new ObjectReply(response)
        {
            Content = await response.Content.ReadAsStreamAsync(cancellationToken).ConfigureAwait(false),
            ContentLength = length,
            Length = content.ContentRange?.Length ?? length,
            ETag = ETagOf(response),
            LastModified = content.LastModified.GetValueOrDefault(),
        };
    }

    public async Task<long> GetLengthAsync(string key, CancellationToken cancellationToken)
    {
        using var response = await SendAsync(Request(HttpMethod.Head, key), cancellationToken).ConfigureAwait(false);
        return response.Content.Headers.ContentLength.GetValueOrDefault();
    }

    public async Task<string> PutAsync(string key, ObjectCondition condition, SequenceStream content, CancellationToken cancellationToken)
    {
        var request = Request(HttpMethod.Put, key);
        request.Headers.Add("x-ms-blob-type", "BlockBlob");
        if (condition.IsNew)
        {
            request.Headers.Add("If-None-Match", "*");
        }
        else if (condition.ETag is { } version)
        {
            request.Headers.TryAddWithoutValidation("If-Match", version);
        }

        request.Content = new StreamContent(content, 128 * 1024);
        request.Content.Headers.ContentLength = content.Length;
        request.Content.Headers.ContentType = new MediaTypeHeaderValue("application/octet-stream");
        using var response = await SendAsync(request, cancellationToken).ConfigureAwait(false);
        return ETagOf(response);
    }

    public async Task DeleteAsync(string key, CancellationToken cancellationToken)
    {
        var request = Request(HttpMethod.Delete, key);

        // Without this header, a blob with a snapshot would stay.
        request.Headers.Add("x-ms-delete-snapshots", "include");
        try
        {
            using var response = await SendAsync(request, cancellationToken).ConfigureAwait(false);
        }
        catch (ObjectServerException error) when (error.Fault == S3Fault.NoKey)
        {
            // The blob does not exist, as intended.
        }
    }

    /// <summary>
    /// Returns false. Azure can delete up to 256 blobs with one request, but each of them is signed and charged
    /// separately, so nothing is gained.
    /// </summary>
    public Task<bool> TryDeleteManyAsync(IReadOnlyList<string> keys, CancellationToken cancellationToken) => Task.FromResult(false);

    /// <summary>
    /// Lists a page. Azure's lists always begin with the first key, so keys up to <paramref name="startAfter"/> are
    /// dropped here, and read in the largest pages.
    /// </summary>
    public async Task<ObjectPage> ListAsync(
        string prefix,
        string? startAfter,
        int pageKeys,
        string? continuation,
        CancellationToken cancellationToken)
    {
        var (page, _) = await ListPageAsync(
            prefix, startAfter is null ? pageKeys : MaxPageKeys, continuation, cancellationToken).ConfigureAwait(false);
        return startAfter is null
            ? page
            : page with { Objects = [.. page.Objects.Where(found => string.CompareOrdinal(found.Key, startAfter) > 0)] };
    }

    public bool SeeksInListings => false;

    /// <summary>A hierarchical namespace keeps a directory after its last blob is deleted.</summary>
    public async Task<int> DeleteDirectoriesAsync(string prefix, CancellationToken cancellationToken)
    {
        // Without the slash, the listing includes the directory itself.
        var (_, directories) = await ListPageAsync(prefix.TrimEnd('/'), MaxPageKeys, null, cancellationToken)
            .ConfigureAwait(false);
        var deleted = 0;
        foreach (var directory in directories
            .Where(name => (name + "/").StartsWith(prefix, StringComparison.Ordinal))
            .OrderByDescending(static name => name.Length))
        {
            try
            {
                using var response = await SendAsync(Request(HttpMethod.Delete, directory), cancellationToken)
                    .ConfigureAwait(false);
                deleted++;
            }
            catch (ObjectServerException error) when (error.Fault is S3Fault.NoKey or S3Fault.Denied)
            {
                // The directory is gone already, or is not empty.
            }
        }

        return deleted;
    }

    public void Dispose()
    {
        _http.Dispose();
        _tokens.Dispose();
    }

    /// <summary>Returns the ETag as the server has written it. HTTP's parser would drop one without quotes.</summary>
    private static string ETagOf(HttpResponseMessage response) =>
        response.Headers.NonValidated.TryGetValues("ETag", out var values) ? values.ToString() : string.Empty;

    private async Task<(ObjectPage Page, List<string> Directories)> ListPageAsync(
        string prefix, int pageKeys, string? continuation, CancellationToken cancellationToken)
    {
        var query = $"?restype=container&comp=list&maxresults={pageKeys.ToString(CultureInfo.InvariantCulture)}"
            + $"&prefix={Uri.EscapeDataString(prefix)}"
            + (continuation is null ? string.Empty : $"&marker={Uri.EscapeDataString(continuation)}");
        using var response = await SendAsync(Request(HttpMethod.Get, null, query), cancellationToken)
            .ConfigureAwait(false);
        return ReadPage(await response.Content.ReadAsByteArrayAsync(cancellationToken).ConfigureAwait(false));
    }

    private static (ObjectPage Page, List<string> Directories) ReadPage(byte[] content)
    {
        var found = new List<ListedObject>();
        var directories = new List<string>();
        string? next = null;
        var blob = default(ListedObject);
        var isDirectory = false;
        using var reader = XmlReader.Create(new MemoryStream(content), new XmlReaderSettings { DtdProcessing = DtdProcessing.Prohibit });
        reader.Read();
        while (!reader.EOF)
        {
            if (reader is { NodeType: XmlNodeType.EndElement, Name: "Blob" })
            {
                if (isDirectory)
                {
                    directories.Add(blob.Key);
                }
                else
                {
                    found.Add(blob);
                }
            }

            if (reader.NodeType != XmlNodeType.Element)
            {
                reader.Read();
                continue;
            }

            // Reading an element's text also moves on to the next node.
            switch (reader.Name)
            {
                case "Blob":
                    (blob, isDirectory) = (default, false);
                    reader.Read();
                    break;
                case "Name":
                    blob = blob with { Key = reader.ReadElementContentAsString() };
                    break;
                case "Content-Length":
                    blob = blob with { Length = reader.ReadElementContentAsLong() };
                    break;
                case "Last-Modified":
                    blob = blob with { LastModified = DateTimeOffset.Parse(reader.ReadElementContentAsString(), CultureInfo.InvariantCulture) };
                    break;
                case "ResourceType":
                    // Accounts with a hierarchical namespace list directories as well.
                    isDirectory = reader.ReadElementContentAsString() == "directory";
                    break;
                case "NextMarker":
                    next = reader.ReadElementContentAsString();
                    break;
                default:
                    reader.Read();
                    break;
            }
        }

        return (new ObjectPage(found, string.IsNullOrEmpty(next) ? null : next), directories);
    }

    private HttpRequestMessage Request(HttpMethod method, string? key, string query = "")
    {
        // The keys of tables have the values of their partitions.
        var path = key is null ? query : "/" + Uri.EscapeDataString(key).Replace("%2F", "/", StringComparison.Ordinal);
        var request = new HttpRequestMessage(method, _container + path);
        request.Headers.Add("x-ms-version", Version);

        // Azure rejects a signature that is 15 minutes old, and the rejection reports the current time.
        var now = DateTimeOffset.UtcNow + _clock.WallClockLag;
        request.Headers.Add("x-ms-date", now.ToString("R", CultureInfo.InvariantCulture));
        return request;
    }

    /// <exception cref="ObjectServerException">The server refused the request, or its name has no address.</exception>
    private async Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
    {
        await settings.Credential.AuthorizeAsync(request, _tokens, cancellationToken).ConfigureAwait(false);
        HttpResponseMessage response;
        try
        {
            response = await _http.SendAsync(request, cancellationToken).ConfigureAwait(false);
        }
        catch (HttpRequestException error) when (error.HttpRequestError == HttpRequestError.NameResolutionError)
        {
            // Every account has a host name of its own, so the account's name may be wrong.
            throw new ObjectServerException(
                0,
                S3Fault.NotSent,
                $"cannot resolve {settings.Where}; check the account name ({settings.Account}), the endpoint and the "
                + "network.",
                error);
        }

        if (response.StatusCode is HttpStatusCode.OK or HttpStatusCode.Created or HttpStatusCode.Accepted or HttpStatusCode.PartialContent)
        {
            return response;
        }

        using (response)
        {
            if (response.StatusCode == HttpStatusCode.Unauthorized
                || (response.Headers.TryGetValues("x-ms-error-code", out var codes)
                    && codes.Contains("AuthenticationFailed")))
            {
                settings.Credential.OnRejected(request);
            }

            throw AzureErrors.Of(response, settings);
        }
    }
}
