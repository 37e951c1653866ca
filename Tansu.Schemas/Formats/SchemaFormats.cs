using System.Diagnostics;
using Tansu.Schemas.Avro;
using Tansu.Schemas.Json;
using Tansu.Schemas.Protobuf;
using Tansu.Schemas.Values;

namespace Tansu.Schemas.Formats;

/// <summary>Chooses between Avro, JSON Schema and Protobuf.</summary>
public static class SchemaFormats
{
    /// <summary>Parses a schema. Nothing is ever fetched.</summary>
    /// <param name="format">AVRO, JSON or PROTOBUF.</param>
    /// <param name="text">The schema.</param>
    /// <param name="references">
    /// The schemas that it refers to, directly or not, with the names that it uses. Each stands after its own
    /// references.
    /// </param>
    /// <exception cref="SchemaException">The schema is invalid or beyond a limit.</exception>
    public static Schema Parse(string format, string text, IReadOnlyList<(string Name, string Text)> references)
    {
        return format switch
        {
            _ when text.Length > Schema.MaxLength => throw new SchemaException(
                $"the schema has more than {Schema.MaxLength} characters: split it with references"),
            "AVRO" => new AvroSchema(text, references),
            "JSON" => new JsonSchema(text, references),
            "PROTOBUF" => new ProtobufSchema(text, references),
            _ => throw new SchemaException("the format is unknown: use AVRO, JSON or PROTOBUF"),
        };
    }

    /// <summary>
    /// Parses a schema that a registry may hold, as far as Tansu can. A refusal of <see cref="Parse"/> becomes the
    /// schema's <see cref="Schema.Flaw"/>.
    /// </summary>
    /// <exception cref="SchemaException">The text is too long, or is not of the format at all.</exception>
    public static Schema ParseStored(string format, string text, IReadOnlyList<(string Name, string Text)> references)
    {
        try
        {
            return Parse(format, text, references);
        }
        catch (SchemaException flaw) when (text.Length <= Schema.MaxLength)
        {
            if (!UnreadableSchema.HasOutline(format, text))
            {
                throw;
            }

            var schema = ParseLeniently(format, text, references) ?? new UnreadableSchema(format, text);
            schema.Flaw = flaw.Message;
            return schema;
        }
    }

    /// <summary>The identity of a datum's type: the schema, or with Protobuf one of its messages.</summary>
    /// <exception cref="SchemaException">The datum names no message, or the schema is not readable.</exception>
    public static object KeyOf(Schema schema, ReadOnlyMemory<byte> datum, bool isFramed) => schema switch
    {
        ProtobufSchema file => file.TypeOf(datum.Span, isFramed, out _),
        UnreadableSchema unreadable => throw new SchemaException(unreadable.Reason),
        _ => schema,
    };

    /// <summary>Makes the walker for all data with a result of <see cref="KeyOf"/>.</summary>
    public static DatumWalker WalkerOf(Schema schema, object key) => schema switch
    {
        AvroSchema avro => avro.NewWalker(),
        JsonSchema json => json.NewWalker(),
        ProtobufSchema file => new ProtobufWalker(file, (Message)key),
        _ => throw new UnreachableException(),
    };

    private static Schema? ParseLeniently(string format, string text, IReadOnlyList<(string, string)> references)
    {
        try
        {
            return format switch
            {
                "AVRO" => new AvroSchema(text, references, isLenient: true),
                "JSON" => new JsonSchema(text, references, isLenient: true),
                _ => null,
            };
        }
        catch (SchemaException)
        {
            return null;
        }
    }
}
