using System.Text;
using Tansu.Schemas.Json;
using Tansu.Schemas.Values;

namespace Tansu.Schemas.Connect;

/// <summary>Remembers the first form of each field of a table's keys, so that a key keeps its spelling.</summary>
public sealed class KeyForms
{
    /// <summary>Limits the metadata that a producer can add to a table. A PostgreSQL key has 32 columns.</summary>
    private const int MaxFields = 40, MaxNameLength = 130;

    private readonly Dictionary<string, long> _codes = [];

    /// <summary>The text before the value of each field that is a timestamp with a zone.</summary>
    private readonly List<byte[]> _instants = [];

    /// <summary>The code of each field's form, by the field's name in JSON's quotes.</summary>
    public IReadOnlyDictionary<string, long> Codes => _codes;

    /// <summary>The number of fields that <see cref="Comparable"/> changes. It only grows.</summary>
    public int InstantFields => _instants.Count;

    /// <summary>Adds one of the <see cref="Codes"/>.</summary>
    public void Add(string quotedName, long code)
    {
        if (_codes.TryAdd(quotedName, code) && KeyForm.OfCode(code).Kind == KeyEncoding.Instant)
        {
            _instants.Add(Encoding.UTF8.GetBytes(quotedName + ":\""));
        }
    }

    /// <summary>Normalizes a key's timestamps, which have several spellings even within one form.</summary>
    public ReadOnlySpan<byte> Comparable(ReadOnlySpan<byte> key)
    {
        foreach (var prefix in _instants)
        {
            var start = key.IndexOf(prefix) + prefix.Length;
            if (start >= prefix.Length && key[start..].IndexOf((byte)'"') is > 0 and var length
                && Written.Timestamp(Encoding.UTF8.GetString(key.Slice(start, length)), hasZone: true) is { } nanos)
            {
                key = (byte[])[.. key[..start], .. Encoding.ASCII.GetBytes($"@{nanos}"), .. key[(start + length)..]];
            }
        }

        return key;
    }

    /// <summary>Spells a value in its field's first form; null if it stays as it is.</summary>
    internal string? Respell(string quotedName, DataType type, JsonItem value)
    {
        if (KeyForm.Of(type, value.Kind) is not { } form)
        {
            return null;
        }

        if (_codes.TryGetValue(quotedName, out var first))
        {
            return first == form.Code ? null : form.Respell(value.ToElement(), KeyForm.OfCode(first));
        }

        if (_codes.Count < MaxFields && quotedName.Length <= MaxNameLength)
        {
            Add(quotedName, form.Code);
        }

        return null;
    }
}
