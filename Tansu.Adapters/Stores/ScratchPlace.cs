using System.Security.Cryptography;
using Tansu.Codec;

namespace Tansu.Adapters.Stores;

/// <summary>
/// A place for a temporary cluster inside a store: a folder, a prefix or a schema. Its name is random, so removing it
/// cannot touch another cluster.
/// </summary>
public sealed class ScratchPlace
{
    /// <summary>The time for the last writes of a killed broker to arrive.</summary>
    private static readonly TimeSpan Settling = TimeSpan.FromSeconds(1);

    private readonly string _name;

    /// <summary>Chooses the place. Makes no request.</summary>
    public ScratchPlace(string storeUrl)
        : this(storeUrl, "verify_" + RandomNumberGenerator.GetHexString(16, lowercase: true))
    {
    }

    private ScratchPlace(string storeUrl, string name)
    {
        (Parent, _name) = (storeUrl, name);
        var (place, query) = StoreEnvironment.Split(storeUrl);
        Url = IsDatabase ? WithParameter(storeUrl, $"schema={name}") : $"{place.TrimEnd('/')}/{name}{query}";
    }

    /// <summary>The URL of the temporary store. It may have a password.</summary>
    public string Url { get; }

    private string Parent { get; }

    private bool IsDatabase => StoreKinds.Of(Parent) == StoreKind.Postgres;

    /// <summary>Returns the same place in a bucket or container, reached by the variables with a prefix.</summary>
    public ScratchPlace Through(string prefix) => new($"{StoreEnvironment.Split(Parent).Place}?env={prefix}", _name);

    /// <summary>Creates the schema in a database. Returns false for other stores, which need nothing.</summary>
    /// <exception cref="StoreRefusedException">The schema cannot be created, or sessions would not use it.</exception>
    /// <exception cref="StoreUnavailableException">The server does not answer.</exception>
    public async Task<bool> TryCreateAsync(CancellationToken cancellationToken)
    {
        if (IsDatabase)
        {
            await PostgresScratch.CreateAsync(Url, _name, cancellationToken);
        }

        return IsDatabase;
    }

    /// <summary>Removes the place with all its content. Fails as <see cref="TryCreateAsync"/> does.</summary>
    public async Task RemoveAsync(StorePatience patience)
    {
        if (IsDatabase)
        {
            await patience.DoAsync(() => PostgresScratch.DropAsync(Url, _name), CancellationToken.None);
        }
        else if (StoreUrl.DirectoryOf(Url) is not { } directory)
        {
            await patience.DoAsync(RemoveObjectsAsync, CancellationToken.None);
        }
        else if (Directory.Exists(directory))
        {
            Directory.Delete(directory, recursive: true);
        }
    }

    private static string WithParameter(string url, string parameter)
    {
        // A password may have a question mark too.
        var hasQuery = url.IndexOf('?', url.LastIndexOf('@') + 1) >= 0 || StoreUrl.ToKeep(url).Contains('?');
        return $"{url.Trim()}{(hasQuery ? '&' : '?')}{parameter}";
    }

    // The store is not opened, since a server that has failed the check may not return its cluster object.
    private async Task RemoveObjectsAsync()
    {
        const int MaxSweeps = 5;
        var place = StoreUrl.ObjectsOf(Url);
        await using var client = new S3Client(place, StoreOptions.Default, wrap: null);
        for (var sweep = 0; sweep < MaxSweeps; sweep++)
        {
            await Task.Delay(Settling);
            var keys = new List<string>();
            await foreach (var found in client.ListAsync(place.Prefix, null, pageKeys: 1000, CancellationToken.None))
            {
                // The server is on trial, and may ignore the prefix of a listing.
                if (found.Key.StartsWith(place.Prefix, StringComparison.Ordinal))
                {
                    keys.Add(found.Key);
                }
            }

            if (keys.Count == 0)
            {
                await client.DeleteDirectoriesAsync(place.Prefix, CancellationToken.None);
                return;
            }

            await client.DeleteAsync(keys, CancellationToken.None);
        }

        throw new StoreRefusedException($"{place.Name} still lists deleted objects.");
    }
}
