using System.Diagnostics;
using System.Globalization;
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
    private readonly RestValues _rest = new();
    private int _partsLeft = MaxParts;
    private Dictionary<DataType, DataType>? _parents;
    private ExcludedPaths? _excluded;
    private ExcludingSink? _filter;
    private JsonItem _parsed;

    private protected DatumWalker()
    {
    }

    /// <summary>The type of the data.</summary>
    public abstract DataType Type { get; }

    /// <summary>The type that a sink gets, which lacks the excluded fields.</summary>
    public DataType KeptType => _filter is null ? Type : _filter.Type ?? new(Type.Name, DataKind.Struct);

    /// <summary>The values of the last datum that the sink did not get, or not exactly.</summary>
    public RestValues Rest => Reader._rest;

    /// <summary>The next datum as JSON, if the caller has parsed it. Set it for every datum, or for none.</summary>
    public JsonItem Parsed { get => Reader._parsed; set => Reader._parsed = value; }

    /// <summary>The struct that becomes the row, if Connect's logical types apply to the values; else null.</summary>
    internal DataType? ConnectRow { get; set; }

    internal JsonBuffer Buffer { get; } = new();

    /// <summary>The field that is being read, for messages.</summary>
    internal DataType? Current { get; set; }

    /// <summary>Whether some fields are excluded.</summary>
    private protected bool Excludes => _excluded is not null;

    /// <summary>The walker that decodes the datum.</summary>
    private protected virtual DatumWalker Reader => this;

    /// <summary>Keeps some fields from the sink and from <see cref="Rest"/>. Call it before the first datum.</summary>
    public void Exclude(ExcludedPaths paths)
    {
        Reader._excluded = paths;
        _filter = new(Type, paths);
    }

    /// <summary>The position of a field of <see cref="Type"/> in <see cref="KeptType"/>; -1 for none.</summary>
    public int KeptPositionOf(int field) => _filter?.Parts[field].Position ?? field;

    /// <summary>Hands a datum to a sink of <see cref="KeptType"/>.</summary>
    /// <exception cref="SchemaException">The datum does not fit. The sink may have got a part of it.</exception>
    public void Walk(ReadOnlyMemory<byte> datum, bool isFramed, ValueSink sink)
    {
        Current = null;
        _rest.Clear();
        try
        {
            WalkDatum(datum, isFramed, _filter is null ? sink : Filtered(_filter, sink));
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
            schema.DecodeForTable(datum, isFramed, json);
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

    /// <summary>Adds a value to <see cref="Rest"/>, unless it is excluded or outside the row.</summary>
    /// <param name="type">The place that is being read.</param>
    /// <param name="json">The exact value.</param>
    /// <param name="name">The value's name in that place, if the schema does not declare it.</param>
    /// <param name="isUnfit">Whether the value's column has null or a substitute, and not just fewer digits.</param>
    internal void Keep(DataType type, ReadOnlySpan<byte> json, string? name = null, bool isUnfit = false)
    {
        List<string> path = [];
        var excluded = _excluded;
        if (!TryDescend(type, path, ref excluded))
        {
            return;
        }

        if (name is not null)
        {
            path.Add(name);
            excluded = excluded?.InField(name);
        }

        if (excluded is not { IsWhole: true })
        {
            _rest.Add(path, excluded is null ? json : excluded.RemoveFrom(json));
            _rest.HasUnfit |= isUnfit;
        }
    }

    /// <summary>Keeps a text of ASCII letters that need no escapes, as a JSON string.</summary>
    internal void KeepText(DataType type, string text, bool isUnfit = false) =>
        Keep(type, Encoding.ASCII.GetBytes($"\"{text}\""), isUnfit: isUnfit);

    /// <summary>Keeps a whole number.</summary>
    internal void KeepNumber(DataType type, Int128 number, bool isUnfit = false) =>
        Keep(type, Encoding.ASCII.GetBytes(number.ToString(CultureInfo.InvariantCulture)), isUnfit: isUnfit);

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

    /// <summary>The key of the entry that is being read in a map.</summary>
    private protected virtual string KeyOf(DataType map) => throw new UnreachableException();

    private static Dictionary<DataType, DataType> ParentsIn(DataType type, Dictionary<DataType, DataType> parents)
    {
        foreach (var part in type.Parts)
        {
            parents[part] = type;
            ParentsIn(part, parents);
        }

        return parents;
    }

    private ValueSink Filtered(ExcludingSink filter, ValueSink sink)
    {
        if (filter.Type is not null)
        {
            return filter.Over(sink, Reader._excluded);
        }

        sink.Begin();
        sink.End();
        return ExcludingSink.Nowhere;
    }

    /// <summary>Follows the names and indexes from the row to a place. Returns false if the row lacks it.</summary>
    private bool TryDescend(DataType type, List<string> path, ref ExcludedPaths? excluded)
    {
        var row = ConnectRow ?? Type;
        if (!(_parents ??= ParentsIn(row, [])).TryGetValue(type, out var parent))
        {
            return type == row;
        }

        TryDescend(parent, path, ref excluded);
        path.Add(parent.Kind switch
        {
            DataKind.List => parent.ElementIndex.ToString(CultureInfo.InvariantCulture),
            DataKind.Map => KeyOf(parent),
            _ => type.Name,
        });
        excluded = parent.Kind == DataKind.List ? excluded?.InElements : excluded?.InField(path[^1]);
        return true;
    }

    private string? PathOf(DataType type) => type == Current
        ? ""
        : type.Parts.Select(part => PathOf(part) is { } rest ? $".{part.Name}{rest}" : null)
            .FirstOrDefault(path => path is not null);
}
