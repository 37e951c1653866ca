using System.Text;
using Tansu.Domain.Schemas;
using Tansu.Engine.Schemas;
using Tansu.Schemas;

namespace Tansu.Web.SchemaApi;

/// <summary>The routes below <c>/subjects</c> and <c>/compatibility</c>.</summary>
internal sealed class SubjectRoutes(RegistryRequest asked)
{
    private HashSet<(string, int)>? _imported;

    private static SubjectVersion VersionOf(RegistryState state, string subject, string version, bool withDeleted)
    {
        var found = Registry.version(subject, RegistryCall.Version(version), withDeleted, state);
        return found.IsOk ? found.ResultValue : throw new RegistryException(found.ErrorValue);
    }

    /// <summary>Finds the subject that a name or its alias stands for, and requires an ACL for it.</summary>
    private string SubjectOf(RegistryState state, string name, Operation operation)
    {
        var subject = SubjectName.qualify(asked.Context, name);
        var meant = SchemaSearch.resolve(subject, state);
        if (meant != subject)
        {
            asked.Access.Require(Operation.Describe, subject);
        }

        return asked.Access.Require(operation, meant);
    }

    /// <summary>The subjects in other contexts that answer in a subject's place, if the client may read them.</summary>
    /// <remarks>An importer would take a namesake that it is importing for the subject itself.</remarks>
    private IEnumerable<string> Namesakes(RegistryState state, string subject) => SchemaSearch.namesakes(subject, state)
        .Where(other => asked.Access.MayRead(other) && state.Modes.GetValueOrDefault(other) != RegistryMode.Import);

    private async Task<(RegistryState State, string Subject)> ReadAsync(string name, Operation operation)
    {
        var state = await asked.Schemas.ReadAsync();
        return (state, SubjectOf(state, name, operation));
    }

    /// <summary>Reads a schema. The client must be allowed to read the schemas that it refers to.</summary>
    private SchemaRequest ReadSchema(RegistryState state, string subject)
    {
        SchemaReference Allowed(SchemaReference reference)
        {
            var target = SubjectName.ofReference(subject, reference);
            if (ImportedVersion(state, target, reference.Version) is { } imported)
            {
                // A later version, which the client may not read, could become the latest meanwhile.
                return new(reference.Name, reference.Subject, imported.Number);
            }

            asked.Access.Require(Operation.Describe, target);
            return reference;
        }

        var request = RegistryJson.ReadSchema(asked.Call);
        return request with { References = Array.ConvertAll(request.References, Allowed) };
    }

    private bool IsImported(RegistryState state, string subject, SubjectVersion version) =>
        (_imported ??= SchemaSearch.importedBy(asked.Access.MayRead, state)).Contains((subject, version.Number));

    /// <summary>Finds a version that the client may read only because one of its schemas refers to it.</summary>
    private SubjectVersion? ImportedVersion(RegistryState state, string subject, int number) =>
        !asked.Access.MayRead(subject)
        && Registry.version(subject, number, withDeleted: true, state) is { IsOk: true } found
        && IsImported(state, subject, found.ResultValue)
            ? found.ResultValue
            : null;

    /// <summary>
    /// Answers with an imported version if the request has its schema. Protobuf's serializers register or look up each
    /// imported file, although their user has ACLs only for the topic.
    /// </summary>
    private async Task<RegistryAnswer?> FindImportedAsync(RegistryState state, string name, Operation operation)
    {
        var subject = SubjectName.qualify(asked.Context, name);
        return !asked.Access.Allows(operation, subject)
            && Array.Exists(Registry.versions(subject, false, state), one => IsImported(state, subject, one))
            && ReadSchema(state, subject) is { Text: not null, Id: null, Version: null } request
            && await asked.Schemas.Registrar.LookUpAsync(state, subject, request, withDeleted: false) is { } found
            && IsImported(state, subject, found)
            ? await AnswerAsync(state, subject, found)
            : null;
    }

    public async Task<RegistryAnswer> ListSubjectsAsync() => RegistryAnswer.List(asked.Call.Page(
        asked.Subjects((await asked.Schemas.ReadAsync()).Subjects, usualPrefix: ":*:")
            .Where(pair => asked.IsListed(pair.Value.Versions.All(static version => version.IsDeleted)))
            .Select(static pair => pair.Key)));

