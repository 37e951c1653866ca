using System.Buffers;
using Tansu.Client;
using Tansu.Codec;
using Tansu.Codec.Records;
using Tansu.Schemas;
using Tansu.Schemas.Formats;

namespace Tansu.Tool.Schemas;

/// <summary>The schema that a key or value names. An id needs its topic, since each context has its own ids.</summary>
internal readonly record struct NamedSchema(string Topic, bool IsKey, int Id, Guid? Guid);

/// <summary>Turns keys and values in Confluent's framing into JSON, by the schemas of a registry.</summary>
internal sealed class RecordDecoder(RegistryClient registry, KafkaAdmin admin, bool isReadable, TextWriter errors)
{
    private const int MaxCachedBytes = 128 * 1024 * 1024;
    private const int MaxNotes = 10;

    // Without a schema, an entry has the reason.
    private readonly Dictionary<NamedSchema, (Schema? Schema, string? Problem)> _schemas = [];
    private readonly Dictionary<(string Topic, bool IsKey), string> _subjects = [];
    private readonly HashSet<string> _noted = [];
    private readonly ArrayBufferWriter<byte> _key = new();
    private readonly ArrayBufferWriter<byte> _value = new();
    private long _cachedBytes;

    /// <summary>A schema that the record needs and that has not been fetched; null for none.</summary>
    public NamedSchema? Missing(string topic, in Record record) =>
        Missing(topic, record, isKey: true) ?? Missing(topic, record, isKey: false);

    /// <summary>Fetches a schema with its references.</summary>
    /// <exception cref="KafkaClientException">The registry refuses, or does not answer.</exception>
    public async Task FetchAsync(NamedSchema name, CancellationToken cancellationToken)
    {
        if (_cachedBytes > MaxCachedBytes)
        {
            _schemas.Clear();
            _cachedBytes = 0;
        }

        // Small binary numbers look like the id 0, which no registry gives.
        var found = name.Guid is { } guid ? await registry.SchemaAsync(guid, cancellationToken)
            : name.Id > 0 ? await registry.SchemaAsync(
                name.Id, await SubjectAsync(name, cancellationToken), cancellationToken)
            : null;
        var shown = name.Guid is null ? $"schema {name.Id}" : $"schema {name.Guid}";
        try
        {
            var references = found is null ? [] : await registry.ReferencesAsync(found, cancellationToken);
            _schemas[name] = found is null
                ? (null, $"the registry has no {shown}")
                : (SchemaFormats.ParseStored(found.Format, found.Text, references), null);
        }
        catch (SchemaException invalid)
        {
            _schemas[name] = (null, $"{shown} is invalid: {invalid.Message}");
        }

        _cachedBytes += 1024 + (_schemas[name].Schema?.HeapBytes ?? 0);
    }

    /// <summary>
    /// The JSON of a key or value whose schema has been fetched, valid until the next record.
    /// Null if that has no framing or cannot be decoded.
    /// </summary>
    public ReadOnlyMemory<byte>? Decode(TopicPartition partition, in Record record, bool isKey)
    {
        if (!Framing.TryRead(record, isKey, out var framing))
        {
            return null;
        }

        var (schema, problem) = _schemas[new(partition.Topic, isKey, framing.Id, framing.SchemaGuid)];
        try
        {
            if (schema is not null)
            {
                var bytes = isKey ? _key : _value;
                bytes.ResetWrittenCount();
                framing.Decode(schema, bytes, isReadable);
                return bytes.WrittenMemory;
            }
        }
        catch (SchemaException misfit)
        {
            problem = misfit.Message;
        }

        if (_noted.Count < MaxNotes && _noted.Add(problem!))
        {
            errors.WriteLine(
                $"note: topic {partition.Topic}, partition {partition.Partition}, offset {record.Offset}: the "
                + $"{(isKey ? "key" : "value")} and others like it are printed undecoded: {problem}");
        }

        return null;
    }

    private NamedSchema? Missing(string topic, in Record record, bool isKey) =>
        Framing.TryRead(record, isKey, out var framing)
            && new NamedSchema(topic, isKey, framing.Id, framing.SchemaGuid) is var name
            && !_schemas.ContainsKey(name)
            ? name
            : null;

    /// <summary>Finds the subject that a topic's configuration names, or else the usual one.</summary>
    private async Task<string> SubjectAsync(NamedSchema name, CancellationToken cancellationToken)
    {
        if (!_subjects.TryGetValue((name.Topic, name.IsKey), out var subject))
        {
            var part = name.IsKey ? "key" : "value";
            try
            {
                var configs = await admin.DescribeConfigsAsync(ConfigResourceType.Topic, name.Topic, cancellationToken);
                subject = Array.Find(configs, config => config.Name == $"tansu.{part}.schema.subject")?.Value;
            }
            catch (KafkaClientException refused) when (refused.Code == ErrorCode.TopicAuthorizationFailed)
            {
                // Consumers need no ACL for DescribeConfigs.
            }

            _subjects[(name.Topic, name.IsKey)] = subject =
                string.IsNullOrEmpty(subject) ? $"{name.Topic}-{part}" : subject;
        }

        return subject;
    }
}
