using System.Text;

namespace Tansu.Schemas.Protobuf;

/// <summary>The types of fields, with the numbers that descriptors give them.</summary>
internal enum FieldType
{
    /// <summary>A message or an enum whose name is not resolved yet.</summary>
    Named,
    Double, Float, Int64, UInt64, Int32, Fixed64, Fixed32, Bool, String,
    Group, Message, Bytes, UInt32, Enum, SFixed32, SFixed64, SInt32, SInt64,
}

/// <summary>The word before a field's type, with the numbers that descriptors give them.</summary>
internal enum Label { None, Optional, Required, Repeated }

/// <summary>A part of a file that may have options. Only the parsers and the linker change it.</summary>
internal abstract class Declaration
{
    public string Name { get; set; } = "";

    /// <summary>The name with the package and the enclosing messages, without a dot before it.</summary>
    public string FullName { get; set; } = "";

    /// <summary>The options of a text, until the linker has encoded them.</summary>
    public List<Member>? WrittenOptions { get; set; }

    /// <summary>The options as a descriptor has them.</summary>
    public byte[] Options { get; set; } = [];

    /// <summary>The options in canonical form, each as <c>name = value</c>.</summary>
    public string[] OptionTexts { get; set; } = [];

    /// <summary>The word before a message or an enum: 0 for none, 1 for `local`, 2 for `export`.</summary>
    public int Visibility { get; set; }

    /// <summary>The name of the message in descriptor.proto that describes the options.</summary>
    public abstract string OptionsType { get; }

    public virtual IEnumerable<Declaration> Children => [];

    /// <summary>Whether the option with this number is true; null if it is not set.</summary>
    public bool? Flag(int number) =>
        Wire.Items(Options).Where(item => item.Number == number).Select(item => (bool?)(item.Value != 0))
            .LastOrDefault();
}

/// <summary>A file or a message: both hold messages, enums and extensions.</summary>
internal abstract class Container : Declaration
{
    public List<Message> Messages { get; } = [];

    public List<EnumType> Enums { get; } = [];

    public List<Field> Extensions { get; } = [];

    public override IEnumerable<Declaration> Children => [.. Messages, .. Enums, .. Extensions];
}

/// <summary>An import. Its modifier is empty, <c>public</c>, <c>weak</c> or <c>option</c>.</summary>
internal sealed record Import(string Path, string Modifier)
{
    /// <summary>The imported file; null if no reference has it.</summary>
    public ProtoFile? File { get; set; }
}

/// <summary>A file. Its full name is its package.</summary>
internal sealed class ProtoFile : Container
{
    public bool IsProto3 { get; set; }

    /// <summary>2023 or 2024; 0 for proto2 and proto3.</summary>
    public int Edition { get; set; }

    public bool IsProto2 => !IsProto3 && Edition == 0;

    public bool IsBuiltIn { get; set; }

    public List<Import> Imports { get; } = [];

    public List<Service> Services { get; } = [];

    public override string OptionsType => "FileOptions";

    public override IEnumerable<Declaration> Children => base.Children.Concat(Services);
}

/// <summary>Numbers that are reserved or left to extensions, including the last.</summary>
internal sealed class NumberRange(int first, int last) : Declaration
{
    public int First => first;

    public int Last => last;

    public override string OptionsType => "ExtensionRangeOptions";

    public bool Contains(int number) => first <= number && number <= last;
}

/// <summary>The numbers and names that a message or an enum must not use.</summary>
internal sealed class Reserved
{
    public List<NumberRange> Ranges { get; } = [];

    public List<string> Names { get; } = [];
}

internal sealed class Message : Container
{
    /// <summary>The deepest nesting of declared messages, as in protoc.</summary>
    public const int MaxDepth = 31;

    private Field?[] _low = [];
    private Dictionary<int, Field>? _high;
    private Dictionary<string, Field>? _byName;
    private bool _hasUniqueNames;

    /// <summary>The fields, including those of oneofs.</summary>
    public List<Field> Fields { get; } = [];

    public List<Oneof> Oneofs { get; } = [];

    public List<NumberRange> ExtensionRanges { get; } = [];

    public Reserved Reserved { get; } = new();

    public Field[] Required { get; private set; } = [];

    public ProtoFile File { get; set; } = null!;

    public bool IsMapEntry { get; set; }

    /// <summary>Whether a text has declared this entry by the word <c>map</c>, and not as a message.</summary>
    public bool IsImplied { get; init; }

    /// <summary>Whether a map field or a group declares this message, so that a text has no block for it.</summary>
    public bool IsInline { get; set; }

    /// <summary>The name of one of Google's well-known types, which may have a JSON form of its own.</summary>
    public string? WellKnownName => File is { IsBuiltIn: true, FullName: "google.protobuf" } ? Name : null;

    public override string OptionsType => "MessageOptions";

    public override IEnumerable<Declaration> Children => [.. Fields, .. Oneofs, .. ExtensionRanges, .. base.Children];

    public Field? Find(int number) =>
        (uint)number < (uint)_low.Length ? _low[number] : _high?.GetValueOrDefault(number);

    /// <summary>Finds a field by its name, or by its name in JSON.</summary>
    public Field? Find(string name) => (_byName ??= IndexNames()).GetValueOrDefault(name);

    /// <summary>Does the same for UTF-8, and saves the lookup if the field has the likely number.</summary>
    public Field? Find(ReadOnlySpan<byte> name, int likelyNumber)
    {
        var byName = _byName ??= IndexNames();
        return _hasUniqueNames && Find(likelyNumber) is { } likely
            && (Ascii.Equals(name, likely.JsonName) || Ascii.Equals(name, likely.Name))
            ? likely
            : Values.JsonInput.TryFind(byName, name, out var field) ? field : null;
    }

