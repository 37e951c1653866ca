using System.Buffers.Binary;
using System.Globalization;
using System.Runtime.InteropServices;
using System.Text;
using System.Text.Json;
using Tansu.Codec;
using Tansu.Schemas.Values;

namespace Tansu.Schemas.Avro;

/// <summary>Makes a datum in Avro's binary encoding of a JSON value.</summary>
internal sealed class AvroWriter(List<byte> bytes)
{
    /// <summary>Defaults may make a datum far longer than its JSON.</summary>
    private const int MostAddedBytes = 4 * 1024 * 1024;

    private readonly List<byte> _bytes = bytes;

    /// <summary>The fields of all records from the top to the current one. Missing ones are undefined.</summary>
    private readonly List<JsonElement> _given = new(16);

    /// <summary>The branches of unions are tried in turn, which nested unions could make endless.</summary>
    private long _stepsLeft;

    private long _maxBytes;
    private string _reason = "";
    private string? _path;

    /// <summary>Whether the reason says how to write the value, which a union's own reason would not.</summary>
    private bool _isAdvice;

    /// <summary>The defaults around the current value. Other Avro writers never take their bytes for text.</summary>
    private int _defaults;

    /// <summary>Whether a number such as 1200.0 is no integer, since another branch of a union may take it.</summary>
    private bool _needsPlainIntegers;

    public static byte[] Write(AvroType type, JsonElement value)
    {
        try
        {
            var writer = new AvroWriter(JsonInput.BufferFor(value))
            {
                _stepsLeft = 100_000 + (16L * JsonMarshal.GetRawUtf8Value(value).Length),
                _maxBytes = MostAddedBytes + (4L * JsonMarshal.GetRawUtf8Value(value).Length),
            };
            return writer.Value(type, value, 0)
                ? [.. writer._bytes]
                : throw new SchemaException(Schema.Problem(writer._path, writer._reason));
        }
        catch (InvalidOperationException wrong)
        {
            throw new SchemaException($"the value is not valid JSON: {wrong.Message}");
        }
    }

    private bool Value(AvroType type, JsonElement value, int depth)
    {
        _stepsLeft -= 1 + type.Fields.Length;
        if (_stepsLeft < 0 || _bytes.Count > _maxBytes)
        {
            throw new SchemaException(
                "the value is too expensive to encode: specify the branches of its unions, and leave fewer fields "
                + "to their defaults");
        }

        return (type.Kind, value.ValueKind) switch
        {
            (AvroKind.Union, _) => Union(type, value, depth),
            (AvroKind.Null, JsonValueKind.Null) => true,
            (AvroKind.Boolean, JsonValueKind.False) => Raw([0]),
            (AvroKind.Boolean, JsonValueKind.True) => Raw([1]),
            (AvroKind.Int, JsonValueKind.Number) when value.TryGetInt32(out var number) => Number(number),
            (AvroKind.Long, JsonValueKind.Number) when value.TryGetInt64(out var number) => Number(number),
            (AvroKind.Int or AvroKind.Long, JsonValueKind.Number)
                when !_needsPlainIntegers && Written.Unscaled(value.GetRawText(), 0) is { } whole
                    && whole.GetBitLength() < (type.Kind == AvroKind.Int ? 32 : 64) => Number((long)whole),
            (AvroKind.Float, JsonValueKind.Number) when value.TryGetSingle(out var real) && float.IsFinite(real) =>
                Real(type, value, real),
            (AvroKind.Double, JsonValueKind.Number) when value.TryGetDouble(out var real) && double.IsFinite(real) =>
                Real(type, value, real),
            (AvroKind.Float or AvroKind.Double, JsonValueKind.String)
                when value.GetString() is ("NaN" or "Infinity" or "-Infinity") and var word =>
                Real(type, double.Parse(word, CultureInfo.InvariantCulture)),
            (AvroKind.String, JsonValueKind.String) => Text(JsonInput.TextOf(value)),
            (AvroKind.Int or AvroKind.Long, JsonValueKind.String) when type.Logical is { } time =>
                time.NumberOf(value.GetString()!) is { } number ? Number(number) : Advise(value, time.Advice),
            (AvroKind.Bytes or AvroKind.Fixed, JsonValueKind.String) when type.Logical is { } logical =>
                LogicalBytes(type, logical, value),
            (AvroKind.Bytes or AvroKind.Fixed, JsonValueKind.Number)
                when type.Logical is { Kind: LogicalKind.Decimal or LogicalKind.BigDecimal } logical =>
                WrittenBytes(type, logical, value, value.GetRawText()),
            (AvroKind.Bytes or AvroKind.Fixed, JsonValueKind.String) => Bytes(type, value.GetString()!),
            (AvroKind.Enum, JsonValueKind.String)
                when JsonInput.TryFind(type.Positions!, JsonInput.TextOf(value), out var at) => Number(at),
            (AvroKind.Record or AvroKind.Map or AvroKind.Array, _) when depth >= Schema.MaxDepth =>
                Fail(AvroSchema.TooDeep),
            (AvroKind.Record, JsonValueKind.Object) => Record(type, value, depth + 1),
            (AvroKind.Map, JsonValueKind.Object) => Map(type.Parts[0], value, depth + 1),
            (AvroKind.Array, JsonValueKind.Array) => Items(type.Parts[0], value, depth + 1),
            _ => Mismatch(type, value),
        };
    }

