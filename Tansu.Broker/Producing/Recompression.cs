using Tansu.Broker.Requests;
using Tansu.Codec.Records;

namespace Tansu.Broker.Producing;

/// <summary>A valid batch that is to get the codec of its topic (<c>compression.type</c>).</summary>
/// <param name="Batch">The batch as the producer sent it.</param>
/// <param name="Setting">The topic's codec and level.</param>
/// <param name="RecordsBytes">The length of the records without compression.</param>
/// <param name="MaxBytes">The topic's <c>max.message.bytes</c>, which also holds for the result.</param>
internal sealed record Recompression(
    ReadOnlyMemory<byte> Batch, CompressionSetting Setting, long RecordsBytes, int MaxBytes)
{
    /// <summary>A thread compresses this many bytes without a break: about a millisecond with gzip.</summary>
    private const int TurnBytes = 64 * 1024;

    /// <summary>Setting up a codec takes about as long as compressing this many bytes.</summary>
    private const int SetupBytes = 2 * 1024;

    /// <summary>The batch to store; null if the topic's codec makes it too large.</summary>
    public ReadOnlyMemory<byte>? Result { get; private set; } = Batch;

    /// <summary>The batch's share of a turn.</summary>
    private long CostBytes => SetupBytes + (Setting.IsThorough ? TurnBytes : RecordsBytes);

    private long ResultBytes => RecordBatchRecompressor.MostResultBytes(RecordsBytes, MaxBytes);

    private long WorkingBytes => RecordBatchRecompressor.MostWorkingBytes(Setting, RecordsBytes, MaxBytes);

    /// <summary>
    /// Recompresses the batches of one request. A batch that exceeds the request's memory limit stays as it came:
    /// consumers read every codec, so that harms less than a refusal.
    /// </summary>
    /// <returns>The memory of the results, to be disposed when they are stored.</returns>
    /// <exception cref="OperationCanceledException">The client left while the request waited for memory.</exception>
    public static async ValueTask<HeldMemory> RunAsync(
        List<Recompression> all, MessageBudget messages, CancellationToken cancellationToken)
    {
        // Take each budget's memory at once, so that no request waits for a budget while it holds a part of it.
        var limitBytes = messages.LimitBytes;
        var resultBytes = Math.Min(limitBytes, all.Sum(static one => one.ResultBytes));
        var workingBytes = Math.Min(limitBytes, all.Max(static one => one.WorkingBytes));
        var memory = await HeldMemory.TakeAsync(messages.Recompressed, resultBytes, cancellationToken);
        try
        {
            using var working = await HeldMemory.TakeAsync(messages.CodecBuffers, workingBytes, cancellationToken);
            long usedBytes = 0;
            long costBytes = 0;
            foreach (var one in all.Where(one => usedBytes + one.ResultBytes + one.WorkingBytes <= limitBytes))
            {
                // Leave the thread that receives for other clients, and let their work run between two turns. Small
                // requests stay on it, so that those which arrive together share a commit.
                costBytes += one.CostBytes;
                if (costBytes > TurnBytes)
                {
                    await Task.Yield();
                    costBytes = one.CostBytes;
                }

                var made = RecordBatchRecompressor.Recompress(one.Batch, one.Setting, one.RecordsBytes, one.MaxBytes);
                one.Result = made is null ? default(ReadOnlyMemory<byte>?) : made.AsMemory();
                usedBytes += made?.Length ?? 0;
            }

            memory.ShrinkTo(usedBytes);
            return memory;
        }
        catch
        {
            memory.Dispose();
            throw;
        }
    }
}
