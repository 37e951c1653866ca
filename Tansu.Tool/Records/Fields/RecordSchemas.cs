using Tansu.Schemas;
using Tansu.Schemas.Avro;

namespace Tansu.Tool.Records;

/// <summary>The schemas that have decoded the current record, by which its unions are told from its objects.</summary>
internal sealed class RecordSchemas
{
    private JsonPlace _key;
    private JsonPlace _value;

    /// <summary>Sets the schema of the key or the value; null if none has decoded it.</summary>
    public void Set(bool isKey, Schema? schema) => (isKey ? ref _key : ref _value) = JsonPlace.TopOf(schema);

    /// <summary>The position of the whole key, or else of the whole value.</summary>
    public JsonPlace TopOf(RecordPart part) => part == RecordPart.Key ? _key : _value;
}
