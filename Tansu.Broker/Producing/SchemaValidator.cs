using Tansu.Codec.Records;
using Tansu.Domain.Schemas;
using Tansu.Engine.Schemas;
using Tansu.Engine.Work;
using Tansu.Schemas;
using Tansu.Schemas.Formats;

namespace Tansu.Broker.Producing;

/// <summary>Finds the records of one request that break the schema rules of their topics.</summary>
/// <param name="registry">The schemas.</param>
/// <param name="mayReadSubject">Whether the producer may read a subject. Reasons quote names from its schema.</param>
internal sealed class SchemaValidator(SchemaRegistry registry, Func<string, bool> mayReadSubject)
{
    /// <summary>The most faults of a batch that get a reason of their own.</summary>
    private const int MostReasons = 100;

    private const int MaxReasonLength = 500;

    /// <summary>The work after which other clients get the thread. A record counts as at least 256 bytes.</summary>
    private const int BytesPerTurn = 256 * 1024, LeastBytesPerRecord = 256;

    /// <summary>The memory of a lookup's result, without its schema.</summary>
    private const int FoundBytes = 4096;

    /// <summary>The schemas of this batch. The registry's cache may be too small for a batch that mixes them.</summary>
    private readonly Dictionary<(bool IsKey, int Id, Guid? Guid), Found> _known = [];

    /// <summary>The schemas that the last key and the last value had. Most batches have only these.</summary>
    private readonly Found?[] _last = new Found?[2];

    private RegistryState? _state;

    /// <summary>Whether the state has all that was registered before the request. Refusals wait for that.</summary>
    private bool _isAtEnd;

    /// <summary>The work that must end before the current record can be judged.</summary>
    private Task? _awaited;

    private long _turnBytes;
    private long _knownBytes;

    /// <summary>The first reason why a record of the last batch could not be validated; null for none.</summary>
    public string? Unchecked { get; private set; }

    /// <summary>The ids of the last batch's schemas that have a pattern which is skipped, with that pattern.</summary>
    public Dictionary<int, string>? Skipped { get; private set; }

    /// <summary>Lists the faults of a batch whose records are well-formed.</summary>
    /// <exception cref="OperationCanceledException">The token was cancelled.</exception>
    /// <exception cref="SchemaException">A stored schema cannot be parsed any more.</exception>
    /// <remarks>Also throws the exceptions of <see cref="SchemaRegistry"/>.</remarks>
    public async ValueTask<List<(int Index, string Reason)>> FaultsAsync(
        ReadOnlyMemory<byte> batch, SchemaRule[] rules, CancellationToken cancellationToken)
    {
        _state ??= await registry.RecentAsync();
        (_awaited, Unchecked, Skipped) = (null, null, null);
        Forget();
        using var records = new RecordReader(batch);
        var faults = new List<(int, string)>();
        var place = default(RecordReader.Place);
        while (!TakeTurn(records, ref place, rules, faults, cancellationToken))
        {
            await (_awaited ?? Task.CompletedTask).WaitAsync(cancellationToken);
            await Task.Yield();
            (_awaited, _turnBytes) = (null, 0);
        }

        return faults;
    }

    /// <summary>Judges records from a place on. Returns false if it has to be called again.</summary>
    private bool TakeTurn(
        RecordReader records, ref RecordReader.Place place, SchemaRule[] rules, List<(int, string)> faults, CancellationToken token)
    {
        for (var cursor = records.From(place); faults.Count < RecordBatchValidation.MostFaults && cursor.MoveNext();)
        {
            token.ThrowIfCancellationRequested();
            foreach (var rule in rules)
            {
                var problem = ProblemOf(cursor.Current, rule);
                if (_awaited is not null)
                {
                    return false;
                }

                if (problem is not null)
                {
                    faults.Add((place.Index, faults.Count < MostReasons ? Reason(rule, problem) : "Also invalid."));
                    break;
                }
            }

            _turnBytes += Math.Max(LeastBytesPerRecord, cursor.Next.Position - place.Position);
            place = cursor.Next;
            if (_turnBytes > BytesPerTurn)
            {
                return false;
            }
        }

        return true;
    }

    private string? ProblemOf(in Record record, SchemaRule rule)
    {
        if ((rule.IsAboutKeys ? record.Key : record.Value) is not { } payload)
        {
            // Tombstones and records without a key pass, as with Confluent.
            return null;
        }

        var framing = new Framing(0, null, payload, IsFramed: false);
        if (rule.NamesSchema && !Framing.TryRead(record, rule.IsAboutKeys, out framing))
        {
            return $"has no schema ID. Produce it with a serializer that uses subject {SubjectText(rule)}";
        }

        var found = _last[rule.IsAboutKeys ? 0 : 1];
        if ((found is null || found.Id != framing.Id || found.Guid != framing.SchemaGuid)
            && !_known.TryGetValue((rule.IsAboutKeys, framing.Id, framing.SchemaGuid), out found))
        {
            var finding = FindAsync(rule, framing.Id, framing.SchemaGuid);
            if (!finding.IsCompletedSuccessfully)
            {
                _awaited = finding.AsTask();
                return null;
            }

            found = finding.Result;
        }

        var isKnown = rule.AppendsTypeName ? found.IsOfTypesSubject(framing, _state!) : found.Exists;
        var problem = !isKnown ? found.Absence : rule.ChecksData ? ProblemOf(rule, found.Schema!, framing) : null;
        if (problem is not null && isKnown && !rule.NamesSchema
            && Framing.TryRead(record, rule.IsAboutKeys, out var unexpected) && unexpected.IsFramed)
        {
            problem = "seems to have a schema ID, but the topic expects none. To accept IDs, set "
                + $"confluent.{(rule.IsAboutKeys ? "key" : "value")}.schema.validation=true. As it is, it {problem}";
        }

        if (problem is not null && !_isAtEnd && (!isKnown || !rule.NamesSchema))
        {
            // Another broker may just have registered the schema.
            _awaited = ReadToEndAsync();
        }

        return problem;
    }

