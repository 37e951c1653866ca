using System.Collections.Concurrent;
using Tansu.Client.Operations;

namespace Tansu.Broker.Core;

/// <summary>The parts of a broker that add to the cluster's list of problems. Safe for any thread.</summary>
internal sealed class ProblemSources
{
    private readonly ConcurrentQueue<(string Kind, string Cure, Func<string?> Find)> _sources = [];

    /// <summary>The problem of a store that is away, which a question may be the first to notice.</summary>
    public static ProblemReport StoreAway { get; } =
        new("store", "The store is unavailable.", "Check that it is running and reachable from the broker.");

    /// <summary>The kinds of all problems that this broker may have.</summary>
    public IEnumerable<string> Kinds => _sources.Select(static source => source.Kind).Distinct();

    /// <summary>The problems of this moment.</summary>
    public IEnumerable<ProblemReport> Current =>
        from source in _sources
        let text = source.Find()
        where text is not null
        select new ProblemReport(source.Kind, text, source.Cure);

    /// <summary>Adds a problem that a part may have.</summary>
    /// <param name="kind">The label of the metric <c>tansu_problems</c>.</param>
    /// <param name="cure">A sentence that tells the operator what to do.</param>
    /// <param name="find">Returns a sentence without secrets, or null while all is well. Must not wait.</param>
    public void Add(string kind, string cure, Func<string?> find) => _sources.Enqueue((kind, cure, find));
}
