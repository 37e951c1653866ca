using System.Buffers.Binary;
using System.Globalization;
using System.Net;
using Amazon.S3;
using Amazon.S3.Model;
using Tansu.Codec.Records;

namespace Tansu.Adapters.Stores;

/// <summary>Sends requests to a bucket with the vendor's driver.</summary>
internal sealed class S3Bucket(S3Form form, S3Settings settings) : IObjectServer
{
    private readonly S3IfMatch _ifMatch = new(settings.Provider.QuotesETags);

    public ObjectPlace Place => settings;

    public bool ListsInOrder => settings.Provider.ListsInOrder;

    public async Task<ObjectReply> GetAsync(string key, long position, long bytes, CancellationToken cancellationToken)
    {
        var request = new GetObjectRequest { BucketName = settings.Bucket, Key = key };
        if (position > 0 || bytes < long.MaxValue)
        {
            request.ByteRange = new ByteRange(position, position + bytes - 1);
        }

        var response = await form.SendAsync(driver => driver.GetObjectAsync(request, cancellationToken)).ConfigureAwait(false);
        return new ObjectReply(response)
        {
            Content = response.ResponseStream,
            ContentLength = response.ContentLength,
            Length = LengthOf(response),
            ETag = S3OpaqueTags.Original(response.ETag),
            LastModified = Utc(response.LastModified),
        };
    }

    public async Task<long> GetLengthAsync(string key, CancellationToken cancellationToken)
    {
        var request = new GetObjectMetadataRequest { BucketName = settings.Bucket, Key = key };
        return (await form.SendAsync(driver => driver.GetObjectMetadataAsync(request, cancellationToken)).ConfigureAwait(false)).ContentLength;
    }

    public async Task<string?> FindUnsafeLocationAsync(CancellationToken cancellationToken)
    {
        var response = await form.SendAsync(driver => driver.GetMetadataAsync(settings.Bucket, cancellationToken))
            .ConfigureAwait(false);
        return TigrisLocation.FindUnsafe(response, settings.Bucket);
    }

    public Task<string> PutAsync(
        string key, ObjectCondition condition, SequenceStream content, CancellationToken cancellationToken) =>
        condition.ETag is { } eTag
            ? _ifMatch.SendAsync(eTag, sent => PutOnceAsync(key, new(IsNew: false, sent), content, cancellationToken))
            : PutOnceAsync(key, condition, content, cancellationToken);

    private async Task<string> PutOnceAsync(
        string key, ObjectCondition condition, SequenceStream content, CancellationToken cancellationToken)
    {
        var request = new PutObjectRequest
        {
            BucketName = settings.Bucket,
            Key = key,
            IfNoneMatch = condition.IsNew ? "*" : null,
            IfMatch = condition.ETag,
            InputStream = content,
            UseChunkEncoding = false,
            AutoCloseStream = false,
            ContentType = "application/octet-stream",
        };
        var response = await form.SendAsync(driver =>
        {
            content.Position = 0;
            if (driver.Provider.SendsChecksums)
            {
                // Some servers (Ceph 19) look for the algorithm's name before they look for its value.
                request.ChecksumAlgorithm = ChecksumAlgorithm.CRC32C;
                request.ChecksumCRC32C = ChecksumOf(content);
            }

            return driver.PutObjectAsync(request, cancellationToken);
        }, isPut: true).ConfigureAwait(false);
        return S3OpaqueTags.Original(response.ETag);
    }

    public async Task DeleteAsync(string key, CancellationToken cancellationToken)
    {
        var request = new DeleteObjectRequest { BucketName = settings.Bucket, Key = key };
        try
        {
            await form.SendAsync(driver => driver.DeleteObjectAsync(request, cancellationToken)).ConfigureAwait(false);
        }
        catch (AmazonS3Exception error) when (S3Errors.Classify(error) == S3Fault.NoKey)
        {
            // Google Cloud Storage reports a missing object as an error.
        }
    }

    public async Task<bool> TryDeleteManyAsync(IReadOnlyList<string> keys, CancellationToken cancellationToken)
    {
        var request = new DeleteObjectsRequest
        {
            BucketName = settings.Bucket,
            Objects = [.. keys.Select(static key => new KeyVersion { Key = key })],
            Quiet = true,
        };
        try
        {
            await form.SendAsync(driver => driver.DeleteObjectsAsync(request, cancellationToken)).ConfigureAwait(false);
            return true;
        }
        catch (DeleteObjectsException some)
        {
            return S3Errors.OfKeys(some) is { } error ? throw error : true;
        }
        catch (AmazonS3Exception error) when (error.StatusCode is HttpStatusCode.BadRequest or HttpStatusCode.NotImplemented)
        {
            return false;
        }
    }

    public async Task<ObjectPage> ListAsync(
        string prefix,
        string? startAfter,
        int pageKeys,
        string? continuation,
        CancellationToken cancellationToken)
    {
        var request = new ListObjectsV2Request
        {
            BucketName = settings.Bucket,
            Prefix = prefix,
            StartAfter = startAfter,
            MaxKeys = pageKeys,
            ContinuationToken = continuation,
        };
        var page = await form.SendAsync(driver => driver.ListObjectsV2Async(request, cancellationToken)).ConfigureAwait(false);
        return new ObjectPage(
            [.. (page.S3Objects ?? []).Select(static found => new ListedObject(found.Key, found.Size.GetValueOrDefault(), Utc(found.LastModified)))],
            page.IsTruncated == true ? page.NextContinuationToken : null);
    }

    public void Dispose() => form.Dispose();

    private static long LengthOf(GetObjectResponse response)
    {
        // An example: bytes 0-65535/100000
        var range = response.ContentRange.AsSpan();
        var slash = range.LastIndexOf('/');
        return slash >= 0 && long.TryParse(range[(slash + 1)..], NumberStyles.None, CultureInfo.InvariantCulture, out var length)
            ? length
            : response.ContentLength;
    }

    private static DateTimeOffset Utc(DateTime? time) => new(time.GetValueOrDefault().ToUniversalTime());

    private static string ChecksumOf(SequenceStream content)
    {
        Span<byte> bigEndian = stackalloc byte[sizeof(uint)];
        BinaryPrimitives.WriteUInt32BigEndian(bigEndian, Crc32C.Compute(content.Content));
        return Convert.ToBase64String(bigEndian);
    }
}
