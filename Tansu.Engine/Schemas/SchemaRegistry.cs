using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;
using Tansu.Domain.Schemas;
using Tansu.Engine.Work;
using Tansu.Log;
using Tansu.Schemas;
using Tansu.Schemas.Formats;

namespace Tansu.Engine.Schemas;

/// <summary>A schema of the registry, parsed with its references.</summary>
/// <param name="Id">The schema's id in its context.</param>
/// <param name="SchemaGuid">The schema's GUID.</param>
/// <param name="Schema">The schema.</param>
public sealed record RegisteredSchema(int Id, Guid SchemaGuid, Schema Schema);

/// <summary>
/// The schemas of a cluster, as this broker sees them. Their log is opened by the first call that needs it, so a
/// cluster without schemas pays nothing. Safe to use from any thread.
/// </summary>
/// <remarks>
/// Every asynchronous call may throw <see cref="TimeoutException"/> or <see cref="StoreUnavailableException"/> while
/// the store is away, and <see cref="StoreRefusedException"/> if the log is damaged.
/// </remarks>
public sealed class SchemaRegistry : IAsyncDisposable
{
    /// <summary>The most schemas that one schema refers to, directly or not.</summary>
    public const int MaxReferences = 256;

    /// <summary>The most characters in all schemas that one schema refers to.</summary>
    public const int MaxReferencedLength = 2 * Schema.MaxLength;

    private static readonly Published<RegistryState> Empty = new(Registry.initial, 0, 0);

    private readonly CatalogLog _catalog;
    private readonly TimeSpan _maxAge;
    private readonly CommonOptions _options;
    private readonly Func<CancellationToken, Task<SchemaLog>> _openAsync;
    private readonly SchemaCache<(Guid Guid, long Entry, string Context, int Id), RegisteredSchema> _parsed;
    private readonly CancellationTokenSource _stopping = new();

    /// <summary>A short pattern or namespace can take megabytes, so only two parsers run at once.</summary>
    private readonly SemaphoreSlim _parsers = new(2);
    private readonly Lock _gate = new();
    private Task<SchemaLog>? _opening;
    private volatile SchemaLog? _log;

    internal SchemaRegistry(
        CatalogLog catalog,
        Func<CancellationToken, Task<SchemaLog>> openAsync,
        WorkBudget work,
        long cacheBytes,
        TimeSpan maxAge,
        CommonOptions options) =>
        (_catalog, _openAsync, Work, _parsed, _maxAge, _options) =
            (catalog, openAsync, work, new(cacheBytes), maxAge, options);

    /// <summary>The memory for parsing schemas and records.</summary>
    public WorkBudget Work { get; }

    /// <summary>Adds schemas to this registry, and compares others with those that it has.</summary>
    public SchemaRegistrar Registrar => field ??= new(this, _options.TimeProvider, _options.StoreTimeout);

    /// <summary>The log; null until this broker has opened it.</summary>
    internal SchemaLog? Log => _log;

    /// <summary>Reads the state with all changes that any broker has acknowledged. It has no texts.</summary>
    public async ValueTask<RegistryState> ReadAsync() => (await ReadEndAsync()).State;

    /// <summary>
    /// Gets a state that is at most <see cref="StoreLimits.MaxCatalogAge"/> old, or the known one while the store is
    /// away. Mostly completes at once.
    /// </summary>
    public async ValueTask<RegistryState> RecentAsync()
    {
        if (_log is not { } log)
        {
            return await ReadAsync();
        }

        await log.NotOlderThanAsync(_maxAge);
        return log.Replica.Current.State;
    }

    /// <summary>
    /// Finds a schema by its id or its GUID; null if there is none. Completes at once if the schema is cached. Only an
    /// unknown schema costs a read of the log's end.
    /// </summary>
    /// <param name="id">The id, in the subject's context. Counts only without a GUID.</param>
    /// <param name="schemaGuid">The GUID, or null.</param>
    /// <param name="subject">The subject that must have the schema, deleted softly or not; null for any.</param>
    /// <exception cref="SchemaException">The stored schema cannot be parsed any more.</exception>
    public async ValueTask<RegisteredSchema?> FindAsync(int id, Guid? schemaGuid, string? subject)
    {
        var state = await RecentAsync();
        var found = Locate(state, id, schemaGuid, subject) ?? Locate(state = await ReadAsync(), id, schemaGuid, subject);
        return found is var (context, foundId, foundGuid) ? await ParsedAsync(state, context, foundId, foundGuid) : null;
    }

