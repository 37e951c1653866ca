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
    private readonly Dictionary<Connection, LinkedListNode<Connection>> _nodes = [];

    /// <summary>Adds a connection that has not started yet.</summary>
    /// <returns>The oldest connection, which was closed to make room; null if there was room.</returns>
    public Connection? Add(Connection connection)
    {
        Connection? closed = null;
        lock (_lock)
        {
            if (_oldestFirst.Count >= limit && _oldestFirst.First is { } oldest)
            {
                closed = oldest.Value;
                Remove(closed);
            }

            _nodes[connection] = _oldestFirst.AddLast(connection);
        }

        closed?.Wire.Abort();
        return closed;
    }

    /// <summary>Removes a connection that has authenticated or ended, if it is listed.</summary>
    public void Remove(Connection connection)
    {
        lock (_lock)
        {
            if (_nodes.Remove(connection, out var node))
            {
                _oldestFirst.Remove(node);
            }
        }
    }
}
