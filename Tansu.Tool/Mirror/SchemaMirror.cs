using System.Collections.Concurrent;
using System.Diagnostics;
using System.Text.Json;
using System.Text.Json.Nodes;
using Tansu.Client;
using Tansu.Tool.Connecting;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Mirror;

/// <summary>
/// Copies a schema registry, with ids and versions. A subject of the target is in IMPORT mode while it gets versions,
/// and has the source's mode afterwards. Each run begins with what the target has, so the process may be killed.
/// </summary>
/// <remarks>
/// Any failure ends the mirror: records whose ids mean other schemas at the target would be read wrongly.
/// </remarks>
internal sealed class SchemaMirror(RegistryClient source, RegistryClient target, CommandOutput output)
{
    private const string Import = "IMPORT";
    private static readonly CancellationToken None = CancellationToken.None;

    /// <summary>The versions that both registries have, with their ids, in the order of copying.</summary>
    private readonly OrderedDictionary<(string Subject, int Version), int> _equal = [];
    private readonly HashSet<string> _importing = [];
    private readonly Stopwatch _sinceNotice = Stopwatch.StartNew();
    private string[] _subjects = [];
    private int _copied;

    /// <summary>The number of versions that a dry run would copy; null for other runs.</summary>
    private int? _missing;

    /// <summary>Copies versions, soft deletions, configs and modes.</summary>
    /// <exception cref="KafkaClientException">A registry refuses, or a version differs between them.</exception>
    public async Task CopyAllAsync()
    {
        await CopyNewAsync();
        await CopyDeletionsAsync();
        await CopyConfigAsync(null);
        await Registries.ForEachAsync(_subjects, "copying configs", output, async subject =>
        {
            await CopyConfigAsync(subject);
            await CopyModeAsync(subject);
        });
    }

    /// <summary>Copies the versions that this run has not seen. Costs a request for each subject.</summary>
    /// <exception cref="KafkaClientException">A registry refuses, or a version differs between them.</exception>
    public async Task CopyNewAsync()
    {
        _subjects = await source.SubjectsAsync(withDeleted: true, None);
        var waiting = new ConcurrentDictionary<string, Queue<int>>();
        await Registries.ForEachAsync(_subjects, "reading the source's registry", output, async subject =>
            waiting[subject] = new(await source.VersionsAsync(subject, withDeleted: true, None)));
        try
        {
            foreach (var subject in _subjects)
            {
                await CopyAsync(waiting, subject, int.MaxValue);
            }
        }
        finally
        {
            await Registries.ForEachAsync([.. _importing], "finishing the import", output, CopyModeAsync);
            _importing.Clear();
        }
    }

    /// <summary>Counts the versions that the target lacks, and changes nothing.</summary>
    public async Task PlanAsync()
    {
        _subjects = await source.SubjectsAsync(withDeleted: true, None);
        var known = (await target.SubjectsAsync(withDeleted: true, None)).ToHashSet();
        var missing = 0;
        await Registries.ForEachAsync(_subjects, "comparing versions", output, async subject =>
        {
            var versions = await source.VersionsAsync(subject, withDeleted: true, None);
            var present = known.Contains(subject) ? await target.VersionsAsync(subject, withDeleted: true, None) : [];
            Interlocked.Add(ref missing, versions.Except(present).Count());
        });
        _missing = missing;
    }

    /// <summary>Writes the result for people.</summary>
    public void WriteLine() => output.Line(_missing is null
        ? $"Schemas have kept their ids. Subjects: {_subjects.Length}, versions: {_equal.Count}, copied now: {_copied}."
        : $"Schemas would keep their ids. Subjects: {_subjects.Length}, versions to copy: {_missing}.");

    /// <summary>Writes the result as a property of the JSON document.</summary>
    public void Write(Utf8JsonWriter json)
    {
        json.WriteStartObject("schemas");
        json.WriteNumber("subjects", _subjects.Length);
        json.WriteNumber("versions", _equal.Count);
        json.WriteNumber("copied", _copied);
        json.WriteNumberOrNull("toCopy", _missing);
        json.WriteEndObject();
    }