    private string? ProblemOf(SchemaRule rule, RegisteredSchema known, in Framing framing)
    {
        Workspace.Use(MemoryCost.OfChecking(known.Schema, framing.Datum), "Checking the record");
        _turnBytes += known.Schema.ExtraWorkBytes(framing.Datum.Length);
        var (problem, gap) = known.Schema.Validate(framing.Datum, framing.IsFramed);
        if (known.Schema.SkippedPattern is { } pattern)
        {
            (Skipped ??= [])[known.Id] = pattern;
        }

        if (gap is not null)
        {
            var refusal =
                $"cannot be validated against schema {known.Id} of subject {SubjectText(rule)}. Change the schema, "
                + "or configure the topic to validate only ids: ";
            Unchecked ??= Reason(rule, refusal + gap);
            return refusal + Disclose(known, gap);
        }

        return problem is null ? null : $"does not match schema {known.Id}: {Disclose(known, problem)}";
    }

    private string Disclose(RegisteredSchema known, string detail) =>
        _state!.Schemas[known.SchemaGuid].Subjects.Any(mayReadSubject)
            ? detail
            : "the details need an ACL for Describe on a topic with this schema";

    private async ValueTask<Found> FindAsync(SchemaRule rule, int id, Guid? guid)
    {
        var (subject, state) = (rule.RuleSubject, _state!);
        if (rule is { ChecksData: false, AppendsTypeName: false })
        {
            var exists = SchemaRegistry.Has(state, id, guid, SchemaSearch.demanded(id, guid, subject, state));
            return Keep(new(rule, id, guid, exists, null));
        }

        var schema = rule.NamesSchema
            ? await registry.FindAsync(
                state, id, guid, rule.AppendsTypeName ? null : SchemaSearch.demanded(id, guid, subject, state))
            : Registry.version(subject, Registry.Latest, false, state) is { IsOk: true } latest
                ? await registry.ParsedAsync(state, subject, latest.ResultValue)
                : null;
        if (schema is not null && !rule.NamesSchema)
        {
            schema = schema with { Schema = schema.Schema.WithMessage(rule.RuleMessage) };
        }

        return Keep(new(rule, id, guid, schema is not null, schema));
    }

    private Found Keep(Found found)
    {
        var bytes = FoundBytes + (found.Schema?.Schema.HeapBytes ?? 0);
        if (_knownBytes + bytes <= registry.Work.StepBytes / 2)
        {
            _knownBytes += bytes;
            _known[(found.Rule.IsAboutKeys, found.Id, found.Guid)] = found;
        }

        return _last[found.Rule.IsAboutKeys ? 0 : 1] = found;
    }

    private void Forget()
    {
        Array.Clear(_last);
        _known.Clear();
        _knownBytes = 0;
    }

    private async Task ReadToEndAsync()
    {
        _state = await registry.ReadAsync();
        _isAtEnd = true;
        Forget();
    }

    // The type's own name stays out, since the schema may be one that the producer must not read.
    private static string SubjectText(SchemaRule rule) =>
        rule.AppendsTypeName ? $"{rule.RuleSubject}<name of its type>" : rule.RuleSubject;

    private static string Reason(SchemaRule rule, string problem) =>
        $"The {(rule.IsAboutKeys ? "key" : "value")} {problem.AsSpan(0, Math.Min(problem.Length, MaxReasonLength))}.";

    /// <summary>The schema for a rule and a record's framing. It is parsed only if the rule needs that.</summary>
    private sealed record Found(SchemaRule Rule, int Id, Guid? Guid, bool Exists, RegisteredSchema? Schema)
    {
        private (string? Name, bool IsThere) _lastType;

        public string Absence => Rule.NamesSchema
            ? $"uses schema {(object?)Guid ?? Id}, which is not registered under subject {SubjectText(Rule)}. "
                + "Register it there"
            : $"must match subject {Rule.RuleSubject}, which has no schema. Register one";

        /// <summary>Whether the subject that is named after a datum's type has the schema.</summary>
        public bool IsOfTypesSubject(in Framing framing, RegistryState state)
        {
            var name = Schema?.Schema.TypeNameOf(framing.Datum, framing.IsFramed);
            if (!ReferenceEquals(name, _lastType.Name))
            {
                _lastType = (name, name is not null && state.Schemas[Schema!.SchemaGuid].IsOf(Rule.RuleSubject + name));
            }

            return _lastType.IsThere;
        }
    }
}
