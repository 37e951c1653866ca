using System.Buffers.Text;

namespace Tansu.Schemas.Protobuf;

/// <summary>Loads a file with its imports, and resolves the names of types and options.</summary>
/// <param name="references">The texts of the files that may be imported, by their paths.</param>
internal sealed class Linker(IReadOnlyDictionary<string, string> references)
{
    private const int MaxBytes = 32 * 1024 * 1024;
    private const int MaxFiles = 1000;
    private const int MaxNameLength = 512;
    private const int MaxPackageParts = 16;

    // A file that is still being loaded is null.
    private readonly Dictionary<string, ProtoFile?> _files = [];
    private readonly Dictionary<string, (Declaration Declaration, ProtoFile File)> _symbols = [];
    private readonly Dictionary<(string Extendee, int Number), Field> _extensions = [];
    private HashSet<ProtoFile> _visible = [];

    /// <summary>An upper estimate of the memory of all files that were loaded.</summary>
    public long HeapBytes { get; private set; }

    public static SchemaException Invalid(Declaration declaration, string reason) =>
        new(declaration is ProtoFile ? reason : $"{Lexer.Short(declaration.FullName)}: {reason}");

    /// <summary>Loads a file from its text, or from its descriptor in base64.</summary>
    public ProtoFile Load(string text, int depth = 0)
    {
        Charge(2L * text.Length);
        var file =
            Base64.IsValid(text) ? DescriptorReader.Read(Convert.FromBase64String(text)) : new Parser(text).Parse();
        var paths = new HashSet<string>();
        file.Imports.RemoveAll(import => !paths.Add(import.Path));
        file.Imports.ForEach(import => import.File = Import(import.Path, depth + 1));
        _visible = [file];
        See(file.Imports);

        var parts = file.FullName.Split('.', MaxPackageParts + 1);
        if (file.FullName != ""
            && (parts.Length > MaxPackageParts || !Array.TrueForAll(parts, part => Lexer.IsName(part))))
        {
            throw new SchemaException($"the package must be at most {MaxPackageParts} dot-separated names");
        }

        List<Declaration> all = [file];
        Declare(file, file, file.FullName, all);
        if (depth == 0)
        {
            all.OfType<Field>().Where(field => field.TypeName != "").ToList().ForEach(field => AddImport(file, field));
        }

        all.ForEach(declaration => Resolve(file, declaration));
        all.ForEach(EncodeOptions);
        if (file.Edition > 0)
        {
            new Features().Apply(file);
        }

        all.ForEach(declaration => Rules.Check(file, declaration));
        foreach (var declaration in all.Where(declaration => declaration.Options.Length > 0))
        {
            declaration.OptionTexts = [.. new OptionValues(this, declaration).Print(), .. declaration.OptionTexts];
        }

        return file;
    }

    /// <summary>Looks for a name from the innermost scope outwards, in the files that the current file sees.</summary>
    public Declaration? Find(string name, Declaration from, Predicate<Declaration> isWanted, bool seesAll = false)
    {
        var scope = name.StartsWith('.') ? "" : from.FullName;
        name = name.StartsWith('.') ? name[1..] : name;
        while (name.Length <= MaxNameLength + 1)
        {
            Charge(1);
            if (_symbols.TryGetValue(Join(scope, name), out var found)
                && isWanted(found.Declaration) && (seesAll || _visible.Contains(found.File)))
            {
                return found.Declaration;
            }

            if (scope == "")
            {
                break;
            }

            scope = scope[..Math.Max(0, scope.LastIndexOf('.'))];
        }

        return null;
    }

    public Field? Extension(Message extendee, int number) => _extensions.GetValueOrDefault((extendee.FullName, number));

    /// <summary>Counts a printed value and its name against the limit, because a short option may print long.</summary>
    public string Charged(string value, int nameLength)
    {
        Charge(64 + 2L * (value.Length + nameLength));
        return value;
    }

    private static string Join(string scope, string name) => scope == "" ? name : $"{scope}.{name}";

    private void Charge(long bytes)
    {
        HeapBytes += bytes;
        if (HeapBytes > MaxBytes)
        {
            throw new SchemaException(
                $"the schema and its imports need more than {MaxBytes >> 20} MiB: remove some declarations");
        }
    }

    /// <summary>
    /// Adds the import that a field's type lacks. Confluent's registry finds a type in any reference or built-in file,
    /// but clients that build descriptors need the import.
    /// </summary>
    private void AddImport(ProtoFile file, Field field)
    {
        static bool IsType(Declaration found) => found is Message or EnumType;
        if (Find(field.TypeName, field, IsType) is not null)
        {
            return;
        }

        var visible = _visible;
        foreach (var path in references.Keys.Concat(BuiltIn.PathsOf(field.TypeName)))
        {
            Charge(16);
            Import(path, 1);
        }

        _visible = visible;
        if (Find(field.TypeName, field, IsType, seesAll: true) is { } type)
        {
            var home = _symbols[type.FullName].File;
            file.Imports.Add(new(_files.First(pair => pair.Value == home).Key, "") { File = home });
            See([file.Imports[^1]]);
        }
        else if (file.Imports.Find(import => import.File is null) is { } missing)
        {
            throw Invalid(field, $"the type {Lexer.Short(field.TypeName)} is unknown, and so is the import "
                + $"\"{Lexer.Short(missing.Path)}\": register that, and add a reference with this name");
        }
    }

