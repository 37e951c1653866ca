using Tansu.Adapters.Stores;

namespace Tansu.Log;

/// <summary>Reads the parts of a log's state that are in the store, so that decisions need no I/O.</summary>
internal interface IStateLoader<in TState, in TCommand, TEvent>
{
    /// <summary>Whether a command may depend on stored parts of this state.</summary>
    bool MustLoad(TState state, TCommand command);

    /// <summary>Whether a command moves parts out of the state. Such commands are decided last in a round.</summary>
    bool Evicts(TCommand command);

    /// <summary>Returns the events that put a command's parts back. Applying one twice must change nothing.</summary>
    /// <exception cref="StoreUnavailableException">A part could not be read before the deadline.</exception>
    Task<TEvent[]> LoadAsync(TState state, TCommand command, CancellationToken deadline);
}
