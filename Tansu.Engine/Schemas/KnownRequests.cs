using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using Tansu.Domain.Schemas;

namespace Tansu.Engine.Schemas;

/// <summary>
/// Remembers the versions that requests have found, until the registry changes. Each new serializer sends its schema
/// again, and parsing a large one takes milliseconds. Safe for any thread.
/// </summary>
internal sealed class KnownRequests
{
    private const int MaxRequests = 1000;

    private readonly ConditionalWeakTable<RegistryState, ConcurrentDictionary<Guid, SubjectVersion>> _found = [];

    /// <summary>Finds the version for a request's hash; null if there is no hash, or it is new in this state.</summary>
    public SubjectVersion? Find(RegistryState state, Guid? request) =>
        request is { } key && _found.TryGetValue(state, out var known) ? known.GetValueOrDefault(key) : null;

    /// <summary>Remembers a request's version. A full table begins anew.</summary>
    public void Add(RegistryState state, Guid? request, SubjectVersion? version)
    {
        if (request is not { } key || version is null)
        {
            return;
        }

        var known = _found.GetValue(state, static _ => new());
        if (known.Count >= MaxRequests)
        {
            known.Clear();
        }

        known[key] = version;
    }
}
