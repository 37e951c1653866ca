namespace Tansu.Broker.Network;

/// <summary>Receives the bytes of one client. Used by one loop.</summary>
internal interface IReceiver
{
    /// <summary>Waits until there may be something to read. Completes at once if more is known to be there.</summary>
    ValueTask WaitAsync();

    /// <summary>
    /// Receives the bytes that have arrived. False if there are none; 0 bytes if the client has closed the connection.
    /// </summary>
    bool TryReceive(Span<byte> destination, out int received);
}
