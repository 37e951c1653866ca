using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;
using Tansu.Domain.Writers;

namespace Tansu.Log;

/// <summary>A command from its submission until its reply is released.</summary>
/// <param name="command">The command.</param>
/// <param name="payload">The record batches.</param>
/// <param name="chain">The commands that this one must not overtake; null if there are none.</param>
/// <param name="isBrief">Whether code that awaits the reply is brief enough to run on the loop's thread.</param>
/// <param name="submittedAt">The timestamp of the submission.</param>
internal class PendingCommand<TCommand, TReply>(TCommand command, Payload payload, CommandChain? chain, bool isBrief, long submittedAt)
    : Pending<TReply>(isBrief)
{
    private volatile bool _isAbandoned;

    public TCommand Command => command;

    /// <summary>The number of batches that the command counts for in an entry, besides those of its records.</summary>
    public int OwnBatches { get; } = command is ShardCommand ofShard ? ShardSize.batchesOf(ofShard) : 0;

    /// <summary>The command as a writer of the last release gets it; null until it is encoded for one.</summary>
    public byte[]? OlderForm { get; set; }

    /// <summary>The timestamp of the submission.</summary>
    public long SubmittedAt => submittedAt;

    /// <summary>The newest entry at the submission. A forwarded command has the highest possible number.</summary>
    public long KnownEntry { get; init; } = long.MaxValue;

    /// <summary>The time from the submission to the deadline.</summary>
    public TimeSpan Timeout { get; init; } = System.Threading.Timeout.InfiniteTimeSpan;

    /// <summary>The commands that this one must not overtake; null if there are none.</summary>
    public CommandChain? Chain => chain;

    /// <summary>
    /// The newest chain whose batches may pass this command's in the same partition. A later one may belong to the same
    /// producer, which has reconnected.
    /// </summary>
    public long NewestChainId { get; } = CommandChain.NewestId;

    /// <summary>The command's subjects for <see cref="Overtaking"/>; null until they are needed.</summary>
    public Subject[]? Subjects { get; set; }

    /// <summary>Whether the payload waits to be gathered into an object for the data store.</summary>
    public bool IsGathered { get; set; }

    /// <summary>Identifies the client's connection, if the command has a chain.</summary>
    public virtual (object? Session, long Chain) Sender => (null, chain?.Id ?? 0);

    /// <summary>The consumer or transactional producer that the command itself identifies, if any.</summary>
    public CommandSender NamedSender => command is ShardCommand ofShard ? Senders.ofCommand(ofShard) : default;

    /// <summary>The ticket of the client's request; null for the broker's own work and forwarded commands.</summary>
    public RequestTicket? Ticket { get; init; }

    /// <summary>Whether another broker has submitted the command.</summary>
    public virtual bool IsForwarded => false;

    /// <summary>Whether the command has record batches, here or in another broker's data object.</summary>
    public bool HasRecords => !Payload.Slices.IsEmpty || !Positions.IsEmpty;

    /// <summary>The record batches. Only the queue changes them, and only while the command waits there.</summary>
    public Payload Payload { get; set; } = payload;

    /// <summary>
    /// The queue in which the command waits. Null once the loop has taken it and may read the payload at any time.
    /// </summary>
    public CommandQueue<TCommand, TReply>? Queue { get; set; }

    /// <summary>The data object that holds the payload; null if the entry itself holds it.</summary>
    public DataObject? DataObject { get; set; }

    /// <summary>
    /// The position of each payload slice in the data object or the entry, in bytes. Set when the payload is laid out.
    /// </summary>
    public ReadOnlyMemory<int> Positions { get; set; }

    /// <summary>The <see cref="StateLoad{TEvent}"/> for the next decision; null if the state has all parts.</summary>
    public object? Load { get; set; }

    /// <summary>Whether the last decision led to no events, so that the payload is not written.</summary>
    public bool IsVoid { get; set; }

    /// <summary>Whether the next entry or data object needs space for the payload.</summary>
    public bool IsPlaced => DataObject is null && !IsVoid && !Payload.Slices.IsEmpty;

    /// <summary>The reply of the last decision, held back until the entry is in the store.</summary>
    public TReply? ParkedReply { get; set; }

    /// <summary>
    /// Whether the deadline of this command, or of one before it in its chain, has passed. Such a command is dropped if
    /// it has not reached the store yet. If it has, it stays.
    /// </summary>
    public virtual bool IsAbandoned => _isAbandoned || chain is { IsBroken: true };

    /// <summary>The time until the deadline: infinite without one, and never negative otherwise.</summary>
    public TimeSpan TimeLeft(TimeProvider clock) => Timeout == System.Threading.Timeout.InfiniteTimeSpan
        ? Timeout
        : TimeSpan.FromTicks(Math.Max(0, (Timeout - clock.GetElapsedTime(submittedAt)).Ticks));

    /// <summary>Abandons the command if its request is stale. No append with it may be in flight.</summary>
    /// <param name="hasOtherWriter">Whether the command is about to be forwarded.</param>
    public void AbandonIfStale(bool hasOtherWriter)
    {
        if (IsAbandoned || Ticket?.MustDrop(hasOtherWriter) != true)
        {
            return;
        }

        // Without sequence numbers the chain stays intact, so that later records with acks=0 are stored.
        if (chain is { HasSequences: true })
        {
            chain.Break();
        }

        _isAbandoned = true;
        Fail(new TimeoutException(RequestTicket.Reason));
    }

    /// <summary>Fails an abandoned command. Its submitter must not get a definite answer.</summary>
    public virtual void Drop()
    {
        if (!Task.IsCompleted)
        {
            Fail(chain!.Reason);
        }
    }

    /// <summary>
    /// Fails a command whose outcome cannot be known. The chain breaks, since the commands behind it must not be
    /// decided as if this one had failed.
    /// </summary>
    public void GiveUp(Exception reason)
    {
        chain?.Break();
        Fail(reason);
    }

    /// <summary>Fails the command. No later sequenced batch of its chain may take its place.</summary>
    public override void Fail(Exception reason)
    {
        if (chain is { HasSequences: true } && !Task.IsCompleted)
        {
            chain.Break(reason as StoreUnavailableException);
        }

        base.Fail(reason);
    }

    /// <summary>Refuses a command for want of room in store or memory: it did not take effect and never will.</summary>
    public void Refuse(StoreUnavailableException refusal)
    {
        if (chain is { HasSequences: true })
        {
            chain.Break(refusal);
        }

        _isAbandoned = true;
        Fail(refusal);
    }

    /// <summary>Gives the command back to its sender, because its data object may have been deleted.</summary>
    public virtual void Return() => Refuse(new("The records waited for too long; retry the request."));

    /// <summary>Times the command out before its deadline.</summary>
    public void TimeOut(string reason)
    {
        OnExpired();
        Fail(new TimeoutException(reason));
    }

    protected override void OnExpired()
    {
        // Break the chain first: a thread that sees this command abandoned must see the commands behind it abandoned as
        // well.
        chain?.Break();
        _isAbandoned = true;
        Queue?.Release(this);
    }
}