    /// <summary>Does the same in a state that the caller has read.</summary>
    /// <exception cref="SchemaException">The stored schema cannot be parsed any more.</exception>
    public async ValueTask<RegisteredSchema?> FindAsync(RegistryState state, int id, Guid? schemaGuid, string? subject) =>
        Locate(state, id, schemaGuid, subject) is var (context, foundId, foundGuid)
            ? await ParsedAsync(state, context, foundId, foundGuid)
            : null;

    /// <summary>Whether a subject has the schema with an id or a GUID. Reads and parses no text.</summary>
    public static bool Has(RegistryState state, int id, Guid? schemaGuid, string subject) =>
        Locate(state, id, schemaGuid, subject) is not null;

    /// <summary>Gets the text and the other parts of a schema that a state has.</summary>
    public async ValueTask<SchemaContent> ContentAsync(RegistryState state, Guid schemaGuid)
    {
        var reading = _log!.ContentAsync(schemaGuid, state.Schemas[schemaGuid].Entry, _stopping.Token);
        var content = reading.IsCompleted ? await reading : await InTimeAsync(reading.AsTask());

        // Escaping a text for JSON takes six characters for each, and metadata becomes a tree.
        var bytes = (12L * content.Text.Length) + (100L * (content.Metadata.Length + content.RuleSet.Length))
            + content.References.Sum(static one => 4L * (one.Name.Length + one.Subject.Length));
        Workspace.Keep(Math.Min(bytes, Work.StepBytes), "The schema");
        return content;
    }

    /// <summary>Gets the parsed schema of a version that a state has.</summary>
    /// <exception cref="SchemaException">The stored schema cannot be parsed any more.</exception>
    public ValueTask<RegisteredSchema> ParsedAsync(RegistryState state, string subject, SubjectVersion version)
    {
        return ParsedAsync(state, SubjectName.contextOf(subject), version.Id, version.SchemaGuid);
    }

