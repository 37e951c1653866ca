using System.Buffers.Text;
using System.Globalization;
using System.Runtime.CompilerServices;
using System.Text.Json;

namespace Tansu.Schemas.Values;

/// <summary>A value in a <see cref="JsonTree"/>. The default is undefined, and has only a kind.</summary>
public readonly struct JsonItem
{
    private readonly JsonTree _tree;
    private readonly int _index;

    internal JsonItem(JsonTree tree, int index)
    {
        _tree = tree;
        _index = index;
    }

    /// <summary>The kind.</summary>
    public JsonValueKind Kind
    {
        [MethodImpl(MethodImplOptions.AggressiveInlining)]
        get => _tree is null ? JsonValueKind.Undefined : Token.Kind;
    }

    /// <summary>Whether a string has no escape, or a number has neither a point nor an exponent.</summary>
    public bool IsPlain => Token.IsPlain;

    /// <summary>The value as it is written.</summary>
    public ReadOnlySpan<byte> Raw
    {
        [MethodImpl(MethodImplOptions.AggressiveInlining)]
        get => Inside(margin: 0);
    }

    /// <summary>The bytes of a string between its quotes.</summary>
    public ReadOnlySpan<byte> Content
    {
        [MethodImpl(MethodImplOptions.AggressiveInlining)]
        get => Inside(margin: 1);
    }

    /// <inheritdoc cref="Raw"/>
    public ReadOnlyMemory<byte> Memory => _tree.Text.AsMemory(Token.Start, Token.End - Token.Start);

    /// <summary>The name of an object's member, as a string.</summary>
    public JsonItem Name => new(_tree, _index - 1);

    /// <summary>The number of an object's members or of an array's elements.</summary>
    public int Count => _tree.Tokens[_index + 1].Size;

    /// <summary>The values in an object or array, for queries. A loop over the item itself is faster.</summary>
    public IEnumerable<JsonItem> Parts
    {
        get
        {
            foreach (var part in this)
            {
                yield return part;
            }
        }
    }

    /// <summary>The position in the text.</summary>
    internal int Start => Token.Start;

    private static ReadOnlySpan<double> PowersOfTen =>
        [1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14];

    private ref readonly JsonToken Token => ref _tree.Tokens[_index];

    /// <summary>Enumerates the values in an object or array.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public Enumerator GetEnumerator() =>
        new(_tree, _index + 2, _index + Token.Size, Token.Kind == JsonValueKind.Object ? 1 : 0);

    /// <summary>The last member whose name is written so; undefined if any kind of value has none.</summary>
    public JsonItem MemberOf(ReadOnlySpan<byte> name)
    {
        JsonItem last = default;
        if (Kind == JsonValueKind.Object)
        {
            foreach (var member in this)
            {
                last = member.Name.Content.SequenceEqual(name) ? member : last;
            }
        }

        return last;
    }

    /// <summary>A member that is a word or a number, as it is written; else empty.</summary>
    public ReadOnlySpan<byte> WordOf(ReadOnlySpan<byte> name) =>
        MemberOf(name) is { Kind: JsonValueKind.String or JsonValueKind.Number } word ? word.Raw.Trim((byte)'"') : [];

    /// <summary>Reads a number that is written as a whole one, and that fits a long.</summary>
    public bool TryGetInt64(out long number) => Utf8Parser.TryParse(Raw, out number, out _) && IsPlain;

    /// <summary>The double that is nearest to a number, which may be infinite.</summary>
    public double GetDouble()
    {
        var text = Raw;
        var (digits, scale, isShort) = (0L, 0, text.Length <= PowersOfTen.Length);
        for (var at = text[0] == '-' ? 1 : 0; isShort && at < text.Length; at++)
        {
            if (text[at] == '.')
            {
                scale = text.Length - 1 - at;
            }
            else
            {
                isShort = char.IsAsciiDigit((char)text[at]);
                digits = (10 * digits) + text[at] - '0';
            }
        }

        // Both operands are exact, so the division rounds once, as the parser does.
        return !isShort ? double.Parse(text, CultureInfo.InvariantCulture)
            : text[0] == '-' ? -(digits / PowersOfTen[scale])
            : digits / PowersOfTen[scale];
    }

    /// <summary>Copies the value for code that reads schemas, or that runs rarely.</summary>
    public JsonElement ToElement() => JsonElement.Parse(Raw);

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private ReadOnlySpan<byte> Inside(int margin)
    {
        ref readonly var token = ref Token;
        return new(_tree.Text, token.Start + margin, token.End - token.Start - (2 * margin));
    }

    /// <summary>The values in an object or array.</summary>
    public struct Enumerator
    {
        private readonly JsonTree _tree;
        private readonly int _end;
        private readonly int _nameTokens;
        private int _current;
        private int _next;

        internal Enumerator(JsonTree tree, int first, int end, int nameTokens)
        {
            _tree = tree;
            _next = first;
            _end = end;
            _nameTokens = nameTokens;
        }

        /// <summary>The value.</summary>
        public readonly JsonItem Current => new(_tree, _current);

        /// <summary>Advances to the next value, and returns false after the last.</summary>
        [MethodImpl(MethodImplOptions.AggressiveInlining)]
        public bool MoveNext()
        {
            if (_next == _end)
            {
                return false;
            }

            _current = _next + _nameTokens;
            _next = _current + _tree.Tokens[_current].Size;
            return true;
        }
    }
}
