using System.Buffers;
using System.Buffers.Binary;
using System.Text.Json;
using Tansu.Codec.Records;
using Tansu.Codec.Text;

namespace Tansu.Schemas;

/// <summary>A key or value in Confluent's framing: the name of its schema, and its datum.</summary>
/// <remarks>
/// The name is the byte 0 and an id of four bytes, or the byte 1 and a GUID. It stands before the datum, or in a header
/// of the record. The indexes of a Protobuf message follow the name in both places.
/// </remarks>
/// <param name="Id">The schema's id, unless the schema is named by its GUID.</param>
/// <param name="SchemaGuid">The schema's GUID, or null if the schema is named by its id.</param>
/// <param name="Datum">The bytes for <see cref="Schema.ProblemOf"/> and <see cref="Schema.Decode"/>.</param>
/// <param name="IsFramed">The argument of that name for both methods.</param>
public readonly record struct Framing(int Id, Guid? SchemaGuid, ReadOnlyMemory<byte> Datum, bool IsFramed)
{
    private const int IdBytes = 5;
    private const int GuidBytes = 17;

    /// <summary>Whether a registry may have the schema. Small binary numbers look like the id 0.</summary>
    public bool IsPlausible => Id > 0 || SchemaGuid is not null;

    /// <summary>The key of the header that names the schema of a record's key or value.</summary>
    public static ReadOnlySpan<byte> HeaderKey(bool isKey) => isKey ? "__key_schema_id"u8 : "__value_schema_id"u8;

    /// <summary>Reads the framing of a record's key or value; false if that is null or names no schema.</summary>
    public static bool TryRead(in Record record, bool isKey, out Framing framing)
    {
        ReadOnlySpan<byte> last = default;
        foreach (var header in record.Headers)
        {
            last = header.Key.Span.SequenceEqual(HeaderKey(isKey)) ? header.Value.GetValueOrDefault().Span : last;
        }

        framing = default;
        return (isKey ? record.Key : record.Value) is { } payload && TryRead(payload, last, out framing);
    }

    /// <summary>Reads the framing of a key or value; false if that names no schema.</summary>
    /// <param name="payload">The key or value.</param>
    /// <param name="header">The value of the last header with <see cref="HeaderKey"/>; empty without one.</param>
    /// <param name="framing">The result.</param>
    public static bool TryRead(ReadOnlyMemory<byte> payload, ReadOnlySpan<byte> header, out Framing framing)
    {
        var name = header.IsEmpty ? payload.Span : header;
        int length;
        if (name.Length >= IdBytes && name[0] == 0)
        {
            framing = new(BinaryPrimitives.ReadInt32BigEndian(name[1..]), null, payload, false);
            length = IdBytes;
        }
        else if (name.Length >= GuidBytes && name[0] == 1)
        {
            framing = new(0, new Guid(name[1..GuidBytes], bigEndian: true), payload, false);
            length = GuidBytes;
        }
        else
        {
            framing = default;
            return false;
        }

        if (header.IsEmpty)
        {
            framing = framing with { Datum = payload[length..], IsFramed = true };
        }
        else if (header[length..] is not ([] or [0]))
        {
            // Only a Protobuf message that is not the first of its schema costs this copy.
            framing = framing with { Datum = (byte[])[.. header[length..], .. payload.Span], IsFramed = true };
        }

        return true;
    }

    /// <summary>Appends the datum as JSON. Little is escaped, so that a search finds the shown text.</summary>
    /// <remarks>With <paramref name="hasAllFields"/>, it uses <see cref="Schema.DecodeAllFields"/>.</remarks>
    /// <exception cref="SchemaException">The datum does not fit.</exception>
    public void Decode(Schema schema, IBufferWriter<byte> output, bool isReadable, bool hasAllFields = false)
    {
        using var json = new Utf8JsonWriter(output, JsonOutput.Relaxed);
        if (hasAllFields)
        {
            schema.DecodeAllFields(Datum, IsFramed, json);
        }
        else
        {
            schema.Decode(Datum, IsFramed, json, isReadable);
        }
    }

    /// <summary>Makes a key or value of a schema's id and a datum that was encoded as framed.</summary>
    public static byte[] Write(int id, ReadOnlySpan<byte> datum)
    {
        var payload = new byte[IdBytes + datum.Length];
        BinaryPrimitives.WriteInt32BigEndian(payload.AsSpan(1), id);
        datum.CopyTo(payload.AsSpan(IdBytes));
        return payload;
    }
}
