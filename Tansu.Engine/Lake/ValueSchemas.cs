using Tansu.Codec.Records;
using Tansu.Domain;
using Tansu.Domain.Schemas;
using Tansu.Engine.Schemas;
using Tansu.Engine.Work;
using Tansu.Lake.Columns;
using Tansu.Lake.Writing;
using Tansu.Schemas;
using Tansu.Schemas.Connect;
using Tansu.Schemas.Formats;

namespace Tansu.Engine.Lake;

/// <summary>Finds the schemas of the records of a topic, for one commit. Uses one state of the registry.</summary>
internal sealed class ValueSchemas
{
    /// <summary>The most schemas that stay in memory here. The registry has a cache of its own.</summary>
    private const int MostKnown = 64;

    private readonly SchemaRegistry _registry;
    private readonly RegistryState _state;
    private readonly string _subject;
    private readonly bool _isFramed;
    private readonly TableOwner _owner;
    private readonly SubjectVersion[] _versions;
    private readonly Func<Schema, Framing, string?> _guard;
    private readonly Dictionary<(int Id, Guid? Guid, bool IsKey), (Schema? Schema, string? Problem)> _known = [];
    private long _knownBytes;

    private ValueSchemas(SchemaRegistry registry, RegistryState state, string subject, bool isFramed, TableOwner owner)
    {
        _owner = owner;
        (_registry, _state, _subject, _isFramed) = (registry, state, subject, isFramed);
        var versions = Registry.versions(subject, true, state);
        _versions = [.. SchemaChoice.InOrder(versions, static one => one.Number, static one => one.IsDeleted)];
        _guard = (schema, framing) => ExcessOf(schema, framing.Datum, framing.IsFramed);
    }

    /// <summary>Limits a preview to the schemas that its user may read.</summary>
    public Func<string, bool> MayReadSubject { get; set; } = static _ => true;

    /// <summary>Withholds the schemas of other teams; null to use all.</summary>
    public TableAccess? Access { get; set; }

    /// <summary>Whether values have schemas. Otherwise only keys do.</summary>
    private bool HasValues { get; init; }

    /// <summary>The subject of the keys; null if the table takes them as bytes.</summary>
    private string? KeySubject { get; init; }

    /// <summary>Whether a value may lack a schema.</summary>
    private bool TakesPlainJson { get; init; }

    private bool ReadsChanges { get; init; }

    /// <summary>The Protobuf message of values without framing; empty if the topic specifies none.</summary>
    private string Message { get; init; } = "";

    /// <summary>
    /// Reads the registry, which then has the schemas of all records that were stored before. Returns null if the
    /// table needs no schemas.
    /// </summary>
    public static async Task<ValueSchemas?> ReadAsync(
        SchemaRegistry registry, Topic topic, RecordOrigin[] origins, TableConfig config)
    {
        if (config.LakeSchema == "none")
        {
            return null;
        }

        var rules = SchemaRules.ofTopic(topic.Name, topic.Configs);
        var rule = Array.Find(rules, static rule => !rule.IsAboutKeys);
        var state = await registry.ReadAsync();
        var keyRule = Array.Find(rules, static rule => rule.IsAboutKeys);
        var (subject, keySubject) = (rule?.RuleSubject ?? SubjectOf("value"), keyRule?.RuleSubject ?? SubjectOf("key"));

        // Without such a proof, any bytes that begin with a zero would count as the name of a schema.
        var isCdc = LakeRules.readsChanges(topic);
        var hasValues = rule is not null || config.LakeSchema == "id" || isCdc || Exists(subject);
        var hasKeys = config.LakeUpserts && (keyRule?.NamesSchema ?? (isCdc || Exists(keySubject)));
        if (!hasValues && !hasKeys)
        {
            return null;
        }

        var formerNames = Array.ConvertAll(origins, static one => one.OriginName);
        var owner = new TableOwner(topic.Name, formerNames, [subject, keySubject]);
        return new ValueSchemas(registry, state, subject, rule?.NamesSchema ?? true, owner)
        {
            HasValues = hasValues,
            KeySubject = hasKeys ? keySubject : null,
            TakesPlainJson = isCdc || config.LakeSchema == "infer",
            ReadsChanges = isCdc,
            Message = rule is { NamesSchema: false } ? rule.RuleMessage : "",
        };

        bool Exists(string name) => Registry.versions(name, true, state).Length > 0;

        // The schemas of a topic that was restored under another name stay under the old name's subject.
        string SubjectOf(string part) => origins.Select(static one => one.OriginName).Append(topic.Name)
            .Select(name => $"{name}-{part}").LastOrDefault(Exists, $"{topic.Name}-{part}");
    }

    /// <summary>The facts that the first commit of a table needs.</summary>
    public async Task<TopicSchemas> DescribeAsync() => new(
        KeySubject is not null, _versions is [var newest, ..] ? (await FindAsync(0, newest.SchemaGuid)).Schema : null);

    /// <summary>Whether a key's schema is a version of the topic's key subject.</summary>
    public bool IsOfKeySubject(Framing key) =>
        SchemaSearch.uses(key.Id, key.SchemaGuid, KeySubject!, _state).Any(use => use.Item1 == KeySubject);

