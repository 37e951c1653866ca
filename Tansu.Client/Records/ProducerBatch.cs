using Tansu.Codec.Messages;
using Tansu.Codec.Records;

namespace Tansu.Client;

/// <summary>
/// A producer's batch. It has a single owner at any time: the producer owns it from sending until it is done.
/// </summary>
/// <param name="codec">The compression of the batch.</param>
internal sealed class ProducerBatch(CompressionCodec codec)
{
    /// <summary>The records.</summary>
    public RecordBatchBuilder Writer { get; } = new() { Codec = codec };

    /// <summary>The partition that gets the batch.</summary>
    public int Partition { get; set; }

    /// <summary>The time of the first try, by <see cref="System.Diagnostics.Stopwatch"/>.</summary>
    public long SentAt { get; set; }

    /// <summary>Whether the producer has given up the batch.</summary>
    public bool IsLost { get; set; }

    /// <summary>Whether a try has ended without a clear answer, so that even a lost batch may be written.</summary>
    public bool IsInDoubt { get; set; }

    /// <summary>The numbers of the lines that the records come from, if the input has lines.</summary>
    public List<long> Lines { get; } = [];

    /// <summary>
    /// The time of the first record, by <see cref="System.Diagnostics.Stopwatch"/>. The code that fills the batch sets
    /// it.
    /// </summary>
    public long StartedAt { get; set; }

    /// <summary>The offset of the first record; -1 if the broker did not tell it.</summary>
    public long BaseOffset { get; set; } = -1;

    /// <summary>The broker's last response for this batch; null without one.</summary>
    public ProduceResponse.PartitionProduceResponse? Result { get; set; }

    /// <summary>The pending response to the last try. Its result is null with acks=0, which has no responses.</summary>
    public Task<ProduceResponse?> Answer { get; set; } = Task.FromResult<ProduceResponse?>(null);

    /// <summary>The bytes of the batch, once it is sealed.</summary>
    public ReadOnlyMemory<byte> Sealed { get; set; }

    /// <summary>Empties the batch for other records, and keeps its memory.</summary>
    public void Reset()
    {
        Writer.Reset();
        Lines.Clear();
        (IsInDoubt, Result) = (false, null);
    }
}
