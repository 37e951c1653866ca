namespace Tansu.Engine;

/// <summary>The broker's client connections, which failovers and switchovers act on.</summary>
public interface IClientConnections
{
    /// <summary>
    /// Closes the connections, so that clients look up the leaders again. Called every few seconds while the broker is
    /// unhealthy.
    /// </summary>
    void Dismiss();

    /// <summary>
    /// Makes new requests wait for a switchover. Completes when no records are in flight, or after the grace period.
    /// </summary>
    Task HoldAsync(TimeSpan grace);
}
