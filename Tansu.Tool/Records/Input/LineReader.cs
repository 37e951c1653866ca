using System.Buffers;
using System.IO.Pipelines;
using System.Text;
using Tansu.Codec.Text;

namespace Tansu.Tool.Records;

/// <summary>
/// Splits a stream into lines, which end with a line feed or with the stream. The bytes of a line are valid until the
/// next fill.
/// </summary>
/// <param name="input">The stream.</param>
/// <param name="isRaw">Whether a byte-order mark is data. Otherwise, the text after it is converted to UTF-8.</param>
/// <param name="onNotice">Gets a line about the conversion.</param>
/// <param name="maxLineBytes">The longest line, in bytes.</param>
internal sealed class LineReader(Stream input, bool isRaw, Action<string> onNotice, int maxLineBytes)
{
    /// <summary>The words for an input that contradicts its byte-order mark, to follow its name.</summary>
    public const string Undecodable =
        "is invalid in the encoding that its byte-order mark specifies: save it as UTF-8, or keep the bytes with --raw";

    private const int FirstBytes = 256 * 1024;

    private Stream? _input = isRaw ? input : null;
    private byte[] _buffer = new byte[FirstBytes];
    private int _start;
    private int _searched;
    private int _end;

    /// <summary>Whether the stream has ended and all of its lines have been taken.</summary>
    public bool IsAtEnd { get; private set; }

    /// <summary>Whether the stream has ended, so that <see cref="Unread"/> is all that is left.</summary>
    public bool HasEnded { get; private set; }

    /// <summary>The bytes in the buffer that have not been taken.</summary>
    public ReadOnlySpan<byte> Unread => _buffer.AsSpan(_start, _end - _start);

    /// <summary>Takes bytes regardless of lines.</summary>
    public void Skip(int bytes)
    {
        _start += bytes;
        _searched = _start;
    }

    /// <summary>Takes the next complete line in the buffer.</summary>
    /// <returns>False at the end, or if more of the stream has to be read first.</returns>
    public bool TryNext(out ReadOnlyMemory<byte> line)
    {
        var length = _buffer.AsSpan(_searched, _end - _searched).IndexOf((byte)'\n');
        if (length >= 0)
        {
            length += _searched - _start;
            line = _buffer.AsMemory(_start, length);
            _start += length + 1;
            _searched = _start;
            return true;
        }

        _searched = _end;
        line = _buffer.AsMemory(_start, _end - _start);
        if (!HasEnded)
        {
            return false;
        }

        IsAtEnd = true;
        _start = _end;
        return line.Length > 0;
    }

    /// <summary>Reads more of the stream.</summary>
    /// <exception cref="InvalidDataException">A line is too long, or cannot be converted.</exception>
    public async ValueTask FillAsync(CancellationToken cancellationToken)
    {
        if (_input is null)
        {
            _input = await BeginAsync(cancellationToken);
            return;
        }

        var left = _end - _start;
        if (_start > 0)
        {
            _buffer.AsSpan(_start, left).CopyTo(_buffer);
            _searched -= _start;
            _start = 0;
            _end = left;
        }

        if (left > maxLineBytes)
        {
            throw new InvalidDataException($"the line has more than {maxLineBytes} bytes");
        }

        if (_end == _buffer.Length)
        {
            Array.Resize(ref _buffer, _buffer.Length * 2);
        }

        try
        {
            var read = await _input.ReadAsync(_buffer.AsMemory(_end), cancellationToken);
            _end += read;
            HasEnded = read == 0;
        }
        catch (DecoderFallbackException invalid)
        {
            throw new InvalidDataException($"this or a later line {Undecodable}", invalid);
        }
    }

    /// <summary>Reads past the byte-order mark, if there is one. Returns the stream for further reads.</summary>
    private async ValueTask<Stream> BeginAsync(CancellationToken cancellationToken)
    {
        var pipe = PipeReader.Create(input);
        var start = await pipe.ReadAsync(cancellationToken);
        Encoding? marked = null;

        // Wait for a whole mark only after its first byte, so that a short line from a terminal is sent at once.
        if (start.Buffer.FirstSpan is [>= 0xEF, ..])
        {
            pipe.AdvanceTo(start.Buffer.Start);
            start = await pipe.ReadAtLeastAsync(sizeof(int), cancellationToken);
            marked = TextFiles.MarkedEncoding(start.Buffer.ToArray());
        }

        var rest = start.Buffer.Slice(marked?.Preamble.Length ?? 0);
        if (marked is null or UTF8Encoding)
        {
            rest.CopyTo(_buffer);
            _end = (int)rest.Length;
            HasEnded = start.IsCompleted;
            return input;
        }

        onNotice($"the input is {marked.WebName.ToUpperInvariant()}, and is written as UTF-8; --raw keeps the bytes");
        pipe.AdvanceTo(rest.Start);
        return Encoding.CreateTranscodingStream(pipe.AsStream(), marked, Encoding.UTF8);
    }
}
