namespace Tansu.Engine;

/// <summary>The broker's client connections, which failovers and switchovers act on.</summary>
public interface IClientConnections
{
    /// <summary>Whether any open connection has sent a request, unlike a load balancer's TCP check.</summary>
    bool HasAny { get; }

    /// <summary>
    /// Closes the connections, so that clients look up the leaders again. Called every few seconds while the broker is
    /// unhealthy.
    /// </summary>
    void Dismiss();

    /// <summary>
    /// Closes the ports of the listeners whose names match, to fail a load balancer's TCP check. Opens all others.
    /// </summary>
    void ClosePorts(Predicate<string> isClosed);

    /// <summary>
    /// Makes new requests wait for a switchover. Completes when no records are in flight, or after the grace period.
    /// </summary>
    Task HoldAsync(TimeSpan grace);
}
