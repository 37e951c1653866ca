using System.Text;
using System.Text.Json;
using Tansu.Lake.Columns;
using Tansu.Lake.Tables;
using Tansu.Schemas;
using Tansu.Schemas.Connect;
using Tansu.Schemas.Json;
using Tansu.Schemas.Values;

namespace Tansu.Lake.Changes;

/// <summary>Keeps the keys of different record types apart, and detects that a type's fields have changed.</summary>
/// <remarks>
/// The first type's keys are plain text, and those of other types also have their type's name. Tables of version 0.10.0
/// have only plain text, so they keep it, and report keys that may collide.
/// </remarks>
/// <param name="log">The table; null for a preview.</param>
/// <param name="keys">Spells the keys.</param>
internal sealed class KeyTypes(TableLog? log, KeyFields keys)
{
    private const string Prefix = "key-types.";

    /// <summary>The marks of tables that name types, of changed fields, and of keys that may have collided.</summary>
    private const string ApartMark = Prefix + "apart", ChangedMark = Prefix + "changed", MixedMark = Prefix + "mixed";

    /// <summary>The marks with hashes of the plain type's name, and of the key subject's first name.</summary>
    private const string PlainMark = Prefix + "plain", OwnMark = Prefix + "own";

    /// <summary>The marks of the fields of a type's first version, by whether a key has had a value there.</summary>
    private const long Unused = 1, Used = 2;

    /// <summary>Limits the metadata that a producer can add. A type has two marks, and one for each field.</summary>
    private const int MaxMarks = 150;

    /// <summary>The marks after this commit. An empty table starts over, as it has no rows to miss.</summary>
    private readonly Dictionary<string, long> _marks = (log?.Marks ?? [])
        .Where(mark => mark.Key.StartsWith(Prefix, StringComparison.Ordinal))
        .ToDictionary(mark => mark.Key, mark => log!.Status.Rows == 0 ? 0 : mark.Value);

    private readonly JsonTree _tree = new();

    private readonly bool _keepsApart = log is not { Status.Rows: > 0 } || log.Marks.GetValueOrDefault(ApartMark) != 0;

    /// <summary>The last key's shape, whether it has its type's first fields, and a hash of its type.</summary>
    private (KeyShape? Shape, bool IsAsFirst, long Type) _last;

    /// <summary>The names in that shape's last checked key, and whether they are all of the first fields.</summary>
    private (string[]? Names, bool HasAll) _checked;

    /// <summary>The fields of the first key that an older table has got, which its stored keys should have.</summary>
    private HashSet<string>? _unverified;

    /// <summary>Says whether a key's schema is a version of the topic's key subject.</summary>
    public Func<Framing, bool> IsOfKeySubject { get; set; } = static _ => true;

    public static IEnumerable<string> ProblemsOf(TableLog log)
    {
        if (log.Status.Rows > 0 && log.Marks.GetValueOrDefault(ChangedMark) != 0)
        {
            yield return "older rows may be stale or duplicated because the key's fields or type changed. "
                + "Produce the current records with one key schema to a new topic and table.";
        }

        if (log.Status.Rows > 0 && log.Marks.GetValueOrDefault(MixedMark) != 0)
        {
            yield return "rows may be missing because different keys have the same fields. "
                + "Move the table's folder aside to rebuild the table, which keeps such keys apart.";
        }
    }

    /// <summary>The value of <c>kafka_key</c>; null if the key counts by its bytes.</summary>
    public byte[]? TextOf(FramedKey key)
    {
        if (keys.Of(key.Schema, key.Framing) is not { } text)
        {
            return null;
        }

        var shape = KeyShape.Of(key.Schema, key.Framing);
        if (_last.Shape != shape)
        {
            var type = TypeOf(shape, key.Framing);
            _last = (shape, IsFirst($"{Prefix}{type}.declared", shape.FieldsHash), type);
            _checked = default;
            NoteType(shape, text);
        }

        if (!_checked.HasAll && NamesOf(text) is var names && _checked.Names?.SequenceEqual(names) != true)
        {
            // Once a key has had all fields of the first version, further keys of that version show nothing new.
            _checked = (names, _last.IsAsFirst && !shape.Fields.Except(names).Any());
            CheckFields(shape, names);
        }

        if (shape.HasUnknownFields(key.Schema, key.Framing))
        {
            _marks[MixedMark] = _keepsApart ? 0 : 1;
            return _keepsApart ? null : text;
        }

        return _keepsApart && !shape.NamesType && _last.Type != _marks.GetValueOrDefault(PlainMark) && text[0] == '{'
            ? [.. "{\"@type\":\""u8, .. JsonEncodedText.Encode(shape.Name).EncodedUtf8Bytes,
                .. text.Length > 2 ? "\","u8 : "\""u8, .. text.AsSpan(1)]
            : text;
    }