    /// <summary>Prepares the search for fields by their numbers.</summary>
    public void Index()
    {
        _low = new Field?[Fields.Count * 2 + 8];
        foreach (var field in Fields)
        {
            if ((uint)field.Number < (uint)_low.Length)
            {
                _low[field.Number] = field;
            }
            else
            {
                (_high ??= [])[field.Number] = field;
            }
        }

        Require([.. Fields.Where(field => field.Label == Label.Required)]);
    }

    /// <summary>Sets the fields that each record must have.</summary>
    public void Require(Field[] fields)
    {
        Required = fields;
        for (var i = 0; i < Required.Length; i++)
        {
            Required[i].RequiredIndex = i;
        }
    }

    private Dictionary<string, Field> IndexNames()
    {
        var byName = new Dictionary<string, Field>();
        Fields.ForEach(field => byName[field.Name] = field);
        Fields.ForEach(field => byName[field.JsonName] = field);
        _hasUniqueNames = Fields.TrueForAll(field => byName[field.Name] == field && byName[field.JsonName] == field);
        return byName;
    }
}

internal sealed class Field : Declaration
{
    public const int MaxNumber = (1 << 29) - 1;

    /// <summary>The keywords of types, by <see cref="FieldType"/>; empty for types that have names.</summary>
    public static readonly string[] Keywords =
    [
        "", "double", "float", "int64", "uint64", "int32", "fixed64", "fixed32", "bool", "string",
        "", "", "bytes", "uint32", "", "sfixed32", "sfixed64", "sint32", "sint64",
    ];

    public int Number { get; set; }

    public Label Label { get; set; }

    public FieldType Type { get; set; }

    /// <summary>The name of a message or enum, as it was written.</summary>
    public string TypeName { get; set; } = "";

    /// <summary>The name of the message that an extension extends; null for other fields.</summary>
    public string? Extendee { get; set; }

    public Oneof? Oneof { get; set; }

    public Literal? Default { get; set; }

    public string? DefaultText { get; set; }

    public string JsonName { get => field ??= CamelCase(Name); set; }

    public Message? Message { get; set; }

    public EnumType? Enum { get; set; }

    public WireType Wire { get; set; }

    public bool IsPacked { get; set; }

    /// <summary>Whether the field is a string of proto3. Parsers take any bytes as a string of proto2.</summary>
    public bool NeedsUtf8 { get; set; }

    /// <summary>The position in <see cref="Message.Required"/>, or -1.</summary>
    public int RequiredIndex { get; set; } = -1;

    public bool IsMap => Message is { IsMapEntry: true };

    public bool IsPackable => Label == Label.Repeated && Wire is not (WireType.Bytes or WireType.StartGroup);

    /// <summary>Whether a reader can tell zero from a field that is not set.</summary>
    public bool HasPresence => Label != Label.None || Oneof is not null || Message is not null || Extendee is not null;

    /// <summary>The type as a canonical text has it.</summary>
    public string TypeText => this switch
    {
        { Message: { IsMapEntry: true } entry } => $"map<{entry.Find(1)!.TypeText}, {entry.Find(2)!.TypeText}>",
        { Message: { } message } => "." + message.FullName,
        { Enum: { } type } => "." + type.FullName,
        _ => Keywords[(int)Type],
    };

    /// <summary>The name of the message that a map field declares for its entries.</summary>
    public string EntryName => CamelCase("_" + Name) + "Entry";

    public override string OptionsType => "FieldOptions";

    /// <summary>The label as a file writes it. An edition says the rest by features.</summary>
    public Label LabelIn(ProtoFile file) => file.Edition == 0 || Label == Label.Repeated ? Label : Label.None;

    /// <summary>Drops each underscore, and makes the next letter a capital.</summary>
    public static string CamelCase(string name)
    {
        var camel = new StringBuilder();
        for (var i = 0; i < name.Length; i++)
        {
            if (name[i] != '_')
            {
                camel.Append(i > 0 && name[i - 1] == '_' ? char.ToUpperInvariant(name[i]) : name[i]);
            }
        }

        return camel.ToString();
    }
}

internal sealed class Oneof : Declaration
{
    public List<Field> Fields { get; } = [];

    public override string OptionsType => "OneofOptions";
}

internal sealed class EnumType : Declaration
{
    public List<EnumValue> Values { get; } = [];

    public Reserved Reserved { get; } = new();

    public Dictionary<string, int> Numbers { get; } = [];

    /// <summary>The first name of each number.</summary>
    public Dictionary<int, string> Names { get; } = [];

    public override string OptionsType => "EnumOptions";

    public override IEnumerable<Declaration> Children => Values;
}

internal sealed class EnumValue : Declaration
{
    public int Number { get; set; }

    public override string OptionsType => "EnumValueOptions";
}

internal sealed class Service : Declaration
{
    public List<Method> Methods { get; } = [];

    public override string OptionsType => "ServiceOptions";

    public override IEnumerable<Declaration> Children => Methods;
}

internal sealed class Method : Declaration
{
    public string Input { get; set; } = "";

    public string Output { get; set; } = "";

    public bool StreamsInput { get; set; }

    public bool StreamsOutput { get; set; }

    public override string OptionsType => "MethodOptions";
}

/// <summary>The value of an option in a text: a word or number with its sign, a string, or members in braces.</summary>
internal sealed record Literal(string? Word = null, byte[]? Bytes = null, List<Member>? Members = null)
{
    /// <summary>Whether the only member was written as <c>a.b = 1</c>, and not in braces.</summary>
    public bool IsDotted { get; init; }
}

/// <summary>An option, or a field in the value of an option. The name of an extension begins with "(".</summary>
internal sealed record Member(string Name, Literal Value);
