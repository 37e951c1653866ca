using Tansu.Adapters.Memory;
using Tansu.Adapters.Threads;
using Tansu.Log;

namespace Tansu.Broker.Network;

/// <summary>
/// The memory of one request. It begins with a small pooled array. A request that does not fit gets an array for its
/// whole length once the first one is full, so that a length without bytes costs next to nothing. One owner at a time,
/// first the reader and then the pending request, disposes it. After that no slice of it may be used.
/// </summary>
public sealed class FrameBuffer : IDisposable
{
    /// <summary>
    /// The memory reserved for the beginning of a large request, before any of its bytes have arrived. 64 KiB.
    /// </summary>
    public const int FirstBytes = 64 * 1024;

    /// <summary>The objects of a pipelined request that waits for the store. 4 KiB.</summary>
    private const int PendingBytes = 4 * 1024;

    /// <summary>The further objects of an offset commit, for each byte of the request.</summary>
    private const long CommitBytesPerByte = 12;

    private readonly RequestBudget _budget;
    private readonly int _length;
    private readonly int _rank;
    private byte[] _bytes;
    private readonly ByteBudget _first;
    private long _heldFirstBytes;
    private long _heldLargeBytes;
    private long _heldCommitBytes;
    private int _filled;
    private bool _isAbandoned;

    private FrameBuffer(RequestBudget budget, int length, int rank, ByteBudget first, long heldFirstBytes)
    {
        _budget = budget;
        _length = length;
        _rank = rank;
        _first = first;
        _heldFirstBytes = heldFirstBytes;
        _bytes = budget.Arrays.Rent(Math.Min(length, FirstBytes));
    }

    /// <summary>
    /// The connection's timestamp at which the request began to arrive; null if unknown.
    /// </summary>
    public long? ArrivedAt { get; set; }

    /// <summary>The request's permission to write; null if it did not come from a socket.</summary>
    public RequestTicket? Ticket { get; set; }

    /// <summary>The length of the whole request in bytes.</summary>
    public int Length => _length;

    /// <summary>The length of the too large request of which this is the outline; null for a whole request.</summary>
    public int? OutlinedLength { get; set; }

    /// <summary>Whether all bytes have arrived.</summary>
    public bool IsComplete => _filled == _length;

    /// <summary>The bytes that have arrived, valid until the buffer is disposed.</summary>
    public ReadOnlyMemory<byte> Memory => _bytes.AsMemory(0, _filled);

    /// <summary>
    /// The space for the next bytes. Never empty while bytes are missing and <see cref="NeedsGrowth"/> is false.
    /// </summary>
    public Memory<byte> Free => _bytes.AsMemory(_filled, Math.Min(_bytes.Length, _length) - _filled);

    /// <summary>Whether the buffer is full and bytes are still missing.</summary>
    public bool NeedsGrowth => _filled == _bytes.Length && _filled < _length;

    /// <summary>Waits for memory for the beginning of a request.</summary>
    public static ValueTask<FrameBuffer> RentAsync(RequestBudget budget, int length, CancellationToken cancellationToken) =>
        RentAsync(budget, length, rank: 0, followsProduce: false, cancellationToken);

    /// <summary>
    /// Waits for that memory with a rank among the waiters (<see cref="ByteBudget"/>). A small request that follows an
    /// unanswered produce request shares the budget of large ones, so that producers leave room for heartbeats.
    /// </summary>
    public static async ValueTask<FrameBuffer> RentAsync(
        RequestBudget budget, int length, int rank, bool followsProduce, CancellationToken cancellationToken)
    {
        var (first, bytes) = length > FirstBytes ? (budget.Beginnings, FirstBytes)
            : followsProduce ? (budget.Large, length + PendingBytes)
            : (budget.Small, length);
        await first.HoldAsync(bytes, rank, cancellationToken).ConfigureAwait(false);
        try
        {
            return new FrameBuffer(budget, length, rank, first, bytes);
        }
        catch
        {
            first.Release(bytes);
            throw;
        }
    }

    /// <summary>Reserves memory for an offset commit to run beside earlier ones. False if there is none.</summary>
    public bool TryPipelineCommit()
    {
        var bytes = PendingBytes + (CommitBytesPerByte * _length);
        _heldCommitBytes = _budget.Commits.TryHold(bytes) ? bytes : 0;
        return _heldCommitBytes != 0;
    }

    /// <summary>Counts the objects of a pipelined produce request, if it has more than two partitions.</summary>
    public void ChargeObjects(long costBytes)
    {
        if (_first == _budget.Large && costBytes > PendingBytes / 2)
        {
            _first.Charge(costBytes);
            _heldFirstBytes += costBytes;
        }
    }

    /// <summary>The bytes that the request holds of a budget.</summary>
    public long HeldBytesOf(ByteBudget budget) => budget == _first ? _heldFirstBytes : budget == _budget.Large ? _heldLargeBytes : 0;

    /// <summary>Notes that bytes were put into <see cref="Free"/>.</summary>
    public void Advance(int count)
    {
        ArgumentOutOfRangeException.ThrowIfGreaterThan(count, Free.Length);
        _filled += count;
    }

    /// <summary>Waits for memory for the whole of a large request, and moves its beginning there.</summary>
    public async ValueTask GrowAsync(CancellationToken cancellationToken)
    {
        Invariant.Require(_heldLargeBytes == 0, "a request grows once");

        // Hold memory for the whole request at once: it then never waits for memory again, and so always ends.
        var wanted = RequestArrays.Rounded(_length);
        await _budget.Large.HoldAsync(wanted, _rank, cancellationToken).ConfigureAwait(false);
        _heldLargeBytes = wanted;
        var whole = _budget.Arrays.Rent(_length);
        _bytes.AsSpan(0, _filled).CopyTo(whole);
        _budget.Arrays.Return(_bytes);
        _bytes = whole;
        ReleaseFirst();
    }

    /// <summary>
    /// Leaves the memory to the garbage collector when the buffer is disposed. To be called if a write to the store,
    /// which missed its deadline, may still be reading the memory.
    /// </summary>
    public void Abandon() => _isAbandoned = true;

    /// <summary>Gives the memory back. A second call does nothing.</summary>
    public void Dispose()
    {
        if (_bytes.Length == 0)
        {
            return;
        }

        var bytes = _bytes;
        _bytes = [];
        _filled = 0;
        if (!_isAbandoned)
        {
            _budget.Arrays.Return(bytes);
        }

        if (_heldCommitBytes != 0)
        {
            _budget.Commits.Release(_heldCommitBytes);
        }

        // Release both: the request holds both if an exception interrupted its growth.
        ReleaseFirst();
        if (_heldLargeBytes != 0)
        {
            _budget.Large.Release(_heldLargeBytes);
            _heldLargeBytes = 0;
        }
    }

    private void ReleaseFirst()
    {
        if (_heldFirstBytes != 0)
        {
            _first.Release(_heldFirstBytes);
            _heldFirstBytes = 0;
        }
    }
}
