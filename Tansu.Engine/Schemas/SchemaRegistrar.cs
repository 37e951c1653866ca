using System.Security.Cryptography;
using System.Text;
using Microsoft.FSharp.Collections;
using Microsoft.FSharp.Core;
using Tansu.Domain;
using Tansu.Domain.Schemas;
using Tansu.Engine.Work;
using Tansu.Schemas;
using Tansu.Schemas.Formats;
using Tansu.Schemas.Tags;

namespace Tansu.Engine.Schemas;

/// <summary>A schema that a client registers, looks up or checks.</summary>
/// <param name="Format">AVRO, JSON or PROTOBUF.</param>
/// <param name="Text">The schema; null to keep that of the latest version, with other metadata or rules.</param>
/// <param name="References">The schemas that it uses.</param>
public sealed record SchemaRequest(string Format, string? Text, SchemaReference[] References)
{
    /// <summary>The metadata by <see cref="DataContract.Read"/>; null to keep that of the latest version.</summary>
    public string? Metadata { get; init; }

    /// <summary>The rules by <see cref="DataContract.Read"/>; null to keep those of the latest version.</summary>
    public string? RuleSet { get; init; }

    /// <summary>Whether to normalize the text, even if the subject's configuration does not ask for that.</summary>
    public bool Normalizes { get; init; }

    /// <summary>Whether to register the schema without comparing it with earlier versions.</summary>
    public bool IsForced { get; init; }

    /// <summary>The tags to write into the text.</summary>
    public TaggedEntity[] AddedTags { get; init; } = [];

    /// <summary>The tags to take out of the text.</summary>
    public TaggedEntity[] RemovedTags { get; init; } = [];

    /// <summary>Whether the text also gets the tags of the latest version.</summary>
    public bool InheritsTags { get; init; }

    /// <summary>The id to import.</summary>
    public int? Id { get; init; }

    /// <summary>The number that the version must get; -1 to make the schema the latest version.</summary>
    public int? Version { get; init; }

    /// <summary>The GUID to import.</summary>
    public Guid? SchemaGuid { get; init; }
}

/// <summary>
/// Registers, looks up and checks schemas. The broker that takes a request parses and compares their texts. The rules
/// then accept a schema only if its subject has not changed meanwhile.
/// </summary>
/// <param name="registry">The stored schemas.</param>
/// <param name="clock">The clock.</param>
/// <param name="timeout">The longest time for the attempts of a registration, and for its comparisons.</param>
/// <remarks>An invalid schema causes a <see cref="SchemaException"/>.</remarks>
public sealed class SchemaRegistrar(SchemaRegistry registry, TimeProvider clock, TimeSpan timeout)
{
    private const int MaxProblems = 20;

    private readonly KnownRequests _known = new();

    /// <summary>Adds a schema to a subject, unless the subject has it.</summary>
    /// <returns>The version, and a state that has it.</returns>
    /// <exception cref="RegistryException">The schema is incompatible, or the rules refuse it.</exception>
    public async Task<(SubjectVersion Version, RegistryState State)> RegisterAsync(
        string subject, SchemaRequest request, Func<AuditedChange[], Task>? auditAsync = null)
    {
        var begun = clock.GetTimestamp();
        var key = KeyOf("register", subject, request);
        while (true)
        {
            RequireTime(begun);
            var (state, entry, _) = await registry.ReadEndAsync();
            if (_known.Find(state, key) is { } known)
            {
                return (known, state);
            }

            var isImport = Registry.mode(subject, state) == RegistryMode.Import;
            var draft = await DraftAsync(state, subject, request, isImport);
            var versions = Registry.versions(subject, false, state);
            versions = request.Version == Registry.Latest ? [.. versions.TakeLast(1)]
                : Array.FindAll(versions, one => (request.Version ?? one.Number) == one.Number);
            if (request.Id is null
                && await FindSameAsync(state, subject, versions, request, draft, isLookup: false) is { } same)
            {
                _known.Add(state, key, same);
                return (same, state);
            }

            if (!isImport)
            {
                draft.RequireNoFlaw();
            }

            if (request is { Id: null, IsForced: false } && Registry.mode(subject, state) == RegistryMode.ReadWrite
                && await ProblemsAsync(state, subject, draft, only: null) is [_, ..] problems)
            {
                throw new RegistryException(
                    RegistryError.Incompatible,
                    $"Schema being registered is incompatible with an earlier schema for subject \"{subject}\", "
                    + $"details: [{string.Join("; ", problems)}]");
            }

            var (id, guid) = (Some(request.Id), Some(request.SchemaGuid));
            var number = Some(request.Version == Registry.Latest ? null : request.Version);
            var registration = new Registration(
                subject, draft.Content, draft.Hashes, id, number, guid, entry, draft.Config);
            var reply = await registry.SubmitAsync(RegistryCommand.NewRegisterSchema(registration), auditAsync);
            if (reply is RegistryReply.Registered { version: var added }
                && registry.Log!.Replica.Current.State is var after && after.Schemas.ContainsKey(added.SchemaGuid))
            {
                return (added, after);
            }
        }
    }

