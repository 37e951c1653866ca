using System.Globalization;
using System.Text;

namespace Tansu.Schemas.Values;

/// <summary>Passes values on to a sink of <see cref="Type"/>, without those that are excluded.</summary>
internal sealed class ExcludingSink : ValueSink
{
    private readonly DataType _source;
    private readonly ExcludingSink[] _parts;
    private ValueSink _target = null!;

    /// <summary>The paths in the current value. Inside a map, they depend on the key.</summary>
    private ExcludedPaths _paths = null!;

    /// <summary>The sink of the value in a map's current entry.</summary>
    private ValueSink _entryValue = null!;

    /// <summary>Takes a type, and the paths that are excluded from all of its values.</summary>
    public ExcludingSink(DataType source, ExcludedPaths? always)
    {
        _source = source;
        _parts = [.. source.Parts.Select((part, index) => new ExcludingSink(part, source.Kind switch
        {
            DataKind.List => always?.InElements,
            DataKind.Map => index == 0 ? null : always?.InAllValues,
            _ => always?.InField(part.Name),
        }))];
        var kept = Array.FindAll(_parts, static part => part.Type is not null);
        for (var position = 0; position < kept.Length; position++)
        {
            kept[position].Position = position;
        }

        Type = always is { IsWhole: true } ? null
            : source.Kind < DataKind.Struct ? source
            : kept.Length < (source.Kind == DataKind.Map ? 2 : 1) ? null
            : new(source.Name, source.Kind, Array.ConvertAll(kept, static part => part.Type!));
    }

    /// <summary>The sink of values without a column. Walkers still search them for undeclared fields.</summary>
    public static ValueSink Nowhere { get; } = new SearchedSink();

    /// <summary>The type without the fields that are always excluded; null if nothing remains.</summary>
    public DataType? Type { get; }

    /// <summary>The position among the siblings that remain; -1 for none.</summary>
    public int Position { get; private set; } = -1;

    public IReadOnlyList<ExcludingSink> Parts => _parts;

    private KeySink Keys => field ??= new(this);

    /// <summary>The sink for the next value, which is the target itself if the value has nothing to exclude.</summary>
    public ValueSink Over(ValueSink target, ExcludedPaths? paths)
    {
        if (paths is null)
        {
            return target;
        }

        _target = target;
        _paths = paths;
        return this;
    }

    public override void Null() => _target.Null();

    public override void Number(long value) => TargetOrNull()?.Number(value);

    public override bool TryInteger(Int128 value) => TargetOrNull()?.TryInteger(value) ?? true;

    public override void Real(double value) => TargetOrNull()?.Real(value);

    public override void Unscaled(Int128 value) => TargetOrNull()?.Unscaled(value);

    public override void Bytes(ReadOnlySpan<byte> value) =>
        TargetOrNull()?.Bytes(_source.IsJson ? _paths.RemoveFrom(value, _source.JsonFields) : value);

    public override void Begin()
    {
        if (!_paths.IsWhole)
        {
            _target.Begin();
        }
    }

    public override ValueSink Part(int index) => _source.Kind switch
    {
        _ when _paths.IsWhole || _parts[index].Type is null => Nowhere,
        DataKind.List => _parts[0].Over(_target.Part(0), _paths.InElements),
        DataKind.Map => index == 0 ? Keys : _entryValue,
        _ => _parts[index].Over(_target.Part(_parts[index].Position), _paths.InField(_source.Parts[index].Name)),
    };

    public override void End() => TargetOrNull()?.End();

    /// <summary>Returns the target, or else writes null in place of an excluded value.</summary>
    private ValueSink? TargetOrNull()
    {
        if (!_paths.IsWhole)
        {
            return _target;
        }

        _target.Null();
        return null;
    }

    /// <summary>Begins a map's entry unless it is excluded, and returns the sink of its key.</summary>
    private ValueSink BeginEntry(string key)
    {
        var paths = _paths.InField(key);
        if (paths is { IsWhole: true })
        {
            return _entryValue = UnusedSink.Instance;
        }

        var keys = _target.Part(0);
        _entryValue = _parts[1].Over(_target.Part(1), paths);
        return keys;
    }

    private sealed class SearchedSink : UnusedSink
    {
        public override ValueSink Part(int index) => this;
    }

    private sealed class KeySink(ExcludingSink map) : IgnoringSink
    {
        public override void Number(long value) =>
            map.BeginEntry(value.ToString(CultureInfo.InvariantCulture)).Number(value);

        public override void Unscaled(Int128 value) =>
            map.BeginEntry(value.ToString(CultureInfo.InvariantCulture)).Unscaled(value);

        public override void Bytes(ReadOnlySpan<byte> value) =>
            map.BeginEntry(Encoding.UTF8.GetString(value)).Bytes(value);
    }
}
