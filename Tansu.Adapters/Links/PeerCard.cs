namespace Tansu.Adapters.Links;

/// <summary>The facts that a broker tells of itself when a link opens.</summary>
/// <param name="Id">The random number of the broker's process.</param>
/// <param name="Address">The address at which the broker accepts links.</param>
/// <param name="NodeId">The broker's node. Brokers behind one address have the same.</param>
/// <param name="Rack">The broker's zone; null if it has none.</param>
public sealed record PeerCard(Guid Id, string Address, int NodeId, string? Rack)
{
    /// <summary>Whether messages to and from the broker have the forms of the last release.</summary>
    public bool IsOlder { get; init; }
}

/// <summary>Names the forms of messages that a broker knows. Two brokers link if they have one in common.</summary>
/// <param name="Own">The forms of this version.</param>
/// <param name="Released">The forms of the release before.</param>
public sealed record Dialects(string Own, string Released);

/// <summary>A change in what this broker knows of another one.</summary>
public enum PeerChange
{
    /// <summary>A link is open.</summary>
    Linked,

    /// <summary>The last link is lost. The broker may be suspended, cut off, or dead.</summary>
    Silent,

    /// <summary>The broker has said that it stops, or its address refuses a new link.</summary>
    Gone,

    /// <summary>The broker, which may be this one, has become unwell or is well again.</summary>
    Health,

    /// <summary>The set of brokers that are far from the store has changed. The card is this broker's.</summary>
    Distance,
}

/// <summary>The fate of a broker that was linked, and is not any more.</summary>
/// <param name="NodeId">The broker's node.</param>
/// <param name="HasLeft">Whether the broker has said that it stops.</param>
/// <param name="IsGone">Whether the broker has left, or its address refuses and it has written nothing since.</param>
internal readonly record struct LostPeer(int NodeId, bool HasLeft, bool IsGone);
