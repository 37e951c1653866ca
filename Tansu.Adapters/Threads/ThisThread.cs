using System.Diagnostics;

namespace Tansu.Adapters.Threads;

/// <summary>
/// Work that the calling thread has caused and does itself, since waking another thread takes longer than most of it.
/// The thread postpones the work until it has served its clients, so that requests that arrive together are committed
/// and answered together. docs/internals/threads.md has the whole picture.
/// </summary>
/// <remarks>
/// Postponements belong to one thread: code that continues on another thread after a wait postpones nothing.
/// </remarks>
public static class ThisThread
{
    /// <summary>Waiting fetches that one thread continues; other threads take the rest, side by side.</summary>
    private const int MaxWaiters = 4;

    /// <summary>Loops wait no longer than this for a thread that is busy with its clients. 0.5 ms.</summary>
    private static readonly TimeSpan MaxDelay = TimeSpan.FromMilliseconds(0.5);

    [ThreadStatic]
    private static bool postponesLoops;

    /// <summary>The postponed loops, in the order of their first commands.</summary>
    [ThreadStatic]
    private static List<WakeSignal>? loops;

    /// <summary>The timestamp at which the first of them was postponed.</summary>
    [ThreadStatic]
    private static long postponedAt;

    [ThreadStatic]
    private static bool postponesWaiters;

    [ThreadStatic]
    private static List<TaskCompletionSource>? waiters;

    /// <summary>Whether this thread can go on if the array or the thread that it is creating gets no memory.</summary>
    [field: ThreadStatic]
    public static bool HandlesOutOfMemory { get; internal set; }

    /// <summary>Whether this thread is serving clients, and then runs the loops that get commands.</summary>
    public static bool IsLent => postponesLoops && postponesWaiters;

    /// <summary>Whether a loop waits for this thread.</summary>
    public static bool HasPostponedLoops => loops is { Count: > 0 };

    /// <summary>
    /// Lends this thread, which is about to serve clients: at the end it runs the loops that got commands, and then
    /// continues fetches that waited for the commits.
    /// </summary>
    /// <returns>Dispose it before this thread waits for anything.</returns>
    public static Postponement Lend()
    {
        postponesWaiters = true;
        return new Postponement(StartPostponingLoops(), endsWaiters: true);
    }

    /// <summary>
    /// Postpones the loops of the commands that this thread submits. Inside of another postponement this changes
    /// nothing.
    /// </summary>
    /// <returns>Dispose it before this thread waits for anything.</returns>
    public static Postponement PostponeLoops() => new(StartPostponingLoops(), endsWaiters: false);

    /// <summary>
    /// Wakes postponed loops on other threads if they have waited for too long. To be called after each request.
    /// </summary>
    public static void WakeLateLoops()
    {
        if (HasPostponedLoops && Stopwatch.GetElapsedTime(postponedAt) > MaxDelay)
        {
            WakeLoops(lendsThread: false);
        }
    }

    /// <summary>Postpones a loop that has work, if this thread postpones loops now.</summary>
    internal static bool TryPostpone(WakeSignal loop)
    {
        if (!postponesLoops)
        {
            return false;
        }

        loops ??= [];
        if (loops.Count == 0)
        {
            postponedAt = Stopwatch.GetTimestamp();
        }

        if (!loops.Contains(loop))
        {
            loops.Add(loop);
        }

        return true;
    }

    /// <summary>
    /// Takes over the completion of a waiter's task, and with it what the waiter does next. False if another thread
    /// must do it.
    /// </summary>
    internal static bool TryPostpone(TaskCompletionSource waiter)
    {
        if (!postponesWaiters || waiters is { Count: MaxWaiters })
        {
            return false;
        }

        (waiters ??= []).Add(waiter);
        return true;
    }

    private static bool StartPostponingLoops()
    {
        var isOutermost = !postponesLoops;
        postponesLoops = true;
        return isOutermost;
    }

    /// <summary>Wakes the loops side by side; the last of them may run on this thread, until it waits.</summary>
    private static void WakeLoops(bool lendsThread)
    {
        if (loops is not { Count: > 0 } postponed)
        {
            return;
        }

        // A loop that runs here may postpone others, which go into a list of their own.
        loops = null;
        for (var index = 0; index < postponed.Count; index++)
        {
            postponed[index].Wake(lendsThread && index == postponed.Count - 1);
        }

        postponed.Clear();
        loops ??= postponed;
    }

    private static void ContinueWaiters()
    {
        postponesWaiters = false;
        if (waiters is { Count: > 0 } postponed)
        {
            // No waiter is added meanwhile, since this thread no longer postpones them.
            postponed.ForEach(static waiter => waiter.SetResult());
            postponed.Clear();
        }
    }

    /// <summary>A part of a method in which this thread postpones work.</summary>
    public readonly ref struct Postponement
    {
        private readonly bool _endsLoops;
        private readonly bool _endsWaiters;

        internal Postponement(bool endsLoops, bool endsWaiters)
        {
            _endsLoops = endsLoops;
            _endsWaiters = endsWaiters;
        }

        /// <summary>
        /// Does the postponed work: wakes the loops, the last of them on this thread, and then continues the waiters.
        /// </summary>
        public void Dispose()
        {
            if (_endsLoops)
            {
                postponesLoops = false;
                WakeLoops(lendsThread: true);
            }

            if (_endsWaiters)
            {
                ContinueWaiters();
            }
        }
    }
}
