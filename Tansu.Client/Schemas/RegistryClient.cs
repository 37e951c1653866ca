using System.Text.Json.Nodes;

namespace Tansu.Client;

/// <summary>A client of any schema registry with Confluent's REST API. Several threads may use it.</summary>
/// <remarks>
/// Each method throws a <see cref="KafkaClientException"/> if the registry refuses, or does not answer in time. Methods
/// that look something up return null or nothing if the registry does not have it.
/// </remarks>
internal sealed partial class RegistryClient
{
    /// <summary>The number that stands for the latest version of a subject.</summary>
    public const int Latest = -1;

    private const int MaxReferences = 1000;

    /// <summary>Looks up a schema by its id. A subject, if one is given, lets the registry find the context.</summary>
    public async Task<RegisteredSchema?> SchemaAsync(int id, string? subject, CancellationToken cancellationToken)
    {
        var context = RegisteredSchema.ContextOf(subject ?? "");
        Task<RegisteredSchema?> AskAsync(string scope) => FindAsync(
            $"schemas/ids/{id}{(scope is "" ? "" : $"?subject={Escape(scope)}")}",
            answer => RegisteredSchema.Read(answer) with { Id = id, Subject = (string?)answer["subject"] ?? context },
            cancellationToken);

        // A topic with several types of records has them under other subjects.
        return await AskAsync(subject ?? "") ?? (subject is null ? null : await AskAsync(context));
    }

    /// <summary>Looks up a schema by its GUID.</summary>
    public Task<RegisteredSchema?> SchemaAsync(Guid guid, CancellationToken cancellationToken) =>
        FindAsync($"schemas/guids/{guid}", RegisteredSchema.Read, cancellationToken);

    /// <summary>Looks up a version of a subject, or the <see cref="Latest"/>.</summary>
    public async Task<RegisteredSchema?> VersionAsync(
        string subject, int version, bool withDeleted, CancellationToken cancellationToken) =>
        await OwnAsync(
            subject,
            await SearchAsync(subject, version, withDeleted, cancellationToken),
            withDeleted,
            cancellationToken);

    /// <summary>Does the same, but a subject of that name in another context may answer, as for serializers.</summary>
    public Task<RegisteredSchema?> SearchAsync(
        string subject, int version, bool withDeleted, CancellationToken cancellationToken) =>
        FindAsync(PathOf(subject, version) + Deleted(withDeleted), RegisteredSchema.Read, cancellationToken);

    /// <summary>Fetches all schemas that one refers to, directly or not. Each stands after its references.</summary>
    public async Task<List<(string Name, string Text)>> ReferencesAsync(
        RegisteredSchema schema, CancellationToken cancellationToken)
    {
        var (found, seen) = (new List<(string, string)>(), new HashSet<string>());
        await AddAsync(schema);
        return found;

        async Task AddAsync(RegisteredSchema referring)
        {
            foreach (var reference in referring.References.Where(reference => seen.Add(reference.Name)))
            {
                var (name, subject, version) = (reference.Name, referring.SubjectOf(reference), reference.Version);
                var referred = seen.Count > MaxReferences
                    ? throw Failure($"has a schema with more than {MaxReferences} references")
                    : await SearchAsync(subject, version, withDeleted: true, cancellationToken)
                        ?? throw Failure(
                            $"is missing version {version} of subject {subject}, which another schema references");
                await AddAsync(referred);
                found.Add((name, referred.Text));
            }
        }
    }

    /// <summary>Lists the subjects in order.</summary>
    public Task<string[]> SubjectsAsync(bool withDeleted, CancellationToken cancellationToken) =>
        CallAsync<string[]>(
            HttpMethod.Get,
            "subjects" + Deleted(withDeleted),
            null,
            answer => [.. answer.AsArray().Select(name => (string?)name ?? "").Order(StringComparer.Ordinal)],
            cancellationToken);

    /// <summary>Lists the subjects that have a schema, which was found by its id.</summary>
    public async Task<string[]> SubjectsOfAsync(RegisteredSchema schema, CancellationToken cancellationToken) =>
        await FindAsync<string[]>(
            $"schemas/ids/{schema.Id}/subjects?deleted=true"
            + (RegisteredSchema.ContextOf(schema.Subject) is not "" and var scope ? $"&subject={Escape(scope)}" : ""),
            static answer => [.. answer.AsArray().Select(static name => (string?)name ?? "")],
            cancellationToken) ?? [];

    /// <summary>Lists the versions of a subject in order.</summary>
    public async Task<int[]> VersionsAsync(string subject, bool withDeleted, CancellationToken cancellationToken) =>
        await FindAsync($"subjects/{Escape(subject)}/versions{Deleted(withDeleted)}", Numbers, cancellationToken) ?? [];

    /// <summary>Registers a schema, unless the subject has it already. Returns its id.</summary>
    public Task<int> RegisterAsync(
        string subject, RegisteredSchema schema, bool normalize, CancellationToken cancellationToken) =>
        CallAsync(
            HttpMethod.Post,
            $"subjects/{Escape(subject)}/versions{(normalize ? "?normalize=true" : "")}",
            schema.ToJson(),
            answer => (int)RegisteredSchema.Needed(answer, "id"),
            cancellationToken);

