using System.Collections.Concurrent;
using Tansu.Adapters.Links;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Engine.Background;
using Tansu.Engine.Nodes;

namespace Tansu.Engine.Checking;

/// <summary>
/// Runs the <see cref="RegionCheck"/> whenever a broker of an unchecked rack may be live, whether either broker has
/// just started, resumed or reconnected. An unsafe store fails the cluster.
/// </summary>
public sealed class RegionWatch
{
    /// <summary>For how many ticks a broker looks for invitations after it has noticed another broker.</summary>
    private const int AlertTicks = 5;

    /// <summary>How long a broker keeps looking while the store lists an unchecked rack.</summary>
    private static readonly TimeSpan AlertTime = TimeSpan.FromMinutes(1);

    /// <summary>The longest time that a start waits for a check, which then continues in the background.</summary>
    private static readonly TimeSpan StartPatience = TimeSpan.FromSeconds(5);

    private static readonly TimeSpan StartPoll = TimeSpan.FromMilliseconds(10);

    /// <summary>Limits the cost of inviting an abandoned rack, which unlinked brokers cannot recognize.</summary>
    private static readonly TimeSpan LongestRetry = TimeSpan.FromMinutes(10);

    private readonly RegionCheck _check;
    private readonly TimeProvider _clock;
    private readonly TimeSpan _leaseTime;
    private readonly TimeSpan _tick;
    private readonly Task<bool> _announcing;
    private readonly ConcurrentDictionary<string, Task> _meetings = new();
    private readonly TaskCompletionSource _refusal = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private CatalogLog _catalog = null!;
    private ClusterNodes _nodes = null!;
    private Peers? _peers;
    private NodeLease? _lease;
    private CancellationToken _stopping;
    private Guid[] _recentWriters = [];
    private bool _hadLiveNode;
    private bool _hasNewLink;
    private bool _hasUnlinkedEntry;
    private string _company = "";
    private int _ticksLeft;
    private long _alertedAt;
    private long _invitedAt;
    private TimeSpan _retryAfter;

    private RegionWatch(IStore store, string rack, TimeSpan lease, CommonOptions options, CancellationToken token)
    {
        _check = new RegionCheck(store, rack, lease, options);
        _clock = options.TimeProvider;
        _leaseTime = lease;
        _tick = TimeSpan.FromSeconds(Math.Min(1, lease.TotalSeconds / 10));
        Admission = _check.AdmitAsync(token);
        _announcing = AnnounceAsync();

        async Task<bool> AnnounceAsync()
        {
            await Admission;
            return await _check.AnnounceAsync(token);
        }
    }

    /// <summary>Faults if the bucket's location excludes this rack. Await it before writing to a log.</summary>
    internal Task Admission { get; }

    /// <summary>Begins to read the racks of an object store. Returns null for any other store.</summary>
    public static RegionWatch? Begin(
        IStore store, string rack, TimeSpan? lease, CommonOptions options, CancellationToken cancellationToken) =>
        store.Limits.NeedsVerification
            ? new(store, rack, lease ?? store.Limits.DefaultNodeLease, options, cancellationToken)
            : null;

    /// <summary>Completes when the opened cluster may serve: at once, unless an unchecked rack is writing.</summary>
    /// <exception cref="StoreRefusedException">Brokers of two racks have both created one object.</exception>
    /// <exception cref="StoreUnavailableException">The store did not answer.</exception>
    public async Task AwaitStartAsync(CancellationToken cancellationToken)
    {
        await _announcing;
        var begun = _clock.GetTimestamp();
        while (!_refusal.Task.IsCompleted && MayHaveRival() && _clock.GetElapsedTime(begun) < StartPatience)
        {
            await Task.Delay(StartPoll, _clock, cancellationToken);
        }

        if (_refusal.Task.IsCompleted)
        {
            await _refusal.Task;
        }
    }

    /// <summary>
    /// Notes the signs of other brokers, which this broker's registration is about to overwrite. If a wrong clock hides
    /// them, the check begins with the next link or entry.
    /// </summary>
    internal void NotePredecessors(IEnumerable<long> leasesUntilMs, IEnumerable<(Guid Writer, long TimeMs)> lastEntries)
    {
        var sinceMs = (_clock.GetUtcNow() - _leaseTime).ToUnixTimeMilliseconds();
        _hadLiveNode = leasesUntilMs.Any(untilMs => untilMs > sinceMs);
        _recentWriters = [.. lastEntries.Where(entry => entry.TimeMs > sinceMs).Select(static entry => entry.Writer)];
    }

