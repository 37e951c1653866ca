using Tansu.Codec.Storage;
using Tansu.Domain;

namespace Tansu.Log;

/// <summary>
/// The first event of each entry that a standby, a switch or a promotion writes. A log has the role that its last
/// entry names, and is open if that has no note. So no snapshot of a log that is not open may be of its last entry.
/// </summary>
/// <param name="Role">The log's role after the entry.</param>
/// <param name="OtherId">The id of the other store.</param>
/// <param name="OtherUrl">The URL of the other store, without secrets.</param>
public sealed record StandbyNote(StoreRole Role, Guid OtherId, string OtherUrl)
{
    /// <summary>The last entry of the other store's log that the state has, with its time; -1 for none.</summary>
    public (long Entry, long TimeMs) Followed { get; init; } = (-1, 0);

    /// <summary>Whether the log lacks the states between the entry before and this one.</summary>
    public bool IsGap { get; init; }

    /// <summary>The newest consistent cut of this store that the entry's writer knew.</summary>
    public StandbyCut Cut { get; init; } = StandbyCut.Nothing;

    /// <summary>The URL of the store that the note was written to; empty if unknown.</summary>
    public string OwnUrl { get; init; } = "";

    /// <summary>The timelines copied since the previous note; null in a note of 0.3.0 or without a position.</summary>
    public Lineage? Copied { get; init; }

    /// <summary>Records an entry, and the timelines that its note has copied from the other store.</summary>
    internal static Lineage Extend(Lineage before, LogPosition entry, StandbyNote? note)
    {
        var copied = note is { Copied: null, Followed.Entry: >= 0 } ? Lineages.unknownUntil(entry.AtMs) : note?.Copied;
        return Lineages.append(entry, copied is null ? before : Lineages.adopt(copied, before));
    }

    internal static StandbyNote Of(StandbyNotedEvent stored) =>
        new((StoreRole)stored.Role, stored.OtherId, stored.OtherUrl)
        {
            Followed = (stored.FollowedEntry, stored.FollowedTimeMs),
            IsGap = stored.IsGap,
            Cut = new StandbyCut(stored.CutEntries, stored.CutMs),
            OwnUrl = stored.OwnUrl,
            Copied = LineageCodec.Decode(stored.Lineage),
        };

    internal StandbyNotedEvent ToStored() => new()
    {
        Role = (sbyte)Role,
        OtherId = OtherId,
        OtherUrl = OtherUrl,
        FollowedEntry = Followed.Entry,
        FollowedTimeMs = Followed.TimeMs,
        IsGap = IsGap,
        CutEntries = Cut.CutEntries,
        CutMs = Cut.CutMs,
        OwnUrl = OwnUrl,
        Lineage = Copied is null ? [] : LineageCodec.Encode(Copied),
    };
}
