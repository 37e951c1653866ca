using System.Text;

namespace Tansu.Schemas.Values;

/// <summary>Checks data of one type, and hands their values to a sink. For one thread.</summary>
public abstract class DatumWalker
{
    /// <summary>The deepest nesting of types. Deeper values are JSON text.</summary>
    public const int MaxDepth = 16;

    /// <summary>The most parts of nested types. A schema that reuses types could have billions.</summary>
    public const int MaxParts = 4000;

    /// <summary>The first and the last microsecond that readers accept.</summary>
    internal const long FirstInstant = FirstDay * TimeSpan.MicrosecondsPerDay,
        LastInstant = (EndDay * TimeSpan.MicrosecondsPerDay) - 1;

    /// <summary>Readers refuse times outside the years 1 to 9999.</summary>
    internal const long FirstDay = -719_162, EndDay = 2_932_897;

    private readonly byte[] _text = new byte[256];
    private int _partsLeft = MaxParts;

    private protected DatumWalker()
    {
    }

    /// <summary>The type of the data.</summary>
    public abstract DataType Type { get; }

    /// <summary>The values of the last datum that do not fit their columns; null if those fail the datum.</summary>
    public virtual RestValues? Rest => null;

    internal JsonBuffer Buffer { get; } = new();

    /// <summary>The field that is being read, for messages.</summary>
    internal DataType? Current { get; set; }

    /// <summary>Hands a datum to a sink of <see cref="Type"/>.</summary>
    /// <exception cref="SchemaException">The datum does not fit. The sink may have got a part of it.</exception>
    public void Walk(ReadOnlyMemory<byte> datum, bool isFramed, ValueSink sink)
    {
        Current = null;
        try
        {
            WalkDatum(datum, isFramed, sink);
        }
        catch (SchemaException wrong) when (Current is not null && PathOf(Type) is { Length: > 0 } path)
        {
            throw new SchemaException(Schema.Problem(path, wrong.Message));
        }
        finally
        {
            Buffer.Trim();
        }
    }

    /// <summary>Hands a whole datum to a sink, as JSON text.</summary>
    /// <exception cref="SchemaException">The datum does not fit.</exception>
    public void WriteJson(Schema schema, ReadOnlyMemory<byte> datum, bool isFramed, ValueSink sink)
    {
        try
        {
            using var json = Buffer.Begin();
            schema.Decode(datum, isFramed, json);
            Buffer.End(json, sink);
        }
        finally
        {
            Buffer.Trim();
        }
    }

    /// <summary>Returns a date or a time if readers accept it.</summary>
    internal static long Checked(DataKind kind, Int128 value) => kind switch
    {
        DataKind.Time when value < 0 || value >= TimeSpan.MicrosecondsPerDay =>
            throw new SchemaException("the time is not within a day"),
        DataKind.Date when value < FirstDay || value >= EndDay =>
            throw new SchemaException("the date is not within the years 1 to 9999"),
        _ when value < FirstInstant || value > LastInstant =>
            throw new SchemaException("the timestamp is not within the years 1 to 9999"),
        _ => (long)value,
    };

    /// <summary>Hands a text to a sink. Half a surrogate pair becomes U+FFFD.</summary>
    internal void Hand(string text, ValueSink sink) =>
        sink.Bytes(Encoding.UTF8.TryGetBytes(text, _text, out var length)
            ? _text.AsSpan(0, length)
            : Encoding.UTF8.GetBytes(text));

    /// <summary>Whether a type at this depth may have parts. The type of the whole datum may have any number.</summary>
    private protected bool MayNest(int parts, int depth)
    {
        var may = parts > 0 && depth < MaxDepth && (depth == 0 || parts <= _partsLeft);
        _partsLeft -= may && depth > 0 ? parts : 0;
        return may;
    }

    private protected abstract void WalkDatum(ReadOnlyMemory<byte> datum, bool isFramed, ValueSink sink);

    private string? PathOf(DataType type) => type == Current
        ? ""
        : type.Parts.Select(part => PathOf(part) is { } rest ? $".{part.Name}{rest}" : null)
            .FirstOrDefault(path => path is not null);
}
