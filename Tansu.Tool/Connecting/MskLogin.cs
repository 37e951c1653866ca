using Tansu.Adapters.Stores;
using Tansu.Client;
using Tansu.Codec.Text;
using Tansu.Lake.Catalogs;
using Tansu.Lake.Storage;

namespace Tansu.Tool.Connecting;

/// <summary>The login at Amazon MSK with IAM, as https://github.com/aws/aws-msk-iam-auth describes it.</summary>
internal static class MskLogin
{
    private const string Service = "kafka-cluster";

    /// <summary>Makes a login with the credentials of an AWS profile, or else those that the variables name.</summary>
    /// <exception cref="KafkaClientException">There are no credentials.</exception>
    public static SaslLogin Of(string? profile, Func<string, string?> variables, TimeProvider clock)
    {
        AwsKeySource source;
        try
        {
            source = AwsKeySource.OfCommand(
                profile is null ? variables : name => name == "AWS_PROFILE" ? profile : null);
        }
        catch (StoreRefusedException refusal)
        {
            throw ClientProtection.Refuse($"{SaslLogin.MskIam}: {refusal.Message}", refusal);
        }

        return new SaslLogin { Mechanism = SaslLogin.MskIam, SignAsync = SignAsync };

        async Task<byte[]> SignAsync(string host, CancellationToken cancellationToken)
        {
            try
            {
                return MessageOf(host, RegionOf(host, variables), await source.GetAsync(cancellationToken), clock);
            }
            catch (StoreUnavailableException failure)
            {
                throw new KafkaClientException($"{SaslLogin.MskIam}: {failure.Message}", !failure.IsDenial, failure);
            }
        }
    }

    private static string RegionOf(string host, Func<string, string?> variables) => host.TrimEnd('.').Split('.') switch
    {
        [.., "kafka" or "kafka-serverless", var region, "amazonaws", "com"] => region,
        [.., "kafka" or "kafka-serverless", var region, "amazonaws", "com", "cn"] => region,
        _ when variables("AWS_REGION") is { Length: > 0 } region => region,
        _ when variables("AWS_DEFAULT_REGION") is { Length: > 0 } region => region,
        _ => throw ClientProtection.Refuse(
            $"{SaslLogin.MskIam}: cannot determine the region from {host}: set AWS_REGION"),
    };

    private static byte[] MessageOf(string host, string region, AwsKeys keys, TimeProvider clock) =>
        JsonOutput.ObjectBytes(json =>
        {
            json.WriteString("version", "2020_10_22");
            json.WriteString("host", host);
            json.WriteString("user-agent", "tansu");
            foreach (var one in SigV4.Presign(host, $"{Service}:Connect", keys, region, Service, clock.GetUtcNow()))
            {
                json.WriteString(one.Name.ToLowerInvariant(), one.Value);
            }
        });
}
