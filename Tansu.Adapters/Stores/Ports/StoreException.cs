namespace Tansu.Adapters.Stores;

/// <summary>
/// A failure that a store reports. Each of its three kinds says what the caller does: retry after
/// <see cref="StoreUnavailableException"/>, read a newer state after <see cref="MissingException"/>, and stop for an
/// operator after <see cref="StoreRefusedException"/>. An unknown outcome is a <see cref="TimeoutException"/>.
/// </summary>
public abstract class StoreException(string message, Exception? cause = null) : Exception(message, cause);

/// <summary>The store lacks an entry or object, usually because the caller's state is old.</summary>
public abstract class MissingException(string message) : StoreException(message);