    /// <summary>Finds the newest version of a subject that has a schema; null if there is none.</summary>
    public async Task<SubjectVersion?> LookUpAsync(RegistryState state, string subject, SchemaRequest request, bool withDeleted)
    {
        var key = KeyOf(withDeleted ? "look up deleted" : "look up", subject, request);
        if (_known.Find(state, key) is { } known)
        {
            return known;
        }

        var draft = await DraftAsync(state, subject, request with { Version = null }, withDeleted);
        var versions = Registry.versions(subject, withDeleted, state);
        var found = await FindSameAsync(state, subject, versions, request, draft, isLookup: true);
        if (found is null && !draft.Schema.IsReadable)
        {
            draft.RequireNoFlaw();
        }

        _known.Add(state, key, found);
        return found;
    }

    /// <summary>Lists the reasons why a schema breaks its subject's compatibility level.</summary>
    /// <param name="state">The state.</param>
    /// <param name="subject">The subject.</param>
    /// <param name="request">The schema.</param>
    /// <param name="only">The version to compare with; null for those that a registration would compare with.</param>
    public async Task<List<string>> CheckAsync(RegistryState state, string subject, SchemaRequest request, SubjectVersion? only)
    {
        var draft = await DraftAsync(state, subject, request, isAsSent: false);
        draft.RequireNoFlaw();
        return await ProblemsAsync(state, subject, draft, only);
    }

    /// <summary>Lists the tags in the text of a version.</summary>
    public async Task<TaggedEntity[]> TagsAsync(RegistryState state, string subject, SubjectVersion version)
    {
        var schema = (await registry.ParsedAsync(state, subject, version)).Schema;
        Workspace.Use(MemoryCost.OfTags(schema), "Finding the tags");
        return SchemaTags.Of(schema);
    }

    private static FSharpValueOption<T> Some<T>(T? value)
        where T : struct => value is { } some ? FSharpValueOption<T>.NewValueSome(some) : FSharpValueOption<T>.ValueNone;

    private static Guid Hash(string format, string text, SchemaReference[] references, params string[] further)
    {
        using var hash = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
        string[] parts =
            [format, text, .. further, .. references.SelectMany(static one => (string[])[one.Name, one.Subject, $"{one.Version}"])];
        foreach (var part in parts)
        {
            hash.AppendData(Encoding.UTF8.GetBytes($"{part.Length}:{part}"));
        }

        return new Guid(hash.GetHashAndReset().AsSpan(0, 16), bigEndian: true);
    }

    /// <summary>Hashes a request as serializers send it; null for one with further fields.</summary>
    private static Guid? KeyOf(string action, string subject, SchemaRequest request) => request is
    {
        Text: { } text, Metadata: null, RuleSet: null, Id: null, Version: null, SchemaGuid: null,
        AddedTags: [], RemovedTags: [], InheritsTags: false,
    }
        ? Hash(request.Format, text, request.References, action, subject, request.Normalizes ? "normal" : "")
        : null;

    private void RequireTime(long begun)
    {
        if (clock.GetElapsedTime(begun) > timeout)
        {
            throw new TimeoutException("The subject changes too often, or has too many versions to compare with.");
        }
    }

