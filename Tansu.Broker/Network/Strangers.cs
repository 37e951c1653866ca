namespace Tansu.Broker.Network;

/// <summary>
/// The open connections whose clients have yet to log in, or to finish their TLS handshake. If there are too many, the
/// oldest is closed: a client that means to log in needs only a moment. May be used from any thread.
/// </summary>
/// <param name="limit">The most such connections.</param>
internal sealed class Strangers(int limit)
{
    private readonly Lock _lock = new();
    private readonly LinkedList<Connection> _oldestFirst = [];

    /// <summary>Adds a connection.</summary>
    /// <param name="connection">The connection, which has not started yet.</param>
    /// <param name="closed">The oldest connection, which was closed to make room; null if there was room.</param>
    /// <returns>Removes the connection. May be called several times.</returns>
    public Action Add(Connection connection, out Connection? closed)
    {
        closed = null;
        LinkedListNode<Connection> added;
        lock (_lock)
        {
            if (_oldestFirst.Count >= limit && _oldestFirst.First is { } oldest)
            {
                closed = oldest.Value;
                _oldestFirst.Remove(oldest);
            }

            added = _oldestFirst.AddLast(connection);
        }

        closed?.Wire.Abort();
        return () =>
        {
            lock (_lock)
            {
                if (added.List is not null)
                {
                    _oldestFirst.Remove(added);
                }
            }
        };
    }
}
