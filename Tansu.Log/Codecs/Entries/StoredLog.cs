using System.Runtime.CompilerServices;
using Tansu.Adapters.Stores;
using Tansu.Codec;
using Tansu.Codec.Storage;

namespace Tansu.Log;

/// <summary>An entry as it is stored.</summary>
public sealed class StoredEntry
{
    /// <summary>The entry's number.</summary>
    public required long Number { get; init; }

    /// <summary>The entry's time, in milliseconds since 1970; -1 if it cannot be read.</summary>
    public required long TimeMs { get; init; }

    /// <summary>The writer's nonce and the number of its commit; empty if they cannot be read.</summary>
    public string CommitId => TimeMs < 0 ? "" : $"{Id.WriterNonce:N}/{Id.CommitNumber}";

    /// <summary>The entry's id; unknown if it cannot be read.</summary>
    public required CommitId Id { get; init; }

    /// <summary>The id of the previous entry; unknown below format level 4.</summary>
    public required CommitId PreviousId { get; init; }

    /// <summary>The length of the head, in bytes.</summary>
    public required int HeadBytes { get; init; }

    /// <summary>The length of the payload, in bytes.</summary>
    public required int PayloadBytes { get; init; }

    /// <summary>The events, up to the first that cannot be read.</summary>
    public required IReadOnlyList<StoredEvent> Events { get; init; }

    /// <summary>The reason why the head cannot be read to its end; null if it can.</summary>
    public required string? Problem { get; init; }
}

/// <summary>A summary of a snapshot as it is stored.</summary>
public sealed class StoredSnapshot
{
    /// <summary>The last entry in the snapshot's state.</summary>
    public required long Number { get; init; }

    /// <summary>The time of that entry, in milliseconds since 1970; -1 if it cannot be read.</summary>
    public required long TimeMs { get; init; }

    /// <summary>The id of that entry; unknown below format level 4.</summary>
    public required CommitId EntryId { get; init; }

    /// <summary>The snapshot's length.</summary>
    public required int Bytes { get; init; }

    /// <summary>The number of topics, partitions and so on in the state, by name.</summary>
    public required IReadOnlyList<KeyValuePair<string, long>> Counts { get; init; }

    /// <summary>The reason why the snapshot cannot be read; null if it can.</summary>
    public required string? Problem { get; init; }
}

/// <summary>
/// Shows the content of a log, without writing anything or computing a state.
/// </summary>
/// <param name="log">The log.</param>
public sealed class StoredLog(IEventLog log)
{
    /// <summary>The name of the log with topics and nodes.</summary>
    public const string CatalogName = "catalog";

    /// <summary>The name of the schemas' log.</summary>
    public const string SchemasName = "schemas";

    internal const int EntriesAtOnce = 256;
    private const int MaxStoredElements = EntryCodec<object, object>.MaxStoredElements;

    /// <summary>Reads the entries in order, up to the log's end at some moment.</summary>
    /// <param name="from">The number of the first entry; 0 for the oldest that there is.</param>
    /// <param name="cancellationToken">Ends the reading.</param>
    /// <exception cref="EntryMissingException">The first entry was trimmed.</exception>
    public async IAsyncEnumerable<StoredEntry> EntriesAsync(long from, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        if (from <= 0)
        {
            var known = (await log.LoadSnapshotAsync(long.MaxValue, cancellationToken))?.Number ?? 0;
            from = await OldestAsync(known, cancellationToken).ConfigureAwait(false);
        }

        var after = from - 1;
        while (true)
        {
            var heads = await log.ReadHeadsAsync(after, EntriesAtOnce, cancellationToken).ConfigureAwait(false);
            foreach (var head in heads)
            {
                yield return Decode(head);
                after = head.Number;
            }

            if (heads.IsEnd)
            {
                yield break;
            }
        }
    }

    /// <summary>Reads the snapshots in the store, the newest first.</summary>
    public async IAsyncEnumerable<StoredSnapshot> SnapshotsAsync([EnumeratorCancellation] CancellationToken cancellationToken)
    {
        // With the highest limit a store expects a start, and reads the following entries in advance.
        var below = long.MaxValue - 1;
        while (await log.LoadSnapshotAsync(below, cancellationToken).ConfigureAwait(false) is { } snapshot)
        {
            yield return Decode(snapshot);
            below = snapshot.Number;
        }
    }

    /// <summary>Reads some entries from a number on, at least one. Each is decoded when it is enumerated.</summary>
    /// <exception cref="EntryMissingException">The first entry is not there.</exception>
    public async Task<IEnumerable<StoredEntry>> ReadAsync(long from, int maxEntries, CancellationToken cancellationToken)
    {
        var heads = await log.ReadHeadsAsync(from - 1, maxEntries, cancellationToken);
        return heads.Count > 0 ? heads.Select(head => Decode(head)) : throw new EntryMissingException(log.Name, from);
    }

    /// <summary>Finds the oldest entry by halves: trimming removes all entries below some number.</summary>
    /// <param name="known">An entry after which none is trimmed, such as that of the newest snapshot; or 0.</param>
    /// <param name="cancellationToken">Ends the search.</param>
    public async Task<long> OldestAsync(long known, CancellationToken cancellationToken)
    {
        var low = 1L;
        var high = known + 1;
        while (low < high)
        {
            var middle = low + ((high - low) / 2);
            if (await IsThereAsync(middle, cancellationToken).ConfigureAwait(false))
            {
                high = middle;
            }
            else
            {
                low = middle + 1;
            }
        }

        return low;
    }

