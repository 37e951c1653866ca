using System.Net;
using Amazon.Runtime;

namespace Tansu.Adapters.Stores;

/// <summary>Sends the ETag in <c>If-Match</c> with or without quotes, whichever the server accepts.</summary>
/// <remarks>
/// HTTP and Cloudflare R2 require quotes, while Ceph 16 and DigitalOcean never match a quoted ETag. Their 412 looks
/// like a lost race, so a rejected write is repeated in the other form until one write has succeeded. That is safe,
/// because a rejected write has had no effect, and both forms state the same condition.
/// </remarks>
/// <param name="startsQuoted">Whether to try quotes first.</param>
internal sealed class S3IfMatch(bool startsQuoted)
{
    private volatile Form _form = new(startsQuoted, IsConfirmed: false);

    /// <summary>Sends a conditional overwrite.</summary>
    /// <param name="eTag">The expected version, without quotes.</param>
    /// <param name="send">Sends the request with a value for the header.</param>
    public async Task<T> SendAsync<T>(string eTag, Func<string, Task<T>> send)
    {
        var form = _form;
        try
        {
            return await SendAsync(form.IsQuoted).ConfigureAwait(false);
        }
        catch (AmazonServiceException first) when (!form.IsConfirmed && (IsMismatch(first) || IsMalformed(first)))
        {
            try
            {
                return await SendAsync(!form.IsQuoted).ConfigureAwait(false);
            }
            catch (AmazonServiceException second) when (IsMalformed(second))
            {
                // The server cannot parse the other form, so its first response counts.
            }

            throw;
        }

        async Task<T> SendAsync(bool isQuoted)
        {
            var result = await send(isQuoted ? $"\"{eTag}\"" : eTag).ConfigureAwait(false);
            _form = new(isQuoted, IsConfirmed: true);
            return result;
        }
    }

    private static bool IsMismatch(AmazonServiceException error) => S3Errors.Classify(error) == S3Fault.ConditionFailed;

    private static bool IsMalformed(AmazonServiceException error) =>
        error.StatusCode == HttpStatusCode.BadRequest && S3Errors.Classify(error) == S3Fault.Denied;

    private sealed record Form(bool IsQuoted, bool IsConfirmed);
}
