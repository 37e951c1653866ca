using Tansu.Adapters.Memory;

namespace Tansu.Broker.Network;

/// <summary>
/// Closes stalled connections if others wait because of them. A budget can also be short because the store is slow.
/// Closing a client that holds little of it would then help nobody.
/// </summary>
internal sealed class StallWatch(IEnumerable<Connection> connections, RequestBudget requests, ByteBudget? replies)
{
    /// <summary>Stalled connections are to blame once they have this share of the memory in use.</summary>
    private const double BlamedShare = 0.25;

    /// <summary>The watch looks this many times within <see cref="ConnectionOptions.SilenceTimeout"/>.</summary>
    private const int Looks = 4;

    /// <summary>Watches until the timer is disposed.</summary>
    public ITimer Start(ConnectionOptions options) =>
        options.TimeProvider.CreateTimer(_ => Look(), null, options.SilenceTimeout / Looks, options.SilenceTimeout / Looks);

    private void Look()
    {
        foreach (var budget in (ReadOnlySpan<ByteBudget?>)[requests.Small, requests.Beginnings, requests.Large, replies])
        {
            if (budget is { HasWaiters: true })
            {
                Relieve(budget);
            }
        }
    }

    private void Relieve(ByteBudget budget)
    {
        var isOfReplies = budget == replies;
        var stalled = connections
            .Select(connection => (
                Connection: connection,
                Bytes: isOfReplies ? connection.Wire.StalledReplyBytes() : connection.Wire.StalledRequestBytes(budget)))
            .Where(static one => one.Bytes > 0)
            .ToList();
        if (stalled.Sum(static one => one.Bytes) >= budget.HeldBytes * BlamedShare)
        {
            stalled.ForEach(one => one.Connection.CloseStalled(isOfReplies));
        }
    }
}
