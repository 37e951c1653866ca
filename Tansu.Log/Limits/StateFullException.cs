using Tansu.Adapters.Stores;

namespace Tansu.Log;

/// <summary>
/// A command would make the state larger than <see cref="StateBudget"/> allows. As with a full store, the command has
/// not taken effect, and clients may send it again later.
/// </summary>
/// <param name="message">A line for clients and operators that names the limit and the remedy.</param>
public sealed class StateFullException(string message) : StoreUnavailableException(message);
