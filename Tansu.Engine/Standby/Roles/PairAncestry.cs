using Microsoft.FSharp.Core;
using Tansu.Domain;

namespace Tansu.Engine.Standby;

/// <summary>Compares the histories of two stores whose logs have been read to their ends, the target first.</summary>
internal static class PairAncestry
{
    /// <summary>Tests whether the source's history includes everything that the target has.</summary>
    public static async Task<Ancestry> OfAsync(TrackedStore source, TrackedStore target, CancellationToken token)
    {
        // A failover can leave a log that the catalog no longer names. No cut has it when the source adds it again.
        var cut = target.Catalog.Role == StoreRole.Following ? target.NotedCut : StandbyCut.Nothing;
        var logs = LogsOf(source, target)
            .Where(log => cut.IsEmpty || log.Target == target.Catalog || cut.EntryAt(log.Target.Place) > 0)
            .Select(log => OfLogAsync(source, log.Source, log.Target, token));
        var ancestry = (await Task.WhenAll(logs)).Max();

        // Version 0.3.0 records no timelines, so the offsets may be the only evidence.
        return FindMissingOffsets(source, target) is null ? ancestry : Ancestry.Diverged;
    }

    /// <summary>Describes some offsets that only the target has; null if the end offsets reveal none.</summary>
    public static string? FindMissingOffsets(TrackedStore source, TrackedStore target)
    {
        var catalog = source.Catalog.Latest.State;
        return source.Shards
            .Zip(target.Shards, (own, copy) =>
                Restoration.offsetsAheadOfSource(catalog, own.Latest.State, copy.Latest.State)
                ?? Rollback.offsetsOnlyInCopy(catalog, target.Catalog.Latest.State, copy.End.TimeMs, copy.Latest.State))
            .FirstOrDefault(static missing => missing is not null);
    }

    /// <summary>The time of the last entry that both stores are known to have; null if none is known.</summary>
    public static long? FindForkMs(TrackedStore source, TrackedStore target) => LogsOf(source, target)
        .Select(static log => Lineages.commonAncestor(log.Source.Lineage, log.Target.Lineage))
        .Max(static shared => shared.IsSome ? shared.Value.AtMs : (long?)null);

    private static IEnumerable<(TrackedLog Source, TrackedLog Target)> LogsOf(TrackedStore one, TrackedStore other) =>
        one.All.Join(other.All, static log => log.Place, static log => log.Place, ValueTuple.Create);

    private static async Task<Ancestry> OfLogAsync(
        TrackedStore store, TrackedLog source, TrackedLog target, CancellationToken token)
    {
        var position = target.Position;
        if (target.Note is not { Followed.Entry: > 0 } note || note.OtherId != store.Identity.StoreId)
        {
            return Lineages.ancestry(position, source.Lineage);
        }

        var stored = position.AtEntry > source.End.Entry ? null : await source.FindAsync(position.AtEntry, token);
        return Lineages.ancestryInLog(position, source.End.Entry, ValueOption.OfNullable(stored), source.Lineage);
    }
}
