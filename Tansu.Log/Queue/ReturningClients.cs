using System.Runtime.InteropServices;
using Tansu.Domain.Writers;

namespace Tansu.Log;

/// <summary>
/// Holds the next commit back for clients that send a request as soon as they get a response. Their requests would
/// otherwise just miss that commit, and so wait for two. Safe for any thread.
/// </summary>
internal sealed class ReturningClients(ReplicaOptions options)
{
    /// <summary>A client is forgotten after this many commits without a command of its own.</summary>
    private const int RememberedCommits = 4;

    private readonly Lock _lock = new();
    private readonly Dictionary<(object? Session, long Chain), Client> _clients = [];
    private long _commit;
    private long _answeredAt;
    private TimeSpan _patience;

    /// <summary>The commands for which the next commit still waits.</summary>
    private int _awaited;

    /// <summary>The commands of clients that have arrived since the last commit began.</summary>
    private int _arrived;

    /// <summary>Only an object store takes as long for a small entry as for a large one.</summary>
    private bool IsEnabled => options.DataObjectBytes > 0;

    /// <summary>The time for which the next commit still waits; zero if it may begin.</summary>
    public TimeSpan Rest()
    {
        if (!IsEnabled)
        {
            return TimeSpan.Zero;
        }

        lock (_lock)
        {
            if (!Gathering.isWorthwhile(_awaited, _arrived))
            {
                return TimeSpan.Zero;
            }

            // Timers count whole milliseconds, and a shorter wait would end at once.
            var rest = _patience - options.TimeProvider.GetElapsedTime(_answeredAt);
            return TimeSpan.FromMilliseconds(Math.Max(0, Math.Ceiling(rest.TotalMilliseconds)));
        }
    }

    /// <summary>Notes a command, before the loop can take it.</summary>
    public void NoteArrival<TCommand, TReply>(PendingCommand<TCommand, TReply> pending)
    {
        if (!IsEnabled || pending.Chain is null)
        {
            return;
        }

        lock (_lock)
        {
            _arrived++;
            if (!_clients.TryGetValue(pending.Sender, out var client))
            {
                return;
            }

            var isLate = options.TimeProvider.GetElapsedTime(_answeredAt) > _patience;
            if (isLate || client.Commit != _commit || client.Free == 0)
            {
                client.PromptInARow = 0;
                return;
            }

            client.Free--;
            client.PromptInARow += Gathering.isAwaited(client.PromptInARow) ? 0 : 1;
            _awaited -= client.IsAwaited ? 1 : 0;
        }
    }

    /// <summary>Notes that a commit begins with the commands that have arrived.</summary>
    public void NoteBegun()
    {
        if (IsEnabled)
        {
            lock (_lock)
            {
                _arrived = 0;
            }
        }
    }

    /// <summary>Notes the commands of an entry, before their replies are released.</summary>
    public void NoteAnswered<TCommand, TReply>(List<PendingCommand<TCommand, TReply>> commands, TimeSpan usualCommit)
    {
        if (!IsEnabled)
        {
            return;
        }

        lock (_lock)
        {
            _commit++;
            _awaited = 0;
            _answeredAt = options.TimeProvider.GetTimestamp();
            _patience = Gathering.patience(usualCommit);
            foreach (var pending in commands)
            {
                if (pending.Chain is not null && _patience > TimeSpan.Zero)
                {
                    Expect(CollectionsMarshal.GetValueRefOrAddDefault(_clients, pending.Sender, out _) ??= new());
                }
            }

            foreach (var (key, client) in _clients)
            {
                if (_commit - client.Commit >= RememberedCommits)
                {
                    _clients.Remove(key);
                }
            }
        }
    }

    private void Expect(Client client)
    {
        if (client.Commit != _commit)
        {
            // A client that has left a part of its window unused is not limited by it.
            client.PromptInARow = client.Free > 0 ? 0 : client.PromptInARow;
            client.IsAwaited = Gathering.isAwaited(client.PromptInARow);
            client.Commit = _commit;
            client.Free = 0;
        }

        client.Free++;
        _awaited += client.IsAwaited ? 1 : 0;
    }

    /// <summary>The commands of one connection.</summary>
    private sealed class Client
    {
        /// <summary>The last commit that answered the client.</summary>
        public long Commit { get; set; }

        /// <summary>The replies of that commit after which no command has come yet.</summary>
        public int Free { get; set; }

        public int PromptInARow { get; set; }

        public bool IsAwaited { get; set; }
    }
}
