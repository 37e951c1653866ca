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

    /// <summary>The same for a transactional producer, which may pause between its transactions.</summary>
    private const int RememberedProducerCommits = 64;

    private readonly Lock _lock = new();
    private readonly Dictionary<ClientKey, Client> _clients = [];
    private readonly Dictionary<long, Producer> _producers = [];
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
        if (!IsEnabled)
        {
            return;
        }

        var sender = pending.NamedSender;
        var key = KeyOf(pending, sender);
        var isStep = sender.SentStep != TransactionSteps.None;
        lock (_lock)
        {
            _arrived += key is not null || isStep ? 1 : 0;
            var isLate = options.TimeProvider.GetElapsedTime(_answeredAt) > _patience;
            if (key is not null && _clients.TryGetValue(key.Value, out var client))
            {
                NoteReturn(client, isLate);
            }

            if (isStep && !isLate && _producers.TryGetValue(sender.OfProducer, out var producer))
            {
                NoteReturn(producer, sender.SentStep);
            }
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
                if (_patience > TimeSpan.Zero)
                {
                    Expect(pending);
                }
            }

            foreach (var (id, producer) in _producers)
            {
                _awaited += producer.Commit == _commit && producer.IsAwaited ? 1 : 0;
                if (_commit - producer.Commit >= RememberedProducerCommits)
                {
                    _producers.Remove(id);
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

    private static ClientKey? KeyOf<TCommand, TReply>(PendingCommand<TCommand, TReply> pending, CommandSender sender) =>
        pending.Chain is not null ? new ClientKey(pending.Sender.Session, pending.Sender.Chain, null)
        : sender.OfGroup is not null ? new ClientKey(sender.OfGroup, 0, sender.OfMember)
        : null;

    private void NoteReturn(Client client, bool isLate)
    {
        if (isLate || client.Commit != _commit || client.Free == 0)
        {
            client.PromptInARow = 0;
            return;
        }

        client.Free--;
        client.PromptInARow += Gathering.isAwaited(client.PromptInARow) ? 0 : 1;
        _awaited -= client.IsAwaited ? 1 : 0;
    }

    private void NoteReturn(Producer producer, TransactionSteps step)
    {
        // More records are not a next step: their connection's window decides whether they are awaited.
        if (producer.Commit == _commit && !producer.HasReturned && (producer.Answered & step) == 0)
        {
            producer.HasReturned = true;
            _awaited -= producer.IsAwaited ? 1 : 0;
        }
    }

    private void Expect<TCommand, TReply>(PendingCommand<TCommand, TReply> pending)
    {
        var sender = pending.NamedSender;
        if (KeyOf(pending, sender) is { } key)
        {
            Expect(CollectionsMarshal.GetValueRefOrAddDefault(_clients, key, out _) ??= new());
        }

        if (sender.SentStep == TransactionSteps.None)
        {
            return;
        }

        var producer = CollectionsMarshal.GetValueRefOrAddDefault(_producers, sender.OfProducer, out _) ??= new();
        if (producer.Commit != _commit)
        {
            producer.Prompt = producer.Prompt.Note(producer.Answered, producer.HasReturned);
            producer.Commit = _commit;
            producer.Answered = TransactionSteps.None;
            producer.HasReturned = false;
        }

        producer.Answered |= sender.SentStep;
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

    /// <summary>A connection's session and chain, or a group and its member.</summary>
    private readonly record struct ClientKey(object? Scope, long Chain, string? Member);

    /// <summary>A transactional producer, whose steps come over several connections.</summary>
    private sealed class Producer
    {
        /// <summary>The last commit that answered the producer.</summary>
        public long Commit { get; set; }

        /// <summary>The steps in that commit.</summary>
        public TransactionSteps Answered { get; set; }

        /// <summary>Whether another step has followed them promptly.</summary>
        public bool HasReturned { get; set; }

        public PromptSteps Prompt { get; set; }

        public bool IsAwaited => Prompt.IsAwaitedAfter(Answered);
    }

    /// <summary>The commands of one connection or consumer.</summary>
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
