using Tansu.Adapters.Stores;
using Tansu.Engine.Background;
using Tansu.Engine.Restoring;

namespace Tansu.Engine.Standby;

/// <summary>
/// Keeps the standby's moment, lag and problem, and tells the log of changes. Any thread may read it.
/// </summary>
internal sealed class FollowProgress(string standby, long startedAtMs, CommonOptions options)
{
    /// <summary>A standby counts as unreachable while a read takes longer than this.</summary>
    private const long ProbeTimeoutMs = 5000;

    private const string Unreadable = "The standby cannot be verified: a store is unreachable or rejects requests.";

    private volatile string _problem = "";
    private volatile string _auditProblem = "";
    private volatile StoreFailure? _roundFailure;
    private volatile StoreFailure? _auditFailure;
    private volatile bool _isProbing;
    private volatile bool _wasPrimaryFailing;
    private long _intactAtMs;
    private volatile bool _isCurrent;
    private long _currentAtMs = startedAtMs;
    private long _momentMs;
    private long _copiedBytes;
    private volatile bool _hasDiverged;

    /// <summary>The rounds that may still fail before tables are written without a comparison of the stores.</summary>
    private volatile int _roundsToCompare = 3;

    /// <summary>Whether the broker's own store is failing. Rounds read it, and so fail too.</summary>
    public Func<bool> IsPrimaryFailing { get; init; } = static () => false;

    /// <summary>Whether the last round has failed.</summary>
    public bool HasProblem => _problem.Length > 0;

    /// <summary>The start of the last read of the logs' ends, whatever its result.</summary>
    public long ProbedAtMs { get; private set; }

    public StandbyStatus StatusAt(long nowMs, bool isCopying)
    {
        var observed = _isProbing && nowMs - ProbedAtMs >= ProbeTimeoutMs ? Unreadable : _auditProblem;
        var (intactAtMs, momentMs) = (Volatile.Read(ref _intactAtMs), Volatile.Read(ref _momentMs));
        var currentAtMs = _isCurrent ? nowMs : Volatile.Read(ref _currentAtMs);
        if (observed.Length > 0)
        {
            currentAtMs = Math.Min(currentAtMs, intactAtMs);
            momentMs = Math.Min(momentMs, intactAtMs);
        }

        // An outage of the primary must not hide one of the standby, which decides about a failover.
        var ofRound = _problem == StandbyStatus.PrimaryFails && observed.Length > 0 ? "" : _problem;
        var problem = ofRound.Length > 0 ? ofRound : observed;
        var failure = ofRound.Length > 0 ? _roundFailure
            : _auditProblem == Unreadable ? _auditFailure
            : observed == Unreadable ? StoreFailure.Timeout
            : null;
        problem += failure is null ? "" : $" Cause: {failure.Summary}.";
        return new(momentMs, Math.Max(0, nowMs - currentAtMs), Volatile.Read(ref _copiedBytes), isCopying, problem)
        {
            AgeMs = intactAtMs > 0 ? Math.Max(0, nowMs - intactAtMs) : null,
            Failure = failure,
            IsUnreadable = _auditProblem == Unreadable,
            PausesTables = _hasDiverged || _roundsToCompare > 0,
        };
    }

    public void OnProbeBegun(long nowMs) => (ProbedAtMs, _isProbing) = (nowMs, true);

    public void OnProbeEnded(bool isIntact)
    {
        _intactAtMs = isIntact && _auditProblem.Length == 0 ? ProbedAtMs : _intactAtMs;
        _isProbing = false;
    }

    public void OnAuditPassed(long begunAtMs)
    {
        if (_auditProblem.Length > 0)
        {
            options.OnCompacted?.Invoke($"the standby {standby} is intact again");
        }

        _intactAtMs = begunAtMs;
        _auditProblem = "";
    }

