using System.Collections.Concurrent;
using Serilog;
using Tansu.Broker.Network;
using Tansu.Client.Operations;

namespace Tansu.Broker.Core;

/// <summary>Collects this broker's problems, keeps their start times, and logs their changes. Thread-safe.</summary>
internal sealed class ProblemSources(ILogger log, TimeProvider clock)
{
    /// <summary>Shorter problems are not logged, such as a missing connection while a broker starts.</summary>
    private const long LogAfterMs = 2500;

    private readonly ConcurrentQueue<Source> _sources = [];
    private readonly Lock _lock = new();

    /// <summary>The kinds of all problems that this broker may have.</summary>
    public IEnumerable<string> Kinds => _sources.Select(static source => source.Kind).Distinct();

    /// <summary>The current problems.</summary>
    public IEnumerable<ProblemReport> Current => _sources.Select(Find).OfType<ProblemReport>();

    /// <summary>Adds a problem that a part may have.</summary>
    /// <param name="kind">The label of the metric <c>tansu_problems</c>.</param>
    /// <param name="cure">A sentence that tells the operator what to do.</param>
    /// <param name="find">Returns a sentence without secrets, or null while all is well. Must not wait.</param>
    public void Add(string kind, string cure, Func<string?> find) =>
        Add(kind, () => find() is { } text ? new ProblemReport(kind, text, cure) : null);

    /// <summary>Adds a problem that has a cause, or knows its start time.</summary>
    public void Add(string kind, Func<ProblemReport?> find) => _sources.Enqueue(new(kind, find));

    /// <summary>Logs each new problem once per cause, and each cleared one. Calls must not overlap.</summary>
    public void LogChanges()
    {
        foreach (var source in _sources)
        {
            if (Find(source) is { } problem)
            {
                var isDue = problem.Cause is not null || clock.NowMs() - problem.SinceMs >= LogAfterMs;
                if (isDue && source.LoggedCauses.Add(problem.Cause))
                {
                    source.Logged = problem;
                    WithFields(log.Event("problem.started"), problem).Warning(
                        "Problem detected ({Kind:l}): {Text:l} {Remedy:l}", problem.Kind, problem.Text, problem.Cure);
                }
            }
            else if (source.Logged is { } cleared)
            {
                source.Logged = null;
                source.LoggedCauses.Clear();
                var seconds = (clock.NowMs() - cleared.SinceMs) / 1000;
                WithFields(log.Event("problem.cleared"), cleared)
                    .Information("Problem cleared ({Kind:l}) after {Seconds} s", cleared.Kind, seconds);
            }
        }
    }

    private ProblemReport? Find(Source source)
    {
        lock (_lock)
        {
            var problem = source.Find();
            source.SinceMs = problem is null ? null : problem.SinceMs ?? source.SinceMs ?? clock.NowMs();
            return problem is null ? null : problem with { SinceMs = source.SinceMs };
        }
    }

    private static ILogger WithFields(ILogger named, ProblemReport problem) => named
        .ForContext("SinceMs", problem.SinceMs)
        .ForContext("Cause", problem.Cause)
        .ForContext("Status", problem.Status)
        .ForContext("ErrorCode", problem.ErrorCode)
        .ForContext("RequestId", problem.RequestId);

    private sealed record Source(string Kind, Func<ProblemReport?> Find)
    {
        public long? SinceMs { get; set; }

        public ProblemReport? Logged { get; set; }

        public HashSet<string?> LoggedCauses { get; } = [];
    }
}
