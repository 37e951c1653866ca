using Tansu.Codec.Records;
using Tansu.Domain.Schemas;
using Tansu.Engine.Schemas;
using Tansu.Engine.Work;
using Tansu.Schemas;
using Tansu.Schemas.Formats;

namespace Tansu.Host.Producing;

/// <summary>Finds the records of one request that break the schema rules of their topics.</summary>
internal sealed class SchemaValidator(SchemaRegistry registry)
{
    /// <summary>The most faults of a batch that get a reason of their own.</summary>
    private const int MostReasons = 100;

    private const int MaxReasonLength = 500;

    /// <summary>The work after which other clients get the thread. A record counts as at least 256 bytes.</summary>
    private const int BytesPerTurn = 256 * 1024, LeastBytesPerRecord = 256;

    /// <summary>The schemas that the last key and the last value had. Most batches have only these.</summary>
    private readonly Found?[] _last = new Found?[2];

    private RegistryState? _state;

    /// <summary>Whether the state has all that was registered before the request. Refusals wait for that.</summary>
    private bool _isAtEnd;

    /// <summary>The work that must end before the current record can be judged.</summary>
    private Task? _awaited;

    private long _turnBytes;

    /// <summary>Lists the faults of a batch whose records are well-formed.</summary>
    /// <exception cref="OperationCanceledException">The token was cancelled.</exception>
    /// <exception cref="SchemaException">A stored schema cannot be parsed any more.</exception>
    /// <remarks>Also throws the exceptions of <see cref="SchemaRegistry"/>.</remarks>
    public async ValueTask<List<(int Index, string Reason)>> FaultsAsync(
        ReadOnlyMemory<byte> batch, SchemaRule[] rules, CancellationToken cancellationToken)
    {
        _state ??= await registry.RecentAsync();
        _awaited = null;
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
                    faults.Add((place.Index, faults.Count < MostReasons ? Reason(rule, problem) : "Invalid too."));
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
            return $"names no schema. Write it with a serializer that uses subject {SubjectText(rule)}";
        }

        var found = _last[rule.IsAboutKeys ? 0 : 1];
        if (found is null || !ReferenceEquals(found.Rule, rule) || found.Id != framing.Id || found.Guid != framing.SchemaGuid)
        {
            var finding = FindAsync(rule, framing.Id, framing.SchemaGuid);
            if (!finding.IsCompletedSuccessfully)
            {
                _awaited = finding.AsTask();
                return null;
            }

            found = finding.Result;
        }

        var known = rule.AppendsTypeName && !found.IsOfTypesSubject(framing, _state!) ? null : found.Schema;
        var problem = known is null ? found.Absence
            : rule.ChecksData && ProblemOf(known.Schema, framing) is { } wrong
                ? $"does not fit schema {known.Id}: {wrong}"
                : null;
        if (problem is not null && !_isAtEnd && (known is null || !rule.NamesSchema))
        {
            // Another broker may just have registered the schema.
            _awaited = ReadToEndAsync();
        }

        return problem;
    }

    private static string? ProblemOf(Schema schema, in Framing framing)
    {
        Workspace.Use(MemoryCost.OfChecking(schema, framing.Datum), "Checking the record");
        return schema.ProblemOf(framing.Datum, framing.IsFramed);
    }

    private async ValueTask<Found> FindAsync(SchemaRule rule, int id, Guid? guid)
    {
        var (subject, state) = (rule.RuleSubject, _state!);
        var schema = rule.NamesSchema
            ? await registry.FindAsync(
                state, id, guid, rule.AppendsTypeName ? null : SchemaSearch.demanded(id, guid, subject, state))
            : Registry.version(subject, Registry.Latest, false, state) is { IsOk: true } latest
                ? await registry.ParsedAsync(state, subject, latest.ResultValue)
                : null;
        return _last[rule.IsAboutKeys ? 0 : 1] = new Found(rule, id, guid, schema);
    }

    private async Task ReadToEndAsync()
    {
        _state = await registry.ReadAsync();
        _isAtEnd = true;
        Array.Clear(_last);
    }

    // The type's own name stays out, since the schema may be one that the producer must not read.
    private static string SubjectText(SchemaRule rule) =>
        rule.AppendsTypeName ? $"{rule.RuleSubject}<name of its type>" : rule.RuleSubject;

    private static string Reason(SchemaRule rule, string problem) =>
        $"The {(rule.IsAboutKeys ? "key" : "value")} {problem.AsSpan(0, Math.Min(problem.Length, MaxReasonLength))}.";

    /// <summary>The schema for a rule and a record's framing; null if the subject has none.</summary>
    private sealed record Found(SchemaRule Rule, int Id, Guid? Guid, RegisteredSchema? Schema)
    {
        private (string? Name, bool IsThere) _lastType;

        public string Absence => Rule.NamesSchema
            ? $"names schema {(object?)Guid ?? Id}, which subject {SubjectText(Rule)} does not have. Register it there"
            : $"must fit subject {Rule.RuleSubject}, which has no schema. Register one";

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