    private async Task<bool> IsThereAsync(long number, CancellationToken cancellationToken)
    {
        try
        {
            await log.ReadHeadsAsync(number - 1, 1, cancellationToken).ConfigureAwait(false);
            return true;
        }
        catch (EntryMissingException)
        {
            return false;
        }
    }

    private StoredEntry Decode(EntryHead head)
    {
        var events = new List<StoredEvent>();
        var header = new EntryHeader { TimeMs = -1 };
        string? problem = null;
        try
        {
            var reader = new KafkaReader(HeadChecksum.Open(head.Head), MaxStoredElements);
            header = LevelMark.ReadHeader<EntryHeader>(ref reader);
            for (var index = 0; index < header.EventCount; index++)
            {
                events.Add(log.Name switch
                {
                    _ when EventFrame.ReadRestored(ref reader) is { } restored =>
                        new(nameof(StateRestoredEvent), restored),
                    _ when EventFrame.ReadNote(ref reader) is { } note => new(nameof(StandbyNotedEvent), note),
                    CatalogName => StoredEvents.ReadCatalog(ref reader),
                    SchemasName => RegistryCodec.ReadStored(ref reader),
                    _ => StoredEvents.ReadShard(ref reader),
                });
            }

            reader.RequireEnd();
        }
        catch (KafkaFormatException malformed)
        {
            problem = malformed.Message.TrimEnd('.');
        }

        return new StoredEntry
        {
            Number = head.Number,
            TimeMs = header.TimeMs,
            Id = new CommitId(header.WriterNonce, header.CommitNumber),
            PreviousId = new CommitId(header.PreviousNonce, header.PreviousCommitNumber),
            HeadBytes = head.Head.Length,
            PayloadBytes = head.PayloadLength,
            Events = events,
            Problem = problem,
        };
    }

    private StoredSnapshot Decode(Snapshot snapshot)
    {
        var header = new SnapshotHeader { TimeMs = -1 };
        KeyValuePair<string, long>[] counts = [];
        string? problem = null;
        try
        {
            var reader = new KafkaReader(snapshot.Content, MaxStoredElements);
            header = LevelMark.ReadHeader<SnapshotHeader>(ref reader);
            counts = log.Name switch
            {
                CatalogName => CountsOf(EventFrame.Read<CatalogSnapshot>(ref reader)),
                SchemasName => CountsOf(EventFrame.Read<RegistrySnapshot>(ref reader)),
                _ => CountsOf(EventFrame.Read<ShardSnapshot>(ref reader)),
            };
            reader.RequireEnd();
        }
        catch (KafkaFormatException malformed)
        {
            problem = malformed.Message.TrimEnd('.');
        }

        return new StoredSnapshot
        {
            Number = snapshot.Number,
            TimeMs = header.TimeMs,
            EntryId = new CommitId(header.WriterNonce, header.CommitNumber),
            Bytes = snapshot.Content.Length,
            Counts = counts,
            Problem = problem,
        };
    }

    private static KeyValuePair<string, long>[] CountsOf(CatalogSnapshot state) =>
    [
        new("topics", state.Topics.Length),
        new("partitions", state.Topics.Sum(topic => (long)topic.PartitionCount)),
        new("topicsBeingRemoved", state.Topics.Count(topic => topic.BeingRemoved)),
        new("nodes", state.Nodes.Length),
        new("nextProducerId", state.NextProducerId),
    ];

    private static KeyValuePair<string, long>[] CountsOf(RegistrySnapshot state) =>
    [
        new("schemas", state.Schemas.Length),
        new("subjects", state.Subjects.Length),
        new("versions", state.Subjects.Sum(subject => (long)subject.Versions.Length)),
    ];

    private static KeyValuePair<string, long>[] CountsOf(ShardSnapshot state) =>
    [
        new("partitions", state.Partitions.Count),
        new("chunks", state.Partitions.Sum(partition => (long)partition.Chunks.Count)),
        new("pages", state.Partitions.Sum(partition => (long)partition.Pages.Length)),
        new("recordBytes", state.Partitions.Sum(partition => partition.Chunks.Sum(chunk => (long)chunk.Length) + partition.Pages.Sum(page => page.RecordBytes))),
        new("producers", state.Partitions.Sum(partition => (long)partition.Producers.Length)),
        new("openTransactions", state.Partitions.Sum(partition => (long)partition.OpenTransactions.Length)),
        new("abortedTransactions", state.Partitions.Sum(partition => (long)partition.AbortedTransactions.Length)),
        new("groups", state.Groups.Count),
        new("transactionalIds", state.Transactions.Length),
        new("dataObjects", state.DataObjects.Length),
        new("garbageObjects", state.Garbage.Length),
        new("ledgerObjects", state.LedgerParts.Sum(part => (long)part.NeededCount + part.GarbageCount)),
        new("removedTopics", state.RemovedTopics.Length),
    ];
}
