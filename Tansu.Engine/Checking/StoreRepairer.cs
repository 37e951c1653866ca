using System.Buffers;
using Tansu.Adapters.Stores;
using Tansu.Domain;
using Tansu.Engine.Compaction;
using Tansu.Engine.Reading;
using Tansu.Log;

namespace Tansu.Engine.Checking;

using ShardReplica = Replica<ShardState, ShardCommand, ShardEvent, ShardReply>;

/// <summary>
/// Carries out the repairs that <see cref="StoreChecker"/> has proposed. Chunks are replaced as a compactor replaces
/// them, so brokers of every version may run meanwhile on a shared store.
/// </summary>
/// <param name="openAsync">Opens the store with the given options.</param>
/// <param name="patience">The time for which requests are tried again while the store fails.</param>
public sealed class StoreRepairer(Func<StoreOptions, Task<IStore>> openAsync, StorePatience patience)
{
    private readonly Guid _writer = Guid.NewGuid();
    private long _objects;

    /// <summary>Repairs the findings that have a repair. Gives up no other offsets than the findings name.</summary>
    /// <param name="findings">The result of a check.</param>
    /// <param name="onDone">
    /// Receives each of these findings, and whether it was repaired. It was not if the store has changed since.
    /// </param>
    /// <param name="cancellationToken">Stops between two repairs.</param>
    /// <exception cref="StoreRefusedException">The store cannot be written, or a broker uses the directory.</exception>
    /// <exception cref="StoreUnavailableException">The store has failed for too long.</exception>
    /// <exception cref="TimeoutException">The outcome of a repair is unknown.</exception>
    public async Task RepairAsync(
        IEnumerable<Finding> findings, Action<Finding, bool> onDone, CancellationToken cancellationToken)
    {
        findings = [.. findings];
        await using var opened = new CheckedStore(
            await patience.OpenAsync(() => openAsync(StoreOptions.Default), cancellationToken));

        // A check that cannot read the catalog offers no repair of records.
        await (findings.Any(static finding => finding is { IsOfObject: true, Repair: not null })
            ? opened.KeepMomentOfCopyAsync(cancellationToken)
            : Task.CompletedTask);

        // Lost ends come first, since they keep a broker from starting and raising the format level.
        foreach (var ofLog in findings.Where(static finding => finding.Repair is not null).GroupBy(
            static finding => finding.Log!).OrderBy(static ofLog => ofLog.First().LogEnd is null))
        {
            if (ofLog.First() is { LogEnd: { } end } lost)
            {
                await AcceptEndAsync(opened.Store, ofLog.Key, end, cancellationToken);
                onDone(lost, true);
                continue;
            }

            var (replica, reader) = await opened.OpenShardAsync(ofLog.Key, cancellationToken);
            if (replica.Current.State.Level < FormatLevel.Highest)
            {
                throw new StoreRefusedException(
                    $"log {ofLog.Key} has format level {replica.Current.State.Level}, and a repair would raise it. "
                    + "Start a broker of this version on the store first, or renew a backup with `tansu restore`.");
            }

            var shard = new OpenShard(ofLog.Key, opened.Store.Blobs, replica, reader);
            // A part of the ledger is counted from the index pages, so those are repaired first.
            foreach (var finding in ofLog.OrderBy(static finding => finding.Part is not null))
            {
                // A repair may read other copies, whose stores do not retry.
                onDone(finding,
                    await patience.RunAsync(() => TryRepairAsync(shard, finding, cancellationToken), cancellationToken));
            }
        }
    }

    private static async Task AcceptEndAsync(
        IStore store, string logName, long end, CancellationToken cancellationToken)
    {
        var marks = new StoreMarks(store.Marks!, onDamage: null);

        // A directory cuts its log where the mark allows that, and makes a new log only if there is no mark.
        await (end > 0 ? marks.WriteEndAsync(logName, end, cancellationToken) : marks.DeleteEndAsync(logName, cancellationToken).AsTask());
        await store.OpenLogAsync(logName, cancellationToken);
        await marks.WriteEndAsync(logName, end, cancellationToken);
    }

    /// <summary>Repairs a finding; false also if the repair needs an index page that cannot be read.</summary>
    private async Task<bool> TryRepairAsync(OpenShard shard, Finding finding, CancellationToken cancellationToken)
    {
        try
        {
            return await RepairAsync(shard, finding, cancellationToken);
        }
        catch (Exception failure) when (Salvage.IsLoss(failure))
        {
            return false;
        }
    }

