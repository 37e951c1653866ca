using Tansu.Adapters.Stores;
using Tansu.Domain;
using Tansu.Engine.Background;

namespace Tansu.Engine.Restoring;

/// <summary>
/// Counts the first minutes in service of a restore or a fork, in which nothing expires. The count is a mark that the
/// first broker creates, and that is deleted at the end. A count that is too low only keeps records longer.
/// </summary>
internal sealed class NewCopy(StoreMarks marks, WakeClock clock, CommonOptions options)
{
    private static readonly Pause Interval = Pause.Of(TimeSpan.FromSeconds(5));

    private bool _hasEnded;

    public Job Job => field ??= new("new copy", CountAsync) { FirstPause = Interval };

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
        if (clock.Guard.IsNewCopy)
        {
            await marks.WriteServedAsync(clock.ServedBefore + clock.Read().Total, stopping);
            return Interval;
        }

        if (!_hasEnded)
        {
            await marks.DeleteServedAsync(stopping);
            _hasEnded = true;
            options.OnCompacted?.Invoke("This copy has served for ten minutes, so retention and compaction resume");
        }

        return Pause.UntilWoken;
    }
}
