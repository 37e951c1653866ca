using System.Globalization;
using System.Text;
using Tansu.Adapters.Links;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;

namespace Tansu.Web.WebConsole;

/// <summary>
/// Ends logins before they expire (docs/decisions/0033-logins-of-the-console.md). A logout is an object in the store,
/// which brokers look for only while its login is in use. Safe for any thread.
/// </summary>
/// <param name="blobs">The objects of the log store.</param>
/// <param name="peers">The other brokers, which learn of a logout even if the store rejects it.</param>
/// <param name="isReadOnly">Whether this broker must not write to the store.</param>
/// <param name="clock">The clock by which logins expire.</param>
internal sealed class ConsoleLogouts(IBlobStore blobs, Peers? peers, bool isReadOnly, TimeProvider clock)
{
    private const string Folder = "logouts/";
    private const string Service = "logout";
    private const int MaxKnown = 10_000;
    private const int MaxUnstored = 100;
    private const int MaxSwept = 1000;

    /// <summary>The time for which a check counts, and between two attempts to store a logout.</summary>
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(2);

    /// <summary>The console must be able to show that the store hangs.</summary>
    private static readonly TimeSpan CheckWait = TimeSpan.FromSeconds(1);

    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(5);

    private readonly Dictionary<string, Status> _known = [];
    private readonly Lock _lock = new();
    private readonly long _startedMs = clock.GetUtcNow().ToUnixTimeMilliseconds();
    private int _unstoredCount;

    private long NowMs => clock.GetUtcNow().ToUnixTimeMilliseconds();

    /// <summary>Begins to accept the logouts of other brokers.</summary>
    public void Start() => peers?.Serve(Service, (_, name) =>
    {
        StatusOf(Encoding.UTF8.GetString(name.Span)).HasEnded = true;
        return Task.FromResult(ReadOnlyMemory<byte>.Empty);
    });

    /// <summary>Whether a login still holds. While the store is unreadable, the last result counts.</summary>
    public async Task<bool> HoldsAsync(LoginTicket login)
    {
        var name = NameOf(login);
        var status = StatusOf(name);

        // Only the store knows of logouts from before this broker's start.
        bool IsKnown() => status.IsChecked || login.BegunMs >= _startedMs;
        Task checking;
        TimeSpan left;
        lock (_lock)
        {
            if (status.Checking is null
                || (status.Checking.IsCompleted && clock.GetElapsedTime(status.CheckedAt) >= Interval))
            {
                status.CheckedAt = clock.GetTimestamp();
                status.Checking = CheckAsync(name, status);
            }

            checking = status.Checking;
            left = (IsKnown() ? CheckWait : Timeout) - clock.GetElapsedTime(status.CheckedAt);
        }

        if (left > TimeSpan.Zero)
        {
            await checking.WaitAsync(left, clock).Settled();
        }

        return IsKnown() && !status.HasEnded;
    }

    /// <summary>Ends a login on all running brokers. False if the store does not have the logout yet.</summary>
    public async Task<bool> EndAsync(LoginTicket login)
    {
        var name = NameOf(login);
        StatusOf(name).HasEnded = true;
        var storing = StoreAsync(name);
        var message = Encoding.UTF8.GetBytes(name);
        Task telling = Task.WhenAll(peers?.Linked.Select(to => peers.CallAsync(to, Service, message, Interval)) ?? []);

        // Responses arrive on the thread that reads the connection, on which commits wait.
        await telling.ConfigureAwait(ConfigureAwaitOptions.ForceYielding | ConfigureAwaitOptions.SuppressThrowing);
        var isStored = await storing;
        _ = (isStored ? SweepAsync() : RetryAsync(name, login.EndMs)).Settled();
        return isStored;
    }

    // Names sort by the time at which their logins expire.
    private static string NameOf(LoginTicket login) => $"{PrefixOf(login.EndMs)}-{login.Id}";

    private static string PrefixOf(long endMs) => string.Create(CultureInfo.InvariantCulture, $"{Folder}{endMs:D13}");

    private Status StatusOf(string name)
    {
        lock (_lock)
        {
            if (!_known.TryGetValue(name, out var status))
            {
                // The store still has the logouts that are forgotten here.
                if (_known.Count == MaxKnown)
                {
                    _known.Clear();
                }

                status = _known[name] = new();
            }

            return status;
        }
    }

    private async Task CheckAsync(string name, Status status)
    {
        using var late = new CancellationTokenSource(Timeout, clock);
        try
        {
            await blobs.ReadAsync(name, 0, new byte[1], late.Token);
            status.HasEnded = true;
        }
        catch (BlobMissingException)
        {
            status.IsChecked = true;
        }
    }

    private async Task<bool> StoreAsync(string name)
    {
        if (isReadOnly)
        {
            return false;
        }

        using var late = new CancellationTokenSource(Timeout, clock);
        try
        {
            await blobs.PutAsync(name, new(new byte[1]), late.Token);
            return true;
        }
        catch (Exception failure) when (failure is StoreException or OperationCanceledException)
        {
            return false;
        }
    }

    private async Task RetryAsync(string name, long endMs)
    {
        try
        {
            var retries = Interlocked.Increment(ref _unstoredCount) <= MaxUnstored && !isReadOnly;
            while (retries && NowMs < endMs)
            {
                await Task.Delay(Interval, clock);
                retries = !await StoreAsync(name);
            }
        }
        finally
        {
            Interlocked.Decrement(ref _unstoredCount);
        }
    }

    /// <summary>Deletes the logouts whose logins have expired on every broker's clock.</summary>
    private async Task SweepAsync()
    {
        var oldestKept = PrefixOf(NowMs - TimeSpan.MillisecondsPerHour);
        var expired = await blobs.ListAsync(Folder, CancellationToken.None)
            .Select(static found => found.Name)
            .TakeWhile(name => string.CompareOrdinal(name, oldestKept) < 0)
            .Take(MaxSwept)
            .ToListAsync();
        await blobs.DeleteAsync(expired, CancellationToken.None);
    }

    /// <summary>The state of one login, as this broker knows it.</summary>
    private sealed class Status
    {
        public bool HasEnded { get; set; }

        /// <summary>Whether the store has ever reported that it has no logout.</summary>
        public bool IsChecked { get; set; }

        public Task? Checking { get; set; }

        public long CheckedAt { get; set; }
    }
}