    /// <summary>Notes an entry of a broker whose rack is unknown, because it is not linked.</summary>
    internal void NoteUnlinkedEntry() => Volatile.Write(ref _hasUnlinkedEntry, true);

    /// <summary>Starts watching. Call this before the first link opens.</summary>
    internal void Start(JobRunner runner, CatalogLog catalog, ClusterNodes nodes, NodeLease? lease, Peers? peers)
    {
        _catalog = catalog;
        _nodes = nodes;
        _peers = peers;
        _lease = lease;
        _stopping = runner.Stopping(Stage.Lease);
        _company = Company();
        var job = new Job("racks", stopping => LookAsync().WaitAsync(stopping))
        {
            OnFailure = (_, _) => Pause.Of(_tick),
            IsQuiet = static _ => true,
        };
        _peers?.Changed += (_, change) =>
        {
            if (change == PeerChange.Linked)
            {
                Volatile.Write(ref _hasNewLink, true);
                job.Wake();
            }
        };
        runner.Watch(_refusal.Task);
        _ = StartAfterAnnouncingAsync();

        async Task StartAfterAnnouncingAsync()
        {
            var isNew = await _announcing;
            if (isNew || (_hadLiveNode && _check.Known.Unchecked.Any()))
            {
                Alert();
                Invite(_hadLiveNode ? _check.Known.Unchecked : []);
            }

            runner.Start(Stage.Lease, job);
        }
    }

    private bool MayHaveRival() => LinkedUnchecked().Any()
        || (_hadLiveNode
            && _check.Known.Unchecked.Any(other => _meetings.GetValueOrDefault(other) is not { IsCompleted: true })
            && _recentWriters.Any(writer => _peers?.IsLinkedOrRefusing(writer) != true));

    private IEnumerable<string> LinkedUnchecked() => (_peers?.Linked ?? [])
        .Select(static peer => peer.Card.Rack).OfType<string>().Select(RegionList.Hash).Where(_check.Known.IsUnchecked);

    // A broker that starts behind this one's address only renews the lease, which a lone broker never does.
    // This broker makes the lease endless again, often between two ticks. So its own renewals count too.
    private string Company() => _nodes.Live.All is [var alone]
        ? $"{alone.Id} {alone.LeaseUntilMs} {_lease?.Renewals}"
        : string.Join(',', _nodes.Live.All.Select(static node => node.Id));

    private void Alert()
    {
        _ticksLeft = AlertTicks;
        _alertedAt = _clock.GetTimestamp();
    }

    private async Task<Pause> LookAsync()
    {
        if (Interlocked.Exchange(ref _hasNewLink, false))
        {
            _retryAfter = TimeSpan.Zero;
        }

        var hasUnlinked = Interlocked.Exchange(ref _hasUnlinkedEntry, false);
        var isDue = (hasUnlinked || LinkedUnchecked().Any()) && _clock.GetElapsedTime(_invitedAt) >= _retryAfter;
        var company = Company();
        if (isDue || company != _company)
        {
            _company = company;
            Alert();
        }

        if (_ticksLeft == 0)
        {
            return Pause.AtMost(_tick);
        }

        await _check.ListAsync(_stopping);
        await _check.AnnounceAsync(_stopping);
        var known = _check.Known;
        if (isDue)
        {
            _invitedAt = _clock.GetTimestamp();
            _retryAfter = _retryAfter < LongestRetry / 2 ? (_retryAfter * 2) + _tick : LongestRetry;
            Invite(LinkedUnchecked().Concat(hasUnlinked ? known.Unchecked : []));
        }

        if (_check.Invitations.ToArray() is [_, ..] invitations)
        {
            // Only the inviter learns a race's result, and the newer rack is the one that must act on it.
            Invite(known.Unchecked.Where(known.IsOlder));
            await Task.WhenAll(invitations.Select(_check.AnswerAsync));
        }

        _ticksLeft -= known.Unchecked.Any() && _clock.GetElapsedTime(_alertedAt) < AlertTime ? 0 : 1;
        return Pause.AtMost(_tick);
    }

    private void Invite(IEnumerable<string> racks)
    {
        foreach (var other in racks.Where(other => _meetings.GetValueOrDefault(other) is not { IsCompleted: false }))
        {
            _meetings[other] = MeetAsync(other);
        }
    }

    private async Task MeetAsync(string other)
    {
        try
        {
            await _check.MeetAsync(_catalog, _nodes, _peers, other, _stopping);
        }
        catch (StoreRefusedException refusal)
        {
            _refusal.TrySetException(refusal);
        }
        catch (Exception failure) when (failure is StoreException || _stopping.IsCancellationRequested)
        {
            // The next sign of the other broker repeats the check.
        }
    }
}
