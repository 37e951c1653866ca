using System.Buffers;
using System.Runtime.InteropServices;
using System.Text;
using System.Text.Json;
using Tansu.Codec.Text;

namespace Tansu.Schemas.Values;

/// <summary>Collects the values of a row that fit no column, as a JSON object whose names are JSON Pointers.</summary>
public sealed class RestValues
{
    /// <summary>Each element of an array may repeat a long pointer, so the rest can outgrow its record.</summary>
    private const int MaxBytes = 4 << 20;

    private ArrayBufferWriter<byte>? _members;

    /// <summary>Whether no value was added.</summary>
    public bool IsEmpty => _members is null;

    /// <summary>Whether the column of some value has null or a substitute, and not just fewer digits.</summary>
    public bool HasUnfit { get; internal set; }

    /// <summary>Begins the next row.</summary>
    public void Clear()
    {
        _members = null;
        HasUnfit = false;
    }

    /// <summary>Adds a value under the fields and indexes that lead to it.</summary>
    /// <exception cref="SchemaException">The values are too large.</exception>
    public void Add(IEnumerable<string> path, ReadOnlySpan<byte> json) =>
        AddMember(Encode(string.Concat(path.Select(StepOf))), json);

    /// <summary>Copies the values inside one field from another row's result, if it has one.</summary>
    /// <exception cref="SchemaException">The values are too large.</exception>
    public void AddPartsOf(string field, JsonDocument? other)
    {
        if (other is not { RootElement.ValueKind: JsonValueKind.Object })
        {
            return;
        }

        var prefix = Encode(StepOf(field) + "/");
        foreach (var member in other.RootElement.EnumerateObject())
        {
            if (JsonMarshal.GetRawUtf8PropertyName(member).StartsWith(prefix))
            {
                AddMember(JsonMarshal.GetRawUtf8PropertyName(member), JsonMarshal.GetRawUtf8Value(member.Value));
            }
        }
    }

    /// <summary>The object, which must not be empty, with the members of an earlier result first.</summary>
    public byte[] ToJson(ReadOnlySpan<byte> earlier = default) => earlier.IsEmpty
        ? [(byte)'{', .. _members!.WrittenSpan, (byte)'}']
        : [.. earlier[..^1], (byte)',', .. _members!.WrittenSpan, (byte)'}'];

    // A schema's field may have half a surrogate pair, which the encoder rejects.
    private static string StepOf(string field) => "/"
        + (Ascii.IsValid(field) ? field : string.Concat(field.EnumerateRunes()))
            .Replace("~", "~0", StringComparison.Ordinal).Replace("/", "~1", StringComparison.Ordinal);

    private static ReadOnlySpan<byte> Encode(string pointer) =>
        JsonEncodedText.Encode(pointer, JsonOutput.Relaxed.Encoder).EncodedUtf8Bytes;

    private void AddMember(ReadOnlySpan<byte> name, ReadOnlySpan<byte> json)
    {
        _members ??= new();
        _members.Write(_members.WrittenCount == 0 ? "\""u8 : ",\""u8);
        _members.Write(name);
        _members.Write("\":"u8);
        _members.Write(json);
        if (_members.WrittenCount > MaxBytes)
        {
            throw new SchemaException($"the values that fit no column need more than {MaxBytes >> 20} MiB");
        }
    }
}
