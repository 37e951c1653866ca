using System.Runtime.InteropServices;
using System.Text;
using System.Text.Json;
using Tansu.Schemas.Json;
using Tansu.Schemas.Values;

namespace Tansu.Schemas.Connect;

/// <summary>The source's table and position in the last change event. Unknown numbers are 0. For one thread.</summary>
public sealed class ChangeSource
{
    private const int MaxNameBytes = 512, BinlogOffsetBits = 36;

    /// <summary>The fields of <c>source</c> in the order of <see cref="Field"/>, and those of the event.</summary>
    private static readonly string[] SourceNames = ["name", "db", "schema", "table", "file", "pos", "lsn", "ts_ms"],
        EventNames = ["ts_ms", "ts_ns"];

    private readonly Value[] _values = [.. SourceNames.Concat(EventNames).Select(_ => new Value())];
    private readonly List<byte> _table = [];

    private enum Field { Name, Database, Schema, Table, File, Offset, Lsn, CommitMs, EmitMs, EmitNs }

    /// <summary>PostgreSQL's LSN, or MySQL's binlog file and offset as one number.</summary>
    public long Position => this[Field.File].Text is [_, ..] file
        && int.TryParse(file[(file.LastIndexOf((byte)'.') + 1)..], out var number)
            ? Math.Max(0, ((long)number << BinlogOffsetBits) + this[Field.Offset].Whole)
            : this[Field.Lsn].Whole;

    /// <summary>The time of the change by the database's clock, in milliseconds since 1970.</summary>
    public long CommitMs => this[Field.CommitMs].Whole;

    /// <summary>The time at which the connector emitted the event, in nanoseconds since 1970.</summary>
    public long EmitNs => Math.Max(this[Field.EmitNs].Whole, this[Field.EmitMs].Whole * 1_000_000);

    private Value this[Field name] => _values[(int)name];

    /// <summary>The connector, database, schema and table with dots between them; empty without a table.</summary>
    /// <remarks>Call it only when the whole event has been read, since the result is kept.</remarks>
    public ReadOnlySpan<byte> TableName()
    {
        var isDue = _table.Count == 0 && !this[Field.Table].Text.IsEmpty;
        for (var part = Field.Name; isDue && part <= Field.Table; part++)
        {
            _table.AddRange(_table.Count == 0 || this[part].Text.IsEmpty ? ""u8 : "."u8);
            _table.AddRange(this[part].Text);
        }

        return CollectionsMarshal.AsSpan(_table);
    }

    /// <summary>Forgets the last event.</summary>
    public void Clear()
    {
        _table.Clear();
        foreach (var value in _values)
        {
            value.Null();
        }
    }

    /// <summary>Reads the payload of an event in JSON.</summary>
    public void Read(JsonItem payload)
    {
        Read(payload, EventNames, SourceNames.Length);
        Read(payload.MemberOf("source"u8), SourceNames, 0);
    }

    /// <summary>The sink for one of an event's fields.</summary>
    internal ValueSink SinkOf(DataType type) => type is { Name: "source", Kind: DataKind.Struct }
        ? new Struct(Array.ConvertAll(type.Parts, part => SinkOf(part, SourceNames, 0)))
        : SinkOf(type, EventNames, SourceNames.Length);

    /// <summary>Most names of an event are unused, and differ from the others in length or first letter.</summary>
    private static int IndexOf(ReadOnlySpan<byte> name, string[] names)
    {
        for (var index = 0; index < names.Length; index++)
        {
            if (names[index] is var known && name.Length == known.Length && name[0] == known[0]
                && Ascii.Equals(name, known))
            {
                return index;
            }
        }

        return -1;
    }

    private UnusedSink SinkOf(DataType type, string[] names, int first) =>
        type.Kind != DataKind.Bytes && Array.IndexOf(names, type.Name) is >= 0 and var index
            ? _values[first + index]
            : UnusedSink.Instance;

    private void Read(JsonItem parent, string[] names, int first)
    {
        if (parent.Kind != JsonValueKind.Object)
        {
            return;
        }

        foreach (var member in parent)
        {
            if (IndexOf(member.Name.Content, names) is >= 0 and var index)
            {
                _values[first + index].Read(member);
            }
        }
    }

    private sealed class Struct(UnusedSink[] parts) : UnusedSink
    {
        public override ValueSink Part(int index) => parts[index];
    }

    private sealed class Value : UnusedSink
    {
        private readonly List<byte> _text = [];

        public long Whole { get; private set; }

        public ReadOnlySpan<byte> Text => CollectionsMarshal.AsSpan(_text);

        public override void Null()
        {
            Whole = 0;
            _text.Clear();
        }

        public override void Number(long value) => Whole = Math.Max(0, value);

        public override void Bytes(ReadOnlySpan<byte> value)
        {
            _text.Clear();
            _text.AddRange(value.Length <= MaxNameBytes ? value : []);
        }

        public void Read(JsonItem value)
        {
            if (value.Kind == JsonValueKind.String)
            {
                Bytes(PlainJson.TextOf(value));
            }
            else if (value.Kind == JsonValueKind.Number && value.TryGetInt64(out var number))
            {
                Number(number);
            }
        }
    }
}
