using System.Text.Json;
using Tansu.Codec.Text;

namespace Tansu.Schemas.Avro;

/// <summary>Writes a schema in the form that Java's Avro gives it, so that equal schemas have equal texts.</summary>
internal sealed class AvroPrinter
{
    private readonly Utf8JsonWriter _json;
    private readonly HashSet<string> _defined;
    private readonly bool _sorts;

    private AvroPrinter(Utf8JsonWriter json, string[] referenced, bool sorts) =>
        (_json, _defined, _sorts) = (json, [.. referenced], sorts);

    /// <param name="root">The schema.</param>
    /// <param name="referenced">The full names that references define.</param>
    /// <param name="sorts">Whether aliases and further properties are ordered by name.</param>
    public static string Print(AvroType root, string[] referenced, bool sorts)
    {
        try
        {
            return JsonOutput.Text(
                json => new AvroPrinter(json, referenced, sorts).Write(root, ""), JsonOutput.Relaxed);
        }
        catch (Exception wrong) when (wrong is InvalidOperationException or ArgumentException)
        {
            // Half of a surrogate pair is noticed only when its string is read.
            throw new SchemaException($"the schema is not valid JSON: {wrong.Message}");
        }
    }

    private void Write(AvroType type, string space)
    {
        if (type.IsNamed && !_defined.Add(type.FullName))
        {
            var isHidden = !type.FullName.Contains('.') && _defined.Contains($"{space}.{type.FullName}");
            _json.WriteStringValue(isHidden ? $".{type.FullName}" : Relative(type.FullName, space));
        }
        else if (type.Kind == AvroKind.Union)
        {
            _json.WriteStartArray();
            Array.ForEach(type.Parts, branch => Write(branch, space));
            _json.WriteEndArray();
        }
        else if (type.Kind < AvroKind.Record && !HasProperties(type.Source))
        {
            _json.WriteStringValue(type.FullName);
        }
        else
        {
            _json.WriteStartObject();
            Copy(type.Source, "type");
            if (type.IsNamed)
            {
                WriteNamed(type, space);
            }
            else if (type.Parts is [var part])
            {
                var key = type.Kind == AvroKind.Array ? "items" : "values";
                _json.WritePropertyName(key);
                Write(part, space);
                CopyOthers(type.Source, "type", key);
            }
            else
            {
                CopyOthers(type.Source, "type");
            }

            _json.WriteEndObject();
        }
    }

    private void WriteNamed(AvroType type, string outer)
    {
        var space = AvroType.NamespaceOf(type.FullName);
        _json.WriteString("name", AvroType.SimpleNameOf(type.FullName));
        if (space != outer)
        {
            _json.WriteString("namespace", space);
        }

        Copy(type.Source, "doc");
        string[] own = type.Kind switch
        {
            AvroKind.Record => ["fields"],
            AvroKind.Enum => ["symbols", "default"],
            _ => ["size"],
        };
        if (type.Kind == AvroKind.Record)
        {
            _json.WriteStartArray("fields");
            Array.ForEach(type.Fields, field => WriteField(field, space));
            _json.WriteEndArray();
        }
        else
        {
            Array.ForEach(own, key => Copy(type.Source, key));
        }

        CopyOthers(type.Source, ["type", "name", "namespace", "doc", "aliases", .. own]);
        WriteAliases(Array.ConvertAll(
            type.Aliases, alias => space.Length > 0 && !alias.Contains('.') ? $".{alias}" : Relative(alias, space)));
    }

    private void WriteField(AvroField field, string space)
    {
        _json.WriteStartObject();
        _json.WriteString("name", field.Name);
        _json.WritePropertyName("type");
        Write(field.Type, space);
        Copy(field.Source, "doc");
        if (field.Default is { } value)
        {
            _json.WritePropertyName("default");
            WriteValue(value);
        }

        if (field.Source.TryGetProperty("order", out var order)
            && order.GetString()?.ToLowerInvariant() is { } word and not "ascending")
        {
            _json.WriteString("order", word);
        }

        WriteAliases(field.Aliases);
        CopyOthers(field.Source, "name", "type", "doc", "default", "order", "aliases");
        _json.WriteEndObject();
    }

    private void WriteAliases(string[] aliases)
    {
        if (aliases.Length > 0)
        {
            _json.WriteStartArray("aliases");
            Array.ForEach(_sorts ? [.. aliases.Order(StringComparer.Ordinal)] : aliases, _json.WriteStringValue);
            _json.WriteEndArray();
        }
    }

    private void Copy(JsonElement source, string key)
    {
        if (source.TryGetProperty(key, out var value) && value.ValueKind != JsonValueKind.Null)
        {
            _json.WritePropertyName(key);
            WriteValue(value);
        }
    }

    private void CopyOthers(JsonElement source, params string[] known)
    {
        // The last of several properties with one name counts.
        var others = source.EnumerateObject().Where(other => !known.Contains(other.Name))
            .GroupBy(static other => other.Name, static (_, same) => same.Last());
        foreach (var other in _sorts ? others.OrderBy(static other => other.Name, StringComparer.Ordinal) : others)
        {
            _json.WritePropertyName(other.Name);
            WriteValue(other.Value);
        }
    }

    private void WriteValue(JsonElement value)
    {
        if (value.ValueKind == JsonValueKind.Object)
        {
            _json.WriteStartObject();
            CopyOthers(value);
            _json.WriteEndObject();
        }
        else
        {
            value.WriteTo(_json);
        }
    }

    private static bool HasProperties(JsonElement source) =>
        source.ValueKind == JsonValueKind.Object && source.EnumerateObject().Any(static one => !one.NameEquals("type"));

    private static string Relative(string fullName, string space) =>
        AvroType.NamespaceOf(fullName) == space ? AvroType.SimpleNameOf(fullName) : fullName;
}
