using System.Collections.Concurrent;

namespace Tansu.Adapters.Stores;

/// <summary>
/// The lifecycle and versioning settings that a bucket reveals in its response headers. Reading them there takes no
/// request and no permission. Safe to use from any thread.
/// </summary>
/// <param name="name">The display name of the store.</param>
/// <param name="options">The store's options.</param>
public sealed class BucketPolicies(string name, StoreOptions options)
{
    /// <summary>The remedy for <see cref="Expiry"/>.</summary>
    public const string ExpiryRemedy =
        "Remove the rule, or exclude the store's prefix; otherwise the cluster will lose data.";

    /// <summary>The file that probes a table's folder. Query engines skip names with a leading underscore.</summary>
    internal const string ProbeName = "_probe";

    private const int MaxHeaderLength = 200;

    /// <summary>A rule may match only some objects, so other writes disprove it only after this time.</summary>
    private static readonly TimeSpan RememberFor = TimeSpan.FromHours(1);

    private readonly ConcurrentDictionary<string, bool> _expiringProbes = new();
    private Announcement? _expiry;
    private bool _hasWarned;

    /// <summary>The display name of the store.</summary>
    public string Name => name;

    /// <summary>Whether deleted objects survive as versions or soft-deleted blobs.</summary>
    public bool KeepsVersions { get; private set; }

    /// <summary>Describes a lifecycle rule that will delete objects; null if none is announced.</summary>
    public string? Expiry =>
        _expiry is { } known ? $"A lifecycle rule will delete objects of {name} ({known.Rule})." : null;

    /// <summary>Whether a rule was announced for the probe in a folder of this name, since the last call.</summary>
    internal bool ProbeExpiresIn(string folder) => _expiringProbes.TryRemove($"{folder}/", out _);

    /// <summary>Rejects a bucket that has announced a rule.</summary>
    /// <exception cref="StoreRefusedException">The bucket will delete objects.</exception>
    internal void RequireNoExpiry()
    {
        if (Expiry is { } expiry)
        {
            throw new StoreRefusedException($"{expiry} {ExpiryRemedy}");
        }
    }

    internal void Observe(HttpRequestMessage request, HttpResponseMessage response)
    {
        // Cloudflare R2 has no versioning, but gives each PUT a version id. A bucket with versions shows them in reads.
        var hasVersion = request.Method != HttpMethod.Put && Header("x-amz-version-id") is not (null or "" or "null");
        if (hasVersion || Header("x-amz-delete-marker") == "true"
            || Header("x-ms-version-id") is not null || Header("x-ms-delete-type-permanent") == "false")
        {
            KeepsVersions = true;
        }

        // Directory buckets send "NotImplemented" in this header.
        var rule = Header("x-amz-expiration") ?? Header("x-goog-expiration");
        if (rule is not (null or "" or "NotImplemented"))
        {
            var text = rule[..Math.Min(rule.Length, MaxHeaderLength)];
            _expiry = new Announcement(text, Folder(), Length(), options.TimeProvider.GetTimestamp());
            if (request.Method == HttpMethod.Put && request.RequestUri!.Segments is [.., var parent, ProbeName])
            {
                _expiringProbes[parent] = true;
            }

            if (!Interlocked.Exchange(ref _hasWarned, true))
            {
                options.OnNotice?.Invoke($"{Expiry} {ExpiryRemedy}");
            }
        }
        else if (_expiry is { } known && request.Method == HttpMethod.Put && response.IsSuccessStatusCode
            && ((known.Folder == Folder() && known.Length <= Length())
                || options.TimeProvider.GetElapsedTime(known.SeenAt) > RememberFor))
        {
            Interlocked.CompareExchange(ref _expiry, null, known);
        }

        string? Header(string header) =>
            response.Headers.NonValidated.TryGetValues(header, out var values) ? values.ToString() : null;

        string Folder() => new Uri(request.RequestUri!, ".").AbsolutePath;

        long Length() => response.Content.Headers.ContentRange?.Length
            ?? (request.Content ?? response.Content).Headers.ContentLength ?? 0;
    }

    /// <summary>The last object that a rule has matched. Rules filter by prefix and size.</summary>
    private sealed record Announcement(string Rule, string Folder, long Length, long SeenAt);
}