    /// <summary>Gives a record its schemas, or finds the reason why its value has none.</summary>
    /// <param name="record">The record.</param>
    /// <param name="problem">The reason why the record is a dead letter already. Then only its key counts.</param>
    public async ValueTask<(KafkaRecord Record, string? Problem)> AttachAsync(
        KafkaRecord record, string? problem = null)
    {
        if (KeySubject is not null && record.Key is { } key
            && Framing.TryRead(key, HeaderOf(record.Headers.Span, isKey: true), out var keyFraming)
            && await FindAsync(keyFraming.Id, keyFraming.SchemaGuid, isKey: true) is ({ } keySchema, _))
        {
            record = record with { FramedKey = new(keySchema, keyFraming) };
        }

        if (!HasValues || problem is not null || record.Value is not { } value)
        {
            return (record, problem);
        }

        var hasId = Framing.TryRead(value, HeaderOf(record.Headers.Span, isKey: false), out var framing);
        if (_isFramed && hasId)
        {
            var (named, absence) = await FindAsync(framing.Id, framing.SchemaGuid);
            var datum = ReadsChanges && named?.Format == "JSON"
                ? ConnectJson.WithoutOldRow(framing.Datum)
                : framing.Datum;
            absence ??= ExcessOf(named!, datum, framing.IsFramed);
            return (record with { Schema = named, Datum = datum, IsFramed = framing.IsFramed }, absence);
        }

        // Unless the topic specifies unframed values, only JSON is sure to fit no schema by chance.
        var choice = new SchemaChoice(value, hasId ? framing : null, isKey: false) { Guard = _guard };
        string? misfit = null;
        foreach (var version in _versions)
        {
            var (schema, absence) = await FindAsync(0, version.SchemaGuid);
            misfit ??= absence;
            if (schema is not null && (!_isFramed || schema.Format == "JSON")
                && choice.Offer(new(version.Number, version.Id, version.SchemaGuid, version.IsDeleted, schema)))
            {
                break;
            }
        }

        if (choice.Chosen is var (chosen, read))
        {
            return (record with { Schema = chosen.Schema, Datum = read.Datum, IsFramed = read.IsFramed }, null);
        }

        if (choice.Doubt is { } doubt)
        {
            return (record, $"{RowProblems.AmbiguousValue}{doubt}.");
        }

        misfit ??= choice.Problem;
        return (record, TakesPlainJson ? null
            : misfit is null ? $"The value has no schema id. Write it with a serializer that uses subject {_subject}."
            : $"The value matches no version of subject {_subject}: {misfit}");
    }

    private static ReadOnlySpan<byte> HeaderOf(ReadOnlySpan<RecordHeader> headers, bool isKey)
    {
        ReadOnlySpan<byte> last = default;
        foreach (var header in headers)
        {
            last = header.Key.Span.SequenceEqual(Framing.HeaderKey(isKey)) ? header.Value.GetValueOrDefault().Span : last;
        }

        return last;
    }

    /// <summary>The reason why a datum is too large to be read; null if it is not.</summary>
    private string? ExcessOf(Schema schema, ReadOnlyMemory<byte> datum, bool isFramed) =>
        MemoryCost.OfReading(schema, datum, isFramed) > _registry.Work.StepBytes
            ? new WorkTooLargeException("The value", _registry.Work.StepBytes).Message
            : null;

    private ValueTask<(Schema? Schema, string? Problem)> FindAsync(int id, Guid? guid, bool isKey = false) =>
        _known.TryGetValue((id, guid, isKey), out var known) ? new(known) : LoadAsync(id, guid, isKey);

    private async ValueTask<(Schema? Schema, string? Problem)> LoadAsync(int id, Guid? guid, bool isKey)
    {
        (Schema? Schema, string? Problem) known;
        if (_known.Count >= MostKnown || _knownBytes > _registry.Work.StepBytes / 4)
        {
            _known.Clear();
            _knownBytes = 0;
        }

        try
        {
            // A topic with several types of records has them under other subjects.
            var uses = SchemaSearch.uses(id, guid, isKey ? KeySubject! : _subject, _state);
            var (user, _) = uses.FirstOrDefault();
            if (user is not null && !uses.Any(use => MayReadSubject(use.Item1)))
            {
                return _known[(id, guid, isKey)] =
                    (null, $"A preview needs an ACL for Describe on a topic with schema {(object?)guid ?? id}.");
            }

            if (user is not null && Access is not null
                && !await Access.MayUseAsync(_owner, uses.Select(static use => use.Item1)))
            {
                return _known[(id, guid, isKey)] = (null, $"The topic's team may not read schema {(object?)guid ?? id}. "
                    + "One of its producers needs an ACL for Describe on a topic with that schema.");
            }

            var found = user is null
                ? null
                : await _registry.Work.RunAsync(
                    async () => await _registry.FindAsync(_state, id, guid, user), CancellationToken.None);
            known = (found?.Schema.WithMessage(isKey ? "" : Message), found is null
                ? $"The value refers to schema {(object?)guid ?? id}, which is not in the registry."
                : null);
        }
        catch (Exception invalid) when (invalid is SchemaException or WorkTooLargeException)
        {
            known = (null, $"Schema {(object?)guid ?? id} cannot be used: {invalid.Message}");
        }

        _knownBytes += known.Schema?.HeapBytes ?? 0;
        return _known[(id, guid, isKey)] = known;
    }
}
