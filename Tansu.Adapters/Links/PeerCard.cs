namespace Tansu.Adapters.Links;

/// <summary>The facts that a broker tells of itself when a link opens.</summary>
/// <param name="Id">The random number of the broker's process.</param>
/// <param name="Address">The address at which the broker accepts links.</param>
/// <param name="NodeId">The broker's node. Brokers behind one address have the same.</param>
/// <param name="Rack">The broker's zone; null if it has none.</param>
public sealed record PeerCard(Guid Id, string Address, int NodeId, string? Rack);

/// <summary>A change in what this broker knows of another one.</summary>
public enum PeerChange
{
    /// <summary>A link is open.</summary>
    Linked,

    /// <summary>The last link is lost. The broker may be suspended, cut off, or dead.</summary>
    Silent,

    /// <summary>The broker has said that it stops, or its address refuses a new link.</summary>
    Gone,
}
