using System.Text.Json;

namespace Tansu.Schemas;

/// <summary>A parsed schema of any format. It never changes, so any thread may use it.</summary>
/// <remarks>
/// A datum is what follows the schema's id in a record. With Protobuf it begins with its message's indexes if it is
/// framed. Otherwise it is of the first message, or that of <see cref="WithMessage"/>. The other formats ignore this.
/// </remarks>
public abstract class Schema
{
    /// <summary>The longest text of a schema, in characters.</summary>
    public const int MaxLength = 1024 * 1024;

    /// <summary>The deepest nesting in a schema and in a datum.</summary>
    public const int MaxDepth = 64;

    /// <summary>The name of the format in the registry's API: AVRO, JSON or PROTOBUF.</summary>
    public abstract string Format { get; }

    /// <summary>The text that the registry stores and returns. Equal texts are the same schema.</summary>
    public abstract string Text { get; }

    /// <summary>The text without differences that have no meaning, for <c>normalize=true</c>.</summary>
    public abstract string NormalText { get; }

    /// <summary>The text for <c>format=serialized</c>.</summary>
    public virtual string SerializedText => Text;

    /// <summary>The text for <c>format=resolved</c>: with Avro, it defines the types of its references too.</summary>
    /// <exception cref="SchemaException">The text would be nested too deeply.</exception>
    public virtual string ResolvedText(bool normalizes) => normalizes ? NormalText : Text;

    /// <summary>The reason to refuse this schema as a new one, though a registry may hold it; null for none.</summary>
    public string? Flaw { get; internal set; }

    /// <summary>The first pattern that Tansu cannot run, and that so refuses no datum; null for none.</summary>
    public string? SkippedPattern { get; internal set; }

    /// <summary>Whether Tansu understands the text. Otherwise no datum fits, and <see cref="Flaw"/> says why.</summary>
    public virtual bool IsReadable => true;

    /// <summary>An upper estimate of the memory that this object holds, in bytes.</summary>
    public abstract long HeapBytes { get; }

    /// <summary>Whether a subject that has a text needs no new version for this schema.</summary>
    public virtual bool IsStoredAs(string text) => text == Text;

    /// <summary>The reasons why this schema cannot read data of the writer's; none if it can.</summary>
    public abstract IReadOnlyList<string> ProblemsReading(Schema writer);

    /// <summary>The same for <c>compatibilityPolicy=LENIENT</c>, which only JSON Schema heeds.</summary>
    public virtual IReadOnlyList<string> LenientProblemsReading(Schema writer) => ProblemsReading(writer);

    /// <summary>Whether a type at the top of the schema has a field of this name.</summary>
    public abstract bool HasField(string name);

    /// <summary>The schema whose unframed data are of a Protobuf message. An empty name specifies none.</summary>
    public virtual Schema WithMessage(string fullName) => this;

    /// <summary>Says which field of a datum does not fit, and why; null if all fit.</summary>
    public abstract string? ProblemOf(ReadOnlyMemory<byte> datum, bool isFramed);

    /// <summary>Checks a datum, and names a limit or a reference that keeps it from being checked.</summary>
    public virtual (string? Problem, string? Unchecked) Validate(ReadOnlyMemory<byte> datum, bool isFramed) =>
        (ProblemOf(datum, isFramed), null);

    /// <summary>The work that alternatives may add to the check of a datum, in bytes of ordinary data.</summary>
    public virtual long ExtraWorkBytes(int datumBytes) => 0;

    /// <summary>
    /// Names a datum's type as Confluent's strategies do: by the full name of an Avro record or a Protobuf message, or
    /// by the title of a JSON Schema. Null if the type has no name.
    /// </summary>
    public abstract string? TypeNameOf(ReadOnlyMemory<byte> datum, bool isFramed);

    /// <summary>Writes a datum as one JSON value, which <see cref="Encode"/> takes.</summary>
    /// <param name="datum">The datum.</param>
    /// <param name="isFramed">Whether the datum has followed a schema's id.</param>
    /// <param name="json">Gets the value.</param>
    /// <param name="isReadable">Whether decimals, dates, times and UUIDs are as people write them.</param>
    /// <exception cref="SchemaException">The datum does not fit.</exception>
    public abstract void Decode(
        ReadOnlyMemory<byte> datum, bool isFramed, Utf8JsonWriter json, bool isReadable = false);

    /// <summary>Writes a readable datum with the zeros that its format omits, so that they can be compared.</summary>
    /// <exception cref="SchemaException">The datum does not fit.</exception>
    public virtual void DecodeAllFields(ReadOnlyMemory<byte> datum, bool isFramed, Utf8JsonWriter json) =>
        Decode(datum, isFramed, json, isReadable: true);

    /// <summary>Makes a datum of a JSON value.</summary>
    /// <exception cref="SchemaException">The value does not fit.</exception>
    public abstract byte[] Encode(JsonElement value, bool isFramed);

    /// <summary>Writes a datum as a table stores JSON text: with the scales of decimals, and unknown fields.</summary>
    internal virtual void DecodeForTable(ReadOnlyMemory<byte> datum, bool isFramed, Utf8JsonWriter json) =>
        Decode(datum, isFramed, json);

    /// <summary>Puts the path of a field before the reason why its value is wrong.</summary>
    internal static string Problem(string? path, string reason) =>
        path is null ? reason : $"field {(path.Length > 200 ? $"...{path[^200..]}" : path.TrimStart('.'))}: {reason}";
}
