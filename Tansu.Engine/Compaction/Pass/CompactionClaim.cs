using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Engine.Compaction;

/// <summary>A broker's claim to run the passes of a shard. Claims save work; safety never needs them.</summary>
/// <param name="replica">The replica of the shard's log.</param>
/// <param name="broker">The random number that identifies this broker's claims.</param>
/// <param name="tally">Knows the backlog.</param>
/// <param name="options">The leases and the clock.</param>
internal sealed class CompactionClaim(
    Replica<ShardState, ShardCommand, ShardEvent, ShardReply> replica,
    long broker,
    CommitTally tally,
    CompactorOptions options)
{
    /// <summary>A broker with work renews its claim after this time at the latest.</summary>
    private static readonly TimeSpan MaxRenewal = TimeSpan.FromSeconds(10);

    /// <summary>
    /// The longest lease while there is a backlog, or if a claim is from before this broker's start. A running broker
    /// with work would have renewed its claim, since it rests for at most 15 s.
    /// </summary>
    private static readonly TimeSpan ShortLease = TimeSpan.FromSeconds(30);

    private DateTimeOffset _claimedAt = DateTimeOffset.MinValue;
    private long? _foundAtMs;

    /// <summary>Whether the known state has another broker's claim that still counts.</summary>
    public bool IsLost => replica.Current.State.Compactor.TryGet(out var claim)
        && claim.Broker != broker
        && replica.NowMs - claim.AtMs < Lease.TotalMilliseconds;

    private TimeSpan Lease => options.IsUrgent() ? options.UrgentClaimLease
        : options.ClaimLease > ShortLease && (tally.HasBacklog || IsInherited) ? ShortLease
        : options.ClaimLease;

    private bool IsInherited => _foundAtMs is not null && _foundAtMs == KnownAtMs;

    private long? KnownAtMs => replica.Current.State.Compactor.TryGet(out var claim) ? claim.AtMs : null;

    /// <summary>Notes the claim that the replica has read first, which may be that of a stopped process.</summary>
    public void Begin() => _foundAtMs = KnownAtMs;

    /// <summary>Claims the shard, unless this broker has just done so; false if another broker has the claim.</summary>
    public Task<bool> TakeAsync() => TakeAsync(Lease);

    /// <summary>Claims the shard, even if another broker has the claim.</summary>
    public Task<bool> SeizeAsync() => TakeAsync(TimeSpan.Zero);

    /// <summary>Claims the shard by a new entry, even if this broker has just done so.</summary>
    public Task<bool> RenewAsync()
    {
        _claimedAt = DateTimeOffset.MinValue;
        return TakeAsync();
    }

    private async Task<bool> TakeAsync(TimeSpan lease)
    {
        var now = options.TimeProvider.GetUtcNow();
        if (now - _claimedAt < lease / 4 && now - _claimedAt < MaxRenewal)
        {
            return true;
        }

        var command = ShardCommand.NewClaimCompaction(broker, (long)lease.TotalMilliseconds);
        var reply = await replica.SubmitAsync(command, Payload.None, options.StoreTimeout);
        var isGranted = reply is ShardReply.ClaimJudged { isGranted: true };
        _claimedAt = isGranted ? now : _claimedAt;
        return isGranted;
    }
}
