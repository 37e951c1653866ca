using Serilog;

namespace Tansu.Broker.Login;

/// <summary>
/// Warns of users whose password was changed or deleted for one variant of SCRAM, while the other variant still takes
/// the earlier one. Any thread may use it.
/// </summary>
/// <param name="users">The users.</param>
/// <param name="log">The broker's log.</param>
/// <param name="timeProvider">The clock.</param>
internal sealed class HalfChangedPasswords(UserDirectory users, ILogger log, TimeProvider timeProvider)
{
    /// <summary>The time for the change of the other variant, which tools send in a request of its own.</summary>
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(30);

    private readonly Lock _lock = new();
    private readonly Dictionary<string, Change> _changes = new(StringComparer.Ordinal);

    /// <summary>Notes a change, and warns later unless the user's other variant changes too.</summary>
    public void Note(string user, ScramMechanism mechanism, bool isDeleted)
    {
        var change = new Change(mechanism);
        lock (_lock)
        {
            if (_changes.Remove(user, out var earlier) && earlier.Mechanism != mechanism)
            {
                return;
            }

            _changes.Add(user, change);
        }

        _ = WarnAsync(user, change, isDeleted);
    }

    private async Task WarnAsync(string user, Change change, bool isDeleted)
    {
        await Task.Delay(Patience, timeProvider).ConfigureAwait(false);
        lock (_lock)
        {
            if (!ReferenceEquals(_changes.GetValueOrDefault(user), change))
            {
                return;
            }

            _changes.Remove(user);
        }

        if (users.KeysOf(user).FirstOrDefault(one => one.Mechanism != change.Mechanism).Mechanism is { } other)
        {
            log.Warning(
                isDeleted
                    ? "User {User:l} was deleted for {Mechanism:l} only, and can still authenticate with {Other:l} "
                        + "and PLAIN"
                    : "User {User:l} has a new password for {Mechanism:l} and PLAIN only; the old password is still "
                        + "valid for {Other:l}",
                Names.Printable(user), change.Mechanism.Name, other.Name);
        }
    }

    /// <summary>A change whose counterpart may still come.</summary>
    private sealed class Change(ScramMechanism mechanism)
    {
        public ScramMechanism Mechanism => mechanism;
    }
}
