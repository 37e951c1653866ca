using System.Runtime.ExceptionServices;
using Tansu.Codec.Records;
using Tansu.Engine.Schemas;
using Tansu.Engine.Work;
using Tansu.Schemas;
using Tansu.Schemas.Formats;

namespace Tansu.Web.WebConsole;

/// <summary>A key or value as the console shows it.</summary>
/// <param name="Bytes">The JSON of a decoded field, or else the field itself.</param>
/// <param name="SchemaId">The id of the field's schema; null without one.</param>
/// <param name="Problem">The reason why the field is not decoded by that schema; null if it is.</param>
internal readonly record struct ShownField(ReadOnlyMemory<byte>? Bytes, int? SchemaId = null, string? Problem = null)
{
    /// <summary>The schema that has decoded the field; null if none has.</summary>
    public Schema? DecodedBy { get; init; }
}

/// <summary>Finds the schemas for one piece of a partition, and decodes its fields within a budget.</summary>
/// <param name="schemas">The registry.</param>
/// <param name="topic">The topic of the records.</param>
/// <param name="maxBytes">The most memory for the JSON of a field, and for the schemas of the piece.</param>
/// <param name="isReadable">Whether decimals, dates and times are written for people.</param>
internal sealed class ShownFields(ConsoleSchemas schemas, string topic, int maxBytes, bool isReadable)
{
    /// <summary>A lookup counts for these bytes, and a wait for more, since the batch is unpacked again.</summary>
    private const int LookupBytes = 256, WaitBytes = 64 * 1024;

    private readonly bool _hasUnframedKeys = schemas.UnframedSubjectOf(topic, isKey: true) is not null;
    private readonly bool _hasUnframedValues = schemas.UnframedSubjectOf(topic, isKey: false) is not null;
    private readonly Dictionary<(bool IsKey, int Id, Guid? SchemaGuid), Task<RegisteredSchema?>> _lookups = [];
    private readonly HashSet<Guid> _held = [];
    private Task<SchemaVersion[]>? _keyVersions;
    private Task<SchemaVersion[]>? _valueVersions;
    private long _spentBytes;

    /// <summary>Whether the JSON is that of <see cref="Schema.DecodeAllFields"/>.</summary>
    public bool HasAllFields { get; init; }

    /// <summary>The lookup that has to end before <see cref="TryDecode"/> can go on.</summary>
    public Task? Awaited { get; set; }

    /// <summary>Whether the piece has had its share of memory and work.</summary>
    public bool IsSpent => _spentBytes >= maxBytes;

    /// <summary>Decodes a key or value; false if the caller has to wait for <see cref="Awaited"/> first.</summary>
    /// <param name="record">The record as it is stored.</param>
    /// <param name="isKey">Whether to decode its key.</param>
    /// <param name="shown">The result.</param>
    /// <param name="trustsIds">Whether the user has asked for schemas, so that no id is mistaken for a number.</param>
    public bool TryDecode(in Record record, bool isKey, out ShownField shown, bool trustsIds = false)
    {
        shown = new ShownField(isKey ? record.Key : record.Value);
        if (shown.Bytes is not { } payload)
        {
            return true;
        }

        var hasId = Framing.TryRead(record, isKey, out var framing);
        if (isKey ? _hasUnframedKeys : _hasUnframedValues)
        {
            ref var versions = ref isKey ? ref _keyVersions : ref _valueVersions;
            versions ??= schemas.VersionsAsync(topic, isKey, maxBytes);
            if (!versions.IsCompletedSuccessfully)
            {
                return HasFailed(versions, ref shown);
            }

            shown = Choose(versions.Result, payload, hasId ? framing : null, isKey);
            return true;
        }

        if (!hasId)
        {
            return true;
        }

        if (!_lookups.TryGetValue((isKey, framing.Id, framing.SchemaGuid), out var lookup))
        {
            lookup = schemas.FindAsync(topic, isKey, framing.Id, framing.SchemaGuid);
            _lookups.Add((isKey, framing.Id, framing.SchemaGuid), lookup);
            _spentBytes += LookupBytes;
        }

        if (!lookup.IsCompletedSuccessfully)
        {
            return HasFailed(lookup, ref shown);
        }

        if (lookup.Result is { } found)
        {
            _spentBytes += _held.Add(found.SchemaGuid) ? found.Schema.HeapBytes : 0;
            shown = !trustsIds && ForeignIds.MayBeNumber(framing, payload.Length)
                && schemas.DoubtOf(topic, isKey, framing.Id) is { } doubt
                ? shown with { Problem = doubt }
                : Decode(found.Schema, found.Id, framing, payload);
        }

        return true;
    }

    private static string? CountCheck(Schema schema, Framing framing)
    {
        try
        {
            Workspace.Use(MemoryCost.OfChecking(schema, framing.Datum), "The record");
            return null;
        }
        catch (WorkTooLargeException tooLarge)
        {
            return tooLarge.Message;
        }
    }

    // Returns false for a lookup that is still running. Records stay readable while their schemas are not.
    private bool HasFailed(Task lookup, ref ShownField shown)
    {
        if (!lookup.IsFaulted && !lookup.IsCanceled)
        {
            Awaited = lookup;
            _spentBytes += WaitBytes;
            return false;
        }

        if (lookup.Exception?.InnerException is TurnNeededException needed)
        {
            ExceptionDispatchInfo.Throw(needed);
        }

        var tooLarge = lookup.Exception?.InnerException as WorkTooLargeException;
        shown = shown with { Problem = tooLarge?.Message ?? "its schema cannot be read from the store" };
        return true;
    }

    private ShownField Choose(SchemaVersion[] versions, ReadOnlyMemory<byte> payload, Framing? named, bool isKey)
    {
        var choice = new SchemaChoice(payload, named, isKey) { Guard = CountCheck };
        choice.OfferAll(versions);
        return choice.Chosen is var (version, framing)
            ? Decode(version.Schema, version.Id, framing, payload)
            : new ShownField(payload, versions is [var newest, ..] ? newest.Id : null, choice.Problem);
    }

    private ShownField Decode(Schema schema, int id, Framing framing, ReadOnlyMemory<byte> payload)
    {
        var buffer = new JsonAnswer.LimitedBuffer(maxBytes);
        try
        {
            // Escaping a string takes six times its length.
            var bytes = MemoryCost.OfReading(schema, framing.Datum, framing.IsFramed) + (6L * payload.Length);
            Workspace.Use(bytes, "The record");
            framing.Decode(schema, buffer, isReadable, HasAllFields);
            return new ShownField(buffer.ToArray(), id) { DecodedBy = schema };
        }
        catch (Exception failure) when (failure is SchemaException or ConsoleException or WorkTooLargeException)
        {
            return new ShownField(payload, id, failure.Message);
        }
        finally
        {
            _spentBytes += buffer.WrittenCount;
        }
    }
}
