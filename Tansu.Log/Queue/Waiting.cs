using Tansu.Adapters.Threads;

namespace Tansu.Log;

/// <summary>The work that waits for a replica's loop, and the signal by which new work wakes the loop.</summary>
internal sealed class Waiting<TCommand, TReply>
{
    public Waiting(DataObjectUploader uploader, ReplicaOptions options)
    {
        Signal = new WakeSignal(options.TimeProvider);
        Commands = new CommandQueue<TCommand, TReply>(options, uploader, Signal);
        CatchUps = new CatchUpRequests(options.TimeProvider, Signal);
        Reads = new CatchUpRequests(options.TimeProvider, Signal);
        Followers = new Followers(options, Signal.Wake);
        Returning = new ReturningClients(options);
    }

    public WakeSignal Signal { get; }

    public CommandQueue<TCommand, TReply> Commands { get; }

    /// <summary>The requests that the loop takes between two commits.</summary>
    public CatchUpRequests CatchUps { get; }

    /// <summary>The requests that wait for a read beside the loop.</summary>
    public CatchUpRequests Reads { get; }

    public Followers Followers { get; }

    /// <summary>The clients whose next commands are about to arrive.</summary>
    public ReturningClients Returning { get; }

    /// <summary>Whether no command or request waits, and none is accepted any more.</summary>
    public bool IsDrained => Commands.IsDrained && CatchUps.IsDrained && Reads.IsDrained;
}
