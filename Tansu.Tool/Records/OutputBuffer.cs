using System.Buffers;
using System.Buffers.Text;
using System.Text;
using Tansu.Codec.Text;

namespace Tansu.Tool.Records;

/// <summary>Collects the bytes of many records, to write them to a stream at once.</summary>
/// <param name="output">The stream.</param>
internal sealed class OutputBuffer(Stream output) : IBufferWriter<byte>
{
    private const int FirstBytes = 128 * 1024;
    private const int EnoughBytes = 64 * 1024;

    private byte[] _buffer = new byte[FirstBytes];
    private int _length;

    /// <summary>Whether the stream is a terminal, which takes control characters as commands.</summary>
    public bool IsTerminal { get; init; }

    /// <summary>The number of collected bytes.</summary>
    public int Length => _length;

    /// <summary>Whether there are enough bytes for a write.</summary>
    public bool HasEnough => _length >= EnoughBytes;

    public void Advance(int count) => _length += count;

    public Memory<byte> GetMemory(int sizeHint = 0)
    {
        Reserve(Math.Max(1, sizeHint));
        return _buffer.AsMemory(_length);
    }

    public Span<byte> GetSpan(int sizeHint = 0)
    {
        Reserve(Math.Max(1, sizeHint));
        return _buffer.AsSpan(_length);
    }

    /// <summary>Adds bytes.</summary>
    public void Add(ReadOnlySpan<byte> bytes)
    {
        Reserve(bytes.Length);
        bytes.CopyTo(_buffer.AsSpan(_length));
        _length += bytes.Length;
    }

    /// <summary>Adds a byte.</summary>
    public void Add(byte value)
    {
        Reserve(1);
        _buffer[_length++] = value;
    }

    /// <summary>Adds a number in decimal digits.</summary>
    public void Add(long number)
    {
        const int mostDigits = 20;
        Reserve(mostDigits);
        Utf8Formatter.TryFormat(number, _buffer.AsSpan(_length), out var written);
        _length += written;
    }

    /// <summary>
    /// For a terminal, makes the bytes from this position on valid UTF-8 and escapes their control characters. A pipe
    /// or a file gets the exact bytes.
    /// </summary>
    public void EscapeFrom(int start)
    {
        if (IsTerminal)
        {
            var text = ControlCharacters.EscapeLines(Encoding.UTF8.GetString(_buffer.AsSpan(start.._length)));
            _length = start;
            Encoding.UTF8.GetBytes(text, this);
        }
    }

    /// <summary>Writes the collected bytes to the stream.</summary>
    /// <exception cref="IOException">The stream is closed, or its disk is full.</exception>
    public async ValueTask FlushAsync(CancellationToken cancellationToken)
    {
        if (_length > 0)
        {
            var length = _length;
            _length = 0;
            await output.WriteAsync(_buffer.AsMemory(0, length), cancellationToken);
            await output.FlushAsync(cancellationToken);
        }
    }

    private void Reserve(int bytes)
    {
        if (_buffer.Length - _length < bytes)
        {
            Array.Resize(ref _buffer, (int)Math.Min(Array.MaxLength, Math.Max(checked((long)_length + bytes), 2L * _buffer.Length)));
        }
    }
}
