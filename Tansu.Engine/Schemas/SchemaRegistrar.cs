using System.Security.Cryptography;
using System.Text;
using Microsoft.FSharp.Collections;
using Microsoft.FSharp.Core;
using Tansu.Domain;
using Tansu.Domain.Schemas;
using Tansu.Engine.Work;
using Tansu.Schemas;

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

    /// <summary>The id to import.</summary>
    public int? Id { get; init; }

    /// <summary>The version to import.</summary>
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

    /// <summary>Adds a schema to a subject, unless the subject has it.</summary>
    /// <returns>The version, and a state that has it.</returns>
    /// <exception cref="RegistryException">The schema is incompatible, or the rules refuse it.</exception>
    public async Task<(SubjectVersion Version, RegistryState State)> RegisterAsync(
        string subject, SchemaRequest request, Func<AuditedChange[], Task>? auditAsync = null)
    {
        var begun = clock.GetTimestamp();
        while (true)
        {
            RequireTime(begun);
            var (state, entry, _) = await registry.ReadEndAsync();
            var isImport = Registry.mode(subject, state) == RegistryMode.Import;
            var draft = await DraftAsync(state, subject, request, isImport);
            if (request.Id is null
                && await FindSameAsync(state, subject, request, draft, withDeleted: false, isLookup: false) is { } same
                && (request.Version ?? same.Number) == same.Number)
            {
                return (same, state);
            }

            if (request.Id is null && Registry.mode(subject, state) == RegistryMode.ReadWrite
                && await ProblemsAsync(state, subject, draft, only: null) is [_, ..] problems)
            {
                throw new RegistryException(
                    RegistryError.Incompatible,
                    $"Schema being registered is incompatible with an earlier schema for subject \"{subject}\", "
                    + $"details: [{string.Join("; ", problems)}]");
            }

            var registration = new Registration(
                subject, draft.Content, draft.Hashes, Some(request.Id), Some(request.Version), Some(request.SchemaGuid), entry, draft.Config);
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
        var draft = await DraftAsync(state, subject, request, withDeleted);
        return await FindSameAsync(state, subject, request, draft, withDeleted, isLookup: true);
    }

    /// <summary>Lists the reasons why a schema breaks its subject's compatibility level.</summary>
    /// <param name="state">The state.</param>
    /// <param name="subject">The subject.</param>
    /// <param name="request">The schema.</param>
    /// <param name="only">The version to compare with; null for those that a registration would compare with.</param>
    public async Task<List<string>> CheckAsync(RegistryState state, string subject, SchemaRequest request, SubjectVersion? only)
    {
        return await ProblemsAsync(state, subject, await DraftAsync(state, subject, request, isAsSent: false), only);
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
            : latest is not null && (request.Metadata ?? request.RuleSet) is not null ? (latest.Format, latest.Text, latest.References)
            : throw new SchemaException("the schema is empty");
        references = Array.ConvertAll(references, one => new SchemaReference(
            one.Name,
            one.Subject,
            SchemaRegistry.Referenced(state, SubjectName.ofReference(subject, one), one.Version, isAsSent).Number));
        SchemaReference[] sorted = [.. references.OrderBy(static one => one.Name, StringComparer.Ordinal)];
        var schema = await registry.ParseAsync(state, subject, format, text, references);
        var (normal, normalizes) = (schema.NormalText, request.Normalizes || (!isAsSent && config.GetValueOrDefault("normalize") == "true"));
        string Merged(string name, string? own, string? inherited) => isAsSent ? own ?? "" : DataContract.Merge(
            config.GetValueOrDefault($"default{name}"), own ?? inherited, config.GetValueOrDefault($"override{name}"));
        var content = new SchemaContent(
            format,
            normalizes ? normal : schema.Text,
            normalizes ? sorted : references,
            Merged("Metadata", request.Metadata, latest?.Metadata),
            Merged("RuleSet", request.RuleSet, latest?.RuleSet));
        if (content.Text.Length > Schema.MaxLength || content.Metadata.Length + content.RuleSet.Length > DataContract.MaxLength)
        {
            throw new RegistryException(
                RegistryError.SchemaTooLarge,
                $"A stored schema has at most {Schema.MaxLength} characters, and its metadata and rules {DataContract.MaxLength}.");
        }

        var whole = Hash(format, content.Text, content.References, content.Metadata, content.RuleSet);
        return new Draft(schema, content, new SchemaHashes(whole, Hash(format, normal, sorted)), config, normalizes);
    }

    /// <remarks>Serializers send no metadata and no rules, and find a version with any.</remarks>
    private async Task<SubjectVersion?> FindSameAsync(
        RegistryState state, string subject, SchemaRequest request, Draft draft, bool withDeleted, bool isLookup)
    {
        var versions = Registry.versions(subject, withDeleted, state);
        if (Array.FindLast(versions, one => state.Schemas[one.SchemaGuid].Hashes.Whole == draft.Hashes.Whole) is { } exact)
        {
            return exact;
        }

        SubjectVersion? alike = null;
        foreach (var version in Enumerable.Reverse(versions).Where(one => state.Schemas[one.SchemaGuid].Hashes.Normal == draft.Hashes.Normal))
        {
            var content = await registry.ContentAsync(state, version.SchemaGuid);
            if ((string.IsNullOrEmpty(request.Metadata) || content.Metadata == draft.Content.Metadata)
                && (string.IsNullOrEmpty(request.RuleSet) || content.RuleSet == draft.Content.RuleSet))
            {
                if (draft.IsNormalized || content.Text == draft.Content.Text)
                {
                    return version;
                }

                alike ??= version;
            }
        }

        return isLookup ? alike : null;
    }

    private async Task<List<string>> ProblemsAsync(RegistryState state, string subject, Draft draft, SubjectVersion? only)
    {
        var begun = clock.GetTimestamp();
        var level = draft.Config["compatibilityLevel"].Trim('"');
        var group = draft.Config.GetValueOrDefault("compatibilityGroup");
        var problems = new List<string>();
        foreach (var version in level == "NONE" ? [] : only is null ? Enumerable.Reverse(Registry.versions(subject, false, state)) : [only])
        {
            RequireTime(begun);
            if (group is not null && DataContract.GroupOf(draft.Content.Metadata, group) is { } own
                && own != DataContract.GroupOf(
                    (await registry.ContentAsync(state, version.SchemaGuid)).Metadata, group))
            {
                continue;
            }

            var old = (await registry.ParsedAsync(state, subject, version)).Schema;
            if (old.Format != draft.Schema.Format)
            {
                problems.Add($"version {version.Number} is {old.Format}, and the new schema is {draft.Schema.Format}");
                break;
            }

            // A comparison may remember each pair of types: 80 bytes for each pair of kilobytes.
            var pairBytes = old.HeapBytes * draft.Schema.HeapBytes / 12_500;
            Workspace.Use(Math.Min(pairBytes, registry.Work.StepBytes), "The comparison");
            problems.AddRange(level.StartsWith("FORWARD", StringComparison.Ordinal) ? [] : draft.Schema.ProblemsReading(old)
                .Select(problem => $"the new schema cannot read data of version {version.Number}: {problem}"));
            problems.AddRange(level.StartsWith("BACKWARD", StringComparison.Ordinal) ? [] : old.ProblemsReading(draft.Schema)
                .Select(problem => $"version {version.Number} cannot read data of the new schema: {problem}"));
            if (problems.Count > 0 || !level.EndsWith("_TRANSITIVE", StringComparison.Ordinal))
            {
                break;
            }
        }

        return problems.Count == 0 ? [] : [.. problems.Take(MaxProblems), $"the compatibility level is {level}"];
    }

    private sealed record Draft(
        Schema Schema, SchemaContent Content, SchemaHashes Hashes, FSharpMap<string, string> Config, bool IsNormalized);
}