    public async Task<RegistryAnswer> ListVersionsAsync(string name)
    {
        var (state, subject) = await ReadAsync(name, Operation.Describe);
        var versions = Registry.versions(subject, asked.Call.Is("deleted") || asked.Call.Is("deletedOnly"), state);
        var numbers = asked.Call.Is("deletedAsNegative")
            ? Registry.versions(subject, true, state).Select(static one => one.IsDeleted ? -one.Number : one.Number)
            : versions.Where(one => asked.IsListed(one.IsDeleted)).Select(static one => one.Number);
        return versions.Length == 0
            ? throw RegistryRequest.SubjectNotFound(subject)
            : RegistryAnswer.List(asked.Call.Page(numbers));
    }

    public async Task<RegistryAnswer> GetVersionAsync(string name, string version, bool isBare)
    {
        var (state, subject) = (await asked.Schemas.ReadAsync(), SubjectName.qualify(asked.Context, name));
        bool HasVersion(string one) =>
            Registry.version(one, RegistryCall.Version(version), asked.Call.Is("deleted"), state).IsOk;
        if (ImportedVersion(state, subject, RegistryCall.Version(version)) is not { } found)
        {
            subject = SubjectOf(state, name, Operation.Describe);
            subject = HasVersion(subject) ? subject : Namesakes(state, subject).FirstOrDefault(HasVersion) ?? subject;
            found = VersionOf(state, subject, version, asked.Call.Is("deleted"));
        }

        return isBare
            ? new RegistryAnswer(200, Encoding.UTF8.GetBytes((await asked.TextAsync(state, subject, found)).Text))
            : await AnswerAsync(state, subject, found);
    }

    public async Task<RegistryAnswer> ListReferringAsync(string name, string version)
    {
        var (state, subject) = await ReadAsync(name, Operation.Describe);
        var number = VersionOf(state, subject, version, withDeleted: true).Number;
        var referring = Registry.referring(subject, [number], state).Where(use => asked.IsListed(use.Item2.IsDeleted));
        return RegistryAnswer.List(asked.Call.Page(referring.Select(static use => use.Item2.Id).Distinct().Order()));
    }

    public async Task<RegistryAnswer> FindByMetadataAsync(string name)
    {
        var (state, subject) = await ReadAsync(name, Operation.Describe);
        var versions = Registry.versions(subject, asked.Call.Is("deleted"), state);
        foreach (var version in Enumerable.Reverse(versions))
        {
            var metadata = (await asked.Schemas.ContentAsync(state, version.SchemaGuid)).Metadata;
            if (asked.Call.Values("key").Zip(asked.Call.Values("value"))
                .All(pair => DataContract.PropertyOf(metadata, pair.First) == pair.Second))
            {
                return await AnswerAsync(state, subject, version);
            }
        }

        throw versions.Length == 0 ? RegistryRequest.SubjectNotFound(subject) : RegistryRequest.SchemaNotFound("");
    }

    public async Task<RegistryAnswer> LookUpAsync(string name)
    {
        var state = await asked.Schemas.ReadAsync();
        if (await FindImportedAsync(state, name, Operation.Describe) is { } imported)
        {
            return imported;
        }

        var subject = SubjectOf(state, name, Operation.Describe);
        var (request, withDeleted) = (ReadSchema(state, subject), asked.Call.Is("deleted"));
        bool Exists(string one) => Registry.versions(one, withDeleted, state).Length > 0;
        bool MayRefer(string one) =>
            Array.TrueForAll(request.References, used => asked.Access.MayRead(SubjectName.ofReference(one, used)));
        foreach (var one in Namesakes(state, subject).Where(MayRefer).Prepend(subject).Where(Exists))
        {
            try
            {
                if (await asked.Schemas.Registrar.LookUpAsync(state, one, request, withDeleted) is { } found)
                {
                    return await AnswerAsync(state, one, found);
                }
            }
            catch (SchemaException) when (one != subject)
            {
                // The other context lacks a reference of the schema.
            }
        }

        throw Exists(subject) ? RegistryRequest.SchemaNotFound("") : RegistryRequest.SubjectNotFound(subject);
    }

