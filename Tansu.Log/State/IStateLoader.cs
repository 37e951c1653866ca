using Tansu.Adapters.Stores;

namespace Tansu.Log;

/// <summary>Reads the parts of a log's state that are in the store, so that decisions need no I/O.</summary>
internal interface IStateLoader<in TState, in TCommand, TEvent>
{
    /// <summary>Whether a command moves parts out of the state. Such commands are decided last in a round.</summary>
    bool Evicts(TCommand command);

    /// <summary>
    /// Begins to read the stored parts of a state on which a command may depend; null if there are none. Returns the
    /// command's earlier load if that is still valid.
    /// </summary>
    StateLoad<TEvent>? Load(TState state, TCommand command, StateLoad<TEvent>? earlier);
}

/// <summary>A read of stored parts of a state.</summary>
/// <param name="Source">The list of stored objects that the state had.</param>
/// <param name="Keys">The parts. Commands that need the same part keep their order.</param>
/// <param name="Events">
/// The events that put the parts back; applying one twice changes nothing. The task ends within a few seconds, or fails
/// with <see cref="StoreUnavailableException"/>.
/// </param>
internal sealed record StateLoad<TEvent>(object Source, object[] Keys, Task<TEvent[]> Events);