    private async Task<bool> RepairAsync(OpenShard shard, Finding finding, CancellationToken cancellationToken)
    {
        await shard.Replica.CatchUpAsync(CheckedStore.Timeout);
        var known = shard.Replica.Current;
        var partition = Shard.partition(finding.Key, known.State);
        var namedAtMs = Math.Max(shard.Replica.NowMs, known.State.ObjectsCollectedBeforeMs);
        string NextName() => DataObjectName.Make(shard.Name, namedAtMs, _writer, ++_objects);

        Task<Chunk[]> RewriteAsync() => WriteChunksAsync(shard, finding, partition, NextName, cancellationToken);

        async Task<bool> IsMadeAsync(ShardCommand command) =>
            await shard.SubmitAsync(command) is ShardReply.ReplacementsJudged { areMade: [true] };

        async Task<bool> ReplacePageAsync(IndexPage old, IReadOnlyList<Chunk> oldChunks, Chunk[] chunks)
        {
            var writer = new PageWriter(shard.Name, (NextName(), namedAtMs));
            writer.Drop(oldChunks);
            if (await writer.RequestAsync(
                shard.Reader, finding.Key, known.State, old, [writer.Add(chunks)], 0, cancellationToken) is not { } request)
            {
                return false;
            }

            byte[] bytes = [.. writer.Contents.SelectMany(static content => content)];
            await shard.Blobs.PutAsync(writer.Name, new ReadOnlySequence<byte>(bytes), cancellationToken);
            return await IsMadeAsync(ShardCommand.NewReplaceChunks([request], namedAtMs));
        }

        if (finding.Run is { } lost)
        {
            return !await Salvage.SucceedsAsync(() => shard.Reader.Index.VerifyAsync(lost, cancellationToken))
                && await IsMadeAsync(
                    ShardCommand.NewChangeArchive(ArchivePlan.discarding(lost, known.State), namedAtMs));
        }

        if (finding.Part is { } part)
        {
            if (await LedgerRecount.CountAsync(shard.Reader, known.State, part, cancellationToken) is not { } rows)
            {
                return false;
            }

            var (counted, content) = LedgerCodec.Encode(NextName(), part.FromMs, rows);
            await shard.Blobs.PutAsync(counted.ObjectName, new ReadOnlySequence<byte>(content), cancellationToken);
            return await IsMadeAsync(ShardCommand.NewChangeLedger(new LedgerChange([part], [counted], [], 0), namedAtMs));
        }

        if (finding.Chunk is not { } chunk)
        {
            // The objects of a damaged page are unknown. They keep their references, so they are never deleted.
            var page = finding.Page!;
            if (await IsReadableAsync(shard, page, cancellationToken))
            {
                return false;
            }

            return finding.Topic is null
                ? await shard.SubmitAsync(ShardCommand.NewFreePages([new PageToFree(page, [], [])])) is { IsDone: true }
                : await RewriteAsync() is [_, ..] chunks && await ReplacePageAsync(page, [], chunks);
        }

        // The operator may have put the object back since the check.
        if (await IsReadableAsync(shard, chunk, cancellationToken) || await RewriteAsync() is not [_, ..] made)
        {
            return false;
        }

        // Look for the page anew: the repair of another chunk may have replaced it.
        var index = PartitionModule.pagesBefore(chunk.BaseOffset, partition);
        if (index == partition.Pages.Count)
        {
            var replaced = new ChunksReplaced(finding.Key, chunk.BaseOffset, chunk.LastOffset, [], made, [], 0, 0);
            return await IsMadeAsync(
                ShardCommand.NewReplaceChunks([new ChunksToReplace(replaced, [], [chunk])], namedAtMs));
        }

        var listing = await shard.Reader.Index.DescendAsync(
            partition.Pages[index], chunk.BaseOffset, cancellationToken);
        var listed = await shard.Reader.Index.ListAsync(listing, cancellationToken);
        return listed.Contains(chunk)
            && await ReplacePageAsync(listing, listed, [.. listed.SelectMany(one => one.Equals(chunk) ? made : [one])]);
    }

    /// <summary>Stores the replacement of a chunk or page. Returns none if it would differ from the plan.</summary>
    private static async Task<Chunk[]> WriteChunksAsync(
        OpenShard shard, Finding finding, Partition partition, Func<string> nextName, CancellationToken token)
    {
        if (finding.Recovery is { } recovery)
        {
            var (chunks, bytes) = (new List<Chunk>(), 0L);
            await foreach (var run in recovery.ReadAsync(token))
            {
                var content = new Salvage(run.Bytes, run.Bytes.Length > 0 ? null : run.Offsets, []);
                chunks.Add(await WriteAsync(content, run.Offsets, run.MaxTimestampMs));
                bytes += run.Bytes.Length;
            }

            return bytes == recovery.Found.TotalBytes ? [.. chunks] : [];
        }

        var all = finding.Unreadable!.Value;
        var (salvage, timestampMs) = finding.Chunk is { } chunk
            ? (await Salvage.ReadAsync(shard.Reader, chunk), chunk.MaxTimestampMs)
            : (Salvage.None(all.First, all.Last), finding.Page!.MaxTimestampMs);
        return salvage.Lost == finding.Lost ? [await WriteAsync(salvage, all, timestampMs)] : [];

        async Task<Chunk> WriteAsync(Salvage content, OffsetSpan offsets, long maxTimestampMs)
        {
            var whole = await shard.Reader.Index.WithAbortedAsync(partition, offsets.First, offsets.Last + 1, token);
            var (name, bytes) = (nextName(), content.Fill(whole.AbortedTransactions));
            await shard.Blobs.PutAsync(name, new ReadOnlySequence<byte>(bytes), token);
            return new(offsets.First, offsets.Last, ChunkSource.NewSegment(name), 0, bytes.Length, maxTimestampMs);
        }
    }

    private static async Task<bool> IsReadableAsync(OpenShard shard, Chunk chunk, CancellationToken token)
    {
        using var lease = new RecordLease();
        return await Salvage.SucceedsAsync(() => shard.Reader.ReadChunkAsync(chunk, lease, token).AsTask());
    }

    private static Task<bool> IsReadableAsync(OpenShard shard, IndexPage page, CancellationToken token) =>
        Salvage.SucceedsAsync(() => page.Depth > 0
            ? shard.Reader.Index.OpenAsync(page, token).AsTask()
            : shard.Reader.Index.ListAsync(page, token).AsTask());

    private sealed record OpenShard(string Name, IBlobStore Blobs, ShardReplica Replica, RecordsReader Reader)
    {
        public Task<ShardReply> SubmitAsync(ShardCommand command) =>
            Replica.SubmitAsync(command, Payload.None, CheckedStore.Timeout);
    }
}
