using System.Text;
using Tansu.Domain;
using Tansu.Domain.Schemas;
using Tansu.Engine.Schemas;
using Tansu.Schemas;

namespace Tansu.Host.SchemaApi;

/// <content>The routes below <c>/subjects</c> and <c>/compatibility</c>.</content>
internal sealed partial class RegistryApi
{
    private static SubjectVersion VersionOf(RegistryState state, string subject, string version, bool withDeleted)
    {
        var found = Registry.version(subject, RegistryCall.Version(version), withDeleted, state);
        return found.IsOk ? found.ResultValue : throw new RegistryException(found.ErrorValue);
    }

    /// <summary>Finds the subject that a name or its alias stands for, and requires an ACL for it.</summary>
    private string SubjectOf(RegistryState state, string name, Operation operation)
    {
        var subject = SubjectName.qualify(_context, name);
        var meant = SchemaSearch.resolve(subject, state);
        if (meant != subject)
        {
            _access.Require(Operation.Describe, subject);
        }

        return _access.Require(operation, meant);
    }

    /// <summary>The subjects in other contexts that answer in a subject's place, if the client may read them.</summary>
    /// <remarks>The mirror of 0.2.0 would take a namesake that it is importing for the subject itself.</remarks>
    private IEnumerable<string> Namesakes(RegistryState state, string subject) => SchemaSearch.namesakes(subject, state)
        .Where(other => _access.MayRead(other) && state.Modes.GetValueOrDefault(other) != RegistryMode.Import);

    private async Task<(RegistryState State, string Subject)> ReadAsync(string name, Operation operation)
    {
        var state = await _schemas.ReadAsync();
        return (state, SubjectOf(state, name, operation));
    }

    /// <summary>Reads a schema. The client must be allowed to read the schemas that it refers to.</summary>
    private SchemaRequest ReadSchema(string subject)
    {
        var request = RegistryJson.ReadSchema(_call);
        Array.ForEach(request.References, reference => _access.Require(Operation.Describe, SubjectName.ofReference(subject, reference)));
        return request;
    }

    private bool IsListed(bool isDeleted) => _call.Is("deletedOnly") ? isDeleted : !isDeleted || _call.Is("deleted");

    /// <summary>The subjects that begin with <c>subjectPrefix</c>, in which <c>:*:</c> is any context.</summary>
    private IEnumerable<KeyValuePair<string, Subject>> Subjects(RegistryState state, string usualPrefix)
    {
        var prefix = _call.Value("subjectPrefix") ?? (_context is "" ? usualPrefix : "");
        var isAnywhere = prefix.StartsWith(":*:", StringComparison.Ordinal);
        prefix = isAnywhere ? prefix[3..] : SubjectName.qualify(_context, prefix);
        return state.Subjects.Where(pair => SubjectName.contextOf(pair.Key) is var context
            && (isAnywhere || context == SubjectName.contextOf(prefix))
            && pair.Key.AsSpan(isAnywhere ? context.Length : 0).StartsWith(prefix, StringComparison.Ordinal)
            && _access.MayRead(pair.Key));
    }

    private async Task<RegistryAnswer> ListSubjectsAsync() => RegistryAnswer.List(_call.Page(
        Subjects(await _schemas.ReadAsync(), usualPrefix: ":*:")
            .Where(pair => IsListed(pair.Value.Versions.All(static version => version.IsDeleted)))
            .Select(static pair => pair.Key)));

    private async Task<RegistryAnswer> ListVersionsAsync(string name)
    {
        var (state, subject) = await ReadAsync(name, Operation.Describe);
        var versions = Registry.versions(subject, _call.Is("deleted") || _call.Is("deletedOnly"), state);
        return versions.Length == 0
            ? throw SubjectNotFound(subject)
            : RegistryAnswer.List(_call.Page(versions.Where(one => IsListed(one.IsDeleted)).Select(static one => one.Number)));
    }

    private async Task<RegistryAnswer> GetVersionAsync(string name, string version, bool isBare)
    {
        var (state, subject) = await ReadAsync(name, Operation.Describe);
        bool HasVersion(string one) =>
            Registry.version(one, RegistryCall.Version(version), _call.Is("deleted"), state).IsOk;
        subject = HasVersion(subject) ? subject : Namesakes(state, subject).FirstOrDefault(HasVersion) ?? subject;
        var found = VersionOf(state, subject, version, _call.Is("deleted"));
        return isBare
            ? new RegistryAnswer(200, Encoding.UTF8.GetBytes((await TextAsync(state, subject, found)).Text))
            : await AnswerAsync(state, subject, found);
    }

    private async Task<RegistryAnswer> ListReferringAsync(string name, string version)
    {
        var (state, subject) = await ReadAsync(name, Operation.Describe);
        var referring = Registry.referring(subject, [VersionOf(state, subject, version, withDeleted: true).Number], state);
        return RegistryAnswer.List(_call.Page(
            referring.Where(static use => !use.Item2.IsDeleted).Select(static use => use.Item2.Id).Distinct().Order()));
    }

