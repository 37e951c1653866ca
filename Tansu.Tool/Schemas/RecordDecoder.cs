using System.Buffers;
using Tansu.Client;
using Tansu.Codec;
using Tansu.Codec.Records;
using Tansu.Schemas;
using Tansu.Schemas.Formats;
using Tansu.Tool.Connecting;

namespace Tansu.Tool.Schemas;

/// <summary>The schema that a key or value names. An id needs its topic, since each context has its own ids.</summary>
/// <remarks>Without an id and a GUID, it stands for the topic's subject and the schemas of unframed data.</remarks>
internal readonly record struct NamedSchema(
    string Topic, bool IsKey, int? Id = null, Guid? Guid = null, bool MayBeNumber = false);

/// <summary>Turns keys and values into JSON, by the schemas of a registry.</summary>
internal sealed class RecordDecoder(RegistryClient registry, KafkaAdmin admin, bool isReadable, TextWriter errors)
{
    private const int MaxCachedBytes = 128 * 1024 * 1024;
    private const int MaxNotes = 10;

    // Without a schema, an entry has the reason.
    private readonly Dictionary<NamedSchema, (Schema? Schema, string? Problem)> _schemas = [];
    private readonly Dictionary<NamedSchema, (TopicSubject Subject, SchemaVersion[] Unframed)> _subjects = [];
    private readonly HashSet<string> _noted = [];
    private readonly ArrayBufferWriter<byte> _key = new();
    private readonly ArrayBufferWriter<byte> _value = new();
    private long _cachedBytes;

    /// <summary>The reason why the registry is no longer asked for the schemas of keys.</summary>
    private string? _keyFailure;

    /// <summary>The topic whose subjects were last looked up, which saves two lookups for each record.</summary>
    private string? _topic;

    private SchemaVersion[]? _unframedKeys;
    private SchemaVersion[]? _unframedValues;

    /// <summary>Whether keys are decoded. If not, their schemas are never fetched.</summary>
    public bool DecodesKeys { get; init; } = true;

    /// <summary>The same for values.</summary>
    public bool DecodesValues { get; init; } = true;

    /// <summary>Whether keys need the registry. An 8-byte number can look like a key with a schema's id.</summary>
    public bool RequiresKeySchemas { get; init; } = true;

    /// <summary>The schema of the last key or value that was decoded.</summary>
    public Schema? LastSchema { get; private set; }

    /// <summary>The first reason why data with a schema was left undecoded; null if none was.</summary>
    public string? FirstProblem { get; private set; }

    /// <summary>A schema that the record needs and that has not been fetched; null for none.</summary>
    public NamedSchema? Missing(string topic, in Record record) =>
        (DecodesKeys ? Missing(topic, record, isKey: true) : null)
        ?? (DecodesValues ? Missing(topic, record, isKey: false) : null);

    /// <summary>Fetches a schema with its references.</summary>
    /// <exception cref="KafkaClientException">The registry refuses, or does not answer.</exception>
    public async Task FetchAsync(NamedSchema name, CancellationToken cancellationToken)
    {
        if (name.Id is not { } id)
        {
            var subject = await TopicSubject.ReadAsync(admin, name.Topic, name.IsKey, cancellationToken);
            _subjects[name] = (subject, subject.IsUnframed ? await VersionsAsync(subject, cancellationToken) : []);
            _topic = null;
            return;
        }

        if (_cachedBytes > MaxCachedBytes)
        {
            _schemas.Clear();
            _cachedBytes = 0;
        }

        var isOptional = name.IsKey && !RequiresKeySchemas;
        try
        {
            _schemas[name] = isOptional && _keyFailure is not null
                ? (null, _keyFailure)
                : await FindAsync(name, id, cancellationToken);
        }
        catch (KafkaClientException failure) when (isOptional)
        {
            _schemas[name] = (null, _keyFailure = failure.Message);
        }

        _cachedBytes += 1024 + (_schemas[name].Schema?.HeapBytes ?? 0);
    }

    /// <summary>
    /// The JSON of a key or value whose schema has been fetched, valid until the next record.
    /// Null if that has no schema or cannot be decoded. See <see cref="Schema.DecodeAllFields"/> for the last argument.
    /// </summary>
    public ReadOnlyMemory<byte>? Decode(
        TopicPartition partition, in Record record, bool isKey, bool hasAllFields = false)
    {
        if (!(isKey ? DecodesKeys : DecodesValues) || (isKey ? record.Key : record.Value) is not { } payload)
        {
            return null;
        }

        var json = isKey ? _key : _value;
        var hasId = Framing.TryRead(record, isKey, out var framing);
        var unframed = UnframedOf(partition.Topic, isKey);
        if (!hasId && unframed is [])
        {
            return null;
        }

        var choice = new SchemaChoice(payload, hasId ? framing : null, isKey);
        choice.OfferAll(unframed);
        var (schema, problem) = ((Schema?)null, choice.Problem);
        if (choice.Chosen is var (version, read))
        {
            schema = version.Schema;
            framing = read;
        }
        else if (hasId && choice.Doubt is null)
        {
            (schema, problem) = _schemas[NameOf(partition.Topic, isKey, framing, payload)];
        }

        if (schema is not null && (problem = TryDecode(framing, schema, json, hasAllFields)) is null)
        {
            return json.WrittenMemory;
        }

        FirstProblem ??= problem;
        if (problem is not null && _noted.Count < MaxNotes && _noted.Add(problem))
        {
            errors.WriteLine(
                $"note: topic {partition.Topic}, partition {partition.Partition}, offset {record.Offset}: the "
                + $"{(isKey ? "key" : "value")} and others like it are printed undecoded: {problem}");
        }

        return null;
    }