    private bool Record(AvroType type, JsonElement value, int depth)
    {
        var first = _given.Count;
        CollectionsMarshal.SetCount(_given, first + type.Fields.Length);
        CollectionsMarshal.AsSpan(_given)[first..].Clear();
        var fits = FindFields(type, value, first) && Fields(type, first, depth);
        CollectionsMarshal.SetCount(_given, first);
        return fits;
    }

    private bool FindFields(AvroType type, JsonElement value, int first)
    {
        // Most objects have their fields in the schema's order.
        var position = 0;
        foreach (var property in value.EnumerateObject())
        {
            _stepsLeft--;
            var name = JsonInput.NameOf(property);
            if (!(position < type.Fields.Length && Ascii.Equals(name, type.Fields[position].Name))
                && !JsonInput.TryFind(type.Positions!, name, out position))
            {
                return Fail($"{type} has no such field") || Within($".{AvroType.Brief(property.Name)}");
            }

            _given[first + position++] = property.Value;
        }

        return true;
    }

    private bool Fields(AvroType type, int first, int depth)
    {
        foreach (var field in type.Fields)
        {
            JsonElement? own = _given[first++] is { ValueKind: not JsonValueKind.Undefined } given ? given : null;
            _defaults += own is null ? 1 : 0;
            var fits = (own ?? field.Default) is { } chosen
                ? Value(field.Type, chosen, depth)
                : Fail("the value is missing, and the field has no default");
            _defaults -= own is null ? 1 : 0;
            if (!fits)
            {
                return Within($".{field.Name}");
            }
        }

        return true;
    }

    private bool Items(AvroType item, JsonElement value, int depth)
    {
        Number(value.GetArrayLength());
        var index = 0;
        foreach (var element in value.EnumerateArray())
        {
            if (!Value(item, element, depth))
            {
                return Within($"[{index}]");
            }

            index++;
        }

        return index == 0 || Number(0);
    }

    private bool Map(AvroType item, JsonElement value, int depth)
    {
        var count = value.GetPropertyCount();
        Number(count);
        foreach (var property in value.EnumerateObject())
        {
            if (!Text(JsonInput.NameOf(property)) || !Value(item, property.Value, depth))
            {
                return Within($".{AvroType.Brief(property.Name)}");
            }
        }

        return count == 0 || Number(0);
    }

    /// <summary>Prefers a branch that takes the numbers as they are written, such as a double for 1200.0.</summary>
    private bool Union(AvroType union, JsonElement value, int depth)
    {
        if (!union.IsPlainUnion && !_needsPlainIntegers)
        {
            _needsPlainIntegers = true;
            var fits = Branch(union, value, depth);
            _needsPlainIntegers = false;
            if (fits)
            {
                return true;
            }

            _path = null;
        }

        return Branch(union, value, depth);
    }

    /// <summary>Takes a bare value, or an object that names its branch. The decoded form comes first.</summary>
    private bool Branch(AvroType union, JsonElement value, int depth)
    {
        var named = -1;
        var inNamed = value;
        if (value.ValueKind == JsonValueKind.Object && value.GetPropertyCount() == 1
            && value.EnumerateObject().First() is var only && union.Positions!.TryGetValue(only.Name, out var position))
        {
            named = position;
            inNamed = only.Value;
        }

        // A float would round a number of which a double keeps more digits.
        var skipsFloat = value.ValueKind == JsonValueKind.Number && _defaults == 0 && union.Parts.Length > 1
            && union.Positions!.ContainsKey("float") && union.Positions.ContainsKey("double")
            && value.TryGetSingle(out var single) && value.TryGetDouble(out var real)
            && real != single
            && real != double.Parse(single.ToString(CultureInfo.InvariantCulture), CultureInfo.InvariantCulture);

        var isNamed = named >= 0;
        var start = _bytes.Count;
        (string Reason, string? Path)? deepest = null;

        // The named branch has the turn before all others, or after them in a plain union.
        var firstTurn = isNamed && !union.IsPlainUnion ? -1 : 0;
        for (var turn = firstTurn; turn < firstTurn + union.Parts.Length + (isNamed ? 1 : 0); turn++)
        {
            var (branch, inner) = (uint)turn < union.Parts.Length ? (turn, value) : (named, inNamed);

            // Describing the mismatch with null would cost more than encoding the value.
            if ((skipsFloat && union.Parts[branch].Kind == AvroKind.Float)
                || (union.Parts[branch].Kind == AvroKind.Null && inner.ValueKind != JsonValueKind.Null))
            {
                continue;
            }

            if (Number(branch) && Value(union.Parts[branch], inner, depth))
            {
                return true;
            }

            // A branch that fails within the value is probably the one that was meant.
            if ((_path is not null || _isAdvice) && (deepest is null || (isNamed && union.IsPlainUnion)))
            {
                deepest = (_reason, _path);
            }

            _path = null;
            CollectionsMarshal.SetCount(_bytes, start);
        }

        if (deepest is null)
        {
            return Mismatch(union, value);
        }

        (_reason, _path) = deepest.Value;
        return false;
    }

