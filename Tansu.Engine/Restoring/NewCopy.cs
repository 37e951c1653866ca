using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;
using Tansu.Engine.Background;

namespace Tansu.Engine.Restoring;

/// <summary>
/// Counts the first minutes in service of a restore or a fork, in which nothing expires. The count is a mark that the
/// first broker creates, and that is deleted at the end. A count that is too low only keeps records longer.
/// </summary>
internal sealed class NewCopy(StoreMarks marks, WakeClock clock, CommonOptions options)
{
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(5);

    /// <summary>The standby that has the count, and the time of the last update.</summary>
    private (IStore? Standby, TimeSpan At) _written;
    private bool _hasEnded;

    /// <summary>Returns the standby if this broker has it open. The count must survive a switchover.</summary>
    public Func<IStore?> FindStandby { get; set; } = static () => null;

    public Job Job => field ??= new("new copy", CountAsync);

    /// <summary>
    /// Gives the clock the count so far; null if the copy is no longer new. Call it before registering.
    /// </summary>
    /// <param name="marks">The marks of the copy's store.</param>
    /// <param name="isUnused">Whether no broker has registered yet.</param>
    /// <param name="clock">The broker's uptime.</param>
    /// <param name="options">The receiver of notices.</param>
    /// <param name="token">Abandons the start.</param>
    public static async Task<NewCopy?> OpenAsync(
        StoreMarks marks, bool isUnused, WakeClock clock, CommonOptions options, CancellationToken token)
    {
        if (isUnused)
        {
            await marks.WriteServedAsync(TimeSpan.Zero, token);
        }

        if ((isUnused ? TimeSpan.Zero : await marks.ReadServedAsync(token)) is not { } served)
        {
            return null;
        }

        clock.ServedBefore = served;
        options.OnCompacted?.Invoke(
            $"This cluster is a new copy, so nothing expires for {(UptimeModule.Grace - served).TotalSeconds:F0} s. "
            + "To keep older records, raise retention.ms before then");
        return new NewCopy(marks, clock, options);
    }

    private async Task<Pause> CountAsync(CancellationToken stopping)
    {
        var (standby, awake) = (FindStandby(), clock.Read().Total);
        if (clock.Guard.IsNewCopy)
        {
            if (standby != _written.Standby || awake - _written.At >= Interval)
            {
                await UpdateAsync(standby, one => one.WriteServedAsync(clock.ServedBefore + awake, stopping));
                _written = (standby, awake);
            }

            return Pause.Of(Interval / 10);
        }

        if (!_hasEnded)
        {
            await UpdateAsync(standby, one => one.DeleteServedAsync(stopping).AsTask());
            _hasEnded = true;
            options.OnCompacted?.Invoke("This copy has served for ten minutes, so retention and compaction resume");
        }

        return Pause.UntilWoken;
    }

    private async Task UpdateAsync(IStore? standby, Func<StoreMarks, Task> update)
    {
        await update(marks);

        // The standby's own jobs report its failures.
        if (standby is not null)
        {
            await UpdateStandbyAsync(standby).Settled();
        }

        async Task UpdateStandbyAsync(IStore other) => await update(new StoreMarks(other.FirstBlobs, null));
    }
}