    private static NamedSchema NameOf(string topic, bool isKey, in Framing framing, ReadOnlyMemory<byte> payload) =>
        new(topic, isKey, framing.Id, framing.SchemaGuid, ForeignIds.MayBeNumber(framing, payload.Length));

    private async Task<(Schema? Schema, string? Problem)> FindAsync(
        NamedSchema name, int id, CancellationToken cancellationToken)
    {
        // Small binary numbers look like the id 0, which no registry gives.
        var own = _subjects[new(name.Topic, name.IsKey)].Subject;
        var found = name.Guid is { } guid ? await registry.SchemaAsync(guid, cancellationToken)
            : id > 0 ? await registry.SchemaAsync(id, own.Name, cancellationToken)
            : null;
        if (found is not null && name.MayBeNumber && !own.RequiresIds
            && await registry.SubjectsOfAsync(found, cancellationToken) is var subjects
            && ForeignIds.DoubtOf(name.Topic, name.IsKey, own.Name, subjects) is { } doubt)
        {
            return (null, doubt);
        }

        var shown = name.Guid is null ? $"schema {id}" : $"schema {name.Guid}";
        try
        {
            return found is null
                ? (null, $"the registry has no {shown}")
                : (await ParseAsync(found, cancellationToken), null);
        }
        catch (SchemaException invalid)
        {
            return (null, $"{shown} is invalid: {invalid.Message}");
        }
    }

    /// <summary>Replaces the buffer's content by the datum's JSON. Returns null, or the reason why it cannot.</summary>
    private string? TryDecode(in Framing framing, Schema schema, ArrayBufferWriter<byte> json, bool hasAllFields)
    {
        try
        {
            json.ResetWrittenCount();
            framing.Decode(schema, json, isReadable, hasAllFields);
            LastSchema = schema;
            return null;
        }
        catch (SchemaException misfit)
        {
            return misfit.Message;
        }
    }

    // Returns null until the subject has been fetched.
    private SchemaVersion[]? UnframedOf(string topic, bool isKey)
    {
        if (topic != _topic)
        {
            _topic = topic;
            _unframedKeys = _subjects.TryGetValue(new(topic, true), out var ofKeys) ? ofKeys.Unframed : null;
            _unframedValues = _subjects.TryGetValue(new(topic, false), out var ofValues) ? ofValues.Unframed : null;
        }

        return isKey ? _unframedKeys : _unframedValues;
    }

    private NamedSchema? Missing(string topic, in Record record, bool isKey)
    {
        if ((isKey ? record.Key : record.Value) is not { } payload)
        {
            return null;
        }

        if (UnframedOf(topic, isKey) is null)
        {
            return new(topic, isKey);
        }

        return Framing.TryRead(record, isKey, out var framing)
            && NameOf(topic, isKey, framing, payload) is var name
            && !_schemas.ContainsKey(name)
            ? name
            : null;
    }

    private async Task<Schema> ParseAsync(RegisteredSchema found, CancellationToken cancellationToken) =>
        SchemaFormats.ParseStored(found.Format, found.Text, await registry.ReferencesAsync(found, cancellationToken));

    /// <summary>
    /// Fetches a subject's binary schemas. Unframed JSON is readable as it is, so it is never rewritten, and a failure
    /// of the registry does not end the command.
    /// </summary>
    private async Task<SchemaVersion[]> VersionsAsync(TopicSubject subject, CancellationToken cancellationToken)
    {
        var schemas = new List<SchemaVersion>();
        try
        {
            var versions = await registry.VersionsAsync(subject.Name, withDeleted: true, cancellationToken);
            var live = (await registry.VersionsAsync(subject.Name, withDeleted: false, cancellationToken)).ToHashSet();
            var inOrder = SchemaChoice.InOrder(versions, static one => one, one => !live.Contains(one));
            foreach (var version in inOrder.Take(SchemaChoice.MaxVersions))
            {
                var found = await registry.SearchAsync(subject.Name, version, withDeleted: true, cancellationToken);
                if (found is { Format: not "JSON" })
                {
                    var schema = (await ParseAsync(found, cancellationToken)).WithMessage(subject.Message);
                    Guid? guid = Guid.TryParse(found.SchemaGuid, out var parsed) ? parsed : null;
                    schemas.Add(new(version, found.Id, guid, !live.Contains(version), schema));
                }
            }
        }
        catch (Exception failure) when (failure is KafkaClientException or SchemaException)
        {
            FirstProblem ??= failure.Message;
            errors.WriteLine($"note: data of subject {subject.Name} may be printed undecoded: {failure.Message}");
        }

        return [.. schemas];
    }
}
