using Tansu.Domain;

namespace Tansu.Engine.Compaction;

/// <summary>Counts the work that a shard's commits leave for passes. Safe to use from any thread.</summary>
/// <param name="options">The limits of the backlog.</param>
internal sealed class CommitTally(CompactorOptions options)
{
    private long _deletions;
    private long _lastPayloadEntry;
    private long _backlogBytes;
    private long _backlogEntries;
    private volatile bool _hadBacklog;
    private bool _keepsBacklog;

    /// <summary>Grows with each event that may have deleted records.</summary>
    public long Deletions => Interlocked.Read(ref _deletions);

    /// <summary>The newest entry that may have record batches.</summary>
    public long LastPayloadEntry => Interlocked.Read(ref _lastPayloadEntry);

    /// <summary>The bytes of records that had gathered when the latest run began.</summary>
    public long LastBacklogBytes { get; private set; }

    /// <summary>Whether so many records wait, or did when the latest run began, that runs begin early.</summary>
    public bool HasBacklog => _hadBacklog || IsLarge;

    private bool IsLarge => Interlocked.Read(ref _backlogBytes) >= options.BacklogBytes
        || Interlocked.Read(ref _backlogEntries) >= options.BacklogEntries;

    /// <summary>Begins at the log's end. An earlier broker may have left entries, deletions and a backlog.</summary>
    public void Begin(long lastEntry, long backlogBytes)
    {
        _lastPayloadEntry = _deletions = lastEntry;
        _backlogBytes = backlogBytes;
    }

    /// <summary>Counts an entry. Returns whether it has records, and so many wait that a pass should begin.</summary>
    public bool Count(long entryNumber, IReadOnlyList<ShardEvent> events)
    {
        long bytes = 0;
        for (var index = 0; index < events.Count; index++)
        {
            var (length, dataObject) = events[index] switch
            {
                ShardEvent.BatchAppended { batch: var batch } => (batch.Length, batch.DataObject),
                ShardEvent.MarkerAppended { marker: var marker } => (marker.Length, marker.DataObject),
                _ => (0, null),
            };
            bytes += length;
            if (ErasurePlan.deletesRecords(events[index]))
            {
                SuspectDeletion();
            }

            // The end of a transaction stores a marker batch even if the transaction has only offsets.
            var isEnd = events[index] is ShardEvent.TransactionChanged { @event.IsTransactionPrepared: true }
                or ShardEvent.GroupChanged { @event.IsPendingOffsetsEnded: true };
            if (isEnd || (length > 0 && dataObject is null))
            {
                Interlocked.Exchange(ref _lastPayloadEntry, entryNumber);
            }
        }

        if (bytes == 0)
        {
            return false;
        }

        Interlocked.Add(ref _backlogBytes, bytes);
        Interlocked.Increment(ref _backlogEntries);
        return IsLarge;
    }

    /// <summary>Assumes the worst of entries up to this one, which a snapshot has replaced.</summary>
    public void Skip(long lastEntry)
    {
        Interlocked.Exchange(ref _lastPayloadEntry, lastEntry);
        SuspectDeletion();
    }

    /// <summary>Makes the next erasure look for deleted records.</summary>
    public void SuspectDeletion() => Interlocked.Increment(ref _deletions);

    /// <summary>Leaves the latest run's backlog to the next run. Returns whether there is one.</summary>
    public bool KeepBacklog() => _keepsBacklog = _hadBacklog;

    public void ForgetBacklog()
    {
        _hadBacklog = _keepsBacklog || IsLarge;
        _keepsBacklog = false;
        LastBacklogBytes = Interlocked.Exchange(ref _backlogBytes, 0);
        Interlocked.Exchange(ref _backlogEntries, 0);
    }
}