    public async Task<RegistryAnswer> RegisterAsync(string name)
    {
        var state = await asked.Schemas.ReadAsync();
        if (await FindImportedAsync(state, name, Operation.Write) is { } imported)
        {
            return imported;
        }

        var subject = SubjectOf(state, name, Operation.Write);
        var request = ReadSchema(state, subject);
        if (request.Id is not null)
        {
            // The client chooses among the ids that all subjects of the context share.
            asked.Access.Require(Operation.AlterConfigs, SubjectName.contextOf(subject));
        }

        if (request.IsForced)
        {
            // Forcing does what the level NONE would.
            asked.Access.Require(Operation.AlterConfigs, subject);
        }

        (var version, state) = await asked.Schemas.Registrar.RegisterAsync(subject, request, asked.AuditAsync);
        return await AnswerAsync(state, subject, version);
    }

    /// <summary>Registers a version's schema anew, with other tags, metadata or rules.</summary>
    public async Task<RegistryAnswer> EditTagsAsync(string name, string version)
    {
        var (state, subject) = await ReadAsync(name, Operation.Write);
        var edited = await asked.Schemas.ContentAsync(state, VersionOf(state, subject, version, false).SchemaGuid);
        var latest = await asked.Schemas.ContentAsync(state, VersionOf(state, subject, "latest", false).SchemaGuid);
        var next = Registry.versions(subject, true, state)[^1].Number + 1;
        var request = RegistryJson.ReadTagEdit(asked.Call, edited, latest.RuleSet, next);
        (var added, state) = await asked.Schemas.Registrar.RegisterAsync(subject, request, asked.AuditAsync);
        return await AnswerAsync(state, subject, added);
    }

    public async Task<RegistryAnswer> DeleteAsync(string name, string? version)
    {
        var (state, subject) = await ReadAsync(name, Operation.Delete);
        var command = version is null
            ? RegistryCommand.NewDeleteSubject(subject, asked.Call.Is("permanent"))
            : RegistryCommand.NewDeleteVersion(subject, RegistryCall.Version(version), asked.Call.Is("permanent"));
        try
        {
            var deleted = state.Subjects.ContainsKey(subject)
                ? ((RegistryReply.RegistryChanged)await asked.SubmitAsync(command)).deleted
                : throw RegistryRequest.SubjectNotFound(subject);
            return version is null
                ? RegistryAnswer.List(deleted)
                : RegistryAnswer.Of(json => json.WriteNumberValue(deleted[0]));
        }
        catch (RegistryException refused) when (refused.Code == RegistryError.ReferenceExists && !MayShow(refused))
        {
            throw new RegistryException(
                refused.Code,
                "One or more references exist to the schema, from a subject that you may not describe. Ask its owner "
                + "or an administrator to delete the referring version first.");
        }

        // The rules know no ACLs, and end their message with the referring subject.
        bool MayShow(RegistryException refused) => state.Subjects.Keys.Any(other =>
            refused.Message.EndsWith($" of subject {other}.", StringComparison.Ordinal) && asked.Access.MayRead(other));
    }

    /// <summary>Any valid schema is compatible with the latest version of a subject that has none.</summary>
    public async Task<RegistryAnswer> CheckAsync(string name, string? version)
    {
        var (state, subject) = await ReadAsync(name, Operation.Describe);
        var number = RegistryCall.Version(version ?? "latest");
        var only = version is not null && Registry.version(subject, number, false, state) is { IsOk: true } found
            ? found.ResultValue
            : number == Registry.Latest ? null
            : throw new RegistryException(RegistryError.VersionNotFound, $"Version {number} not found.");
        List<string> problems;
        try
        {
            problems = await asked.Schemas.Registrar.CheckAsync(state, subject, ReadSchema(state, subject), only);
        }
        catch (SchemaException invalid) when (asked.Call.Is("verbose"))
        {
            problems = [$"Invalid schema: {invalid.Message}"];
        }

        return RegistryAnswer.Object(json =>
        {
            json.WriteBoolean("is_compatible", problems.Count == 0);
            if (asked.Call.Is("verbose"))
            {
                json.WriteStartArray("messages");
                problems.ForEach(json.WriteStringValue);
                json.WriteEndArray();
            }
        });
    }

    private async Task<RegistryAnswer> AnswerAsync(RegistryState state, string subject, SubjectVersion version)
    {
        var (content, text) = await asked.TextAsync(state, subject, version);
        var tags = await asked.FindTagsAsync(state, subject, version);
        return RegistryAnswer.Object(json =>
        {
            json.WriteVersion(subject, version, content, text);
            json.WriteTags(tags);
        });
    }
}
