using System.Buffers.Text;
using System.Numerics;
using System.Text;
using Tansu.Schemas.Json;
using Tansu.Schemas.Values;

namespace Tansu.Schemas.Connect;

/// <summary>
/// Passes values on to another sink. Logical types of Debezium and Kafka Connect become dates, times and decimals.
/// A value that does not fit its column goes to the walker's rest, and never fails its row.
/// </summary>
internal class LogicalValues(DataType type, params LogicalValues[] parts) : ValueSink
{
    public const string Debezium = "io.debezium.time.", Connect = "org.apache.kafka.connect.data.";
    public const long Milli = 1_000_000, Micro = 1000, Nano = 1;

    private DatumWalker _reader = null!;
    private DataType _source = null!;

    /// <summary>The type of the values that the target gets.</summary>
    public DataType Type => type;

    public ValueSink Target { get; set; } = null!;

    /// <summary>Whether a struct, a list or a map has begun since this was reset.</summary>
    public bool HasBegun { get; set; }

    /// <summary>Makes the sink for the struct of a reader's data that becomes the row.</summary>
    /// <param name="reader">The walker that decodes the data.</param>
    /// <param name="row">The type.</param>
    /// <param name="mayBeText">Whether decimals of over 38 digits may become text, by the name of a part.</param>
    public static LogicalValues OfRow(DatumWalker reader, DataType row, Func<string, bool> mayBeText)
    {
        reader.ConnectRow = row;
        var whole = OfParts(row, mayBeText);
        whole.Attach(reader, row);
        return whole;
    }

    // A time is a long: PostgreSQL has 24:00, and MySQL has negative times and longer ones.
    public static (DataKind, long)? UnitOf(string? name) => name switch
    {
        Debezium + "Date" or Connect + "Date" => (DataKind.Date, Micro),
        Debezium + "Time" or Connect + "Time" => (DataKind.Long, Milli),
        Debezium + "MicroTime" => (DataKind.Long, Micro),
        Debezium + "NanoTime" => (DataKind.Long, Nano),
        Debezium + "Timestamp" => (DataKind.LocalTimestamp, Milli),
        Debezium + "MicroTimestamp" => (DataKind.LocalTimestamp, Micro),
        Debezium + "NanoTimestamp" => (DataKind.LocalTimestamp, Nano),
        Connect + "Timestamp" => (DataKind.Timestamp, Milli),
        _ => null,
    };

    public override void Null() => Target.Null();

    public override void Number(long value) => Target.Number(value);

    public override void Real(double value) => Target.Real(value);

    public override void Unscaled(Int128 value) => Target.Unscaled(value);

    public override void Bytes(ReadOnlySpan<byte> value) => Target.Bytes(value);

    public override void Begin()
    {
        HasBegun = true;
        Target.Begin();
    }

    public override ValueSink Part(int index)
    {
        parts[index].Target = Target.Part(index);
        return parts[index];
    }

    public override void End() => Target.End();

    internal override void Time(DataKind kind, Int128 value) => Clamp(value, value);

    internal override void Digits(ReadOnlySpan<byte> unscaled, int scale, DataType type)
    {
        if (Type.Kind == DataKind.Decimal && Decimals.TryShift(
            Decimals.OfBytes(unscaled), (long)Type.Scale - scale, Decimals.MaxPrecision) is { } number)
        {
            Target.Unscaled(number);
        }
        else if (Written.NumberText(unscaled, scale) is { } text)
        {
            ExactText(text);
        }
        else
        {
            Keep(Encoding.ASCII.GetBytes($$"""{"scale":{{scale}},"value":"{{Convert.ToBase64String(unscaled)}}"}"""));
        }
    }

    internal override void Unfit(ReadOnlySpan<byte> json, string reason) =>
        Keep(_source == _reader.ConnectRow ? throw new SchemaException(reason) : json);

    private static LogicalValues OfParts(DataType source, Func<string, bool> mayBeText)
    {
        var inner = Array.ConvertAll(source.Parts, part => Of(part, mayBeText(part.Name)));
        return new(new(source.Name, source.Kind, Array.ConvertAll(inner, part => part.Type)), inner);
    }

