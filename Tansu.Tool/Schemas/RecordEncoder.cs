using System.Text.Json;
using System.Text.Unicode;
using Tansu.Client;
using Tansu.Codec.Records;
using Tansu.CommandLine;
using Tansu.Schemas;
using Tansu.Schemas.Formats;
using Tansu.Schemas.Values;
using Tansu.Tool.Connecting;

namespace Tansu.Tool.Schemas;

/// <summary>
/// Serializes the JSON of keys or of values by the latest schema of a subject. The result has Confluent's framing,
/// unless the id is null because the topic requires none.
/// </summary>
internal sealed class RecordEncoder(string subject, int? id, Schema schema, bool isKey)
{
    // A schema decides how deep its data may be. A union or a list adds levels to their JSON.
    private static readonly JsonDocumentOptions Deep = new() { MaxDepth = 4 * Schema.MaxDepth };

    /// <summary>The reason why an equal key may be stored with other bytes; null if none is known.</summary>
    public string? Ambiguity { get; private init; }

    /// <summary>The schema's format: AVRO, JSON or PROTOBUF.</summary>
    public string Format => schema.Format;

    /// <summary>The type of the data; null if the schema has none that Tansu can read.</summary>
    public DataType? Type => field ??= FindType();

    /// <summary>Returns the <see cref="Ambiguity"/> of a subject's keys, by its latest version.</summary>
    public static string? AmbiguityOf(string subject, int version, string format) =>
        version > 1 ? $"subject {subject} has several versions, which encode a key differently"
        : format == "JSON" ? $"subject {subject} is a JSON Schema, and producers format JSON differently"
        : null;

    /// <summary>Fetches the schemas of the subjects that a task names.</summary>
    /// <exception cref="KafkaClientException">The registry fails, or lacks a subject.</exception>
    public static async Task<(RecordEncoder? Keys, RecordEncoder? Values)> OpenAsync(
        ClientSettings settings, KafkaAdmin admin, ProduceTask task, CancellationToken cancellationToken)
    {
        using var registry = task is { KeySubject: null, ValueSubject: null } ? null : Registries.ClientOf(settings);
        return (await OpenAsync(task.KeySubject, isKey: true), await OpenAsync(task.ValueSubject, isKey: false));

        async Task<RecordEncoder?> OpenAsync(string? subject, bool isKey)
        {
            if (subject is null)
            {
                return null;
            }

            var latest = await registry!.SearchAsync(
                subject, RegistryClient.Latest, withDeleted: false, cancellationToken)
                ?? throw ClientProtection.Refuse(
                    $"the registry at {registry.Address} has no subject {subject}: see `tansu schema register --help`");
            try
            {
                var references = await registry.ReferencesAsync(latest, cancellationToken);
                var schema = SchemaFormats.ParseStored(latest.Format, latest.Text, references);
                var ofTopic = await TopicSubject.ReadAsync(admin, task.Topic, isKey, cancellationToken);
                return new(subject, ofTopic.IsUnframed ? null : latest.Id, schema.WithMessage(ofTopic.Message), isKey)
                {
                    Ambiguity = AmbiguityOf(subject, latest.Version, schema.Format),
                };
            }
            catch (SchemaException invalid)
            {
                throw ClientProtection.Refuse(
                    $"the schema of subject {subject} is invalid: {invalid.Message}", invalid);
            }
        }
    }

    /// <summary>Encodes a key or value. Null stays null, so that tombstones need no schema.</summary>
    /// <exception cref="FormatException">The text is no JSON, or does not fit the schema.</exception>
    public ReadOnlyMemory<byte>? Encode(ReadOnlyMemory<byte>? json)
    {
        if (json is not { } text)
        {
            return null;
        }

        var part = isKey ? "key" : "value";
        if (!Utf8.IsValid(text.Span))
        {
            throw new FormatException($"the {part} is not UTF-8, but perhaps Windows-1252: save it as UTF-8");
        }

        try
        {
            using var document = JsonDocument.Parse(text, Deep);
            var datum = schema.Encode(document.RootElement, isFramed: id is not null);
            return id is null ? datum : Framing.Write(id.Value, datum);
        }
        catch (JsonException malformed)
        {
            throw new FormatException($"the {part} is not JSON (strings must be quoted)", malformed);
        }
        catch (SchemaException misfit)
        {
            throw new FormatException(
                $"the {part} does not match the schema of subject {subject}: {misfit.Message}", misfit);
        }
    }

    /// <summary>Removes headers that name a schema, since consumers prefer those to the id in the payload.</summary>
    public void RemoveHeaders(List<RecordHeader> headers) =>
        headers.RemoveAll(header => header.Key.Span.SequenceEqual(Framing.HeaderKey(isKey)));

    private DataType? FindType()
    {
        try
        {
            return SchemaFormats.WalkerOf(schema, SchemaFormats.KeyOf(schema, default, isFramed: false)).Type;
        }
        catch (SchemaException)
        {
            // Encoding reports the reason.
            return null;
        }
    }
}