    /// <param name="state">The state.</param>
    /// <param name="subject">The subject.</param>
    /// <param name="request">The schema.</param>
    /// <param name="isAsSent">Whether the schema inherits nothing, and may refer to softly deleted versions.</param>
    private async Task<Draft> DraftAsync(RegistryState state, string subject, SchemaRequest request, bool isAsSent)
    {
        var config = Registry.config(subject, state);
        var latest = !isAsSent && Registry.version(subject, Registry.Latest, false, state) is { IsOk: true } found
            ? await registry.ContentAsync(state, found.ResultValue.SchemaGuid)
            : null;
        var (format, text, references) = request.Text is not null ? (request.Format, request.Text, request.References)
            : latest is not null && request is not { Metadata: null, RuleSet: null, Version: null }
                ? (latest.Format, latest.Text, latest.References)
            : throw new SchemaException("the schema is empty");
        references = Array.ConvertAll(references, one => new SchemaReference(
            one.Name,
            one.Subject,
            SchemaRegistry.Referenced(state, SubjectName.ofReference(subject, one), one.Version, isAsSent).Number));
        SchemaReference[] sorted = [.. references.OrderBy(static one => one.Name, StringComparer.Ordinal)];
        var schema = await registry.ParseAsync(state, subject, format, text, references);
        TaggedEntity[] added = request.InheritsTags && latest is not null
            ? [.. request.AddedTags, .. await TagsAsync(state, subject, Registry.versions(subject, false, state)[^1])]
            : request.AddedTags;
        if (added.Length + request.RemovedTags.Length > 0)
        {
            Workspace.Use(MemoryCost.OfTags(schema), "Editing the tags");
            text = SchemaTags.Edit(schema, added, request.RemovedTags);
            schema = await registry.ParseAsync(state, subject, format, text, references);
        }

        var (normal, normalizes) = (schema.NormalText, request.Normalizes || (!isAsSent && config.GetValueOrDefault("normalize") == "true"));
        string Merged(string name, string? own, string? inherited) => isAsSent ? own ?? "" : DataContract.Merge(
            config.GetValueOrDefault($"default{name}"), own ?? inherited, config.GetValueOrDefault($"override{name}"));
        var metadata = Merged("Metadata", request.Metadata, latest?.Metadata);
        if (!isAsSent && (request.Version.HasValue || DataContract.VersionIn(metadata) is not null))
        {
            // The number makes an older schema a new one, with an id of its own.
            var last = Registry.versions(subject, true, state).LastOrDefault()?.Number ?? 0;
            metadata = DataContract.WithVersion(metadata, last + 1);
        }

        var content = new SchemaContent(
            format,
            normalizes ? normal : schema.Text,
            normalizes ? sorted : references,
            metadata,
            Merged("RuleSet", request.RuleSet, latest?.RuleSet));
        if (content.Text.Length > Schema.MaxLength || content.Metadata.Length + content.RuleSet.Length > DataContract.MaxLength)
        {
            throw new RegistryException(
                RegistryError.SchemaTooLarge,
                $"A stored schema is limited to {Schema.MaxLength} characters, and its metadata and rules to "
                + $"{DataContract.MaxLength}.");
        }

        var whole = Hash(format, content.Text, content.References, content.Metadata, content.RuleSet);
        return new Draft(schema, content, new SchemaHashes(whole, Hash(format, normal, sorted)), config, normalizes);
    }

    /// <remarks>Serializers send no metadata and no rules, and find a version with any.</remarks>
    private async Task<SubjectVersion?> FindSameAsync(
        RegistryState state,
        string subject,
        SubjectVersion[] versions,
        SchemaRequest request,
        Draft draft,
        bool isLookup)
    {
        if (Array.FindLast(versions, one => state.Schemas[one.SchemaGuid].Hashes.Whole == draft.Hashes.Whole) is { } exact)
        {
            return exact;
        }

        SubjectVersion? alike = null;
        foreach (var version in Enumerable.Reverse(versions).Where(one => state.Schemas[one.SchemaGuid].Hashes.Normal == draft.Hashes.Normal))
        {
            var content = await registry.ContentAsync(state, version.SchemaGuid);
            if (draft.HasContractOf(content, version.Number, request))
            {
                if (draft.IsNormalized || draft.Schema.IsStoredAs(content.Text))
                {
                    return version;
                }

                alike ??= version;
            }
        }

        return (isLookup ? alike : null) ?? await FindResolvedAsync(state, subject, versions, request, draft);
    }

    /// <summary>Finds the version whose references a generated Avro class has written out.</summary>
    private async Task<SubjectVersion?> FindResolvedAsync(
        RegistryState state, string subject, SubjectVersion[] versions, SchemaRequest request, Draft draft)
    {
        var (begun, normal) = (clock.GetTimestamp(), (string?)null);
        var referring = Enumerable.Reverse(versions).Where(one => state.Schemas[one.SchemaGuid].Uses.Length > 0);
        foreach (var version in draft.Content is { Format: "AVRO", References: [] } ? referring : [])
        {
            RequireTime(begun);
            var known = (await registry.ParsedAsync(state, subject, version)).Schema;
            Workspace.Use(Math.Min(known.HeapBytes, registry.Work.StepBytes), "The schema");
            if (known.ResolvedText(normalizes: true) == (normal ??= draft.Schema.NormalText)
                && draft.HasContractOf(await registry.ContentAsync(state, version.SchemaGuid), version.Number, request))
            {
                return version;
            }
        }

        return null;
    }

