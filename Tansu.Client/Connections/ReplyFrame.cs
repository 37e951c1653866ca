using System.Buffers;

namespace Tansu.Client;

/// <summary>
/// The bytes of a reply, without their length. The single owner disposes the frame once, when its bytes are no longer
/// in use.
/// </summary>
internal sealed class ReplyFrame : IDisposable
{
    private byte[]? _rented;

    /// <summary>Rents an array from the pool.</summary>
    public ReplyFrame(int length)
    {
        _rented = ArrayPool<byte>.Shared.Rent(length);
        Bytes = _rented.AsMemory(0, length);
    }

    /// <summary>The bytes.</summary>
    public Memory<byte> Bytes { get; private set; }

    /// <summary>Returns the array to the pool.</summary>
    public void Dispose()
    {
        if (Interlocked.Exchange(ref _rented, null) is { } rented)
        {
            Bytes = default;
            ArrayPool<byte>.Shared.Return(rented);
        }
    }
}

/// <summary>A reply whose bytes and records are slices of pooled memory, valid until the reply is disposed.</summary>
/// <typeparam name="TResponse">The generated message.</typeparam>
internal readonly struct KafkaReply<TResponse>(TResponse message, ReplyFrame frame) : IDisposable
{
    /// <summary>The message.</summary>
    public TResponse Message { get; } = message;

    /// <summary>Returns the memory to the pool.</summary>
    public void Dispose() => frame?.Dispose();
}
