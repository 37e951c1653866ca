using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Nodes;
using Tansu.Client;
using Tansu.CommandLine;
using Tansu.Tool.Connecting;
using Tansu.Tool.Mirror;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Schemas;

/// <summary>Runs `tansu schema`, with any registry that has Confluent's API.</summary>
internal sealed class SchemaCommands(RegistryClient registry, CommandOutput output)
{
    private static readonly JsonSerializerOptions Readable = new()
    {
        WriteIndented = true,
        NewLine = "\n",
        Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping,
    };

    /// <exception cref="KafkaClientException">The registry refuses or is silent, or a file is missing.</exception>
    public Task RunAsync(SchemaTask task) => task switch
    {
        SchemaTask.RegisterSchema register => RegisterAsync(register.Item),
        SchemaTask.CheckSchema check => CheckAsync(check.Item),
        SchemaTask.ListSubjects list => ListAsync(list.patterns),
        SchemaTask.ShowVersion show => ShowAsync(show.subject, show.version),
        SchemaTask.ShowSchemaId show => ShowAsync(show.id),
        SchemaTask.ConfigureSubject config => new SubjectSettings(registry, output, config).RunAsync(),
        SchemaTask.DeleteSubjects delete => DeleteAsync(delete),
        SchemaTask.MirrorSchemas mirror => MirrorAsync(mirror.target),
        _ => throw new ArgumentOutOfRangeException(nameof(task)),
    };

    /// <summary>Tells the format of a schema by the name of its file, or else by its content.</summary>
    internal static string FormatOf(string path, string text) => Path.GetExtension(path).ToLowerInvariant() switch
    {
        ".avsc" => "AVRO",
        ".proto" => "PROTOBUF",
        var ending => JsonOf(text) switch
        {
            null => ending is ".json" || text.TrimStart() is ['{', ..] ? "JSON" : "PROTOBUF",
            JsonObject schema => $"{schema["type"]}" is "record" or "enum" or "fixed" or "map" ? "AVRO" : "JSON",
            var other => other.GetValueKind() is JsonValueKind.String or JsonValueKind.Array ? "AVRO" : "JSON",
        },
    };

    private static JsonNode? JsonOf(string text)
    {
        try
        {
            return JsonNode.Parse(
                text, null, new() { AllowDuplicateProperties = false, CommentHandling = JsonCommentHandling.Skip });
        }
        catch (Exception odd) when (odd is JsonException or InvalidOperationException)
        {
            return null;
        }
    }

    private async Task<RegisteredSchema> ReadAsync(SchemaFile file)
    {
        var text = CertificateFiles.ReadText("the schema", file.SchemaPath);
        var references = new List<SchemaReference>();
        foreach (var (name, subject, version) in file.SchemaReferences)
        {
            // Without a context of its own, a reference is in that of the schema's subject.
            var context = RegisteredSchema.ContextOf(subject) is "" ? RegisteredSchema.ContextOf(file.SubjectName) : "";
            references.Add(new(name, subject, (await VersionAsync(context + subject, version)).Version));
        }

        return new(file.SchemaType ?? FormatOf(file.SchemaPath, text), text, references);
    }

    private async Task<RegisteredSchema> VersionAsync(string subject, int version) =>
        await registry.VersionAsync(subject, version, withDeleted: false, CancellationToken.None)
            ?? throw ClientProtection.Refuse(await MissingAsync(subject, version));

    private async Task<string> MissingAsync(string subject, int version)
    {
        var versions = await registry.VersionsAsync(subject, withDeleted: false, CancellationToken.None);
        return versions.Length > 0
            ? $"subject {subject} has no version {version}, only {string.Join(", ", versions)}"
            : $"subject {subject} does not exist."
                + Spelling.Hint(subject, await registry.SubjectsAsync(withDeleted: false, CancellationToken.None));
    }

    private async Task RegisterAsync(SchemaFile file)
    {
        var (subject, schema) = (file.SubjectName, await ReadAsync(file));
        var before = await LookUpAsync();
        var id = await registry.RegisterAsync(subject, schema, file.Normalizes, CancellationToken.None);
        var version = (before ?? await LookUpAsync())?.Version;
        var result = before is null ? "registered" : "already registered";
        output.Line($"{subject}: {result} as version {version}, id {id} ({schema.Format})");
        output.Document(json =>
        {
            json.WriteString("subject", subject);
            json.WriteNumberOrNull("version", version);
            json.WriteNumber("id", id);
            json.WriteString("type", schema.Format);
            json.WriteString("result", result);
        });

        Task<RegisteredSchema?> LookUpAsync() =>
            registry.LookUpAsync(subject, schema, file.Normalizes, withDeleted: false, CancellationToken.None);
    }

