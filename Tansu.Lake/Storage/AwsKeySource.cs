using Amazon.Runtime;
using Tansu.Adapters.Stores;
using Tansu.Lake.Catalogs;

namespace Tansu.Lake.Storage;

/// <summary>Finds and renews AWS credentials as the S3 store does, for signing requests to other services.</summary>
public sealed class AwsKeySource
{
    private readonly AWSCredentials _credentials;

    private AwsKeySource(StoreEnvironment environment, bool asksInstance) =>
        _credentials = S3Settings.CredentialsOf(environment) ?? S3Credentials.Find(environment, asksInstance);

    /// <summary>Finds the credentials of a lake's URL, for its catalog.</summary>
    /// <exception cref="StoreRefusedException">There are none.</exception>
    public static AwsKeySource OfLake(string url) => StoreEnvironment.Read(
        url,
        Environment.GetEnvironmentVariable,
        static (_, own) => new AwsKeySource(own.Credentials, asksInstance: true));

    /// <summary>Finds the credentials of a command. It asks an instance's metadata only on demand.</summary>
    /// <exception cref="StoreRefusedException">There are none.</exception>
    public static AwsKeySource OfCommand(Func<string, string?> variables) => new(
        new StoreEnvironment(variables),
        "false".Equals(variables("AWS_EC2_METADATA_DISABLED"), StringComparison.OrdinalIgnoreCase));

    /// <summary>Returns the current keys.</summary>
    /// <exception cref="StoreUnavailableException">The source refuses, or does not answer.</exception>
    public async Task<AwsKeys> GetAsync(CancellationToken cancellationToken)
    {
        try
        {
            var keys = await _credentials.GetCredentialsAsync().WaitAsync(cancellationToken);
            return new AwsKeys(keys.AccessKey, keys.SecretKey, keys.UseToken ? keys.Token : null);
        }
        catch (Exception error) when (error is ObjectServerException or AmazonClientException or AmazonServiceException)
        {
            throw new StoreUnavailableException(error.Message, error)
            {
                IsDenial = S3Errors.Classify(error) == S3Fault.Denied,
            };
        }
    }
}
