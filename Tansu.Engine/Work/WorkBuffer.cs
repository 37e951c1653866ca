using System.Buffers;

namespace Tansu.Engine.Work;

/// <summary>Takes the bytes of an answer, and draws on the <see cref="Workspace"/> before it grows.</summary>
public sealed class WorkBuffer : IBufferWriter<byte>
{
    /// <summary>The buffer doubles as it grows, and the answer is a copy of it.</summary>
    private const int Copies = 3;

    private readonly ArrayBufferWriter<byte> _bytes = new();

    /// <inheritdoc/>
    public void Advance(int count) => _bytes.Advance(count);

    /// <inheritdoc/>
    public Memory<byte> GetMemory(int sizeHint = 0)
    {
        Workspace.Use(((long)Copies * _bytes.WrittenCount) + sizeHint, "The response");
        return _bytes.GetMemory(sizeHint);
    }

    /// <inheritdoc/>
    public Span<byte> GetSpan(int sizeHint = 0) => GetMemory(sizeHint).Span;

    /// <summary>Copies the written bytes.</summary>
    public byte[] ToArray() => _bytes.WrittenSpan.ToArray();
}
