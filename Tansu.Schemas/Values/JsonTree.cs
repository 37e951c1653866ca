using System.Buffers;
using System.Numerics;
using System.Runtime.CompilerServices;
using System.Runtime.Intrinsics;
using System.Text.Json;
using System.Text.Unicode;

namespace Tansu.Schemas.Values;

/// <summary>Parses one JSON text after another into the same memory. For one thread.</summary>
/// <remarks>
/// Accepts the same texts as <see cref="JsonDocument"/>, which takes most of the time of a check or of a table's row.
/// The methods that read a part return the position after it, or -1 if it is invalid.
/// </remarks>
public sealed class JsonTree
{
    /// <summary>The size of each buffer that stays between texts.</summary>
    private const int KeptBytes = 256 << 10;

    /// <summary>The token of the value of the root's first member, after the root's two and the name's.</summary>
    private const int Head = 3;

    [ThreadStatic]
    private static JsonTree? _ofThread;

    /// <summary>A copy of the text, a zero that ends every loop, and room to read a vector there.</summary>
    private byte[] _text = [];
    private JsonToken[] _tokens = [];
    private int _count;

    /// <summary>The length of the start that the text shares with the last one, up to the end of its head.</summary>
    private int _sharedBytes;

    /// <summary>The tree for a text that is no longer needed when its reader returns.</summary>
    internal static JsonTree OfThread => _ofThread ??= new();

    internal byte[] Text => _text;

    internal JsonToken[] Tokens => _tokens;

    /// <summary>Returns the value, which lasts until the next call; undefined unless it is JSON in UTF-8.</summary>
    public JsonItem Parse(ReadOnlySpan<byte> text)
    {
        // Kafka Connect repeats its schema at the start of each record, so the tokens of an equal start are kept.
        var hasRoom = text.Length + Vector128<byte>.Count <= _text.Length;
        _sharedBytes = hasRoom && _count > Head && _tokens[Head] is { Kind: JsonValueKind.Object, End: var headEnd }
            && text.StartsWith(_text.AsSpan(0, headEnd)) ? headEnd : 0;
        if (!hasRoom)
        {
            Replace(ref _text, text.Length + Vector128<byte>.Count, kept: 0);
        }

        text[_sharedBytes..].CopyTo(_text.AsSpan(_sharedBytes));
        _text[text.Length] = 0;
        _count = 0;
        var end = Utf8.IsValid(text[_sharedBytes..]) ? ReadValue(_text, SkipSpace(_text, 0), depth: 0) : -1;
        if (end >= 0 && SkipSpace(_text, end) == text.Length)
        {
            return new(this, 0);
        }

        _count = 0;
        return default;
    }

    /// <summary>Frees the memory of a large text, whose values must no longer be used.</summary>
    public void Trim()
    {
        if (_text.Length > KeptBytes || _tokens.Length > KeptBytes / JsonToken.Bytes)
        {
            Replace(ref _text, 0, kept: 0);
            Replace(ref _tokens, 0, kept: 0);
            _count = 0;
        }
    }