    /// <summary>Looks up the version of a subject that has this schema.</summary>
    public async Task<RegisteredSchema?> LookUpAsync(
        string subject, RegisteredSchema schema, bool normalize, bool withDeleted, CancellationToken cancellationToken)
    {
        var found = await SendAsync<RegisteredSchema?>(
            HttpMethod.Post,
            $"subjects/{Escape(subject)}?deleted={Word(withDeleted)}{(normalize ? "&normalize=true" : "")}",
            (schema with { Id = 0, Version = 0, SchemaGuid = null }).ToJson(),
            RegisteredSchema.Read,
            mayBeMissing: true,
            cancellationToken);
        return await OwnAsync(subject, found, withDeleted, cancellationToken);
    }

    /// <summary>Returns the reasons why a subject's compatibility level refuses a schema; none if it fits.</summary>
    public Task<string[]> ProblemsAsync(
        string subject, RegisteredSchema schema, bool normalize, CancellationToken cancellationToken) =>
        CallAsync<string[]>(
            HttpMethod.Post,
            $"compatibility/subjects/{Escape(subject)}/versions?verbose=true{(normalize ? "&normalize=true" : "")}",
            schema.ToJson(),
            answer => (bool)RegisteredSchema.Needed(answer, "is_compatible")
                ? []
                : [.. (answer["messages"]?.AsArray() ?? []).Select(text => $"{text}").DefaultIfEmpty(
                    "no reason given")],
            cancellationToken);

    /// <summary>Deletes a version, or for null the subject. Returns the deleted versions.</summary>
    public async Task<int[]> DeleteAsync(
        string subject, int? version, bool permanently, CancellationToken cancellationToken) =>
        await SendAsync<int[]?>(
            HttpMethod.Delete,
            (version is { } number ? PathOf(subject, number) : $"subjects/{Escape(subject)}")
                + (permanently ? "?permanent=true" : ""),
            null,
            answer => answer is JsonArray ? Numbers(answer) : [(int)answer],
            mayBeMissing: true,
            cancellationToken) ?? [];

    /// <summary>Looks up a subject's own config, or for null the global one, in the form that sets it.</summary>
    public Task<JsonObject?> ConfigAsync(string? subject, CancellationToken cancellationToken) =>
        FindAsync(
            PathOf("config", subject),
            answer =>
            {
                var config = answer.AsObject();
                if (config.Remove("compatibilityLevel", out var level))
                {
                    config["compatibility"] = level;
                }

                return config;
            },
            cancellationToken);

    /// <summary>Sets a subject's config, or for null the global one.</summary>
    public Task SetConfigAsync(string? subject, JsonObject config, CancellationToken cancellationToken) =>
        CallAsync(HttpMethod.Put, PathOf("config", subject), config, answer => answer, cancellationToken);

    /// <summary>Deletes a subject's own config, if it has one.</summary>
    public Task DeleteConfigAsync(string subject, CancellationToken cancellationToken) =>
        SendAsync(HttpMethod.Delete, PathOf("config", subject), null, answer => answer, mayBeMissing: true, cancellationToken);

    /// <summary>Looks up a subject's own mode.</summary>
    public Task<string?> ModeAsync(string subject, CancellationToken cancellationToken) =>
        FindAsync(PathOf("mode", subject), answer => $"{RegisteredSchema.Needed(answer, "mode")}", cancellationToken);

    /// <summary>Looks up the compatibility level and the mode that apply to a subject, its own or inherited.</summary>
    public async Task<(string Level, string Mode)> SettingsAsync(string subject, CancellationToken cancellationToken)
    {
        Task<string> AskAsync(string route, string field) => CallAsync(
            HttpMethod.Get,
            PathOf(route, subject) + "?defaultToGlobal=true",
            null,
            answer => $"{RegisteredSchema.Needed(answer, field)}",
            cancellationToken);

        return (await AskAsync("config", "compatibilityLevel"), await AskAsync("mode", "mode"));
    }

    /// <summary>Sets a subject's mode, even if the subject has versions. With null, the global mode applies.</summary>
    public Task SetModeAsync(string subject, string? mode, CancellationToken cancellationToken) =>
        SendAsync(
            mode is null ? HttpMethod.Delete : HttpMethod.Put,
            PathOf("mode", subject) + (mode is null ? "" : "?force=true"),
            mode is null ? null : new JsonObject { ["mode"] = mode },
            answer => answer,
            mayBeMissing: mode is null,
            cancellationToken);

    /// <summary>
    /// Drops an answer that the registry's search has found in another context. An alias, or a context in the
    /// registry's address, also gives the answer another subject. The list of versions is never searched.
    /// </summary>
    private async Task<RegisteredSchema?> OwnAsync(
        string subject, RegisteredSchema? found, bool withDeleted, CancellationToken cancellationToken) =>
        found is null || found.Subject == subject || RegisteredSchema.ContextOf(found.Subject) is ""
            || (await VersionsAsync(subject, withDeleted, cancellationToken) is [var first, ..]
                && (await SearchAsync(subject, first, withDeleted, cancellationToken))?.Subject == found.Subject)
            ? found
            : null;

    private static int[] Numbers(JsonNode answer) => [.. answer.AsArray().Select(number => (int?)number ?? 0).Order()];

    private static string Word(bool value) => value ? "true" : "false";

    private static string Deleted(bool withDeleted) => withDeleted ? "?deleted=true" : "";

    private static string PathOf(string route, string? subject) =>
        subject is null ? route : $"{route}/{Escape(subject)}";

    private static string PathOf(string subject, int version) =>
        $"subjects/{Escape(subject)}/versions/{(version == Latest ? "latest" : $"{version}")}";

    // HTTP drops these segments from a path, so the request would reach another route.
    private static string Escape(string subject) => subject is "" or "." or ".."
        ? throw new KafkaClientException($"'{subject}' is not a valid subject name", isRetriable: false)
        : Uri.EscapeDataString(subject);
}