    private static LogicalValues Of(DataType source, bool mayBeText) => source switch
    {
        { Connect: { IsDecimal: true } notes } when (source.IsJson || source.Kind == DataKind.Bytes)
            && (notes.Scale > Decimals.MaxPrecision
                || (mayBeText && notes.Precision - Math.Min(0, notes.Scale) > Decimals.MaxPrecision)) =>
            new FixedScale(new(source.Name, DataKind.Text), source.IsJson, notes.Scale),
        { Kind: DataKind.Int or DataKind.Long } when UnitOf(source.Connect?.Name) is var (kind, unitNanos) =>
            new Counted(new(source.Name, kind), unitNanos),
        { Kind: DataKind.Text, Connect.Name: Debezium + "ZonedTimestamp" } =>
            new Zoned(new(source.Name, DataKind.Timestamp)),
        { Kind: DataKind.Decimal } => new(DecimalOf(source.Name, source.Scale)),
        { Connect: { IsDecimal: true, Scale: var scale } } when source.IsJson || source.Kind == DataKind.Bytes =>
            new FixedScale(DecimalOf(source.Name, scale), source.IsJson, scale),
        { Kind: DataKind.Text, IsJson: false, Connect.IsBytes: true } => new Encoded(new(source.Name, DataKind.Bytes)),

        // Protobuf lacks the name of Debezium's VariableScaleDecimal, so its fields tell it.
        { Parts: [{ Name: "scale", Kind: DataKind.Int or DataKind.Long }, { Name: "value" } digits] }
            when digits is { Kind: DataKind.Bytes } or { Kind: DataKind.Text, Connect.IsBytes: true } =>
            new VariableScale(new(source.Name, DataKind.Text), digits.Kind == DataKind.Text),
        { Kind: >= DataKind.Struct } => OfParts(source, _ => mayBeText),
        _ => new(source),
    };

    /// <summary>A decimal has all digits, so that a wider column at the source stays the same column.</summary>
    private static DataType DecimalOf(string name, int scale) =>
        new(name, DataKind.Decimal) { Precision = Decimals.MaxPrecision, Scale = Math.Max(0, scale) };

    private static byte[] Quoted(ReadOnlySpan<byte> utf8) =>
        Encoding.UTF8.GetBytes(JsonText.Quote(Encoding.UTF8.GetString(utf8)));

    private void Attach(DatumWalker reader, DataType source)
    {
        _reader = reader;
        _source = source;
        for (var index = 0; index < parts.Length; index++)
        {
            parts[index].Attach(reader, source.Parts[index]);
        }
    }

    /// <summary>Decodes base64. Any other text goes to the rest, and gives null.</summary>
    private byte[]? DecodeOrKeep(ReadOnlySpan<byte> text)
    {
        if (Base64.IsValid(text))
        {
            return Convert.FromBase64String(Encoding.ASCII.GetString(text));
        }

        Keep(Quoted(text));
        return null;
    }

    private void Keep(ReadOnlySpan<byte> json)
    {
        _reader.Keep(_source, json, isUnfit: true);
        Target.Null();
    }

    private void ExactText(string number)
    {
        if (Type.Kind == DataKind.Text)
        {
            Target.Bytes(Encoding.ASCII.GetBytes(number));
        }
        else
        {
            Keep(Encoding.ASCII.GetBytes($"\"{number}\""));
        }
    }

    private long Nearest(Int128 value) => (long)(Type.Kind switch
    {
        DataKind.Date => Int128.Clamp(value, DatumWalker.FirstDay, DatumWalker.EndDay - 1),
        DataKind.Time => Int128.Clamp(value, 0, TimeSpan.MicrosecondsPerDay - 1),
        _ => Int128.Clamp(value, DatumWalker.FirstInstant, DatumWalker.LastInstant),
    });

    /// <summary>Writes the nearest time that readers accept. Unlike null, it still compares correctly.</summary>
    private void Clamp(Int128 value, Int128 sent)
    {
        var nearest = Nearest(value);
        if (nearest != value)
        {
            _reader.KeepNumber(_source, sent, isUnfit: true);
        }

        Target.Number(nearest);
    }

    /// <summary>Days, or a time in some unit.</summary>
    private sealed class Counted(DataType type, long unitNanos) : LogicalValues(type)
    {
        public override void Number(long value)
        {
            var (whole, rest) = Int128.DivRem(Math.BigMul(value, unitNanos), Micro);
            Clamp(IsInfinite(value) ? Nearest(value) : whole - (rest < 0 ? 1 : 0), value);
            if (rest != 0 && !IsInfinite(value))
            {
                var text = Type.Kind == DataKind.Long ? Written.TimeText(value) : Written.TimestampText(value);
                _reader.KeepText(_source, text ?? $"{value}");
            }
        }

