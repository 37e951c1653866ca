using Tansu.Adapters.Threads;
using Tansu.Domain;
using Tansu.Engine.Background;
using Tansu.Log;

namespace Tansu.Engine;

using CatalogReplica = Replica<CatalogState, CatalogCommand, CatalogEvent, CatalogReply>;

/// <summary>
/// Drives <see cref="TableClockModule"/>, which keeps downtime out of retention's wait for tables. Every broker has
/// one, even without a lake. It writes only around downtime, and only if a table has a backlog.
/// </summary>
internal sealed class BacklogClock(CatalogReplica catalog, ShardSet shards, CommonOptions options)
{
    private volatile TableClock _clock = TableClockModule.start(0, catalog.Current.State);

    /// <summary>Ticks, and so detects a suspension.</summary>
    public Job Job => field ??= new("table waits", TickAsync);

    /// <inheritdoc cref="TableClockModule.awakeMs"/>
    public long AwakeMs => TableClockModule.awakeMs(NowMs, _clock);

    /// <summary>The time of the newest known entry of any log, in milliseconds since 1970.</summary>
    public long LastEntryMs => shards.Select(static shard => shard.Current.TimeMs).Append(catalog.Current.TimeMs).Max();

    /// <summary>The time that dates backlogs. The store's clock shows a freeze before the wall clock does.</summary>
    public long NowMs => (options.StoreClock ?? options.TimeProvider).GetUtcNow().ToUnixTimeMilliseconds();

    private CatalogState State => catalog.Current.State;

    /// <summary>Records the downtime before this broker's start. Never fails, since the job repeats it.</summary>
    public async Task StartAsync(long downSinceMs, TimeSpan timeout)
    {
        _clock = TableClockModule.start(downSinceMs, State);
        await WakeAsync(timeout).Settled();
    }

    /// <summary>Records the start of a downtime. Never fails: without the entry, tables only get more time.</summary>
    public async Task StopAsync(TimeSpan timeout) =>
        await SubmitAsync(TableClockModule.stop(NowMs, LastEntryMs, State, _clock), timeout).Settled();

    private async Task<Pause> TickAsync(CancellationToken stopping)
    {
        // Read the time last. A postponement by a peer then never arrives before the freeze that explains it.
        var state = State;
        var nowMs = NowMs;
        if (TableClockModule.wasDown(nowMs, _clock))
        {
            // Other brokers may have noted backlogs during the suspension.
            if (!state.Lake.NodeLakes.IsEmpty || !state.Lake.TableReports.IsEmpty)
            {
                await catalog.CatchUpAsync(options.StoreTimeout).WaitAsync(stopping);
            }

            await WakeAsync(options.StoreTimeout).WaitAsync(stopping);
        }
        else
        {
            (var command, _clock) = TableClockModule.tick(nowMs, state, _clock);
            await SubmitAsync(command, options.StoreTimeout).WaitAsync(stopping);
        }

        return Pause.Of(TimeSpan.FromMilliseconds(TableClockModule.TickMs));
    }

    private async Task WakeAsync(TimeSpan timeout)
    {
        var nowMs = NowMs;
        await SubmitAsync(TableClockModule.skipDowntime(nowMs, State, _clock), timeout);
        _clock = TableClockModule.start(nowMs, State);
    }

    private Task SubmitAsync(LakeCommand command, TimeSpan timeout) => LakeRules.decide(State, command).Length > 0
        ? catalog.SubmitAsync(CatalogCommand.NewAlterLake(command), Payload.None, timeout)
        : Task.CompletedTask;
}