    /// <summary>Copies the versions of a subject up to one, each after the versions that it refers to.</summary>
    private async Task CopyAsync(ConcurrentDictionary<string, Queue<int>> waiting, string subject, int last)
    {
        // A subject may have got the version after its versions were listed.
        var versions = waiting.GetOrAdd(subject, _ => []);
        if (last < int.MaxValue && !versions.Contains(last) && !_equal.ContainsKey((subject, last)))
        {
            waiting[subject] = versions = new(await source.VersionsAsync(subject, withDeleted: true, None));
        }

        while (versions.TryPeek(out var version) && version <= last)
        {
            versions.Dequeue();
            if (_equal.ContainsKey((subject, version))
                || await source.VersionAsync(subject, version, withDeleted: true, None) is not { } schema)
            {
                continue;
            }

            // Mark the version first, so that references in a circle end.
            _equal[(subject, version)] = schema.Id;
            foreach (var reference in schema.References)
            {
                await CopyAsync(waiting, schema.SubjectOf(reference), reference.Version);
            }

            await CopyAsync(subject, schema);
            _equal.Remove((subject, version));
            _equal[(subject, version)] = schema.Id;
            if (_sinceNotice.Elapsed.TotalSeconds >= 1 && _equal.Count % 100 == 0)
            {
                _sinceNotice.Restart();
                output.Notice($"copying schemas: {_equal.Count} versions, current subject {subject}");
            }
        }
    }

    private async Task CopyAsync(string subject, RegisteredSchema schema)
    {
        try
        {
            if (await target.VersionAsync(subject, schema.Version, withDeleted: true, None) is { } present)
            {
                if (present.Id != schema.Id || !await IsSameAsync(subject, schema, present))
                {
                    throw ClientProtection.Refuse(
                        $"the target has a different schema at that version, with the id {present.Id}: delete it "
                        + "permanently, or use an empty registry");
                }

                return;
            }

            if (_importing.Add(subject))
            {
                await target.SetModeAsync(subject, Import, None);
            }

            var id = await target.RegisterAsync(subject, schema, normalize: false, None);
            _copied += id == schema.Id ? 1 : throw ClientProtection.Refuse($"the target assigned it the id {id}");
        }
        catch (KafkaClientException failure)
        {
            throw ClientProtection.Refuse($"subject {subject}, version {schema.Version}, id {schema.Id}: {failure.Message}", failure);
        }
    }

    // Registries may print the same schema differently, so the target decides if the texts differ.
    private async Task<bool> IsSameAsync(string subject, RegisteredSchema schema, RegisteredSchema present) =>
        present.Format == schema.Format
        && present.References.ToHashSet().SetEquals(schema.References)
        && (present.Text == schema.Text
            || (await target.LookUpAsync(subject, schema, normalize: false, withDeleted: true, None))?.Id == schema.Id);

    private async Task CopyDeletionsAsync()
    {
        var deleted = new ConcurrentBag<(string Subject, int Version)>();
        await Registries.ForEachAsync(_subjects, "comparing versions", output, async subject =>
        {
            var present = await target.VersionsAsync(subject, withDeleted: false, None);
            foreach (var version in present.Except(await source.VersionsAsync(subject, withDeleted: false, None)))
            {
                deleted.Add((subject, version));
            }
        });

        // A registry keeps a version that another one refers to, so delete in the reverse order of copying.
        foreach (var (subject, version) in deleted.Where(_equal.ContainsKey).OrderByDescending(_equal.IndexOf))
        {
            await MakeWritableAsync(subject);
            await target.DeleteAsync(subject, version, permanently: false, None);
        }
    }

    private async Task CopyConfigAsync(string? subject)
    {
        var config = await source.ConfigAsync(subject, None);
        if (JsonNode.DeepEquals(config, await target.ConfigAsync(subject, None)))
        {
            return;
        }

        if (subject is not null)
        {
            // Setting a config keeps the fields that it does not name.
            await MakeWritableAsync(subject);
            await target.DeleteConfigAsync(subject, None);
        }

        if (config is not null)
        {
            await target.SetConfigAsync(subject, config, None);
        }
    }

    // The subject may have got the mode READONLY from the source. It gets that again at the end.
    private Task MakeWritableAsync(string subject) => target.SetModeAsync(subject, Import, None);

    private async Task CopyModeAsync(string subject)
    {
        var mode = await source.ModeAsync(subject, None);
        if (mode != await target.ModeAsync(subject, None))
        {
            await target.SetModeAsync(subject, mode, None);
        }
    }
}