    private async Task<RegistryAnswer> FindByMetadataAsync(string name)
    {
        var (state, subject) = await ReadAsync(name, Operation.Describe);
        var versions = Registry.versions(subject, _call.Is("deleted"), state);
        foreach (var version in Enumerable.Reverse(versions))
        {
            var metadata = (await _schemas.ContentAsync(state, version.SchemaGuid)).Metadata;
            if (_call.Values("key").Zip(_call.Values("value")).All(pair => DataContract.PropertyOf(metadata, pair.First) == pair.Second))
            {
                return await AnswerAsync(state, subject, version);
            }
        }

        throw versions.Length == 0 ? SubjectNotFound(subject) : SchemaNotFound("");
    }

    private async Task<RegistryAnswer> LookUpAsync(string name)
    {
        var (state, subject) = await ReadAsync(name, Operation.Describe);
        var (request, withDeleted) = (ReadSchema(subject), _call.Is("deleted"));
        bool Exists(string one) => Registry.version(one, Registry.Latest, withDeleted, state).IsOk;
        bool MayRefer(string one) =>
            Array.TrueForAll(request.References, used => _access.MayRead(SubjectName.ofReference(one, used)));
        foreach (var one in Namesakes(state, subject).Where(MayRefer).Prepend(subject).Where(Exists))
        {
            try
            {
                if (await _schemas.Registrar.LookUpAsync(state, one, request, withDeleted) is { } found)
                {
                    return await AnswerAsync(state, one, found);
                }
            }
            catch (SchemaException) when (one != subject)
            {
                // The other context lacks a reference of the schema.
            }
        }

        throw Exists(subject) ? SchemaNotFound("") : SubjectNotFound(subject);
    }

    private async Task<RegistryAnswer> RegisterAsync(string name)
    {
        var subject = (await ReadAsync(name, Operation.Write)).Subject;
        var request = ReadSchema(subject);
        if (request.Id is not null)
        {
            // The client chooses among the ids that all subjects of the context share.
            _access.Require(Operation.AlterConfigs, SubjectName.contextOf(subject));
        }

        var (version, state) = await _schemas.Registrar.RegisterAsync(subject, request, AuditAsync);
        return await AnswerAsync(state, subject, version);
    }

    private async Task<RegistryAnswer> DeleteAsync(string name, string? version)
    {
        var (state, subject) = await ReadAsync(name, Operation.Delete);
        var command = version is null
            ? RegistryCommand.NewDeleteSubject(subject, _call.Is("permanent"))
            : RegistryCommand.NewDeleteVersion(subject, RegistryCall.Version(version), _call.Is("permanent"));
        var deleted = state.Subjects.ContainsKey(subject)
            ? ((RegistryReply.RegistryChanged)await SubmitAsync(command)).deleted
            : throw SubjectNotFound(subject);
        return version is null ? RegistryAnswer.List(deleted) : RegistryAnswer.Of(json => json.WriteNumberValue(deleted[0]));
    }

    /// <summary>Any valid schema is compatible with the latest version of a subject that has none.</summary>
    private async Task<RegistryAnswer> CheckAsync(string name, string? version)
    {
        var (state, subject) = await ReadAsync(name, Operation.Describe);
        var isNew = Registry.version(subject, Registry.Latest, false, state).IsError;
        var only = version is null || (isNew && RegistryCall.Version(version) == Registry.Latest)
            ? null
            : VersionOf(state, subject, version, withDeleted: false);
        var problems = await _schemas.Registrar.CheckAsync(state, subject, ReadSchema(subject), only);
        return RegistryAnswer.Object(json =>
        {
            json.WriteBoolean("is_compatible", problems.Count == 0);
            if (_call.Is("verbose"))
            {
                json.WriteStartArray("messages");
                problems.ForEach(json.WriteStringValue);
                json.WriteEndArray();
            }
        });
    }

    private async Task<RegistryAnswer> AnswerAsync(RegistryState state, string subject, SubjectVersion version)
    {
        var (content, text) = await TextAsync(state, subject, version);
        return RegistryAnswer.Object(json => json.WriteVersion(subject, version, content, text));
    }

    private async Task<(SchemaContent Content, string Text)> TextAsync(RegistryState state, string subject, SubjectVersion version)
    {
        var content = await _schemas.ContentAsync(state, version.SchemaGuid);
        return content.Format is "PROTOBUF" && "serialized".Equals(_call.Value("format"), StringComparison.OrdinalIgnoreCase)
            ? (content, (await _schemas.ParsedAsync(state, subject, version)).Schema.SerializedText)
            : (content, content.Text);
    }
}
