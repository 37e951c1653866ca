using System.Buffers;

namespace Tansu.Adapters.Stores;

/// <summary>Reads a sequence as a stream, without copying the sequence.</summary>
/// <remarks>
/// The stream can seek, because S3's driver sends other streams in signed chunks, and PostgreSQL's copies them. After
/// disposal nothing reads the sequence's memory any more, not even a request that was abandoned half way.
/// </remarks>
internal sealed class SequenceStream(ReadOnlySequence<byte> content) : Stream
{
    private readonly Lock _gate = new();
    private readonly long _length = content.Length;
    private ReadOnlySequence<byte> _content = content;
    private long _position;
    private bool _disposed;

    /// <summary>The stream's whole content.</summary>
    public ReadOnlySequence<byte> Content => _content;

    /// <summary>The request for which reading counts as progress; null for none.</summary>
    public Transfer? Upload { get; set; }

    public override bool CanRead => true;

    public override bool CanSeek => true;

    public override bool CanWrite => false;

    public override long Length => _length;

    public override long Position
    {
        get => _position;
        set => Seek(value, SeekOrigin.Begin);
    }

    public override int Read(Span<byte> buffer)
    {
        lock (_gate)
        {
            ObjectDisposedException.ThrowIf(_disposed, this);
            var count = (int)Math.Min(buffer.Length, _length - _position);
            _content.Slice(_position, count).CopyTo(buffer);
            _position += count;
            Upload?.Report(count);
            return count;
        }
    }

    public override int Read(byte[] buffer, int offset, int count) => Read(buffer.AsSpan(offset, count));

    public override ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default)
    {
        cancellationToken.ThrowIfCancellationRequested();
        return new ValueTask<int>(Read(buffer.Span));
    }

    public override Task<int> ReadAsync(byte[] buffer, int offset, int count, CancellationToken cancellationToken) =>
        ReadAsync(buffer.AsMemory(offset, count), cancellationToken).AsTask();

    public override long Seek(long offset, SeekOrigin origin)
    {
        lock (_gate)
        {
            var target = origin switch
            {
                SeekOrigin.Begin => offset,
                SeekOrigin.Current => _position + offset,
                _ => _length + offset,
            };
            ArgumentOutOfRangeException.ThrowIfNegative(target, nameof(offset));
            ArgumentOutOfRangeException.ThrowIfGreaterThan(target, _length, nameof(offset));
            return _position = target;
        }
    }

    public override void Flush()
    {
    }

    public override void SetLength(long value) => throw new NotSupportedException();

    public override void Write(byte[] buffer, int offset, int count) => throw new NotSupportedException();

    protected override void Dispose(bool disposing)
    {
        lock (_gate)
        {
            _disposed = true;
            _content = default;
        }

        base.Dispose(disposing);
    }
}
