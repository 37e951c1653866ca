using Tansu.Adapters.Threads;
using Tansu.Domain;

namespace Tansu.Engine.Restoring;

/// <summary>
/// A broker's view of the holds. Whenever it looks at them, it adds new and ended ones to the audit trail, and deletes
/// the ended ones. Safe to use from any thread.
/// </summary>
public sealed class HoldKeeper
{
    private readonly CatalogLog _catalog;
    private readonly Node _self;
    private readonly TimeSpan _mostAge;
    private readonly HoldStore _holds;
    private readonly CommonOptions _options;
    private readonly Lock _gate = new();
    private Task _looking = Task.CompletedTask;
    private volatile bool _hasAny;

    internal HoldKeeper(HoldStore holds, CatalogLog catalog, Node self, TimeSpan mostAge, CommonOptions options) =>
        (_holds, _catalog, _self, _mostAge, _options) = (holds, catalog, self, mostAge, options);

    /// <summary>Lists the live holds, the oldest moment first.</summary>
    public Task<Hold[]> ListAsync(CancellationToken cancellationToken)
    {
        // Look one after the other, or two looks would record the same hold.
        lock (_gate)
        {
            var look = LookAfterAsync(_looking, cancellationToken);
            _looking = look;
            return look;
        }
    }

    /// <inheritdoc cref="Compaction.CompactorOptions.ListHoldsAsync"/>
    internal Task<Hold[]> ListAsync(bool mayBeKnown, CancellationToken cancellationToken) =>
        mayBeKnown && !_hasAny ? Task.FromResult<Hold[]>([]) : ListAsync(cancellationToken);

    /// <summary>Ends all holds, because an erasure wins over them. Returns these holds.</summary>
    internal async Task<Hold[]> EndAllAsync(CancellationToken cancellationToken)
    {
        var ended = await ListAsync(cancellationToken);
        await Task.WhenAll(ended.Select(hold => _holds.EndAsync(hold.HoldId, cancellationToken)));
        return ended;
    }

    private async Task<Hold[]> LookAfterAsync(Task earlier, CancellationToken cancellationToken)
    {
        await earlier.Settled();
        var now = _options.TimeProvider.GetUtcNow();
        var live = new List<Hold>();
        foreach (var stored in await _holds.ListAsync(null, cancellationToken))
        {
            var hold = stored.Hold;
            if (!stored.IsNoted)
            {
                await RecordAsync(hold, hasEnded: false);
                await _holds.NoteAsync(hold.HoldId, cancellationToken);
            }

            // Read an expired hold again: its restore may have renewed it since the listing.
            if (now.ToUnixTimeMilliseconds() - hold.HeldMomentMs < _mostAge.TotalMilliseconds
                && (stored.IsLiveAt(now)
                    || (!stored.IsEnded && await _holds.IsLiveAsync(hold.HoldId, now, cancellationToken))))
            {
                live.Add(hold);
            }
            else
            {
                await (hold.IsOfFork ? RecordAsync(hold, hasEnded: true) : Task.CompletedTask);
                await _holds.DeleteAsync(hold.HoldId, cancellationToken);
            }
        }

        _hasAny = live.Count > 0;
        return [.. live.OrderBy(static hold => hold.HeldMomentMs)];
    }

    private async Task RecordAsync(Hold hold, bool hasEnded)
    {
        // The store does not say who has ended a hold, so the broker signs for that.
        var actor = hasEnded ? new Actor($"Broker:{_self.Id}", _self.Host) : hold.HeldBy;
        var change = HistoryRules.describeHold(hasEnded, hold);
        await _catalog.SubmitAsync(
            CatalogCommand.NewRecordChanges(actor, [change], long.MaxValue), _options.StoreTimeout);
        _options.OnAudited?.Invoke(actor, change);
    }
}
