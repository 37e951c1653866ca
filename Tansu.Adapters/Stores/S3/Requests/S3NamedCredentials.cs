using System.Net;
using Amazon.Runtime;

namespace Tansu.Adapters.Stores;

/// <summary>Credentials whose errors name their source.</summary>
/// <param name="found">The driver's credentials, which are renewed before they expire.</param>
/// <param name="failure">Begins the error message when there are no credentials, and names the source.</param>
/// <param name="advice">The remedy.</param>
internal sealed class S3NamedCredentials(AWSCredentials found, string failure, string advice) : AWSCredentials
{
    public override DateTime? Expiration => found.Expiration;

    public override ImmutableCredentials GetCredentials()
    {
        try
        {
            return found.GetCredentials();
        }
        catch (Exception error)
        {
            throw Named(error);
        }
    }

    public override async Task<ImmutableCredentials> GetCredentialsAsync()
    {
        try
        {
            return await found.GetCredentialsAsync().ConfigureAwait(false);
        }
        catch (Exception error)
        {
            throw Named(error);
        }
    }

    private ObjectServerException Named(Exception error)
    {
        var reason = S3Errors.Find<OperationCanceledException>(error) is null
            ? S3Errors.OneLine((S3Errors.Find<AmazonServiceException>(error) ?? error.GetBaseException()).Message)
            : "no answer in time";
        return new ObjectServerException(0, IsRefusal(error) ? S3Fault.Denied : S3Fault.NotSent, $"{failure} ({reason}); {advice}.", error);
    }

    /// <summary>
    /// Whether another request would fail in the same way. False if a service was unreachable or overloaded.
    /// </summary>
    private static bool IsRefusal(Exception error)
    {
        for (var at = error; at is not null; at = at.InnerException)
        {
            if (at is HttpRequestException or IOException and not FileNotFoundException and not DirectoryNotFoundException or OperationCanceledException or TimeoutException)
            {
                return false;
            }

            if (at is AmazonServiceException answer)
            {
                return answer.StatusCode is >= HttpStatusCode.BadRequest and < HttpStatusCode.InternalServerError
                    and not HttpStatusCode.RequestTimeout and not HttpStatusCode.TooManyRequests
                    && answer.ErrorCode is not ("Throttling" or "IDPCommunicationError");
            }
        }

        return true;
    }
}