    /// <summary>Notes a failed audit; without an exception, damage whose repair is about to begin.</summary>
    public void OnAuditFailed(Exception? failure)
    {
        if (failure is null && _auditProblem is not ("" or Unreadable))
        {
            return;
        }

        var problem = failure is null ? "The standby is missing replicated data; trying to copy it again."
            : failure is RestoreException ? failure.Message
            : Unreadable;
        if (problem != _auditProblem && problem != _problem)
        {
            var cause = problem == Unreadable ? Failures.Describe(failure!) : problem;
            options.OnNotice?.Invoke($"the standby {standby} failed its check: {cause}");
        }

        _auditFailure = StoreFailureOf(failure);
        _auditProblem = problem;
    }

    /// <summary>Notes that the standby's logs were deleted, and its recovery point with them.</summary>
    public void OnReset()
    {
        _momentMs = 0;
        options.OnNotice?.Invoke(
            $"Rebuilding the logs of the standby {standby}. It cannot be promoted until that has finished.");
    }

    public void OnCompared(bool hasDiverged) => (_hasDiverged, _roundsToCompare) = (hasDiverged, 0);

    public void OnCopied(long bytes) => Interlocked.Add(ref _copiedBytes, bytes);

    /// <summary>Takes over the status of the broker that follows, in case this one has to go on.</summary>
    public void OnStatusOfOther(StandbyStatus other, long nowMs) =>
        (_currentAtMs, _momentMs, _problem, _auditProblem) = (nowMs - other.LagMs, other.MomentMs, "", "");

    /// <summary>Notes that no round is needed.</summary>
    public void OnNoNews(long nowMs) => (_currentAtMs, _momentMs, _isCurrent) = (nowMs, nowMs, true);

    public void OnRoundBegun()
    {
        _isCurrent = false;
        _wasPrimaryFailing = IsPrimaryFailing();
    }

    /// <summary>Whether an outage of the primary explains a failure. A timeout may outlast that outage.</summary>
    public bool IsOfPrimary(Exception failure) => failure is StoreUnavailableException or TimeoutException
        && (IsPrimaryFailing() || (_wasPrimaryFailing && failure is TimeoutException));

    /// <summary>Notes the standby's last cut, which a round that fails may still have learnt.</summary>
    public void OnCut(long cutMs) =>
        (_currentAtMs, _momentMs) = (Math.Max(_currentAtMs, cutMs), Math.Max(_momentMs, cutMs));

    public void OnRoundDone(long begunAtMs)
    {
        // The first round reads all logs of the standby.
        _intactAtMs = _intactAtMs > 0 ? _intactAtMs : begunAtMs;
        if (_momentMs == 0 || HasProblem)
        {
            options.OnCompacted?.Invoke($"the standby {standby} has caught up");
        }

        (_currentAtMs, _momentMs, _problem) = (begunAtMs, begunAtMs, "");
    }

    public void OnFailure(Exception failure)
    {
        _roundsToCompare = failure is StoreUnavailableException or TimeoutException ? _roundsToCompare - 1 : 0;

        if (IsOfPrimary(failure))
        {
            if (_problem != StandbyStatus.PrimaryFails)
            {
                options.OnNotice?.Invoke(StandbyStatus.PrimaryFails);
            }

            _roundFailure = null;
            _problem = StandbyStatus.PrimaryFails;
            return;
        }

        // A store's own words may name its user or access key, so only the log gets them.
        var isGone = failure is MissingException;
        var problem = failure is RestoreException ? failure.Message
            : isGone ? "The standby missed log entries that have since been deleted. It is resynchronizing, reusing "
                + "its existing objects."
            : failure is StoreRefusedException refused
                && (refused.IsDamage || refused.LogEnd is not null || refused.InnerException is EntryMissingException)
                ? "A store is corrupt or incomplete. Run `tansu check` on both, and repair the affected one."
            : "A storage request failed. See the log of the replicating broker for details.";
        if (problem != _problem)
        {
            var cause = isGone || failure is RestoreException ? problem : Failures.Describe(failure);
            options.OnNotice?.Invoke($"the standby {standby} is falling behind: {cause}");
        }

        _roundFailure = StoreFailureOf(failure);
        _problem = problem;
    }

    private static StoreFailure? StoreFailureOf(Exception? error) =>
        error is StoreUnavailableException or StoreRefusedException or TimeoutException
        && StoreFailure.Of(error) is { Cause: not FailureCause.Other } failure ? failure : null;
}
