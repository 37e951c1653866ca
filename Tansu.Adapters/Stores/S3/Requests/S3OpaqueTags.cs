namespace Tansu.Adapters.Stores;

/// <summary>Keeps the driver from reading a meaning into ETags.</summary>
/// <remarks>
/// The driver takes an ETag without a dash for the MD5 of the content, and fails a read if it is not. Many servers give
/// other ETags. So the driver gets each ETag behind a dash, and <see cref="Original"/> takes the dash away.
/// </remarks>
internal sealed class S3OpaqueTags(HttpMessageHandler inner) : DelegatingHandler(inner)
{
    private const string Header = "ETag";

    /// <summary>Returns the server's ETag for one that the driver reports, without the quotes around it.</summary>
    public static string Original(string? reported) => reported switch
    {
        ['-', '"', .. var quoted, '"'] => quoted,
        ['-', .. var other] => other,
        _ => reported ?? string.Empty,
    };

    protected override async Task<HttpResponseMessage> SendAsync(
        HttpRequestMessage request, CancellationToken cancellationToken)
    {
        var response = await base.SendAsync(request, cancellationToken).ConfigureAwait(false);
        if (response.Headers.NonValidated.TryGetValues(Header, out var values))
        {
            var marked = $"-{values}";
            response.Headers.Remove(Header);
            response.Headers.TryAddWithoutValidation(Header, marked);
        }

        return response;
    }
}