    /// <summary>Adds the changed marks to a commit.</summary>
    public async Task StoreAsync(TableChange change, CancellationToken token)
    {
        if (_unverified is { } fields && await HasOnlyOtherFieldsAsync(log!, fields, token))
        {
            _marks[ChangedMark] = 1;
        }

        _marks[ApartMark] = _keepsApart ? 1 : 0;
        foreach (var (name, value) in _marks.Where(mark => mark.Value != log!.Marks.GetValueOrDefault(mark.Key)))
        {
            change.Marks[name] = value;
        }
    }

    private static long HashOf(string name) => Truncations.HashOf(Encoding.UTF8.GetBytes(name));

    private string[] NamesOf(byte[] text) => PlainJson.Parse(text, _tree) is { Kind: JsonValueKind.Object } key
        ? [.. key.Parts.Select(JsonColumn.NameOf)]
        : [];

    /// <summary>Whether all stored keys have a field besides these. Usually the first key disproves that.</summary>
    private async Task<bool> HasOnlyOtherFieldsAsync(TableLog log, HashSet<string> fields, CancellationToken token)
    {
        var hasOthers = false;
        await foreach (var file in log.LiveFilesAsync(token).Where(file => !file.HasUnknownDeletes))
        {
            await log.Memory.ExpectAsync(file.Bytes, token);
            await log.Memory.EnterAsync(token);
            var reader = await DataFileReader.OpenAsync(log, file, token);
            await foreach (var rows in reader.ReadAsync(log.Columns!.Only(TableColumns.KeyId), token))
            {
                var stored = rows.ValuesOf(TableColumns.KeyId);
                foreach (var names in rows.Positions().Select(row => NamesOf((byte[]?)stored[row] ?? [])))
                {
                    if (names.Length > 0 && fields.IsSupersetOf(names))
                    {
                        return false;
                    }

                    hasOthers |= names.Length > 0;
                }
            }
        }

        return hasOthers;
    }

    /// <summary>Sets a mark unless it is set, and returns whether it has this value.</summary>
    private bool IsFirst(string mark, long value)
    {
        if (_marks.GetValueOrDefault(mark) is not 0 and var first)
        {
            return first == value;
        }

        if (_marks.Count < MaxMarks || _marks.ContainsKey(mark))
        {
            _marks[mark] = value;
        }

        return true;
    }

    /// <summary>The hash of a type's first name. All versions of the key subject are one type.</summary>
    private long TypeOf(KeyShape shape, Framing key)
    {
        var type = HashOf(shape.Name);
        if (shape.NamesType || !IsOfKeySubject(key) || IsFirst(OwnMark, type))
        {
            return type;
        }

        if (_marks[OwnMark] == _marks.GetValueOrDefault(PlainMark))
        {
            return _marks[OwnMark];
        }

        // The stored keys have the former name in their text.
        _marks[ChangedMark] = 1;
        return type;
    }

    /// <summary>Detects a value in a field that the first version lacks, or the removal of a used field.</summary>
    /// <remarks>A key's text has no field that is null, or that is zero in Protobuf.</remarks>
    private void CheckFields(KeyShape shape, string[] names)
    {
        var prefix = $"{Prefix}{_last.Type}.field.";
        var known = shape.Fields.Concat(names).Select(MarkOf).ToHashSet();
        if (_last.IsAsFirst)
        {
            foreach (var mark in known)
            {
                IsFirst(mark, Unused);
            }
        }
        else if (names.Any(name => _marks.GetValueOrDefault(MarkOf(name)) == 0) || _marks.Any(mark =>
            mark.Value == Used && mark.Key.StartsWith(prefix, StringComparison.Ordinal) && !known.Contains(mark.Key)))
        {
            _marks[ChangedMark] = 1;
        }

        foreach (var mark in names.Select(MarkOf).Where(mark => _marks.GetValueOrDefault(mark) == Unused))
        {
            _marks[mark] = Used;
        }

        string MarkOf(string name) => prefix + shape.HashOf([name]);
    }

    private void NoteType(KeyShape shape, byte[] text)
    {
        var names = NamesOf(text);
        IsFirst($"{Prefix}{_last.Type}.present", shape.HashOf(names));
        if (shape.NamesType)
        {
            return;
        }

        var plain = _marks.GetValueOrDefault(PlainMark);
        if (plain == 0)
        {
            _marks[PlainMark] = _last.Type;
            _unverified = _keepsApart ? null : [.. shape.Fields, .. names];
        }
        else if (!_keepsApart && plain != _last.Type
            && _marks.GetValueOrDefault($"{Prefix}{plain}.present") == shape.HashOf(names))
        {
            _marks[MixedMark] = 1;
        }
    }
}
