using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Codec.Storage;
using Tansu.Domain;
using Tansu.Engine.Compaction;
using Tansu.Engine.Reading;
using Tansu.Log;

namespace Tansu.Engine.Archive;

/// <summary>
/// Moves the state of a shard's idle clients into the store, merges runs, and drops expired ones. Any number of calls
/// and brokers may do so at once: the shard rejects an outdated change, whose object becomes a stray.
/// </summary>
/// <param name="replica">The replica of the shard's log.</param>
/// <param name="reader">The shard's reader.</param>
/// <param name="runs">Reads runs.</param>
/// <param name="blobs">The log store's objects, which are available whenever the log is.</param>
/// <param name="settings">The expiration times.</param>
/// <param name="limitsOf">Returns the limits, given whether memory is short; null to archive nothing.</param>
/// <param name="options">The clock and the store's timeout.</param>
internal sealed class Archiver(
    Replica<ShardState, ShardCommand, ShardEvent, ShardReply> replica,
    RecordsReader reader,
    RunReader runs,
    IBlobStore blobs,
    ShardSettings settings,
    Func<bool, ArchiveLimits?> limitsOf,
    CommonOptions options)
{
    private const int ParallelReads = 16;

    private static readonly ArchiveKind[] Kinds = Enum.GetValues<ArchiveKind>();

    /// <summary>Returns the idle clients that must not expire now; null while nothing may.</summary>
    public required Func<ClientGrace?> FindGrace { get; init; }

    private SegmentNames Names =>
        field ??= new(reader.LogName, RandomGuid.Next(), () => replica.Current, options.TimeProvider);

    /// <summary>Writes at most one new object of each kind. Returns whether that has freed memory.</summary>
    public async Task<bool> ArchiveAsync(bool isMemoryShort, CancellationToken token)
    {
        if (limitsOf(isMemoryShort) is not { } limits)
        {
            return false;
        }

        var hasFreed = false;
        if (replica.Current.Size.LastingBytes >= limits.MinBytes)
        {
            foreach (var kind in Kinds)
            {
                hasFreed |= await AddRunAsync(kind, limits, token);
            }

            hasFreed |= await MoveAbortedAsync(limits, token);
        }

        foreach (var kind in Kinds)
        {
            await DropExpiredAsync(kind);
            await MergeAsync(kind, token);
        }

        return hasFreed;
    }

    private async Task<bool> AddRunAsync(ArchiveKind kind, ArchiveLimits limits, CancellationToken token)
    {
        var known = replica.Current;
        var rows = ArchivePlan.idleRows(limits, kind, replica.NowMs, known.TimeMs, known.State);
        if (rows.Length == 0)
        {
            return false;
        }

        var keys = Array.ConvertAll(rows, static row => RowCodec.EncodeKey(row.Key));
        keys.AsSpan().Sort(rows.AsSpan(), static (left, right) => left.AsSpan().SequenceCompareTo(right));
        var clients = kind == ArchiveKind.Producers
            ? rows.DistinctBy(static row => ((ArchiveRow.OfProducer)row).producerId).Count()
            : rows.Length;
        var (name, namedAtMs) = Names.Next();
        using var writer = new RunWriter(name, kind, clients);
        foreach (var (key, row) in keys.Zip(rows))
        {
            writer.Add(new ArchiveBlockContent.Row { Key = key, Value = RowCodec.EncodeValue(row) });
        }

        var (index, content) = writer.End();
        var proposal = ArchivePlan.adding(kind, rows, index, clients, known.TimeMs, known.State);
        await blobs.PutAsync(name, content, token);
        return await SubmitAsync(ShardCommand.NewChangeArchive(proposal, namedAtMs));
    }

    private async Task DropExpiredAsync(ArchiveKind kind)
    {
        var state = replica.Current.State;
        var all = ArchiveRules.runsOf(kind, state);
        var nowMs = replica.NowMs;
        if (ArchivePlan.unexpired(settings, ClientGrace.None, nowMs, all).Length < all.Length
            && FindGrace() is { } grace
            && ArchivePlan.unexpired(settings, grace, nowMs, all) is var kept
            && kept.Length < all.Length)
        {
            await SubmitAsync(ShardCommand.NewChangeArchive(ArchivePlan.replacing(kind, kept, state), long.MaxValue));
            if (kind != ArchiveKind.Producers)
            {
                options.OnCompacted?.Invoke(
                    $"expired {all[..^kept.Length].Sum(static run => run.ClientCount)} archived "
                    + (kind == ArchiveKind.Groups ? "groups" : "transactional ids"));
            }
        }
    }

    private async Task MergeAsync(ArchiveKind kind, CancellationToken token)
    {
        var state = replica.Current.State;
        var all = ArchiveRules.runsOf(kind, state);
        if (ArchivePlan.toMerge(settings, all) is not { Length: > 0 } merging)
        {
            return;
        }

        var (name, namedAtMs) = Names.Next();
        using var writer = new RunWriter(name, kind, merging.Sum(static run => run.ClientCount));
        try
        {
            await foreach (var (_, row) in runs.ScanAsync(merging, token))
            {
                writer.Add(row);
            }
        }
        catch (StoreException failure)
        {
            options.OnNotice?.Invoke($"Merging the archive of {reader.LogName} will be retried: {failure.Message}");
            return;
        }

        var (index, content) = writer.End();
        await blobs.PutAsync(name, content, token);
        ArchiveRun[] after = [.. all[..^merging.Length], ArchivePlan.merged(merging, index, writer.ClientCount)];
        await SubmitAsync(ShardCommand.NewChangeArchive(ArchivePlan.replacing(kind, after, state), namedAtMs));
    }

    private async Task<bool> MoveAbortedAsync(ArchiveLimits limits, CancellationToken token)
    {
        if (ArchivePlan.abortedToMove(limits, replica.Current.State) is not { Length: > 0 } planned)
        {
            return false;
        }

        var (name, namedAtMs) = Names.Next();
        using var content = new MemoryStream();
        var moves = new List<AbortedMove>();
        await Lanes.ForEachAsync(planned, ParallelReads, async one =>
        {
            var (key, replaced, moved) = one;
            AbortedTransaction[] earlier = [];
            try
            {
                earlier = replaced is [var last] ? await reader.Index.ReadAbortedAsync(last, token) : [];
            }
            catch (StoreException)
            {
                // An unreadable page stays as it is, and must not keep newer transactions in memory.
                replaced = [];
            }

            lock (moves)
            {
                var page = ArchiveCodec.WritePage(name, content, [.. earlier, .. moved]);
                moves.Add(new AbortedMove(key, moved.Length, replaced, page));
            }
        });
        await blobs.PutAsync(name, new(content.GetBuffer(), 0, (int)content.Length), token);
        return await SubmitAsync(ShardCommand.NewArchiveAborted([.. moves], namedAtMs));
    }

    private async Task<bool> SubmitAsync(ShardCommand command) =>
        await replica.SubmitAsync(command, Payload.None, options.StoreTimeout) is ShardReply.ReplacementsJudged judged
        && judged.areMade.Contains(true);
}
