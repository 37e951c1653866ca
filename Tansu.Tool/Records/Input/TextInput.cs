using System.Text;
using Tansu.Codec.Text;

namespace Tansu.Tool.Records;

/// <summary>Reads a stream, and turns UTF-16 and UTF-32 into UTF-8. All other bytes pass as they are.</summary>
/// <param name="input">The stream.</param>
/// <param name="isRaw">Whether to convert nothing.</param>
/// <param name="onNotice">Gets a line about the conversion.</param>
internal sealed class TextInput(Stream input, bool isRaw, Action<string> onNotice)
{
    private bool _isRecognised = isRaw;
    private bool _hasEnded;
    private Decoder? _decoder;
    private ReadOnlyMemory<byte> _converted;

    /// <summary>Reads some bytes; none at the end. The first buffer must have room for a byte-order mark.</summary>
    public async ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken)
    {
        var filled = 0;
        while (_converted.IsEmpty && !_hasEnded)
        {
            var read = await input.ReadAsync(buffer[filled..], cancellationToken);
            _hasEnded = read == 0;
            filled += read;
            _isRecognised = _isRecognised || TryRecognise(buffer.Span[..filled]);
            if (_decoder is not null)
            {
                _converted = Convert(_decoder, buffer.Span[..filled]);
                filled = 0;
            }
            else if (_isRecognised)
            {
                return filled;
            }
        }

        var count = Math.Min(buffer.Length, _converted.Length);
        _converted[..count].CopyTo(buffer);
        _converted = _converted[count..];
        return count;
    }

    private bool TryRecognise(ReadOnlySpan<byte> start)
    {
        // A short line from a terminal must not wait for the next one.
        if (start.Length < WideText.StartBytes && !_hasEnded && !start.Contains((byte)'\n'))
        {
            return false;
        }

        if (WideText.EncodingOf(start) is { } encoding)
        {
            _decoder = encoding.GetDecoder();
            onNotice($"the input is {encoding.WebName.ToUpperInvariant()}, and is written as UTF-8; --raw keeps the bytes");
        }

        return true;
    }

    // The decoder holds back the part of a character that a read has cut off.
    private byte[] Convert(Decoder decoder, ReadOnlySpan<byte> bytes)
    {
        var characters = new char[decoder.GetCharCount(bytes, flush: _hasEnded)];
        decoder.GetChars(bytes, characters, flush: _hasEnded);
        if (characters.AsSpan().Contains('\uFFFD'))
        {
            onNotice("the input has invalid characters, which are written as U+FFFD");
        }

        return Encoding.UTF8.GetBytes(characters);
    }
}
