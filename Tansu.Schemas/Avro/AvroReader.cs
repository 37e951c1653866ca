using System.Buffers.Binary;
using System.Globalization;
using System.Runtime.CompilerServices;
using System.Text;
using System.Text.Json;
using System.Text.Unicode;
using Tansu.Codec;
using Tansu.Schemas.Values;

namespace Tansu.Schemas.Avro;

/// <summary>Walks a datum in Avro's binary encoding, and may write it as JSON. Checking allocates nothing.</summary>
internal ref partial struct AvroReader
{
    /// <summary>Nulls and records take no bytes, so a short datum could stand for any number of values.</summary>
    private const int FreeValues = 1024, ValuesPerByte = 16;

    /// <summary>JSON repeats the names of fields and symbols, so it may be far longer than the datum.</summary>
    private const int MaxJsonBytes = 32 * 1024 * 1024;

    private readonly Utf8JsonWriter? _json;
    private readonly long _jsonEnd;
    private ReadOnlySpan<byte> _rest;
    private long _valuesLeft;
    private bool _isReadable;

    /// <summary>Whether decimals are readable even if other values are not.</summary>
    private bool _hasScales;
    private string? _reason;
    private string? _path;

    private AvroReader(ReadOnlySpan<byte> datum, Utf8JsonWriter? json)
    {
        _rest = datum;
        _json = json;
        _jsonEnd = json is null ? 0 : json.BytesCommitted + json.BytesPending + MaxJsonBytes;
        _valuesLeft = FreeValues + ((long)ValuesPerByte * datum.Length);
    }

    /// <summary>Returns the wrong field with the reason, or null.</summary>
    public static string? Read(
        AvroType type, ReadOnlySpan<byte> datum, Utf8JsonWriter? json, bool isReadable = false, bool hasScales = false)
    {
        var reader = new AvroReader(datum, json) { _isReadable = isReadable, _hasScales = hasScales };
        return !reader.Value(type, 0) ? Schema.Problem(reader._path, reader._reason!)
            : reader._rest.IsEmpty ? null
            : $"{reader._rest.Length} bytes follow the end of the datum";
    }

    /// <summary>Prints the bytes of a big-decimal; null if they are none.</summary>
    public static string? BigDecimalText(ReadOnlySpan<byte> bytes)
    {
        var reader = new AvroReader(bytes, json: null);
        return reader.Number(out var length) && reader.Take(length, out var digits) && reader.Number(out var scale)
            && reader._rest.IsEmpty
            ? Written.NumberText(digits, scale)
            : null;
    }

    /// <summary>Writes bytes so that <see cref="AvroWriter"/> never takes them for another value.</summary>
    public static void WriteBytes(Utf8JsonWriter json, AvroLogical? logical, ReadOnlySpan<byte> bytes, bool isReadable)
    {
        var readable = isReadable ? logical?.TextOf(bytes) : null;
        if (readable is null && bytes.Length > Written.MaxDigits)
        {
            json.WriteText(bytes, isLatin1: true);
            return;
        }

        var text = readable ?? Encoding.Latin1.GetString(bytes);
        if (readable is not null && logical is { Kind: LogicalKind.Decimal, Scale: 0 })
        {
            // Digits in quotes need a point, or they may be bytes.
            json.WriteRawValue(text);
        }
        else if (readable is null && logical?.LooksWritten(text) == true)
        {
            json.WriteRawValue(AvroLogical.Escaped(text));
        }
        else
        {
            json.WriteStringValue(text);
        }
    }

    private bool Value(AvroType type, int depth)
    {
        if (!CountValue())
        {
            return false;
        }

        long number;
        ReadOnlySpan<byte> bytes;
        switch (type.Kind)
        {
            case AvroKind.Null:
                _json?.WriteNullValue();
                return true;
            case AvroKind.Boolean when Take(1, out bytes) && (bytes[0] <= 1 || Fail("a boolean is neither 0 nor 1")):
                _json?.WriteBooleanValue(bytes[0] == 1);
                return true;
            case AvroKind.Int when Number(out number) && (number == (int)number || Fail("an int exceeds 32 bits")):
            case AvroKind.Long when Number(out number):
                if (_isReadable && type.Logical?.TextOf(number) is { } time)
                {
                    _json?.WriteStringValue(time);
                }
                else
                {
                    _json?.WriteNumberValue(number);
                }

                return true;
            case AvroKind.Float when Take(4, out bytes):
            case AvroKind.Double when Take(8, out bytes):
                return _json is null || WriteReal(bytes);
            case AvroKind.Bytes when Number(out number) && Take(number, out bytes):
            case AvroKind.Fixed when Take(type.Size, out bytes):
                if (_json is not null)
                {
                    var isReadable = _isReadable || (_hasScales && type.Logical is { IsDecimal: true });
                    WriteBytes(_json, type.Logical, bytes, isReadable);
                }

                return true;
            case AvroKind.String when Text(out bytes):
                _json?.WriteText(bytes);
                return true;
            case AvroKind.Enum when Index(type, type.Symbols.Length, out var symbol):
                _json?.WriteStringValue(type.Symbols[symbol]);
                return true;
            case AvroKind.Union when Index(type, type.Parts.Length, out var branch):
                return _json is null || type.IsPlainUnion || type.Parts[branch].Kind == AvroKind.Null
                    ? Value(type.Parts[branch], depth)
                    : NamedBranch(type.Parts[branch], depth);
            case AvroKind.Record when MayEnter(depth):
                return Record(type, depth + 1);
            case AvroKind.Array or AvroKind.Map when MayEnter(depth):
                return Blocks(type.Parts[0], type.Kind == AvroKind.Map, depth + 1);
            default:
                return false;
        }
    }

    private bool Record(AvroType type, int depth)
    {
        _json?.WriteStartObject();
        foreach (var field in type.Fields)
        {
            _json?.WritePropertyName(field.Name);
            if (!Value(field.Type, depth) || !HasRoom())
            {
                _path = string.Concat(".", field.Name, _path);
                return false;
            }
        }

        _json?.WriteEndObject();
        return true;
    }

    private bool Blocks(AvroType item, bool isMap, int depth)
    {
        WriteBracket(isMap, isStart: true);
        long index = 0;
        while (Block(out var count, out var end))
        {
            if (count == 0)
            {
                WriteBracket(isMap, isStart: false);
                return true;
            }

            for (; count > 0; count--, index++)
            {
                if ((isMap && !Key()) || !Value(item, depth) || !HasRoom())
                {
                    return FailAt(index);
                }
            }

            if (!EndsAt(end))
            {
                return false;
            }
        }

        return false;
    }

    /// <summary>Begins a block of an array or map. The end is the bytes left after the block, if known.</summary>
    private bool Block(out ulong count, out long? end)
    {
        // A negative count is followed by the block's length, by which other readers skip the block.
        long length = 0;
        var isWhole = Number(out var signed) && (signed >= 0 || Number(out length));
        (count, end) = signed < 0 ? (0 - (ulong)signed, _rest.Length - length) : ((ulong)signed, default(long?));
        return isWhole;
    }

    private bool EndsAt(long? end) =>
        end is null || end == _rest.Length || Fail("a block does not match its declared length");

    private bool CountValue() => --_valuesLeft >= 0 || Fail("the datum has too many zero-length values");

    private bool Key()
    {
        var isText = Text(out var key);
        if (isText)
        {
            _json?.WritePropertyName(key);
        }

        return isText;
    }

    private bool NamedBranch(AvroType branch, int depth)
    {
        _json!.WriteStartObject();
        _json.WritePropertyName(branch.FullName);
        if (!Value(branch, depth))
        {
            return false;
        }

        _json.WriteEndObject();
        return true;
    }

    private readonly void WriteBracket(bool isMap, bool isStart)
    {
        switch (isMap, isStart)
        {
            case (true, true): _json?.WriteStartObject(); break;
            case (true, false): _json?.WriteEndObject(); break;
            case (false, true): _json?.WriteStartArray(); break;
            case (false, false): _json?.WriteEndArray(); break;
        }
    }

    private readonly bool WriteReal(ReadOnlySpan<byte> bytes)
    {
        var real = bytes.Length == 4
            ? BinaryPrimitives.ReadSingleLittleEndian(bytes)
            : BinaryPrimitives.ReadDoubleLittleEndian(bytes);
        if (!double.IsFinite(real))
        {
            _json!.WriteStringValue(real.ToString(CultureInfo.InvariantCulture));
        }
        else if (bytes.Length == 4)
        {
            _json!.WriteNumberValue((float)real);
        }
        else
        {
            _json!.WriteNumberValue(real);
        }

        return true;
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private bool Number(out long number)
    {
        var length = 0;
        var isWhole = Varint.TryRead(_rest, ref length, out var zigzag);
        var overflows = Varint.Overflows(_rest[..length]);
        number = Varint.FromZigZag(zigzag);
        _rest = _rest[length..];
        return overflows ? Fail("a number exceeds 64 bits") : isWhole || Fail("the datum is truncated");
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private bool Take(long length, out ReadOnlySpan<byte> bytes)
    {
        if ((ulong)length > (ulong)_rest.Length)
        {
            bytes = default;
            return Fail(length < 0 ? "a length is negative" : "the datum is truncated");
        }

        bytes = _rest[..(int)length];
        _rest = _rest[(int)length..];
        return true;
    }

    private bool Text(out ReadOnlySpan<byte> bytes)
    {
        bytes = default;
        return Number(out var length) && Take(length, out bytes)
            && (Ascii.IsValid(bytes) || Utf8.IsValid(bytes) || Fail("a string is not UTF-8"));
    }

    private bool Index(AvroType type, int count, out int index)
    {
        var isNumber = Number(out var number);
        index = (int)number;
        return isNumber && ((ulong)number < (ulong)count || FailIndex(type, number));
    }

    private bool MayEnter(int depth) => depth < Schema.MaxDepth || Fail(AvroSchema.TooDeep);

    private bool HasRoom() =>
        _json is null || _json.BytesCommitted + _json.BytesPending <= _jsonEnd || Fail("the JSON exceeds 32 MiB");

    private bool FailIndex(AvroType type, long index) =>
        Fail($"{type} has no {(type.Kind == AvroKind.Enum ? "symbol" : "branch")} with the index {index}");

    private bool FailAt(long index)
    {
        _path = $"[{index}]{_path}";
        return false;
    }

    private bool Fail(string reason)
    {
        _reason = reason;
        return false;
    }
}
