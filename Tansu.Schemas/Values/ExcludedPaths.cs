using System.Runtime.InteropServices;
using System.Text.Json;

namespace Tansu.Schemas.Values;

/// <summary>The fields that a table must not store (<c>tansu.lake.exclude</c>), relative to some value.</summary>
public sealed class ExcludedPaths
{
    private const string Wildcard = "*";

    private readonly string[][] _paths;

    private ExcludedPaths(string[][] paths)
    {
        _paths = paths;
        IsWhole = Array.Exists(paths, static path => path is []);
    }

    /// <summary>Whether the value itself is excluded.</summary>
    internal bool IsWhole { get; }

    /// <summary>The paths in each element of a list. A path may skip the index, and any index stands for all.</summary>
    internal ExcludedPaths InElements => field ??=
        new([.. _paths, .. _paths.Where(static path => path is [var first, ..] && IsIndex(first)).Select(Tail)]);

    /// <summary>The paths in each value of a map, whatever its key; null for none.</summary>
    internal ExcludedPaths? InAllValues => InField(Wildcard);

    /// <summary>Reads a list of dotted paths and JSON Pointers; null if it is empty.</summary>
    public static ExcludedPaths? Parse(string list) =>
        list.Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries) is [_, ..] paths
            ? new(Array.ConvertAll(paths, StepsOf))
            : null;

    /// <summary>Copies a JSON value without the excluded fields. All else keeps its spelling.</summary>
    /// <exception cref="SchemaException">The text is nested too deeply.</exception>
    public byte[] RemoveFrom(ReadOnlySpan<byte> json) => RemoveFrom(json, null);

    /// <summary>Does the same for a text in which fields may have other names. Either name matches.</summary>
    internal byte[] RemoveFrom(ReadOnlySpan<byte> json, FieldFinder? fields)
    {
        try
        {
            using var document = JsonDocument.Parse(json.ToArray());
            List<byte> kept = [];
            Copy(this, document.RootElement, fields, kept);
            return [.. kept];
        }
        catch (JsonException)
        {
            throw new SchemaException("the value is nested too deeply for tansu.lake.exclude");
        }
    }

    /// <summary>The paths in a field of a struct, or in the value of a map's key; null for none.</summary>
    internal ExcludedPaths? InField(string name, string? otherName = null)
    {
        List<string[]>? inner = null;
        foreach (var path in _paths)
        {
            if (path is [])
            {
                return this;
            }

            var count = StepsMatching(name, path);
            count = count == 0 && otherName is not null ? StepsMatching(otherName, path) : count;
            if (count > 0)
            {
                (inner ??= []).Add(path[count..]);
            }
        }

        return inner is null ? null : new([.. inner]);
    }

    private static void Copy(ExcludedPaths? paths, JsonElement value, FieldFinder? fields, List<byte> json)
    {
        var start = json.Count + 1;
        switch (value.ValueKind)
        {
            case JsonValueKind.Object when paths is not null:
                json.Add((byte)'{');
                foreach (var member in value.EnumerateObject())
                {
                    var name = NameOf(member);
                    var (field, innerFields) = fields?.Invoke(name) ?? (name, null);
                    if (paths.InField(field, name) is var inner and not { IsWhole: true })
                    {
                        json.AddRange(json.Count > start ? ",\""u8 : "\""u8);
                        json.AddRange(JsonMarshal.GetRawUtf8PropertyName(member));
                        json.AddRange("\":"u8);
                        Copy(inner, member.Value, innerFields, json);
                    }
                }

                json.Add((byte)'}');
                break;
            case JsonValueKind.Array when paths is not null:
                json.Add((byte)'[');
                foreach (var element in value.EnumerateArray().Where(_ => !paths.InElements.IsWhole))
                {
                    json.AddRange(json.Count > start ? ","u8 : ""u8);
                    Copy(paths.InElements, element, fields, json);
                }

                json.Add((byte)']');
                break;
            default:
                json.AddRange(JsonMarshal.GetRawUtf8Value(value));
                break;
        }
    }

    private static string NameOf(JsonProperty member)
    {
        try
        {
            return member.Name;
        }
        catch (InvalidOperationException)
        {
            // No path has half a surrogate pair, so only a wildcard matches such a name.
            return Wildcard;
        }
    }

    private static bool IsIndex(string step) => step == Wildcard || step.All(char.IsAsciiDigit);

    private static string[] Tail(string[] path) => path[1..];

    private static string[] StepsOf(string path) => path[0] != '/'
        ? path.Split('.')
        : Array.ConvertAll(path[1..].Split('/'), static step =>
            step.Replace("~1", "/", StringComparison.Ordinal).Replace("~0", "~", StringComparison.Ordinal));

    /// <summary>The number of first steps that spell a name; 0 for none. A name with dots spans several.</summary>
    private static int StepsMatching(ReadOnlySpan<char> name, string[] path)
    {
        if (path[0] == Wildcard)
        {
            return 1;
        }

        for (var index = 0; index < path.Length && name.StartsWith(path[index], StringComparison.Ordinal); index++)
        {
            if (name[path[index].Length..] is not ['.', .. var more])
            {
                return name.Length == path[index].Length ? index + 1 : 0;
            }

            name = more;
        }

        return 0;
    }
}
