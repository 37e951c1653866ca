using Amazon.Runtime;
using Amazon.Runtime.Internal;
using Amazon.Runtime.Internal.Auth;
using Amazon.S3;
using Amazon.S3.Model;

namespace Tansu.Adapters.Stores;

/// <summary>The vendor's client, with requests in the form that the provider wants.</summary>
/// <remarks>
/// Where the provider allows it, the signature of a PUT does not cover its content, even over http: SHA-256 took a
/// quarter of a busy broker's processor time. See docs/internals/store-s3.md for what protects the content instead.
/// </remarks>
internal sealed class S3Driver(AWSCredentials credentials, AmazonS3Config config, S3Provider provider) : AmazonS3Client(credentials, config)
{
    /// <summary>The form of this client's requests.</summary>
    public S3Provider Provider => provider;

    /// <summary>Sends Tigris's <c>GET /?metadata</c>, and returns the body.</summary>
    /// <remarks>The driver lacks that request, but the one for a policy differs only in its query.</remarks>
    public async Task<string?> GetMetadataAsync(string bucket, CancellationToken cancellationToken) =>
        (await GetBucketPolicyAsync(bucket, cancellationToken).ConfigureAwait(false)).Policy;

    protected override void CustomizeRuntimePipeline(RuntimePipeline pipeline)
    {
        base.CustomizeRuntimePipeline(pipeline);
        pipeline.AddHandlerBefore<Signer>(new Shaper(provider));
    }

    /// <summary>
    /// Changes requests as the provider wants before they are signed, so that the signature covers the changes.
    /// </summary>
    private sealed class Shaper(S3Provider provider) : PipelineHandler
    {
        public override Task<T> InvokeAsync<T>(IExecutionContext executionContext)
        {
            var request = executionContext.RequestContext.Request;
            foreach (var header in provider.Headers)
            {
                if (header.BelongsTo(executionContext.RequestContext.OriginalRequest))
                {
                    request.Headers[header.Name] = header.Value;
                }
            }

            if (executionContext.RequestContext.OriginalRequest is PutObjectRequest && !provider.SignsPayloads)
            {
                // Replace the hash that the signer would compute. PutObjectRequest.DisablePayloadSigning would do the
                // same, but not over http.
                request.PrecomputedContentSha256 = AWS4Signer.UnsignedPayload;
            }

            if (request.SubResources.Remove("policy"))
            {
                request.AddSubResource("metadata");
                request.Headers["Accept"] = "application/json";
            }

            return base.InvokeAsync<T>(executionContext);
        }
    }
}
