using System.Text.Json;
using Tansu.Broker.Core;
using Tansu.Broker.Network;
using Tansu.Broker.Requests;
using Tansu.Domain;
using Tansu.Domain.Schemas;
using Tansu.Engine;
using Tansu.Engine.Schemas;
using Tansu.Engine.Work;
using Tansu.Schemas;
using Tansu.Schemas.Formats;
using Tansu.Tool.Schemas;
using Tansu.Tool.Terminal;
using Tansu.Web.Http;
using Tansu.Web.SchemaApi;

namespace Tansu.Web.WebConsole;

/// <summary>The schema registry for one request of the console, with the ACLs of the registry's own API.</summary>
internal sealed class ConsoleSchemas(
    Cluster cluster, TopicDirectory topics, IAuthorizer authorizer, ConnectionInfo user)
{
    private const int MaxRows = 1000;

    private readonly SubjectAccess _access =
        new(authorizer, new Requester(user.Principal, user.Address), user.Groups, user.TimeProvider);
    private Task<RegistryState>? _state;
    private Task<RegistryState>? _recent;

    /// <summary>The state in which <see cref="FindAsync"/> has last searched.</summary>
    private RegistryState _searched = Registry.initial;

    /// <summary>Whether the cluster has ever had a schema. Costs no request to the store.</summary>
    public bool IsInUse => cluster.Catalog.HasSchemaLog;

    private SchemaRegistry Schemas => cluster.Schemas;

    /// <summary>Writes the first subjects whose names contain a text, and their number.</summary>
    public async Task WriteSubjectsAsync(HttpRequest request, Utf8JsonWriter json)
    {
        var search = request.Parameter("search") ?? "";
        var state = await StateAsync();
        var total = 0;
        json.WriteStartArray("subjects");
        var named = state.Subjects.Keys.Where(name => name.Contains(search, StringComparison.OrdinalIgnoreCase));
        foreach (var name in named.Where(_access.MayRead))
        {
            if (Registry.versions(name, false, state) is [.., var latest] versions && ++total <= MaxRows)
            {
                json.WriteStartObject();
                json.WriteString("subject", name);
                json.WriteNumber("versions", versions.Length);
                json.WriteNumber("version", latest.Number);
                json.WriteNumber("id", latest.Id);
                json.WriteEndObject();
            }
        }

        json.WriteEndArray();
        json.WriteNumber("total", total);
        if (request.Parameter("topic") is { } topic)
        {
            json.WriteStartObject("ofTopic");
            json.WriteString("key", NamedSubjectOf(topic, "key") is { } key && _access.MayRead(key) ? key : null);
            json.WriteString("value", NamedSubjectOf(topic, "value") is { } value && _access.MayRead(value) ? value : null);
            json.WriteEndObject();
        }
    }

    /// <summary>Writes a version of a subject, and the numbers of all its versions.</summary>
    public async Task WriteVersionAsync(HttpRequest request, Utf8JsonWriter json)
    {
        var subject = request.Required("subject");
        var (state, version) = await VersionAsync(subject, (int)request.Number("version", 1, int.MaxValue, Registry.Latest));
        var content = await Schemas.ContentAsync(state, version.SchemaGuid);
        json.WriteNumbers("versions", Registry.versions(subject, false, state).Select(static one => one.Number));
        json.WriteString("compatibility", Registry.config(subject, state)["compatibilityLevel"].Trim('"'));
        json.WriteString("mode", RegistryJson.NameOf(Registry.mode(subject, state)));
        json.WriteNumber("version", version.Number);
        json.WriteNumber("id", version.Id);
        json.WriteString("guid", version.SchemaGuid);
        json.WriteString("format", content.Format);
        json.WriteString("schema", content.Text);
        json.WriteObjects("references", content.References, reference =>
        {
            json.WriteString("name", reference.Name);
            json.WriteString("subject", SubjectName.ofReference(subject, reference));
            json.WriteNumber("version", reference.Version);
        });
    }

    /// <summary>The subject of a topic whose keys or values have no framing; null for any other topic.</summary>
    public string? UnframedSubjectOf(string topic, bool isKey) =>
        RequiresIds(topic, isKey) ? null : NamedSubjectOf(topic, PartOf(isKey));

    /// <summary>Finds the schema that a key or value names; null if there is none that the user may read.</summary>
    public async Task<RegisteredSchema?> FindAsync(string topic, bool isKey, int id, Guid? schemaGuid)
    {
        var subject = SubjectOf(topic, isKey);

        // Ask a recent state first: many binary keys look like an id, and must not cost a request to the store.
        var state = await (_recent ??= Schemas.RecentAsync().AsTask());
        if (schemaGuid is null && !SchemaSearch.isSettled(id, subject, state)
            && SchemaSearch.uses(id, null, subject, state).Any())
        {
            state = await StateAsync();
        }

        _searched = _state is null ? state : await _state;
        return SchemaSearch.uses(id, schemaGuid, subject, state).Select(static use => use.Item1)
            .FirstOrDefault(_access.MayRead) is { } readable
            ? await Schemas.FindAsync(state, id, schemaGuid, readable)
            : null;
    }

    /// <summary>See <see cref="ForeignIds.DoubtOf"/>. The id is one that <see cref="FindAsync"/> has found.</summary>
    public string? DoubtOf(string topic, bool isKey, int id)
    {
        var own = SubjectOf(topic, isKey);
        var subjects = SchemaSearch.uses(id, null, own, _searched).Select(static use => use.Item1);
        return RequiresIds(topic, isKey)
            ? null
            : ForeignIds.DoubtOf(topic, isKey, SchemaSearch.resolve(own, _searched), subjects);
    }

    /// <summary>Loads the versions for a topic's unframed data; none if the user may not read them.</summary>
    /// <param name="topic">The topic.</param>
    /// <param name="isKey">Whether the data are keys.</param>
    /// <param name="maxBytes">The memory after which no older version is loaded.</param>
    public async Task<SchemaVersion[]> VersionsAsync(string topic, bool isKey, long maxBytes)
    {
        var subject = SubjectOf(topic, isKey);
        var state = await (_recent ??= Schemas.RecentAsync().AsTask());
        state = state.Subjects.ContainsKey(subject) ? state : await StateAsync();
        var all = _access.MayRead(subject) ? Registry.versions(subject, true, state) : [];
        var loaded = new List<SchemaVersion>();
        foreach (var one in SchemaChoice.InOrder(all, static one => one.Number, static one => one.IsDeleted)
            .Take(SchemaChoice.MaxVersions).TakeWhile(_ => maxBytes > 0))
        {
            var schema = (await Schemas.ParsedAsync(state, subject, one)).Schema.WithMessage(MessageOf(topic, isKey));
            loaded.Add(new(one.Number, one.Id, one.SchemaGuid, one.IsDeleted, schema));
            maxBytes -= schema.HeapBytes;
        }

        return [.. loaded];
    }

    /// <summary>Makes a key or value of JSON, by the latest schema of a subject, or else by a schema's id.</summary>
    /// <exception cref="SchemaException">The JSON does not fit the schema.</exception>
    public async Task<byte[]> EncodeAsync(string topic, bool isKey, string? subject, int id, ReadOnlyMemory<byte> text)
    {
        var isFramed = UnframedSubjectOf(topic, isKey) is null;
        Schema schema;
        if (subject is null)
        {
            schema = (await FindAsync(topic, isKey, id, null))?.Schema
                ?? throw new FormatException($"there is no schema {id} that you are authorized to read");
        }
        else
        {
            var (state, version) = await VersionAsync(subject, Registry.Latest);
            schema = (await Schemas.ParsedAsync(state, subject, version)).Schema;
            id = version.Id;
        }

        CountEncoding(schema, text.Length);
        try
        {
            using var document = JsonDocument.Parse(text);
            var datum = schema.WithMessage(MessageOf(topic, isKey)).Encode(document.RootElement, isFramed);
            return isFramed ? Framing.Write(id, datum) : datum;
        }
        catch (JsonException malformed)
        {
            var name = subject is null ? $"schema {id}" : $"the schema of {subject}";
            throw new FormatException($"{name} needs JSON: {malformed.Message}", malformed);
        }
    }

    /// <summary>Counts memory before an encoding. Defaults can make a datum of megabytes from a short text.</summary>
    public void CountEncoding(Schema schema, int textLength) =>
        Workspace.Use(Math.Min(schema.HeapBytes * textLength / 16, Schemas.Work.StepBytes), "The record");

    /// <inheritdoc cref="RecordEncoder.AmbiguityOf"/>
    public async Task<string?> AmbiguityOfAsync(string subject)
    {
        var (state, version) = await VersionAsync(subject, Registry.Latest);
        var content = await Schemas.ContentAsync(state, version.SchemaGuid);
        return RecordEncoder.AmbiguityOf(subject, version.Number, content.Format);
    }

    private static string PartOf(bool isKey) => isKey ? "key" : "value";

    private bool RequiresIds(string topic, bool isKey) =>
        ConfigOf(topic, $"confluent.{PartOf(isKey)}.schema.validation") == "true";

    private string MessageOf(string topic, bool isKey) =>
        ConfigOf(topic, $"tansu.{PartOf(isKey)}.schema.message") ?? "";

    private string SubjectOf(string topic, bool isKey) =>
        NamedSubjectOf(topic, PartOf(isKey)) ?? $"{topic}-{PartOf(isKey)}";

    private string? NamedSubjectOf(string topic, string part) =>
        ConfigOf(topic, $"tansu.{part}.schema.subject") is { Length: > 0 } subject ? SubjectName.qualify("", subject) : null;

    private string? ConfigOf(string topic, string name) => topics.Find(topic)?.Configs.TryFind(name)?.Value;

    private Task<RegistryState> StateAsync() => _state ??= Schemas.ReadAsync().AsTask();

    private async Task<(RegistryState State, SubjectVersion Version)> VersionAsync(string subject, int number)
    {
        _access.Require(Operation.Describe, subject);
        var state = await StateAsync();
        var found = Registry.version(subject, number, false, state);
        return found.IsOk ? (state, found.ResultValue) : throw new RegistryException(found.ErrorValue);
    }
}
