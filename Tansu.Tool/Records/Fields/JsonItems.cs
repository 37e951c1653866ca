using System.Numerics;
using System.Runtime.CompilerServices;
using System.Runtime.Intrinsics;

namespace Tansu.Tool.Records;

/// <summary>
/// Lists the members of a JSON object, or the elements of an array. It reads only the punctuation outside strings, 64
/// bytes at a time, which is several times faster than parsing. Invalid JSON gives the items before the damage.
/// </summary>
/// <param name="json">Text that starts with the opening bracket, and may continue after the closing one.</param>
internal ref struct JsonItems(ReadOnlySpan<byte> json)
{
    private const int BlockBytes = 64;

    private readonly ReadOnlySpan<byte> _json = json;
    private readonly bool _isObject = json[0] == '{';
    private int _block = -BlockBytes;

    /// <summary>A bit for each unread bracket, comma and colon in the block.</summary>
    private ulong _marks;

    /// <summary>1 if the next block starts inside a string.</summary>
    private ulong _isInString;

    /// <summary>1 if the next block starts with an escaped character.</summary>
    private ulong _isEscaped;

    private bool _hasEscapes;
    private int _depth;
    private int _nameStart;
    private int _valueStart;

    /// <summary>The length of the object or array, once all items have been read.</summary>
    public int Length { get; private set; } = json.Length;

    /// <summary>The current member's name, with its quotes.</summary>
    public readonly ReadOnlySpan<byte> Name =>
        JsonTokens.TrimEnd(JsonTokens.TrimStart(_json[_nameStart..(_valueStart - 1)]));

    /// <summary>The text from the current item's value on. <see cref="JsonTokens.First"/> finds its end.</summary>
    public readonly ReadOnlySpan<byte> Rest => JsonTokens.TrimStart(_json[_valueStart..]);

    /// <summary>Advances to the next item; false at the end.</summary>
    public bool MoveNext() => Move([], isNamed: false);

    /// <summary>Advances to the first member with a name; false if there is none.</summary>
    public bool MoveTo(ReadOnlySpan<byte> name) => Move(name, isNamed: true);

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static Vector128<byte> Find(Vector128<byte> bytes, char character) =>
        Vector128.Equals(bytes, Vector128.Create((byte)character));

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static ulong Bits(Vector128<byte> found, int at) => (ulong)found.ExtractMostSignificantBits() << at;

    private bool Move(ReadOnlySpan<byte> name, bool isNamed)
    {
        // Local variables stay in registers.
        var json = _json;
        var depth = _depth;
        var start = _valueStart;
        do
        {
            var block = _block;
            for (var marks = _marks; marks != 0;)
            {
                var after = block + BitOperations.TrailingZeroCount(marks) + 1;
                var mark = json[after - 1];
                marks &= marks - 1;

                // Opening brackets have this bit, and closing ones lack it.
                var change = mark > ':' ? (mark & 2) - 1 : 0;
                depth += change;
                if (depth == 0)
                {
                    Length = after;
                    return false;
                }

                if (depth > 1 || change < 0)
                {
                    continue;
                }

                var before = start;
                start = after;
                if ((mark == ':') != _isObject || (isNamed && !IsName(json[before..(after - 1)], name)))
                {
                    continue;
                }

                _marks = marks;
                _depth = depth;
                _nameStart = before;
                _valueStart = after;
                if (_isObject || Rest is not [(byte)']', ..])
                {
                    return true;
                }
            }
        }
        while (TryReadBlock());

        return false;
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private readonly bool IsName(ReadOnlySpan<byte> text, ReadOnlySpan<byte> name)
    {
        var quoted = JsonTokens.TrimEnd(JsonTokens.TrimStart(text));
        var extra = quoted.Length - name.Length - 2;
        return (extra == 0 || (extra > 0 && _hasEscapes)) && JsonTokens.TextOf(quoted).SequenceEqual(name);
    }

    private bool TryReadBlock()
    {
        _block += BlockBytes;
        if (_block >= _json.Length)
        {
            return false;
        }

        if (_json.Length < BlockBytes)
        {
            ReadPadded();
            return true;
        }

        // The last block overlaps the one before it.
        var start = Math.Min(_block, _json.Length - BlockBytes);
        Read(_json.Slice(start, BlockBytes), _block - start);
        return true;
    }

    private void ReadPadded()
    {
        Span<byte> block = stackalloc byte[BlockBytes];
        block.Clear();
        _json.CopyTo(block);
        Read(block, 0);
    }

    private void Read(scoped ReadOnlySpan<byte> block, int skipped)
    {
        var quotes = 0UL;
        var backslashes = 0UL;
        var marks = 0UL;
        for (var at = 0; at < BlockBytes; at += Vector128<byte>.Count)
        {
            // Square brackets differ from braces only in one bit.
            var bytes = Vector128.Create(block[at..]);
            var braces = bytes | Vector128.Create((byte)0x20);
            quotes |= Bits(Find(bytes, '"'), at);
            backslashes |= Bits(Find(bytes, '\\'), at);
            marks |= Bits(Find(braces, '{') | Find(braces, '}') | Find(bytes, ',') | Find(bytes, ':'), at);
        }

        var escaped = _isEscaped;
        _isEscaped = 0;
        for (backslashes = (backslashes >> skipped) & ~escaped; backslashes != 0; _hasEscapes = true)
        {
            var first = backslashes & (0 - backslashes);
            escaped |= first << 1;
            backslashes &= ~(first | (first << 1));
            _isEscaped = first >> (BlockBytes - 1);
        }

        // Each bit becomes the parity of the quotes up to it.
        var strings = ((quotes >> skipped) & ~escaped) ^ _isInString;
        strings ^= strings << 1;
        strings ^= strings << 2;
        strings ^= strings << 4;
        strings ^= strings << 8;
        strings ^= strings << 16;
        strings ^= strings << 32;
        _isInString = strings >> (BlockBytes - 1);
        _marks = (marks >> skipped) & ~strings;
    }
}
