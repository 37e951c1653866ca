namespace Tansu.Broker.Network;

/// <summary>The holder of a connection, as far as the broker knows it.</summary>
/// <param name="User">The principal, which is <see cref="ConnectionInfo.Anonymous"/> without a login.</param>
/// <param name="Address">The client's address.</param>
/// <param name="ClientId">The client id with <c>*</c> for its numbers; empty before the first request.</param>
internal readonly record struct ConnectionHolder(string User, string Address, string ClientId)
{
    /// <summary>The parts, from the most general one.</summary>
    public string[] Path => [User, ClientId, Address];

    /// <summary>Whether the client has not authenticated.</summary>
    public bool IsAnonymous => User == ConnectionInfo.Anonymous;
}

/// <summary>Counts connections by user, within a user by client id, and there by address. Not thread-safe.</summary>
internal sealed class ConnectionHolders
{
    private readonly Node _root = new("");
    private readonly Dictionary<Connection, ConnectionHolder> _holders = [];

    /// <summary>The number of connections.</summary>
    public int Count => _root.Count;

    /// <summary>Adds a connection that is not counted yet.</summary>
    public void Add(Connection connection, ConnectionHolder holder)
    {
        _holders.Add(connection, holder);
        var node = _root;
        foreach (var name in holder.Path)
        {
            node.Count++;
            if (!node.Children.TryGetValue(name, out var child))
            {
                child = new Node(name);
                node.Children.Add(name, child);
            }

            node = child;
        }

        node.Count++;
        node.Connections.Add(connection);
    }

    /// <summary>Removes a connection. False if it was not counted.</summary>
    public bool Remove(Connection connection)
    {
        if (!_holders.Remove(connection, out var holder))
        {
            return false;
        }

        var node = _root;
        node.Count--;
        foreach (var name in holder.Path)
        {
            var child = node.Children[name];
            if (--child.Count == 0)
            {
                node.Children.Remove(name);
            }

            node = child;
        }

        node.Connections.Remove(connection);
        return true;
    }

    /// <summary>
    /// Finds the connection that gives way to a newcomer; null if there is none. Its holder keeps at least as many as
    /// the newcomer's then has, so a displaced client that reconnects never takes the place back.
    /// </summary>
    public Connection? FindDisplaced(ConnectionHolder newcomer)
    {
        // Evening out small holders would leave each consumer with one of the two connections that it needs.
        var leastCount = Math.Max(4, Count / 8);
        var node = _root;
        foreach (var name in newcomer.IsAnonymous ? newcomer.Path : [newcomer.User])
        {
            var own = node.Children.GetValueOrDefault(name);
            var largest = node == _root && newcomer.IsAnonymous ? own : node.Largest;
            if (largest?.Count >= Math.Max(leastCount, (own?.Count ?? 0) + 2))
            {
                // Unauthenticated clients may belong to several teams, even with the same client id.
                var isUser = node == _root && largest.Name != ConnectionInfo.Anonymous;
                return (isUser ? largest : largest.LargestLeaf).All
                    .MinBy(static one => (one.IsBusy, one.Wire.LastActivityAt));
            }

            if (own is null)
            {
                break;
            }

            node = own;
        }

        return null;
    }

    /// <summary>Names the largest holder in a sentence; null without connections.</summary>
    public string? DescribeLargest()
    {
        if (_root.Largest is not { Largest: { Largest: { } address } client } user)
        {
            return null;
        }

        var origin = $"{address.Count} of them from {address.Name}";
        return user.Name == ConnectionInfo.Anonymous
            ? $"The largest holder is the client id '{client.Name}': {client.Count} of {Count} connections, {origin}."
            : $"The largest holder is {user.Name}: {user.Count} of {Count} connections, {origin} with the client id "
                + $"'{client.Name}'.";
    }

    private sealed class Node(string name)
    {
        public string Name => name;

        public int Count { get; set; }

        public Dictionary<string, Node> Children => field ??= [];

        public HashSet<Connection> Connections => field ??= [];

        public Node? Largest => Children.Values.MaxBy(static child => child.Count);

        public Node LargestLeaf => Largest?.LargestLeaf ?? this;

        public IEnumerable<Connection> All => Connections.Concat(Children.Values.SelectMany(static one => one.All));
    }
}
