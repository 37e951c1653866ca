using Tansu.Schemas.Avro;
using Tansu.Schemas.Protobuf;

namespace Tansu.Schemas.Formats;

/// <summary>A version of a topic's subject.</summary>
/// <param name="Number">The version's number.</param>
/// <param name="Id">The id of its schema.</param>
/// <param name="SchemaGuid">The GUID of its schema; null if the registry reports none.</param>
/// <param name="IsDeleted">Whether the version is soft-deleted.</param>
/// <param name="Schema">The schema, with the topic's message (<see cref="Schema.WithMessage"/>).</param>
public readonly record struct SchemaVersion(int Number, int Id, Guid? SchemaGuid, bool IsDeleted, Schema Schema);

/// <summary>
/// Chooses the schema of a key or value that needs no id, for the tool, the console and tables. The newest version that
/// fits is chosen, unless the bytes also have a different reading.
/// </summary>
/// <param name="payload">The key or value.</param>
/// <param name="named">The framing that it appears to have, as records from before the topic's setting do.</param>
/// <param name="isKey">Whether it is a key.</param>
public struct SchemaChoice(ReadOnlyMemory<byte> payload, Framing? named, bool isKey)
{
    /// <summary>The most versions that are compared, and that the tool and the console load.</summary>
    public const int MaxVersions = 32;

    private SchemaVersion? _bare;
    private SchemaVersion? _byId;
    private string? _misfit;
    private string? _doubt;
    private int _compared;

    /// <summary>Returns the reason against checking a datum, such as its memory; null to check it.</summary>
    public Func<Schema, Framing, string?>? Guard { get; init; }

    /// <summary>The chosen version with the datum; null if there is none.</summary>
    public readonly (SchemaVersion Version, Framing Framing)? Chosen =>
        Doubt is not null ? null
        : _byId is { } byId ? (byId, named.GetValueOrDefault())
        : _bare is { } bare ? (bare, Unframed)
        : null;

    /// <summary>The readings that differ, and how to choose one; null if there are none.</summary>
    public readonly string? Doubt =>
        _byId is null ? _doubt
        : _bare is not null && named?.Datum.Length < payload.Length ? "it can be read with a schema id and without one"
        : null;

    /// <summary>The reason why no version is chosen; null if one is, or if none was offered.</summary>
    public readonly string? Problem => Chosen is null ? Doubt ?? _misfit : null;

    private readonly Framing Unframed => new(0, null, payload, IsFramed: false);

    /// <summary>Sorts versions for <see cref="Offer"/>: the newest first, and soft-deleted ones last.</summary>
    public static IEnumerable<T> InOrder<T>(IEnumerable<T> versions, Func<T, int> numberOf, Func<T, bool> isDeleted) =>
        versions.OrderBy(isDeleted).ThenByDescending(numberOf);

    /// <summary>Offers versions until the choice is made.</summary>
    public void OfferAll(ReadOnlySpan<SchemaVersion> versions)
    {
        while (versions is [var first, .. var rest] && !Offer(first))
        {
            versions = rest;
        }
    }

    /// <summary>Tries the next version. Returns true if no further one can change the choice.</summary>
    public bool Offer(in SchemaVersion version)
    {
        var schema = version.Schema;
        if (named is { } framing
            && (framing.SchemaGuid is { } guid ? guid == version.SchemaGuid : framing.Id == version.Id)
            && ProblemOf(schema, framing) is null)
        {
            _byId ??= version;
        }

        if (_bare is { } chosen)
        {
            // Avro's bytes have no names or numbers of fields, so another version may give them another meaning.
            if (_doubt is null && version.IsDeleted == chosen.IsDeleted
                && (chosen.Schema, schema) is (AvroSchema newer, AvroSchema older)
                && ProblemOf(older, Unframed) is null && !newer.Agrees(older, payload.Span))
            {
                _doubt = $"versions {version.Number} and {chosen.Number} of its subject read it differently; "
                    + "soft-delete the version that it was not written with";
            }

            return ++_compared >= MaxVersions - 1;
        }

        var misfit = ProblemOf(schema, Unframed);
        _bare = misfit is null ? version : null;
        _misfit ??= misfit;
        if (schema is ProtobufSchema file && _doubt is null && file.RivalOf(payload) is { } rival)
        {
            _doubt = $"it may be {rival}; specify the message in tansu.{(isKey ? "key" : "value")}.schema.message";
        }

        return _bare is not null && schema is not AvroSchema && (named is null || _byId is not null);
    }

    private readonly string? ProblemOf(Schema schema, in Framing framing) =>
        Guard?.Invoke(schema, framing) ?? schema.ProblemOf(framing.Datum, framing.IsFramed);
}
