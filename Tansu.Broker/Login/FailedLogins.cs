using System.Net;

namespace Tansu.Broker.Login;

/// <summary>The failed logins of one user since the last quiet minute.</summary>
/// <param name="User">The user; empty for unknown users and invalid tokens, whose names may be secrets.</param>
/// <param name="Count">The number of failures.</param>
/// <param name="Address">The address of the last failure.</param>
/// <param name="Timestamp">The time of the last failure.</param>
internal sealed record LoginFailures(string User, long Count, IPAddress Address, long Timestamp);

/// <summary>Finds the users whose logins keep failing, for <c>tansu cluster</c>. Safe for any thread.</summary>
internal sealed class FailedLogins(TimeProvider clock)
{
    private const int MaxUsers = 100;
    private const int MaxReported = 5;

    /// <summary>A person who mistypes a password fails less often.</summary>
    private const int MinCount = 10;

    private static readonly TimeSpan ForgottenAfter = TimeSpan.FromMinutes(1);

    private readonly Lock _lock = new();
    private readonly Dictionary<string, LoginFailures> _users = new(StringComparer.Ordinal);

    /// <summary>Counts a failure. A full table drops the user whose last failure is the oldest.</summary>
    public void Add(string user, IPAddress address)
    {
        lock (_lock)
        {
            var count = _users.TryGetValue(user, out var known) && IsRecent(known) ? known.Count : 0;
            _users[user] = new(user, count + 1, address, clock.GetTimestamp());
            if (_users.Count > MaxUsers)
            {
                _users.Remove(_users.Values.MinBy(static one => one.Timestamp)!.User);
            }
        }
    }

    /// <summary>The users with the most failures.</summary>
    public LoginFailures[] Top()
    {
        lock (_lock)
        {
            var failing = _users.Values.Where(one => one.Count >= MinCount && IsRecent(one));
            return [.. failing.OrderByDescending(static one => one.Count).Take(MaxReported)];
        }
    }

    private bool IsRecent(LoginFailures failures) => clock.GetElapsedTime(failures.Timestamp) < ForgottenAfter;
}