    /// <summary>Submits a command. The first one gives the cluster its log of schemas.</summary>
    /// <param name="command">The command.</param>
    /// <param name="auditAsync">Gets the changes that the command has made, unless there are none.</param>
    /// <exception cref="RegistryException">The rules refuse the command.</exception>
    public async Task<RegistryReply> SubmitAsync(RegistryCommand command, Func<AuditedChange[], Task>? auditAsync = null)
    {
        Workspace.BeginChange();
        if (!_catalog.State.HasSchemaLog)
        {
            await _catalog.CatchUpAsync(_options.StoreTimeout);

            // Create the log first: a check that only reads must find each log that the catalog names.
            await OpenAsync();
            await _catalog.SubmitAsync(CatalogCommand.AddSchemaLog, _options.StoreTimeout);
        }

        var reply = await (await OpenAsync()).Replica.SubmitAsync(command, Payload.None, _options.StoreTimeout);
        if (reply is RegistryReply.RegistryAudited audited)
        {
            await (auditAsync?.Invoke(audited.changes) ?? Task.CompletedTask);
            return audited.reply;
        }

        return reply is RegistryReply.RegistryRefused refused ? throw new RegistryException(refused.refusal) : reply;
    }

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        await StopAsync(TimeSpan.Zero);
        await (_log?.DisposeAsync() ?? default);
    }

    /// <summary>Finishes the running commands, and opens nothing any more.</summary>
    internal async Task StopAsync(TimeSpan grace)
    {
        Task<SchemaLog>? opening;
        lock (_gate)
        {
            _stopping.Cancel();
            opening = _opening;
        }

        await (opening ?? Task.CompletedTask).Settled();
        await (_log?.Replica.StopAsync(grace) ?? Task.CompletedTask);
    }

    private static (string Context, int Id, Guid Guid)? Locate(RegistryState state, int id, Guid? wanted, string? subject)
    {
        var context = subject is null ? "" : SubjectName.contextOf(subject);
        var guid = wanted.GetValueOrDefault();
        if ((wanted is null && !Registry.context(context, state).Guids.TryGetValue(id, out guid))
            || !state.Schemas.TryGetValue(guid, out var schema)
            || (subject is not null && !schema.IsOf(subject)))
        {
            return null;
        }

        if (wanted is null)
        {
            return (context, id, guid);
        }

        subject ??= schema.FirstSubject;
        return (SubjectName.contextOf(subject), state.Subjects[subject].Versions.First(one => one.SchemaGuid == guid).Id, guid);
    }

    internal async ValueTask<Published<RegistryState>> ReadEndAsync()
    {
        if (!_catalog.State.HasSchemaLog)
        {
            await _catalog.CatchUpAsync(_options.StoreTimeout);
            if (!_catalog.State.HasSchemaLog)
            {
                return Empty;
            }
        }

        var log = await OpenAsync();
        await log.Replica.CatchUpAsync(_options.StoreTimeout);
        return log.Replica.Current;
    }

    private async ValueTask<SchemaLog> OpenAsync()
    {
        if (_log is { } log)
        {
            return log;
        }

        Task<SchemaLog> opening;
        lock (_gate)
        {
            opening = _opening = _stopping.IsCancellationRequested ? throw new TimeoutException("The broker is stopping.")
                : _opening is { IsFaulted: false, IsCanceled: false } ? _opening
                : Task.Run(async () => _log = await _openAsync(_stopping.Token));
        }

        return await InTimeAsync(opening);
    }

    private async Task<T> InTimeAsync<T>(Task<T> work)
    {
        try
        {
            return await work.WaitAsync(_options.StoreTimeout, _options.TimeProvider);
        }
        catch (OperationCanceledException stopped)
        {
            throw new TimeoutException("The broker is stopping.", stopped);
        }
    }

    private async ValueTask<RegisteredSchema> ParsedAsync(RegistryState state, string context, int id, Guid guid)
    {
        // The same text can refer to other schemas in another context, or after a permanent deletion.
        var key = (guid, state.Schemas[guid].Entry, context, id);
        if (_parsed.Find(key) is not { } found)
        {
            var content = await ContentAsync(state, guid);
            var schema = await ParseAsync(state, context, content.Format, content.Text, content.References);
            _parsed.Add(key, found = new RegisteredSchema(id, guid, schema), schema.HeapBytes);
        }

        return found;
    }

    internal async ValueTask<Schema> ParseAsync(
        RegistryState state, string subject, string format, string text, SchemaReference[] references)
    {
        var (texts, seen, length) = (new List<(string Name, string Text)>(), new HashSet<(string, Guid)>(), 0);
        async Task AddAsync(string user, SchemaReference[] used)
        {
            foreach (var reference in used)
            {
                var target = SubjectName.ofReference(user, reference);
                var guid = Referenced(state, target, reference.Version, withDeleted: true).SchemaGuid;
                if (seen.Add((reference.Name, guid)))
                {
                    var content = await ContentAsync(state, guid);
                    length += content.Text.Length;
                    if (content.Format != format || seen.Count > MaxReferences || length > MaxReferencedLength)
                    {
                        throw new SchemaException(content.Format != format
                            ? $"the reference {reference.Name} is {content.Format}, not {format}"
                            : $"a schema may refer to at most {MaxReferences} others, with {MaxReferencedLength} "
                                + "characters in total");
                    }

                    await AddAsync(target, content.References);
                    texts.Add((reference.Name, content.Text));
                }
            }
        }

        await AddAsync(subject, references);
        var bytes = MemoryCost.OfSchema(format, text) + texts.Sum(one => MemoryCost.OfSchema(format, one.Text));
        Workspace.Use(bytes, references.Length == 0 ? "The schema" : "The schema with its references");
        if (bytes > Work.SmallBytes)
        {
            // A schema above the cache's size must not stay beside the next such one.
            _parsed.Trim();
        }

        await _parsers.WaitAsync();
        try
        {
            var schema = SchemaFormats.ParseStored(format, text, texts);
            Workspace.Keep(Math.Min(schema.HeapBytes, Work.StepBytes), "The schema");
            return schema;
        }
        finally
        {
            _parsers.Release();
        }
    }

    internal static SubjectVersion Referenced(RegistryState state, string subject, int version, bool withDeleted) =>
        Registry.version(subject, version, withDeleted, state) is { IsOk: true } found
            ? found.ResultValue
            : throw new SchemaException($"it refers to version {version} of subject {subject}: register that first");
}