        /// <summary>Whether a number means PostgreSQL's infinity or -infinity in some version of Debezium.</summary>
        private bool IsInfinite(long value) => Type.Kind == DataKind.Date
            ? value is 2_146_033_979 or -2_147_472_691
            : value is long.MaxValue or long.MinValue or 9_223_372_036_825_200_000 or -9_223_372_036_832_400_000;
    }

    private sealed class Zoned(DataType type) : LogicalValues(type)
    {
        public override void Bytes(ReadOnlySpan<byte> value)
        {
            if (PlainJson.TimeOf(value) is { HasZone: true } time)
            {
                Target.Number(time.Micros);
                if (time.IsCut)
                {
                    _reader.Keep(_source, Quoted(value));
                }

                return;
            }

            var text = Encoding.UTF8.GetString(value);
            if (text is not ("infinity" or "-infinity"))
            {
                _reader.Keep(_source, Quoted(value), isUnfit: true);
            }

            switch (text)
            {
                case "infinity" or ['+', ..] or ['9', '9', '9', '9', ..]: Target.Number(DatumWalker.LastInstant); break;
                case ['-', ..] or ['0', '0', '0', ..]: Target.Number(DatumWalker.FirstInstant); break;
                default: Target.Null(); break;
            }
        }
    }

    private sealed class Encoded(DataType type) : LogicalValues(type)
    {
        public override void Bytes(ReadOnlySpan<byte> value)
        {
            if (DecodeOrKeep(value) is { } bytes)
            {
                Target.Bytes(bytes);
            }
        }
    }

    private sealed class FixedScale(DataType type, bool isJson, int scale) : LogicalValues(type)
    {
        /// <summary>The bytes of PostgreSQL's largest number with a negative scale, as Debezium pads it.</summary>
        private const int MaxPaddedBytes = 1300;

        /// <summary>
        /// Debezium reads PostgreSQL's 11-bit scale as unsigned, so -2 arrives as 2046. The values are integers with
        /// that many zeros after the point.
        /// </summary>
        private bool IsPadded => scale is >= 1048 and < 2048;

        public override void Bytes(ReadOnlySpan<byte> value)
        {
            var places = IsPadded ? 0 : Math.Max(0, scale);
            if (!isJson)
            {
                Write(value);
            }
            else if (value is [(byte)'"', .. var text, _])
            {
                if (DecodeOrKeep(PlainJson.Unescape(text)) is { } bytes)
                {
                    Write(bytes);
                }
            }
            else if (Written.Unscaled(Encoding.UTF8.GetString(Unpadded(value)), places) is { } number)
            {
                Digits(number.ToByteArray(isBigEndian: true), places, Type);
            }
            else
            {
                Keep(value);
            }
        }

        // Java prints a zero of this scale as 0E-2046.
        private ReadOnlySpan<byte> Unpadded(ReadOnlySpan<byte> number) => !IsPadded ? number
            : number.StartsWith("0E"u8) ? "0"u8
            : number.TrimEnd((byte)'0') is [.. var whole, (byte)'.'] ? whole
            : number;

        private void Write(ReadOnlySpan<byte> unscaled)
        {
            if (IsPadded && unscaled.Length is > 0 and <= MaxPaddedBytes)
            {
                var padded = new BigInteger(unscaled, isBigEndian: true);
                var whole = BigInteger.DivRem(padded, BigInteger.Pow(10, scale), out var fraction);
                if (fraction.IsZero)
                {
                    Digits(whole.ToByteArray(isBigEndian: true), 0, Type);
                    return;
                }
            }

            Digits(unscaled, scale, Type);
        }
    }

    /// <summary>No decimal column holds every such number, so it becomes exact text.</summary>
    private sealed class VariableScale(DataType type, bool isBase64) : LogicalValues(type)
    {
        private readonly Fields _fields = new();

        public override void Begin() => (_fields.Scale, _fields.Value) = (0, []);

        public override ValueSink Part(int index) => _fields;

        public override void End()
        {
            if ((isBase64 ? DecodeOrKeep(_fields.Value) : _fields.Value) is { } bytes)
            {
                Digits(bytes, _fields.Scale, Type);
            }
        }

        private sealed class Fields : IgnoringSink
        {
            public int Scale { get; set; }

            public byte[] Value { get; set; } = [];

            public override void Number(long value) => Scale = int.CreateSaturating(value);

            public override void Bytes(ReadOnlySpan<byte> value) => Value = value.ToArray();
        }
    }
}