    private async Task CheckAsync(SchemaFile file)
    {
        var subject = file.SubjectName;
        var problems = await registry.ProblemsAsync(subject, await ReadAsync(file), file.Normalizes, CancellationToken.None);
        foreach (var problem in problems)
        {
            output.Fail($"subject {subject}: {problem}");
        }

        // A misspelled subject would otherwise pass every check unnoticed.
        var isNew = problems.Length == 0
            && await registry.VersionsAsync(subject, withDeleted: false, CancellationToken.None) is [];
        output.Line($"{subject}: {(problems.Length > 0 ? "not " : "")}compatible{(isNew ? ", since it has no versions" : "")}");
        if (isNew && await ExistsAsync($"{subject}-value"))
        {
            output.Notice(
                $"subject {subject} does not exist, so nothing was compared. Did you mean '{subject}-value'?");
        }

        output.Document(json =>
        {
            json.WriteString("subject", subject);
            json.WriteBoolean("compatible", problems.Length == 0);
            json.WriteStrings("problems", problems);
        });
    }

    private async Task<bool> ExistsAsync(string subject)
    {
        try
        {
            return await registry.VersionsAsync(subject, withDeleted: false, CancellationToken.None) is not [];
        }
        catch (KafkaClientException)
        {
            // The user may lack an ACL for a subject that is only a suggestion.
            return false;
        }
    }

    private async Task ListAsync(string[] patterns)
    {
        var subjects = Array.FindAll(
            await registry.SubjectsAsync(withDeleted: false, CancellationToken.None),
            subject => patterns.Length == 0 || Array.Exists(patterns, pattern => ValueText.Fits(pattern, subject)));
        var rows = new List<(string Subject, int Version, int Id, string Format)>();
        await Registries.ForEachAsync(subjects, "reading", output, async subject =>
        {
            if (await registry.VersionAsync(subject, RegistryClient.Latest, withDeleted: false, CancellationToken.None) is { } latest)
            {
                lock (rows)
                {
                    rows.Add((subject, latest.Version, latest.Id, latest.Format));
                }
            }
        });
        rows.Sort((left, right) => string.CompareOrdinal(left.Subject, right.Subject));
        var table = new TextTable("SUBJECT", "VERSION", "ID", "TYPE");
        rows.ForEach(row => table.Add(row.Subject, $"{row.Version}", $"{row.Id}", row.Format));
        output.Table(table);
        if (table.IsEmpty)
        {
            output.Line(
                patterns.Length == 0 ? "No subjects. `tansu schema register` adds one." : "No subject matches.");
        }

        output.Document(json => json.WriteObjects("subjects", rows, row =>
        {
            json.WriteString("name", row.Subject);
            json.WriteNumber("version", row.Version);
            json.WriteNumber("id", row.Id);
            json.WriteString("type", row.Format);
        }));
    }

    private async Task ShowAsync(string subject, int version) => Show(subject, await VersionAsync(subject, version));

    private async Task ShowAsync(int id) =>
        Show(
            null,
            await registry.SchemaAsync(id, null, CancellationToken.None)
                ?? throw ClientProtection.Refuse($"no schema has the id {id}"));

    private void Show(string? subject, RegisteredSchema schema)
    {
        if (!output.IsJson)
        {
            // Print the text alone, so that the output is a file for `tansu schema register`.
            var text = schema.Format == "PROTOBUF" ? null : JsonOf(schema.Text)?.ToJsonString(Readable);
            output.Verbatim((text ?? schema.Text).TrimEnd() + "\n");
        }

        output.Document(json =>
        {
            json.WriteString("subject", subject);
            json.WriteNumberOrNull("version", subject is null ? null : schema.Version);
            json.WriteNumber("id", schema.Id);
            json.WriteString("type", schema.Format);
            json.WriteObjects("references", schema.References, reference =>
            {
                json.WriteString("name", reference.Name);
                json.WriteString("subject", reference.Subject);
                json.WriteNumber("version", reference.Version);
            });
            json.WriteString("schema", schema.Text);
        });
    }

    private async Task DeleteAsync(SchemaTask.DeleteSubjects task)
    {
        var (version, done) = (task.version == 0 ? (int?)null : task.version, task.permanently ? "deleted permanently" : "deleted");
        var rows = new List<(string Subject, int[] Versions)>();
        foreach (var subject in task.subjects)
        {
            int[] versions = [];
            try
            {
                // The API deletes permanently only what is soft-deleted.
                versions = await registry.DeleteAsync(subject, version, permanently: false, CancellationToken.None);
                if (task.permanently)
                {
                    versions = await registry.DeleteAsync(subject, version, permanently: true, CancellationToken.None);
                }

                if (versions.Length == 0)
                {
                    output.Fail(await MissingAsync(subject, task.version));
                }
                else
                {
                    output.Line($"{subject}: {done}, version{(versions.Length > 1 ? "s" : "")} {string.Join(", ", versions)}");
                }
            }
            catch (KafkaClientException failure)
            {
                output.Fail($"subject {subject}: {failure.Message}");
                versions = [];
            }

            rows.Add((subject, versions));
        }

        output.Document(json => json.WriteObjects("subjects", rows, row =>
        {
            json.WriteString("name", row.Subject);
            json.WriteString("result", row.Versions.Length > 0 ? done : "failed");
            json.WriteNumbers("versions", row.Versions);
        }));
    }

    private async Task MirrorAsync(ClientSettings settings)
    {
        using var target = Registries.ClientOf(settings);
        var mirror = new SchemaMirror(registry, target, output);
        await mirror.CopyAllAsync();
        mirror.WriteLine();
        output.Document(mirror.Write);
    }
}
