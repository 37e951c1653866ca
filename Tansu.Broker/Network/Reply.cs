using Tansu.Codec;

namespace Tansu.Broker.Network;

/// <summary>A reply that is ready to be sent, with the memory that it refers to.</summary>
/// <param name="writer">The reply's bytes, disposed with the reply.</param>
/// <param name="borrowed">Gives back memory that the writer refers to. Disposed after the writer.</param>
public sealed class Reply(KafkaWriter writer, IDisposable? borrowed = null) : IDisposable
{
    /// <summary>Is told when the reply has been sent; null for nobody.</summary>
    public IReplyObserver? Observer { get; set; }

    /// <summary>Whether the broker closes the connection after this reply, as after a failed login.</summary>
    public bool EndsConnection { get; set; }

    /// <summary>The reply with its length, in pieces that are sent one after the other.</summary>
    public IReadOnlyList<ReadOnlyMemory<byte>> Frame => writer.Frame();

    /// <summary>The length of the reply in bytes, without the length field.</summary>
    public int Length => writer.Length;

    /// <inheritdoc/>
    public void Dispose()
    {
        writer.Dispose();
        borrowed?.Dispose();
    }
}
