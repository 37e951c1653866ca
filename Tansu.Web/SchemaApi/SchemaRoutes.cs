using System.Text;
using System.Text.Json;
using Tansu.Codec.Text;
using Tansu.Domain.Schemas;
using Tansu.Engine.Schemas;
using Tansu.Engine.Work;
using Tansu.Tool.Terminal;

namespace Tansu.Web.SchemaApi;

using Use = (string Subject, SubjectVersion Version);

/// <summary>The routes below <c>/schemas</c>. A client may read a schema if it may read one of its subjects.</summary>
internal sealed class SchemaRoutes(RegistryRequest asked)
{
    private const int UsualListLength = 1000;
    private const int MaxListBytes = 8 * 1024 * 1024;

    /// <summary>The subject or the context within which the request names a schema.</summary>
    private string AskedScope => SubjectName.qualify(asked.Context, asked.Call.Value("subject") ?? "");

    private IEnumerable<Use> UsesOfGuid(RegistryState state, string guid) =>
        Guid.TryParse(guid, out var parsed) ? SchemaSearch.uses(0, parsed, AskedScope, state) : [];

    /// <summary>As in Confluent's registry, a subject outside the default context finds only its own ids.</summary>
    private IEnumerable<Use> UsesOfId(RegistryState state, string text)
    {
        var (id, meant) = (RegistryCall.Number(text) ?? 0, SchemaSearch.resolve(AskedScope, state));
        return SubjectName.contextOf(meant) is not "" && SubjectName.isSubject(meant)
            && SchemaSearch.owner(id, null, AskedScope, state) is ""
            ? []
            : SchemaSearch.uses(id, null, AskedScope, state);
    }

    /// <summary>
    /// Gives references their context if the client has asked within another one. It would look for them there, and
    /// might find a stranger's.
    /// </summary>
    private SchemaContent WithContexts(SchemaContent content, string subject) =>
        SubjectName.contextOf(subject) == SubjectName.contextOf(AskedScope)
            ? content
            : RegistryRequest.Qualified(content, subject);

    /// <summary>Finds the versions that the client may read. Throws if there are none.</summary>
    /// <param name="name">The schema's id or GUID.</param>
    /// <param name="find">Finds the versions with the schema.</param>
    /// <param name="state">A state that is tried before the log's end is read; null to read it first.</param>
    private async Task<(RegistryState State, IEnumerable<Use> Uses)> FindAsync(
        string name, Func<RegistryState, string, IEnumerable<Use>> find, RegistryState? state = null)
    {
        IEnumerable<Use> Allowed(RegistryState known) =>
            find(known, name).Where(use => asked.Access.MayRead(use.Subject));
        state = state is not null && Allowed(state).Any() ? state : await asked.Schemas.ReadAsync();
        return Allowed(state).Any() ? (state, Allowed(state))
            : throw (find(state, name).Any()
                ? asked.Access.Refusal(Operation.Describe, "a topic with this schema")
                : RegistryRequest.SchemaNotFound(name));
    }

    public async Task<RegistryAnswer> GetByIdAsync(string id, bool isBare)
    {
        var (number, recent) = (RegistryCall.Number(id) ?? 0, await asked.Schemas.RecentAsync());
        var (state, uses) = await FindAsync(
            id, UsesOfId, SchemaSearch.isSettled(number, AskedScope, recent) ? recent : null);
        var (subject, version) = uses.First();
        if (SchemaSearch.owner(number, null, AskedScope, state) is not "" and var owner && asked.Access.MayRead(owner))
        {
            (subject, version) =
                (owner, Registry.versions(owner, true, state).Last(one => one.SchemaGuid == version.SchemaGuid));
        }

        var (content, text) = await asked.TextAsync(state, subject, version);
        var tags = await asked.FindTagsAsync(state, subject, version);
        return isBare ? new RegistryAnswer(200, Encoding.UTF8.GetBytes(text)) : RegistryAnswer.Object(json =>
        {
            if (AskedScope is not "")
            {
                json.WriteString("subject", subject);
                json.WriteNumber("version", version.Number);
            }

            json.WriteSchema(version.SchemaGuid, WithContexts(content, subject), text);
            json.WriteTags(tags);
            if (asked.Call.Is("fetchMaxId"))
            {
                json.WriteNumber("maxId", Registry.context(SubjectName.contextOf(subject), state).LastId);
            }
        });
    }

