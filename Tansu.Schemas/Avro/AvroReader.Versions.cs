namespace Tansu.Schemas.Avro;

// Reads a datum by two versions of a schema at once, to find out whether they give it the same meaning.
internal ref partial struct AvroReader
{
    /// <summary>Whether both types read the same fields and values. The datum must fit both.</summary>
    public static bool Agree(AvroType newer, AvroType older, ReadOnlySpan<byte> datum) =>
        new AvroReader(datum, json: null).Agree(newer, older);

    // Promotions that keep the bytes keep the value too.
    private static AvroKind EncodingOf(AvroType type) => type.Kind switch
    {
        AvroKind.Int => AvroKind.Long,
        AvroKind.String => AvroKind.Bytes,
        var kind => kind,
    };

    private static bool HaveSameUnit(AvroType newer, AvroType older) =>
        newer.Logical is not { } one || older.Logical is not { } other
        || (one.Kind, one.UnitNanos, one.Scale) == (other.Kind, other.UnitNanos, other.Scale);

    private bool Agree(AvroType newer, AvroType older)
    {
        if (EncodingOf(newer) != EncodingOf(older) || newer.Size != older.Size || !HaveSameUnit(newer, older))
        {
            return false;
        }

        return newer.Kind switch
        {
            AvroKind.Enum => Index(newer, newer.Symbols.Length, out var symbol)
                && newer.Symbols[symbol] == older.Symbols[symbol],
            AvroKind.Union => Index(newer, newer.Parts.Length, out var branch)
                && newer.Positions!.GetValueOrDefault(older.Parts[branch].FullName, branch) == branch
                && Agree(newer.Parts[branch], older.Parts[branch]),
            AvroKind.Record => FieldsAgree(newer.Fields, older.Fields),
            AvroKind.Array or AvroKind.Map => ItemsAgree(newer, older),
            _ => Value(newer, 0),
        };
    }

    private bool FieldsAgree(AvroField[] newer, AvroField[] older)
    {
        var agrees = newer.Length == older.Length;
        for (var index = 0; agrees && index < newer.Length; index++)
        {
            var (one, other) = (newer[index], older[index]);
            agrees = TrySkipNull(one.Type, other.Type)
                || ((one.Name == other.Name || one.Aliases.Contains(other.Name)) && Agree(one.Type, other.Type));
        }

        return agrees;
    }

    /// <summary>Reads a value that is null by both types. Its field is then absent, whatever its name.</summary>
    private bool TrySkipNull(AvroType newer, AvroType older)
    {
        var start = _rest;
        var isNull = (newer.Kind, older.Kind) is (AvroKind.Union, AvroKind.Union)
            && Index(newer, newer.Parts.Length, out var branch)
            && (newer.Parts[branch].Kind, older.Parts[branch].Kind) is (AvroKind.Null, AvroKind.Null);
        _rest = isNull ? _rest : start;
        return isNull;
    }

    private bool ItemsAgree(AvroType newer, AvroType older)
    {
        while (Block(out var count, out _) && count > 0)
        {
            for (; count > 0; count--)
            {
                if ((newer.Kind == AvroKind.Map && !Key()) || !Agree(newer.Parts[0], older.Parts[0]))
                {
                    return false;
                }
            }
        }

        return true;
    }
}
