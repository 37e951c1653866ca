using Tansu.Adapters.Links;
using Tansu.Adapters.Threads;
using Tansu.Domain.Writers;
using Tansu.Engine.Background;

namespace Tansu.Engine.Health;

/// <summary>
/// Finds out whether the store serves this broker worse than others, once its requests are late or fail. The broker and
/// a linked one, the witness, then probe the store at the same time.
/// </summary>
/// <param name="ways">
/// The kinds of requests; null for a missing store. A call names one by its place, so all versions need the same order.
/// </param>
/// <param name="peers">The links, which tell the result to the other brokers.</param>
/// <param name="clock">The clock.</param>
internal sealed class StoreComparison(IComparedRequests?[] ways, Peers peers, TimeProvider clock)
{
    private const string Service = "probe";

    /// <summary>The least time of a round, so that a fault of a moment cannot spoil several.</summary>
    private static readonly TimeSpan Round = TimeSpan.FromMilliseconds(300);

    /// <summary>The pause between rounds while the broker is unwell, or the store is away for all.</summary>
    private static readonly TimeSpan Rest = TimeSpan.FromSeconds(1);

    private static readonly TimeSpan WitnessTimeout = TimeSpan.FromSeconds(10);

    private readonly long _startedAt = clock.GetTimestamp();
    private Fitness _fitness;
    private volatile int _doubted;
    private int _witness;

    /// <summary>The requests by which the broker was last judged.</summary>
    public string Doubted => Way.Name;

    public Job Job => field ??= new("probing", RunAsync) { FirstPause = Pause.UntilWoken };

    private IComparedRequests Way => ways[_doubted]!;

    /// <summary>Begins to follow the requests, and to be a witness for other brokers.</summary>
    public void Start(CancellationToken stopping)
    {
        Array.ForEach([.. ways.OfType<StoreWay>()], way => way.OnNews = Job.Wake);
        peers.Serve(Service, async (_, request) =>
            ways.ElementAtOrDefault(request.Span[0]) is { } way && await way.ProbeAsync(stopping) ? request : default);
    }

    private async Task<Pause> RunAsync(CancellationToken stopping)
    {
        if (_fitness is { IsUnwell: false, Streak: 0 })
        {
            var left = Array.ConvertAll(ways, static way => way?.UntilDoubt());
            if (left.Min() is var least && least != TimeSpan.Zero)
            {
                // Rest in any case, or a busy broker would wake this job with nearly every request.
                return new Pause(Round / 3, least ?? Timeout.InfiniteTimeSpan);
            }

            // The kinds take turns, so that a data store that is away for all hides no fault of the first store.
            _doubted = Enumerable.Range(_doubted + 1, ways.Length)
                .Select(index => index % ways.Length)
                .First(index => left[index] == TimeSpan.Zero);
        }

        var begun = clock.GetTimestamp();
        var outcome = await CompareAsync(stopping).WaitAsync(stopping);
        _fitness = FitnessModule.after(clock.GetElapsedTime(_startedAt), outcome, _fitness);
        peers.IsUnwell = _fitness.IsUnwell;

        // A witness that does no better may have the same fault, so ask another one next time.
        _witness += outcome == ProbeOutcome.Worse ? 0 : 1;
        if (outcome == ProbeOutcome.AsGood)
        {
            Way.Accept();
        }

        var isUrgent = !_fitness.IsUnwell && outcome != ProbeOutcome.BothFailed;
        return Pause.Of(isUrgent ? Round - clock.GetElapsedTime(begun) : Rest);
    }

    private async Task<ProbeOutcome> CompareAsync(CancellationToken stopping)
    {
        Peer[] witnesses = [.. peers.Well];
        if (witnesses.Length == 0 && !_fitness.IsUnwell)
        {
            return ProbeOutcome.AsGood;
        }

        // The witness' time is taken here, so it includes the link and every pause of this process.
        var begun = clock.GetTimestamp();
        var own = Way.ProbeAsync(stopping);
        var isServed = witnesses.Length > 0 && await AskAsync(witnesses[_witness % witnesses.Length]);
        var took = clock.GetElapsedTime(begun);
        var left = (isServed ? FitnessModule.limit(took) - took : Rest) + Way.Slack;
        await own.WaitAsync(left, clock, stopping).Settled();
        return own.IsCompleted && await own ? ProbeOutcome.AsGood
            : isServed ? ProbeOutcome.Worse
            : ProbeOutcome.BothFailed;
    }

    private async Task<bool> AskAsync(Peer witness)
    {
        try
        {
            return !(await peers.CallAsync(witness, Service, new[] { (byte)_doubted }, WitnessTimeout)).IsEmpty;
        }
        catch (LinkException)
        {
            return false;
        }
    }
}
