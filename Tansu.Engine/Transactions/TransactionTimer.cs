using System.Runtime.ExceptionServices;
using Microsoft.FSharp.Collections;
using Tansu.Adapters.Stores;
using Tansu.Domain;
using Tansu.Engine.Background;
using Tansu.Log;

namespace Tansu.Engine.Transactions;

/// <summary>
/// Keeps a <see cref="TransactionWatch"/>, gives it this broker's clock, and ends the transactions that it lists. Uses
/// the store only if there is something to do.
/// </summary>
internal sealed class TransactionTimer(
    TransactionCoordinator coordinator,
    IReadOnlyList<Replica<ShardState, ShardCommand, ShardEvent, ShardReply>> shards,
    TransactionCoordinatorOptions options)
{
    private readonly Lock _lock = new();
    private TransactionWatch _watch = TransactionWatchModule.start();

    public Job Job => field ??= new("transactions", async stopping =>
    {
        await LookAsync(stopping);
        return Interval;
    })
    {
        FirstPause = Interval,

        // A replica has stopped for the same reason.
        IsFatal = static failure => failure is StoreRefusedException,
        OnFailure = (failure, isRepeated) =>
        {
            if (!isRepeated)
            {
                options.OnNotice?.Invoke(
                    $"completing transactions failed and will be retried: {Failures.Describe(failure)}");
            }

            return Interval;
        },
    };

    private static Pause Interval => Pause.Of(TimeSpan.FromMilliseconds(TransactionWatchModule.IntervalMs));

    private TimeSpan Now => options.TimeProvider.GetElapsedTime(0);

    /// <summary>Searches all shards once, and ends what has to end.</summary>
    public async Task LookAsync(CancellationToken stopping)
    {
        // A failure must not keep the other transactions waiting.
        ExceptionDispatchInfo? first = null;
        try
        {
            await (options.IsShared ? EndHangingAsync() : Task.CompletedTask);
        }
        catch (Exception failure) when (failure is not StoreRefusedException)
        {
            first = ExceptionDispatchInfo.Capture(failure);
        }

        var now = Now;
        foreach (var (id, transaction) in TransactionWatchModule.overdue(now, options.IsLeaderOf, Learn(now)))
        {
            if (stopping.IsCancellationRequested)
            {
                return;
            }

            try
            {
                await (TransactionModule.isPrepared(transaction)
                    ? coordinator.FinishAsync(id, options.StoreTimeout)
                    : coordinator.TimeOutAsync(id, transaction, options.StoreTimeout));
            }
            catch (Exception failure) when (failure is not StoreRefusedException)
            {
                first ??= ExceptionDispatchInfo.Capture(failure);
            }
        }

        first?.Throw();
    }

    /// <summary>Makes every open transaction older by this time, and ends what has to end.</summary>
    public Task SkipTimeAsync(TimeSpan time)
    {
        lock (_lock)
        {
            _watch = TransactionWatchModule.skip(time, Learn(Now));
        }

        return LookAsync(CancellationToken.None);
    }

    /// <summary>Counts the time of a sleep for the transactions that this broker knew before a certain time.</summary>
    public void Backdate(TimeSpan wokeAt)
    {
        // A single wrong clock must not abort a transaction, which may hold the only copy of its records.
        var wallClockMs = Math.Min(
            options.TimeProvider.GetUtcNow().ToUnixTimeMilliseconds(),
            options.StoreClock?.StoreTime?.ToUnixTimeMilliseconds() ?? long.MaxValue);
        lock (_lock)
        {
            _watch = TransactionWatchModule.backdate(Now, wokeAt, wallClockMs, Learn(Now));
        }
    }

    private ShardState[] States() => [.. shards.Select(static shard => shard.Current.State)];

    private TransactionWatch Learn(TimeSpan now)
    {
        lock (_lock)
        {
            _watch = TransactionWatchModule.learn(now, States(), _watch);
            return _watch;
        }
    }

    private async Task EndHangingAsync()
    {
        FSharpList<TransactionPart> suspects;
        lock (_lock)
        {
            var found = TransactionWatchModule.suspect(Now, States(), _watch);
            suspects = found.Item1;
            _watch = found.Item2;
        }

        // The first round shows that no coordinator has the transaction. The second reads the markers that one wrote.
        for (var round = 0; round < 2 && !suspects.IsEmpty; round++)
        {
            // An unreadable log must not hide the coordinators in the other logs.
            await Task.WhenAll(
                shards.Where(static shard => shard.IsRead).Select(shard => shard.CatchUpAsync(options.StoreTimeout)));
            suspects = TransactionWatchModule.confirm(States(), suspects);
        }

        foreach (var part in suspects)
        {
            var shard = shards[part.PartShard];
            var isCommit = HangingTransactions.hasCommitted(States(), part);
            var batch = MarkerBatch.Of(part.PartProducerId, part.PartEpoch, isCommit, shard.NowMs);
            var markers = HangingTransactions.markers(shard.Current.State, part, isCommit, batch.Marker);
            await shard.SubmitAsync(ShardCommand.NewWriteMarkers(markers), batch.Payload, options.StoreTimeout);
            options.OnNotice?.Invoke(
                $"{(isCommit ? "committed" : "aborted")} a hanging transaction of producer {part.PartProducerId} in "
                + $"shard {part.PartShard}, because no coordinator would end it; the store may have lost commits");
        }
    }
}