    private static void Replace<T>(ref T[] buffer, int length, int kept)
    {
        var other = ArrayPool<T>.Shared.Rent(length);
        buffer.AsSpan(0, kept).CopyTo(other);
        ArrayPool<T>.Shared.Return(buffer);
        buffer = other;
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static int SkipSpace(byte[] text, int at)
    {
        while (text[at] is <= (byte)' ' and ((byte)' ' or (byte)'\n' or (byte)'\r' or (byte)'\t'))
        {
            at++;
        }

        return at;
    }

    /// <summary>Reads one digit or more.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static int SkipDigits(byte[] text, int start)
    {
        var at = start;
        while (char.IsAsciiDigit((char)text[at]))
        {
            at++;
        }

        return at > start ? at : -1;
    }

    /// <summary>Finds the next quote, backslash or control character.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static int SkipLetters(byte[] text, int at)
    {
        for (; ; at += Vector128<byte>.Count)
        {
            var bytes = Vector128.Create(text, at);
            var found = Vector128.Equals(bytes, Vector128.Create((byte)'"'))
                | Vector128.Equals(bytes, Vector128.Create((byte)'\\'))
                | Vector128.LessThan(bytes, Vector128.Create((byte)' '));
            if (found.ExtractMostSignificantBits() is not 0 and var bits)
            {
                return at + BitOperations.TrailingZeroCount(bits);
            }
        }
    }

    /// <summary>Reads the rest of a string from its first backslash or control character.</summary>
    private static int SkipEscapes(byte[] text, int at)
    {
        Span<byte> code = stackalloc byte[2];
        while (text[at] == '\\')
        {
            var isCode = text[at + 1] == 'u';
            if (isCode
                ? Convert.FromHexString(text.AsSpan(at + 2, 4), code, out _, out _) != OperationStatus.Done
                : !"\"\\/bfnrt"u8.Contains(text[at + 1]))
            {
                return -1;
            }

            at = SkipLetters(text, at + (isCode ? 6 : 2));
        }

        return text[at] == '"' ? at + 1 : -1;
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private int Add(int start, int end, JsonValueKind kind, bool isPlain)
    {
        if (_count == _tokens.Length)
        {
            Replace(ref _tokens, Math.Max(64, 2 * _count), _count);
        }

        _tokens[_count++] = new(start, end, kind, isPlain, size: 1);
        return end;
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private int ReadValue(byte[] text, int at, int depth) => (char)text[at] switch
    {
        '"' => ReadString(text, at),
        '{' => ReadParts(text, at, depth, isObject: true),
        '[' => ReadParts(text, at, depth, isObject: false),
        <= '9' => ReadNumber(text, at),
        _ => ReadWord(text.AsSpan(at), at),
    };

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private int ReadString(byte[] text, int start)
    {
        var at = SkipLetters(text, start + 1);
        var isPlain = text[at] == '"';
        return Add(start, isPlain ? at + 1 : SkipEscapes(text, at), JsonValueKind.String, isPlain);
    }

    private int ReadWord(ReadOnlySpan<byte> rest, int start) =>
        rest.StartsWith("null"u8) ? Add(start, start + 4, JsonValueKind.Null, isPlain: true)
        : rest.StartsWith("true"u8) ? Add(start, start + 4, JsonValueKind.True, isPlain: true)
        : rest.StartsWith("false"u8) ? Add(start, start + 5, JsonValueKind.False, isPlain: true)
        : -1;

    private int ReadNumber(byte[] text, int start)
    {
        var at = text[start] == '-' ? start + 1 : start;
        var wholeEnd = text[at] == '0' ? at + 1 : SkipDigits(text, at);
        at = wholeEnd >= 0 && text[wholeEnd] == '.' ? SkipDigits(text, wholeEnd + 1) : wholeEnd;
        if (at >= 0 && (char)text[at] is 'e' or 'E')
        {
            at = SkipDigits(text, (char)text[at + 1] is '+' or '-' ? at + 2 : at + 1);
        }

        return Add(start, at, JsonValueKind.Number, isPlain: at == wholeEnd);
    }

    /// <summary>Reads a member's name, and its colon with the space around it.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private int ReadName(byte[] text, int at)
    {
        if (text[at] != '"' || (at = ReadString(text, at)) < 0)
        {
            return -1;
        }

        at = SkipSpace(text, at);
        return text[at] == ':' ? SkipSpace(text, at + 1) : -1;
    }

    private int ReadParts(byte[] text, int start, int depth, bool isObject)
    {
        var own = _count;
        if (own == Head && _sharedBytes > 0)
        {
            _count += _tokens[Head].Size;
            return _sharedBytes;
        }

        if (depth == Schema.MaxDepth)
        {
            return -1;
        }

        Add(0, 0, JsonValueKind.Undefined, isPlain: false);
        Add(0, 0, JsonValueKind.Undefined, isPlain: false);
        var (at, parts, closer) = (SkipSpace(text, start + 1), 0, isObject ? '}' : ']');
        for (; text[at] != closer; parts++)
        {
            if (parts > 0)
            {
                at = text[at] == ',' ? SkipSpace(text, at + 1) : -1;
            }

            if (at < 0 || (isObject && (at = ReadName(text, at)) < 0) || (at = ReadValue(text, at, depth + 1)) < 0)
            {
                return -1;
            }

            at = SkipSpace(text, at);
        }

        _tokens[own] = new(start, at + 1, isObject ? JsonValueKind.Object : JsonValueKind.Array, false, _count - own);
        _tokens[own + 1] = new(0, 0, JsonValueKind.Undefined, isPlain: false, size: parts);
        return at + 1;
    }
}

/// <summary>A name or a value. An object or array has a second token, whose size is the number of its parts.</summary>
internal readonly struct JsonToken(int start, int end, JsonValueKind kind, bool isPlain, int size)
{
    public const int Bytes = 12;

    private readonly uint _facts = ((uint)size << 4) | (isPlain ? 8u : 0u) | (uint)kind;

    public int Start => start;

    public int End => end;

    public JsonValueKind Kind => (JsonValueKind)(_facts & 7);

    public bool IsPlain => (_facts & 8) != 0;

    /// <summary>The number of the value's tokens, including those of its parts.</summary>
    public int Size => (int)(_facts >> 4);
}