    public async Task<RegistryAnswer> GetByGuidAsync(string guid)
    {
        var (state, uses) = await FindAsync(guid, UsesOfGuid, await asked.Schemas.RecentAsync());
        var (subject, version) = uses.First();
        var (content, text) = await asked.TextAsync(state, subject, version);
        return RegistryAnswer.Object(
            json => json.WriteSchema(version.SchemaGuid, WithContexts(content, subject), text));
    }

    public async Task<RegistryAnswer> ListUsesAsync(string id, bool withVersions)
    {
        var uses = (await FindAsync(id, UsesOfId)).Uses.Where(use => asked.IsListed(use.Version.IsDeleted));
        return !withVersions
            ? RegistryAnswer.List(asked.Call.Page(uses.Select(static use => use.Subject).Distinct()))
            : RegistryAnswer.List(asked.Call.Page(uses), static (json, use) =>
            {
                json.WriteStartObject();
                json.WriteString("subject", use.Subject);
                json.WriteNumber("version", use.Version.Number);
                json.WriteEndObject();
            });
    }

    public async Task<RegistryAnswer> ListIdsAsync(string guid)
    {
        var ids = (await FindAsync(guid, UsesOfGuid)).Uses
            .Select(static use => (Context: SubjectName.contextOf(use.Subject), use.Version.Id));
        return RegistryAnswer.List(ids.Distinct(), static (json, one) =>
        {
            json.WriteStartObject();
            json.WriteString("context", one.Context is "" ? "." : one.Context.Trim(':'));
            json.WriteNumber("id", one.Id);
            json.WriteEndObject();
        });
    }

    public async Task<RegistryAnswer> ListSchemasAsync()
    {
        var state = await asked.Schemas.ReadAsync();
        var (withDeleted, count) = (asked.Call.Is("deleted"), asked.Call.Is("latestOnly") ? 1 : int.MaxValue);
        var aliases = (asked.Call.Is("aliases") ? asked.Subjects(state.Configs, usualPrefix: "") : [])
            .Where(static pair => pair.Value.ContainsKey("alias"))
            .ToLookup(pair => SchemaSearch.resolve(pair.Key, state), static pair => pair.Key);
        var uses = asked.Subjects(state.Subjects, usualPrefix: "").Select(static pair => pair.Key)
            .Union(aliases.Select(static meant => meant.Key).Where(asked.Access.MayRead))
            .SelectMany(subject =>
                Registry.versions(subject, withDeleted, state).TakeLast(count).Select(version => (subject, version)));
        if (asked.Call.Value("ruleType") is { Length: > 0 } type)
        {
            uses = await uses.ToAsyncEnumerable().Where(async (use, _) => DataContract.HasRule(
                (await asked.Schemas.ContentAsync(state, use.version.SchemaGuid)).RuleSet, type)).ToListAsync();
        }

        var bytes = new WorkBuffer();
        await using var json = new Utf8JsonWriter(bytes, JsonOutput.Relaxed);
        json.WriteStartArray();

        // Read some texts at once, since each may cost a round trip to the store.
        foreach (var some in asked.Call.Page(uses, UsualListLength).Chunk(4))
        {
            var contents = await Task.WhenAll(
                some.Select(use => asked.Schemas.ContentAsync(state, use.version.SchemaGuid).AsTask()));
            foreach (var ((subject, version), content) in some.Zip(contents))
            {
                json.WriteStartObject();
                json.WriteVersion(subject, version, content, content.Text);
                if (aliases.Contains(subject))
                {
                    json.WriteStrings("aliases", aliases[subject]);
                }

                json.WriteEndObject();
            }

            if (json.BytesCommitted + json.BytesPending > MaxListBytes)
            {
                return RegistryAnswer.Error(
                    413, $"The list exceeds {MaxListBytes >> 20} MiB. Paginate with offset and limit.");
            }
        }

        json.WriteEndArray();
        await json.FlushAsync();
        return new RegistryAnswer(200, bytes.ToArray());
    }
}