    /// <summary>Loads an imported file; null if it is unknown. That matters only if a field needs it.</summary>
    private ProtoFile? Import(string path, int depth)
    {
        if (_files.TryGetValue(path, out var known))
        {
            return known ?? throw new SchemaException($"\"{Lexer.Short(path)}\" imports itself");
        }

        if (depth > Schema.MaxDepth || _files.Count >= MaxFiles)
        {
            throw new SchemaException(
                $"there are more than {MaxFiles} imported files, or imports are nested more than {Schema.MaxDepth} "
                + "deep");
        }

        // The well-known types have JSON forms that rely on their fields, so no reference replaces them.
        var builtIn = BuiltIn.TextOf(path);
        var text = builtIn is not null && path.StartsWith("google/protobuf/", StringComparison.Ordinal)
            ? builtIn
            : references.GetValueOrDefault(path) ?? builtIn;
        if (text is null)
        {
            Charge(200);
            return null;
        }

        _files[path] = null;
        try
        {
            var file = _files[path] = Load(text, depth);
            file.IsBuiltIn = ReferenceEquals(text, builtIn);
            return file;
        }
        catch (SchemaException invalid)
        {
            throw new SchemaException($"in \"{Lexer.Short(path)}\": {invalid.Message}");
        }
    }

    private void See(IEnumerable<Import> imports)
    {
        foreach (var file in imports.Select(import => import.File).OfType<ProtoFile>())
        {
            Charge(1);
            if (_visible.Add(file))
            {
                See(file.Imports.Where(import => import.Modifier == "public"));
            }
        }
    }

    private void Declare(ProtoFile file, Declaration parent, string scope, List<Declaration> all)
    {
        foreach (var child in parent.Children)
        {
            child.FullName = child is NumberRange ? scope : Join(scope, child.Name);
            Charge((child is Message or EnumType ? 800 : 400) + 4L * child.FullName.Length);
            all.Add(child);
            if (child is NumberRange)
            {
                continue;
            }

            if (!Lexer.IsName(child.Name) || child.FullName.Length > MaxNameLength)
            {
                throw Invalid(child,
                    $"a name must consist of letters, digits and _, with at most {MaxNameLength} characters when "
                    + "fully qualified");
            }

            if (!_symbols.TryAdd(child.FullName, (child, file)))
            {
                throw Invalid(child, "the name is declared twice");
            }

            // The values of an enum are declared beside it, as in C++.
            Declare(file, child, child is EnumType ? scope : child.FullName, all);
        }
    }

    private void Resolve(ProtoFile file, Declaration declaration)
    {
        switch (declaration)
        {
            case Message message:
                message.File = file;
                message.Index();
                break;
            case EnumType type:
                type.Values.ForEach(value => type.Names.TryAdd(type.Numbers[value.Name] = value.Number, value.Name));
                break;
            case Method method:
                method.Input = MessageNamed(method.Input, method).FullName;
                method.Output = MessageNamed(method.Output, method).FullName;
                break;
            case Field field:
                ResolveType(field);
                field.Wire = Wire.Of(field.Type);
                field.NeedsUtf8 = file.IsProto3 && field.Type == FieldType.String;
                if (field.Extendee is not null)
                {
                    Extend(MessageNamed(field.Extendee, field), field);
                }

                break;
        }
    }

    private void ResolveType(Field field)
    {
        if (field.Type == FieldType.Group)
        {
            field.Message = MessageNamed(field.TypeName, field);
        }
        else if (field.Type is FieldType.Named or FieldType.Message or FieldType.Enum)
        {
            var type = Find(field.TypeName, field, found => found is Message or EnumType)
                ?? throw Unknown(field.TypeName, field);
            (field.Message, field.Enum) = (type as Message, type as EnumType);
            field.Type = type is Message ? FieldType.Message : FieldType.Enum;
        }
    }

    private void Extend(Message extendee, Field field)
    {
        field.Extendee = extendee.FullName;
        Charge(extendee.ExtensionRanges.Count);
        if (!extendee.ExtensionRanges.Exists(range => range.Contains(field.Number))
            || !_extensions.TryAdd((extendee.FullName, field.Number), field))
        {
            throw Invalid(field, $"{extendee.FullName} has no free extension number {field.Number}");
        }
    }

    private Message MessageNamed(string name, Declaration from) =>
        (Message?)Find(name, from, found => found is Message) ?? throw Unknown(name, from);

    private static SchemaException Unknown(string name, Declaration from) =>
        Invalid(from, $"the type {Lexer.Short(name)} is unknown: declare it, or import the file that does");

    private void EncodeOptions(Declaration declaration)
    {
        if (declaration.WrittenOptions is { } written)
        {
            (declaration.Options, declaration.OptionTexts) = new OptionValues(this, declaration).Encode(written);
            declaration.WrittenOptions = null;
        }

        Charge(declaration.Options.Length);
        if (declaration is Message message)
        {
            message.IsMapEntry = message.IsInline = message.Flag(Rules.MapEntryOption) ?? false;
        }
    }
}
