using System.Buffers;
using System.Runtime.CompilerServices;
using Tansu.Adapters.Stores;
using Tansu.Lake;

namespace Tansu.Lake.Storage;

/// <summary>A lake in an S3 bucket or an Azure container, over the client of the S3 store.</summary>
internal sealed class BucketLake(ObjectPlace place, StoreOptions options) : ILakeFiles, IAsyncDisposable
{
    private const int KeysPerPage = 1000;

    private readonly S3Client _client = new(place, options, wrap: null);
    private volatile bool _keepsConditions;
    private volatile bool _ignoresConditions;

    public ObjectPlace Place => _client.Settings;

    public string Url => place switch
    {
        AzureSettings azure => $"abfss://{azure.Container}@{azure.Account}.dfs.core.windows.net/{place.Prefix}".TrimEnd('/'),
        S3Settings s3 => $"s3://{s3.Bucket}/{place.Prefix}".TrimEnd('/'),
        _ => place.Name,
    };

    public BucketPolicies Policies => _client.Policies;

    /// <summary>Rejects the folder of a new table if a lifecycle rule would delete its files.</summary>
    /// <exception cref="LakeException">The bucket has announced such a rule.</exception>
    public async Task RequireNoExpiryAsync(string table, CancellationToken cancellationToken)
    {
        await _client.ProbeAsync(KeyOf($"{table}/{BucketPolicies.ProbeName}"), cancellationToken);
        if (Policies.ProbeExpiresIn(table))
        {
            throw new LakeException($"{Policies.Expiry} Remove the rule, or exclude the table's folder.");
        }
    }

    public async Task<byte[]?> ReadAsync(string path, CancellationToken cancellationToken) =>
        (await _client.GetAsync(KeyOf(path), long.MaxValue, cancellationToken))?.Bytes;

    public async Task ReadAsync(string path, long position, Memory<byte> buffer, CancellationToken cancellationToken)
    {
        if (!buffer.IsEmpty
            && buffer.Length > await _client.ReadAsync(KeyOf(path), position, buffer, cancellationToken))
        {
            throw new FileNotFoundException($"{Url}/{path} is missing, or shorter than its recorded size.");
        }
    }

    public async Task<bool> CreateAsync(string path, ReadOnlySequence<byte> content, CancellationToken cancellationToken)
    {
        var (key, bytes) = (KeyOf(path), content.ToArray());
        var isCreated = !_ignoresConditions && await TryCreateAsync();
        if (isCreated && !_keepsConditions)
        {
            // Some servers ignore the condition. The same bytes a second time show that, and harm nothing.
            var again = await _client.CreateAsync(key, bytes, cancellationToken);
            _ignoresConditions |= again.IsDone;
            _keepsConditions |= again.IsTaken;
        }

        return _ignoresConditions
            ? throw new LakeException(
                $"The server of {Url} ignores conditional writes, so rows could be lost. Choose a server that passes `tansu verify-store`.")
            : isCreated;

        async Task<bool> TryCreateAsync()
        {
            var put = await _client.CreateAsync(key, bytes, cancellationToken);
            cancellationToken.ThrowIfCancellationRequested();

            // After a 409, another writer is creating the file, and the caller reads the table again.
            return put.IsDone || put.IsTaken || put.Fault == S3Fault.AskAgain
                ? put.IsDone
                : throw S3Errors.Unavailable($"Writing {key}", place, put.Error!);
        }
    }

    public Task PutAsync(string path, ReadOnlySequence<byte> content, CancellationToken cancellationToken) =>
        _client.PutAsync(KeyOf(path), content, cancellationToken);

    public Task DeleteAsync(string path, CancellationToken cancellationToken) =>
        _client.DeleteAsync([KeyOf(path)], cancellationToken);

    public async IAsyncEnumerable<LakeFile> ListAsync(
        string folder, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        await foreach (var found in _client.ListAsync(KeyOf(folder) + "/", null, KeysPerPage, cancellationToken))
        {
            // Some tools mark folders with empty objects.
            if (!found.Key.EndsWith('/'))
            {
                yield return new LakeFile(found.Key[place.Prefix.Length..], found.Length, found.LastModified);
            }
        }
    }

    public ValueTask DisposeAsync() => _client.DisposeAsync();

    // A path may come from metadata that somebody else has written, and HTTP resolves two dots.
    private string KeyOf(string path) => path.Split('/', '\\').Contains("..")
        ? throw new LakeException($"The table references the file {path}, which is outside the lake.")
        : place.Prefix + path;
}
