using Tansu.Adapters.Links;
using Tansu.Domain;
using Tansu.Domain.Writers;

namespace Tansu.Log;

/// <summary>
/// Leads commands to the log's writer, or into this broker's next entry. The broker that wrote the last entry is the
/// writer. A replica without a link to it appends by itself. Only the loop uses it.
/// </summary>
internal sealed class CommandRouter<TState, TCommand, TEvent, TReply>(
    LogFold<TState, TCommand, TEvent, TReply> fold,
    CommandQueue<TCommand, TReply> commands,
    Peers peers,
    CommitMeasures measures,
    ReplicaOptions options)
    where TState : class
{
    /// <summary>The longest wait for a link to a broker that has just won an entry, instead of racing it.</summary>
    private static readonly TimeSpan LinkPatience = TimeSpan.FromMilliseconds(400);

    private long _bypassedAt = -1;
    private bool _areOthersFirst;
    private bool _hadDistantWriter;
    private Peer? _clientsWentTo;

    /// <summary>The commands of this broker that are with the writer.</summary>
    public Forwarder<TCommand, TReply> Forwarder { get; } = new(LogMessage.ServiceOf(fold.LogName), options, measures);

    /// <summary>The commands of other brokers that wait here.</summary>
    public WriterSide<TCommand, TReply> Writing { get; } =
        new(peers, LogMessage.ServiceOf(fold.LogName), options, () => (fold.Current.EntryNumber, fold.LastOfOthers));

    /// <summary>The link to the log's writer; null if this broker must use the store itself.</summary>
    public Peer? Writer => _bypassedAt == fold.Current.EntryNumber || TakesBack ? null : peers.FindFit(fold.WriterId);

    /// <summary>Whether commands wait here that are not in the queue.</summary>
    public bool HasCommands => Writing.HasCommands || Forwarder.HasFirst;

    /// <summary>
    /// Whether the log was moved to a near broker whose clients have left. Records would cross between the regions
    /// twice, and a suspension of that broker would stall this one's clients.
    /// </summary>
    private bool TakesBack => _hadDistantWriter && peers.AreNearIdle && !peers.Distant.Contains(fold.WriterId);

    /// <summary>Passes over a writer that has returned commands or is stuck, until there is a newer entry.</summary>
    public void Bypass() => _bypassedAt = fold.Current.EntryNumber;

    /// <summary>Takes the commands that may go on now: to the writer, or with null into the next entry.</summary>
    public List<PendingCommand<TCommand, TReply>> Take(Peer? writer)
    {
        List<PendingCommand<TCommand, TReply>> taken = [];
        if (writer is not null)
        {
            // Other brokers' commands have come too late here, and are returned.
            Writing.TakeInto(taken);
        }

        if (taken.Count > 0 || Forwarder.RouteTo(writer) == Route.Wait)
        {
            return taken;
        }

        if (Forwarder.HasFirst)
        {
            return Forwarder.TakeFirst();
        }

        if (writer is not null)
        {
            var distance = RecordShares.distance(peers.Self.Rack, writer.Card.Rack);
            var maxBytes = RecordShares.forwardedBytes(
                distance, peers.Linked.Count, options.FreeBytes, options.ForwardedBytes);
            return commands.TakeForWriter(Forwarder.PayloadBytes, maxBytes);
        }

        // The two kinds of commands take turns at the room in the entry, so that neither starves.
        if (_areOthersFirst)
        {
            Writing.TakeInto(taken);
        }

        commands.TakeInto(taken);
        if (!_areOthersFirst)
        {
            Writing.TakeInto(taken);
        }

        _areOthersFirst = !_areOthersFirst;
        return taken;
    }

    /// <summary>
    /// Hands a round to the writer, or keeps it behind earlier commands. False if this broker must append.
    /// </summary>
    public bool TryHandOver(List<PendingCommand<TCommand, TReply>> round)
    {
        // The last release would decide by the rules of a lower format level, at which an added shard may begin.
        var writer = Writer;
        var needsRise = writer is { Card.IsOlder: true }
            && fold.Current.State is ShardState { Level: < FormatLevel.Highest };
        if (writer is not null && (needsRise || !Forwarder.CanSend(writer, round)))
        {
            Bypass();
            writer = null;
        }

        // A single command is no reason to move the log.
        var hasClients = peers.Distant.Count > 0
            && round.Exists(static pending => pending.Ticket is not null)
            && !peers.EndIdleness();
        _clientsWentTo = hasClients ? writer : _clientsWentTo;
        var route = Forwarder.HasFirst ? Route.Wait : Forwarder.RouteTo(writer);
        if (route == Route.Append)
        {
            return false;
        }

        // Commands are never passed on a second time. Their brokers send them to the new writer themselves.
        var own = round.FindAll(static pending => !pending.IsForwarded);
        foreach (var forwarded in round.OfType<ForwardedCommand<TCommand, TReply>>())
        {
            forwarded.Return();
        }

        if (route == Route.Forward)
        {
            Forwarder.Send(writer!, own, fold.Current.EntryNumber);
        }
        else
        {
            Forwarder.Keep(own);
        }

        return true;
    }

    /// <summary>Whether to take the log from a distant writer. Only a broker with clients for that log does.</summary>
    public bool TryClaim()
    {
        if (!peers.Distant.Contains(fold.WriterId))
        {
            _clientsWentTo = null;
            return false;
        }

        _hadDistantWriter = true;
        return Writer is { } writer && writer == _clientsWentTo && Writing.TryClaim();
    }

    /// <summary>Sends other brokers the replies of a round, and its entry, which is durable.</summary>
    public void Push(Round<TState, TCommand, TEvent, TReply> round, ReadOnlyMemory<byte> head, WrittenPayload payload)
    {
        if (round.HasForwarded || peers.Linked.Count > 0)
        {
            Writing.Push(fold.Current.EntryNumber, round.Decided, head, payload);
        }
    }

    /// <summary>
    /// Waits a moment for the link to a broker that has just come. True if there is a link to the writer.
    /// </summary>
    public async ValueTask<bool> AwaitWriterAsync(CancellationToken stopping)
    {
        var begun = options.TimeProvider.GetTimestamp();
        while (peers.IsAboutToLink(fold.WriterId) && options.TimeProvider.GetElapsedTime(begun) < LinkPatience)
        {
            await Task.Delay(options.FirstBackoff, options.TimeProvider, stopping);
        }

        return Writer is not null;
    }
}