    /// <summary>Lists the breaches of <c>confluent:reserved</c>.</summary>
    private async Task<IEnumerable<string>> ReservedProblemsAsync(
        RegistryState state, Draft draft, SubjectVersion? last)
    {
        var reserved = DataContract.ReservedIn(draft.Content.Metadata);
        var before = last is null ? "" : (await registry.ContentAsync(state, last.SchemaGuid)).Metadata;
        return DataContract.ReservedIn(before).Except(reserved)
            .Select(static name => $"the field {name} was removed from confluent:reserved")
            .Concat(reserved.Where(draft.Schema.HasField).Select(static name => $"the field {name} is reserved"));
    }

    private async Task<List<string>> ProblemsAsync(RegistryState state, string subject, Draft draft, SubjectVersion? only)
    {
        var begun = clock.GetTimestamp();
        var level = draft.Config["compatibilityLevel"].Trim('"');
        var group = draft.Config.GetValueOrDefault("compatibilityGroup");
        var isLenient = draft.Config.GetValueOrDefault("compatibilityPolicy") == "\"LENIENT\"";
        IReadOnlyList<string> Reading(Schema reader, Schema writer) =>
            isLenient ? reader.LenientProblemsReading(writer) : reader.ProblemsReading(writer);
        var versions = only is null ? Registry.versions(subject, false, state) : [only];
        List<string> problems = draft.Config.GetValueOrDefault("validateFields") == "true"
            ? [.. await ReservedProblemsAsync(state, draft, versions.LastOrDefault())]
            : [];
        foreach (var version in level == "NONE" ? [] : Enumerable.Reverse(versions))
        {
            RequireTime(begun);
            if (group is not null && DataContract.GroupOf(draft.Content.Metadata, group)
                != DataContract.GroupOf((await registry.ContentAsync(state, version.SchemaGuid)).Metadata, group))
            {
                continue;
            }

            var old = (await registry.ParsedAsync(state, subject, version)).Schema;
            if (old.Format != draft.Schema.Format)
            {
                problems.Add($"version {version.Number} is {old.Format}, and the new schema is {draft.Schema.Format}");
                break;
            }

            if (Array.Find([old, draft.Schema], static one => !one.IsReadable) is { } unreadable)
            {
                problems.Add(
                    $"Tansu cannot compare the new schema with version {version.Number} ({unreadable.Flaw}): register "
                    + "it with force=true, or set the compatibility level to NONE");
                break;
            }

            // A comparison may remember each pair of types: 80 bytes for each pair of kilobytes.
            var pairBytes = old.HeapBytes * draft.Schema.HeapBytes / 12_500;
            Workspace.Use(Math.Min(pairBytes, registry.Work.StepBytes), "The comparison");
            problems.AddRange(level.StartsWith("FORWARD", StringComparison.Ordinal) ? [] : Reading(draft.Schema, old)
                .Select(problem => $"the new schema cannot read data of version {version.Number}: {problem}"));
            problems.AddRange(level.StartsWith("BACKWARD", StringComparison.Ordinal) ? [] : Reading(old, draft.Schema)
                .Select(problem => $"version {version.Number} cannot read data of the new schema: {problem}"));
            if (problems.Count > 0 || !level.EndsWith("_TRANSITIVE", StringComparison.Ordinal))
            {
                break;
            }
        }

        return problems.Count == 0 ? [] : [.. problems.Take(MaxProblems), $"the compatibility level is {level}"];
    }

    private sealed record Draft(
        Schema Schema, SchemaContent Content, SchemaHashes Hashes, FSharpMap<string, string> Config, bool IsNormalized)
    {
        public void RequireNoFlaw()
        {
            if (Schema.Flaw is { } flaw && Config.GetValueOrDefault("validateNewSchemas") != "false")
            {
                throw new SchemaException(flaw);
            }
        }

        /// <summary>Whether a version has the metadata and the rules that a request has named.</summary>
        public bool HasContractOf(SchemaContent known, int number, SchemaRequest request) =>
            (string.IsNullOrEmpty(request.RuleSet) || known.RuleSet == Content.RuleSet)
            && (string.IsNullOrEmpty(request.Metadata)
                || (DataContract.WithVersion(known.Metadata, 0) == DataContract.WithVersion(Content.Metadata, 0)
                    && (DataContract.VersionIn(request.Metadata) is not { } named
                        || named == (DataContract.VersionIn(known.Metadata) ?? $"{number}"))));
    }
}
