namespace Tansu.Schemas.Protobuf;

/// <summary>The rules of the language that need resolved names. A declaration is checked before its children.</summary>
internal static class Rules
{
    /// <summary>The number of the option <c>map_entry</c>.</summary>
    public const int MapEntryOption = 7;

    private const int PackedOption = 2;
    private const int AllowAliasOption = 2;
    private const int MaxRanges = 1000;

    public static void Check(ProtoFile file, Declaration declaration)
    {
        switch (declaration)
        {
            case Message message:
                CheckMessage(file, message);
                break;
            case Field field:
                CheckField(file, field);
                break;
            case Oneof oneof:
                Require(oneof.Fields.Count > 0, oneof, "a oneof needs a field");
                break;
            case EnumType type:
                Require(type.Values.Count > 0, type, "an enum needs a value");
                Require(!file.IsProto3 || type.Values[0].Number == 0, type, "the first value must be 0 in proto3");
                Require(
                    type.Names.Count == type.Values.Count || type.Flag(AllowAliasOption) == true,
                    type,
                    "two values have the same number: change one, or set option allow_alias = true");
                CheckReserved(
                    type, type.Reserved.Ranges, type.Reserved, type.Values.Select(v => ((Declaration)v, v.Number)));
                break;
        }
    }

    private static void CheckMessage(ProtoFile file, Message message)
    {
        Require(!file.IsProto3 || message.ExtensionRanges.Count == 0, message,
            "proto3 does not allow extension ranges");
        List<NumberRange> ranges = [.. message.Reserved.Ranges, .. message.ExtensionRanges];
        Require(
            ranges.TrueForAll(range => range.First > 0 && range.Last <= Field.MaxNumber),
            message,
            "a range must lie within 1 to 536870911");
        CheckReserved(message, ranges, message.Reserved, message.Fields.Select(f => ((Declaration)f, f.Number)));
        var jsonNames = new HashSet<string>();
        foreach (var field in message.Fields)
        {
            Require(message.Find(field.Number) == field, field, "another field has the same number");
            Require(jsonNames.Add(field.JsonName) || !file.IsProto3, field, "another field has the same JSON name");
            if (field.Message is { } inner && (field.IsMap || field.Type == FieldType.Group))
            {
                CheckInline(field, inner);
                Require(
                    inner.FullName == $"{message.FullName}.{inner.Name}", field, "its type belongs to another field");
                inner.IsInline = true;
            }
        }
    }

    private static void CheckInline(Field field, Message inner)
    {
        if (field.Type == FieldType.Group)
        {
            Require(
                char.IsAsciiLetterUpper(inner.Name[0]) && !inner.IsMapEntry
                    && field.Name.Equals(inner.Name, StringComparison.OrdinalIgnoreCase)
                    && !field.Name.Any(char.IsAsciiLetterUpper),
                field,
                "a group name must begin with a capital letter");
            return;
        }

        Require(
            field.Label == Label.Repeated && inner.Name == field.EntryName && inner.Fields.Count == 2
                && inner.Find(2) is { Label: not Label.Repeated, IsMap: false, Type: not FieldType.Group },
            field,
            "its type is not a valid map entry: write map<key, value>");
        Require(
            inner.Find(1) is { Label: not Label.Repeated, Message: null, Enum: null } key
                && key.Type is not (FieldType.Float or FieldType.Double or FieldType.Bytes),
            field,
            "a map key must be an integer, a bool or a string");

        // An entry without a value holds an empty message, which lacks its required fields.
        if (inner.Find(2) is { Message.Required.Length: > 0 } value)
        {
            inner.Require([value]);
        }
    }

    private static void CheckField(ProtoFile file, Field field)
    {
        Require(
            field.Number is (>= 1 and < 19000) or (>= 20000 and <= Field.MaxNumber),
            field,
            "the number must be 1 to 536870911, but not 19000 to 19999");
        Require(field.Oneof is null || field.Label == Label.None, field, "a oneof cannot contain labels or maps");
        Require(
            !file.IsProto2 || field.Oneof is not null || field.Label != Label.None,
            field,
            "proto2 needs optional, required or repeated: add one, or begin with syntax = \"proto3\";");
        Require(
            !file.IsProto3 || field is { Label: not Label.Required, Default: null, Type: not FieldType.Group },
            field,
            "proto3 does not allow required fields, defaults or groups");
        Require(
            field.Extendee is null || field is { IsMap: false, Type: not FieldType.Group, Label: not Label.Required },
            field,
            "an extension cannot be a map, a group or required");
        Require(field.IsPackable || field.Flag(PackedOption) != true, field, "only repeated numbers can be packed");
        field.IsPacked = field.IsPackable && (field.Flag(PackedOption) ?? (file.IsProto3 || field.IsPacked));
        if (field.Default is { } literal)
        {
            var item = field.Label == Label.Repeated ? null : Scalars.OfLiteral(field, literal);
            Require(
                item is { } some && field.Enum?.Names.ContainsKey((int)some.Value) != false,
                field,
                "the default is not valid for the field's type");
            field.DefaultText = Scalars.LiteralOf(field, item!.Value);
        }
    }

    private static void CheckReserved(
        Declaration owner, List<NumberRange> ranges, Reserved reserved, IEnumerable<(Declaration, int)> members)
    {
        Require(ranges.Count <= MaxRanges, owner, "more than 1000 ranges of numbers are reserved: join them with 'to'");
        var last = long.MinValue;
        foreach (var range in ranges.OrderBy(range => range.First))
        {
            Require(last < range.First && range.First <= range.Last, owner, "ranges of numbers overlap, or are empty");
            last = range.Last;
        }

        var names = reserved.Names.ToHashSet();
        foreach (var (member, number) in members)
        {
            Require(!names.Contains(member.Name), member, "the name is reserved");
            Require(!ranges.Exists(range => range.Contains(number)), member, "the number is reserved");
        }
    }

    private static void Require(bool holds, Declaration declaration, string reason)
    {
        if (!holds)
        {
            throw Linker.Invalid(declaration, reason);
        }
    }
}
