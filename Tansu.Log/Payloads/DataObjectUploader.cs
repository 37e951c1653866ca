using Tansu.Adapters.Stores;
using Tansu.Codec;

namespace Tansu.Log;

/// <summary>Uploads data objects side by side, ahead of the commits that will refer to them.</summary>
/// <param name="blobs">The store's objects.</param>
/// <param name="logName">The log whose entries will refer to the objects.</param>
/// <param name="writerNonce">A number that no other writer has, for unique names.</param>
/// <param name="earliestMs">
/// Returns the earliest time that a name may have: the log's time, which may be ahead of this machine's clock.
/// </param>
/// <param name="measures">Counts the uploads.</param>
/// <param name="options">Clock and backoff.</param>
/// <param name="stopping">Abandons the uploads.</param>
internal sealed class DataObjectUploader(
    IBlobStore blobs,
    string logName,
    Guid writerNonce,
    Func<long> earliestMs,
    CommitMeasures measures,
    ReplicaOptions options,
    CancellationToken stopping)
{
    private long _number;

    public string LogName => logName;

    /// <summary>Starts an upload. The batches must not change until it is complete.</summary>
    public void Start(DataObject content) => content.Upload = UploadAsync(content);

    private async Task UploadAsync(DataObject content)
    {
        var nowMs = Math.Max(options.TimeProvider.GetUtcNow().ToUnixTimeMilliseconds(), earliestMs());
        content.NamedAtMs = nowMs;
        content.Name = DataObjectName.Make(logName, nowMs, writerNonce, Interlocked.Increment(ref _number));
        BackgroundTraffic.IsCurrent = false;

        // The source is never disposed, since the queue may cancel it at any time.
        var cancellation = content.Cancellation = new CancellationTokenSource();
        using var link = stopping.Register(cancellation.Cancel);

        // Return to the caller first, which may hold a lock.
        await Task.Yield();
        var backoff = options.Backoff(options.MaxBackoff);
        var room = new RoomWait(options, content.Length);
        while (content.IsWanted)
        {
            try
            {
                var target = content.BypassesLogStore ? options.BypassBlobs! : blobs;
                await target.PutAsync(content.Name, Sequences.Of(content.Slices), cancellation.Token);
                options.SlowWrites?.Note(options.Speed());
                measures.Uploads.Record(content.Length);
                return;
            }
            catch (OperationCanceledException) when (!stopping.IsCancellationRequested && !content.IsWanted)
            {
                return;
            }
            catch (StoreUnavailableException unavailable)
            {
                // A pass that frees space commits behind this upload, so waiting for it would block both.
                if (room.IsOver(unavailable) || (unavailable.IsFull && options.Room.Disk is { IsMakingRoom: true }))
                {
                    content.Refusal = unavailable;
                    return;
                }

                options.OnTrouble?.Invoke($"cannot upload {content.Name}: {Failures.Describe(unavailable)}; retrying");
                await backoff.WaitAsync(stopping);
            }
        }
    }
}
