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

    private readonly string? _keySubject = schemas.UnframedSubjectOf(topic, isKey: true);
    private readonly string? _valueSubject = schemas.UnframedSubjectOf(topic, isKey: false);
    private readonly Dictionary<(bool IsKey, int Id, Guid? SchemaGuid), Task<RegisteredSchema?>> _lookups = [];
    private readonly HashSet<Guid> _held = [];
    private long _spentBytes;

    /// <summary>Whether the JSON is that of <see cref="Schema.DecodeAllFields"/>.</summary>
    public bool HasAllFields { get; init; }

    /// <summary>The lookup that has to end before <see cref="TryDecode"/> can go on.</summary>
    public Task? Awaited { get; set; }

    /// <summary>Whether the piece has had its share of memory and work.</summary>
    public bool IsSpent => _spentBytes >= maxBytes;

    /// <summary>Decodes a key or value; false if the caller has to wait for <see cref="Awaited"/> first.</summary>
    public bool TryDecode(in Record record, bool isKey, out ShownField shown)
    {
        shown = new ShownField(isKey ? record.Key : record.Value);
        var subject = isKey ? _keySubject : _valueSubject;
        var framing = new Framing(0, null, shown.Bytes.GetValueOrDefault(), false);
        if (shown.Bytes is not { } payload || (subject is null && !Framing.TryRead(record, isKey, out framing)))
        {
            return true;
        }

        if (!_lookups.TryGetValue((isKey, framing.Id, framing.SchemaGuid), out var lookup))
        {
            lookup = subject is null
                ? schemas.FindAsync(topic, isKey, framing.Id, framing.SchemaGuid)
                : schemas.LatestAsync(subject);
            _lookups.Add((isKey, framing.Id, framing.SchemaGuid), lookup);
            _spentBytes += LookupBytes;
        }

        if (!lookup.IsCompleted)
        {
            Awaited = lookup;
            _spentBytes += WaitBytes;
            return false;
        }

        // Records stay readable while their schemas are not.
        if (lookup.Exception?.InnerException is TurnNeededException needed)
        {
            ExceptionDispatchInfo.Throw(needed);
        }
        else if (!lookup.IsCompletedSuccessfully)
        {
            var tooLarge = lookup.Exception?.InnerException as WorkTooLargeException;
            shown = shown with { Problem = tooLarge?.Message ?? "its schema cannot be read from the store" };
        }
        else if (lookup.Result is { } found)
        {
            _spentBytes += _held.Add(found.SchemaGuid) ? found.Schema.HeapBytes : 0;
            shown = Decode(found, framing, payload);
        }

        return true;
    }

    private ShownField Decode(RegisteredSchema found, Framing framing, ReadOnlyMemory<byte> payload)
    {
        var buffer = new JsonAnswer.LimitedBuffer(maxBytes);
        try
        {
            // Escaping a string takes six times its length.
            var bytes = MemoryCost.OfReading(found.Schema, framing.Datum, framing.IsFramed) + (6L * payload.Length);
            Workspace.Use(bytes, "The record");
            framing.Decode(found.Schema, buffer, isReadable, HasAllFields);
            return new ShownField(buffer.ToArray(), found.Id) { DecodedBy = found.Schema };
        }
        catch (Exception failure) when (failure is SchemaException or ConsoleException or WorkTooLargeException)
        {
            return new ShownField(payload, found.Id, failure.Message);
        }
        finally
        {
            _spentBytes += buffer.WrittenCount;
        }
    }
}
