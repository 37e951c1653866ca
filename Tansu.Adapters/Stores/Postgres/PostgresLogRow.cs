using System.Globalization;

namespace Tansu.Adapters.Stores;

/// <summary>
/// Remembers where this broker's last commit left a log's row. While another session keeps a snapshot open, each commit
/// leaves a dead version, and a lookup by id visits them all. See decision 0090. Safe to use from any thread.
/// </summary>
/// <param name="onLongSnapshot">Receives the number of commits whose dead versions have piled up.</param>
internal sealed class PostgresLogRow(Action<long> onLongSnapshot)
{
    /// <summary>The planner would scan a smaller table despite an address, and keep that plan as it grows.</summary>
    private const int MinPage = 8;

    /// <summary>A row that stays on its page for more commits has had its dead versions removed.</summary>
    private const int MaxVersionsPerPage = 1200;

    private const int ReportEveryCommits = 200_000;

    private readonly Lock _gate = new();
    private string? _address;
    private long _page = -1;
    private long _movedAt;
    private long _pilingSince;
    private long _reportedAt;

    /// <summary>Returns the row's <c>ctid</c> once; null if it is unknown or not worth using.</summary>
    public string? TakeAddress() => Interlocked.Exchange(ref _address, null);

    /// <summary>Notes the row's <c>ctid</c>, such as <c>(12,3)</c>, after the commit of an entry.</summary>
    public void Note(long number, string address)
    {
        var page = long.Parse(address.AsSpan(1, address.AsSpan().IndexOf(',') - 1), CultureInfo.InvariantCulture);
        Volatile.Write(ref _address, page >= MinPage ? address : null);
        long piled;
        lock (_gate)
        {
            if (number - _movedAt > MaxVersionsPerPage)
            {
                _pilingSince = number;
                _reportedAt = number;
            }

            _movedAt = page == _page ? _movedAt : number;
            _page = page;
            if (number - _reportedAt < ReportEveryCommits)
            {
                return;
            }

            _reportedAt = number;
            piled = number - _pilingSince;
        }

        onLongSnapshot(piled);
    }
}