    /// <summary>Takes a string as a decimal or UUID, or as bytes. Refuses one that may mean both.</summary>
    private bool LogicalBytes(AvroType type, AvroLogical logical, JsonElement value)
    {
        var text = value.GetString()!;
        return !logical.LooksWritten(text) || AvroLogical.IsEscaped(JsonMarshal.GetRawUtf8Value(value), text)
            ? Bytes(type, text)
            : _defaults > 0
                ? Advise(value, "Avro reads the characters of this default as bytes, so give the field a value")
            : logical.IsAmbiguous(text)
                ? Advise(
                    value,
                    $"it may be a number or bytes: write {text} without quotes, "
                        + $"or the bytes as {AvroLogical.Escaped(text)}")
            : WrittenBytes(type, logical, value, text);
    }

    private bool WrittenBytes(AvroType type, AvroLogical logical, JsonElement value, string text) =>
        logical.BytesOf(text) is { } bytes
            ? (type.Kind == AvroKind.Fixed || Number(bytes.Length)) && Raw(bytes)
            : Advise(value, logical.Advice);

    private bool Bytes(AvroType type, string text)
    {
        _stepsLeft -= text.Length / 64;
        return text.AsSpan().ContainsAnyExceptInRange('\0', '\u00FF') ? Fail("a byte must be a character up to \\u00FF")
            : type.Kind == AvroKind.Fixed && text.Length != type.Size ? Fail($"{type} has {type.Size} bytes")
            : (type.Kind == AvroKind.Fixed || Number(text.Length)) && Raw(Encoding.Latin1.GetBytes(text));
    }

    private bool Text(ReadOnlySpan<byte> text)
    {
        _stepsLeft -= text.Length / 64;
        return Number(text.Length) && Raw(text);
    }

    private bool Real(AvroType type, JsonElement value, double real) =>
        _defaults == 0 && !Written.IsNeverChanged(real, type.Kind == AvroKind.Float)
        && Written.IsChanged(value.GetRawText(), real, type.Kind == AvroKind.Float)
            ? Advise(value, $"a {type} would round it to {real.ToString(CultureInfo.InvariantCulture)}")
            : Real(type, real);

    private bool Real(AvroType type, double real)
    {
        Span<byte> bytes = stackalloc byte[8];
        if (type.Kind == AvroKind.Float)
        {
            BinaryPrimitives.WriteSingleLittleEndian(bytes, (float)real);
            return Raw(bytes[..4]);
        }

        BinaryPrimitives.WriteDoubleLittleEndian(bytes, real);
        return Raw(bytes);
    }

    private bool Number(long number)
    {
        _bytes.AddVarint(Varint.ToZigZag(number));
        return true;
    }

    private bool Raw(ReadOnlySpan<byte> bytes)
    {
        _bytes.AddRange(bytes);
        return true;
    }

    private static string Brief(JsonElement value)
    {
        var raw = JsonMarshal.GetRawUtf8Value(value);
        return AvroType.Brief(Encoding.UTF8.GetString(raw[..Math.Min(raw.Length, 404)]));
    }

    private bool Mismatch(AvroType type, JsonElement value) => Fail($"{Brief(value)} does not match {type}");

    private bool Advise(JsonElement value, string advice) =>
        Fail($"{Brief(value)} is invalid: {advice}", isAdvice: true);

    private bool Within(string step)
    {
        _path = step + _path;
        return false;
    }

    private bool Fail(string reason, bool isAdvice = false)
    {
        (_reason, _isAdvice) = (reason, isAdvice);
        return false;
    }
}
