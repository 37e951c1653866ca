using Tansu.Codec.Records;
using Tansu.Domain;
using Tansu.Domain.Schemas;
using Tansu.Engine.Schemas;
using Tansu.Engine.Work;
using Tansu.Lake.Columns;
using Tansu.Schemas;
using Tansu.Schemas.Formats;

namespace Tansu.Engine.Lake;

/// <summary>Finds the schema of each value of a topic, for one commit. Uses one state of the registry.</summary>
internal sealed class ValueSchemas
{
    /// <summary>The most schemas that stay in memory here. The registry has a cache of its own.</summary>
    private const int MostKnown = 64;

    private readonly SchemaRegistry _registry;
    private readonly RegistryState _state;
    private readonly string _subject;
    private readonly bool _isFramed;
    private readonly SubjectVersion[] _versions;
    private readonly Dictionary<(int Id, Guid? Guid), (Schema? Schema, string? Problem)> _known = [];
    private long _knownBytes;

    private ValueSchemas(SchemaRegistry registry, RegistryState state, string subject, bool isFramed)
    {
        (_registry, _state, _subject, _isFramed) = (registry, state, subject, isFramed);
        _versions = Registry.versions(subject, true, state);
    }

    /// <summary>
    /// Reads the registry, which then has the schemas of all records that were stored before. Returns null if the
    /// topic's values have no schemas.
    /// </summary>
    public static async Task<ValueSchemas?> ReadAsync(
        SchemaRegistry registry, Topic topic, RecordOrigin[] origins, TableConfig config)
    {
        if (config.LakeSchema == "none")
        {
            return null;
        }

        var rule = Array.Find(SchemaRules.ofTopic(topic.Name, topic.Configs), static rule => !rule.IsAboutKeys);
        var state = await registry.ReadAsync();

        // The schemas of a topic that was restored under another name stay under the old name's subject.
        var subject = rule?.RuleSubject ?? origins.Select(static one => one.OriginName).Append(topic.Name)
            .Select(static name => $"{name}-value")
            .LastOrDefault(name => Registry.versions(name, true, state).Length > 0, $"{topic.Name}-value");
        var found = new ValueSchemas(registry, state, subject, rule?.NamesSchema ?? true);

        // Without this proof, any bytes that begin with a zero would count as the name of a schema.
        return rule is not null || config.LakeSchema == "id" || found._versions.Length > 0 ? found : null;
    }

    /// <summary>Gives a record its schema, or finds the reason why it has none.</summary>
    public async ValueTask<(KafkaRecord Record, string? Problem)> AttachAsync(KafkaRecord record)
    {
        if (record.Value is not { } value)
        {
            return (record, null);
        }

        if (_isFramed && Framing.TryRead(value, HeaderOf(record.Headers.Span), out var framing))
        {
            var (named, absence) = await FindAsync(framing.Id, framing.SchemaGuid);
            absence ??= ExcessOf(named!, framing.Datum, framing.IsFramed);
            return (record with { Schema = named, Datum = framing.Datum, IsFramed = framing.IsFramed }, absence);
        }

        // A value that names no schema has the newest one that it fits. Only JSON is sure to fit no schema by chance.
        string? misfit = null;
        for (var index = _versions.Length - 1; index >= 0; index--)
        {
            var (schema, absence) = await FindAsync(0, _versions[index].SchemaGuid);
            if (schema is not null && (!_isFramed || schema.Format == "JSON"))
            {
                if ((absence = ExcessOf(schema, value, false) ?? schema.ProblemOf(value, isFramed: false)) is null)
                {
                    return (record with { Schema = schema, Datum = value }, null);
                }
            }

            misfit ??= absence;
        }

        return (record, misfit is null
            ? $"The value names no schema. Write it with a serializer that uses subject {_subject}."
            : $"The value fits no version of subject {_subject}: {misfit}");
    }

    private static ReadOnlySpan<byte> HeaderOf(ReadOnlySpan<RecordHeader> headers)
    {
        ReadOnlySpan<byte> last = default;
        foreach (var header in headers)
        {
            last = header.Key.Span.SequenceEqual(Framing.HeaderKey(isKey: false)) ? header.Value.GetValueOrDefault().Span : last;
        }

        return last;
    }

    /// <summary>The reason why a datum is too large to be read; null if it is not.</summary>
    private string? ExcessOf(Schema schema, ReadOnlyMemory<byte> datum, bool isFramed) =>
        MemoryCost.OfReading(schema, datum, isFramed) > _registry.Work.StepBytes
            ? new WorkTooLargeException("The value", _registry.Work.StepBytes).Message
            : null;

    private async ValueTask<(Schema? Schema, string? Problem)> FindAsync(int id, Guid? guid)
    {
        if (_known.TryGetValue((id, guid), out var known))
        {
            return known;
        }

        if (_known.Count >= MostKnown || _knownBytes > _registry.Work.StepBytes / 4)
        {
            _known.Clear();
            _knownBytes = 0;
        }

        try
        {
            // A topic with several types of records has them under other subjects.
            var (user, _) = SchemaSearch.uses(id, guid, _subject, _state).FirstOrDefault();
            var found = user is null
                ? null
                : await _registry.Work.RunAsync(
                    async () => await _registry.FindAsync(_state, id, guid, user), CancellationToken.None);
            known = (found?.Schema, found is null ? $"The value names schema {(object?)guid ?? id}, which the registry does not have." : null);
        }
        catch (Exception invalid) when (invalid is SchemaException or WorkTooLargeException)
        {
            known = (null, $"Schema {(object?)guid ?? id} cannot be used: {invalid.Message}");
        }

        _knownBytes += known.Schema?.HeapBytes ?? 0;
        return _known[(id, guid)] = known;
    }
}
