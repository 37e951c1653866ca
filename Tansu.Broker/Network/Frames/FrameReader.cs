using System.Buffers;
using System.Buffers.Binary;
using System.Runtime.CompilerServices;
using Tansu.Adapters.Memory;
using Tansu.Codec;
using Tansu.Log;

namespace Tansu.Broker.Network;

/// <summary>
/// Cuts the bytes of one socket into requests. One system call can bring many small requests, which are copied out of a
/// buffer. The rest of a large request is received directly into its own memory. The reader has a buffer only while
/// there are bytes in it, and none while it waits for the client. Used by one loop at a time.
/// </summary>
internal sealed class FrameReader : IDisposable
{
    /// <summary>The cause for the log if a PROXY header comes where none is expected.</summary>
    public const string UnexpectedProxyHeader =
        "this looks like the PROXY protocol, which this listener does not accept from this address (specify the "
        + "proxy in --listener-url, as in tcp://[::]:9092?proxy-from=10.0.0.0/8)";

    private const int LengthBytes = 4;
    private const int ApiBytes = 4;
    private const int BufferBytes = 4096;
    private const int LargeBufferBytes = 64 * 1024;

    /// <summary>
    /// The number of connections that may have a large buffer at once. The others get a small one and need more system
    /// calls. No limit counts the memory of buffers, and a client can keep one in use by sending more requests than are
    /// served at once.
    /// </summary>
    private const int MaxLargeBuffers = 64;

    private static int buffers;

    private readonly IReceiver _receiver;
    private readonly int _maxRequestBytes;
    private readonly Func<RequestBudget> _budget;
    private readonly Action _onActivity;
    private readonly Action _onProgress;

    /// <summary>The bytes left over during a wait: fewer than a length and the API with its version.</summary>
    private readonly byte[] _rest = new byte[LengthBytes + ApiBytes];
    private byte[] _buffer;
    private int _start;
    private int _end;
    private int _sinceProgress;
    private bool _isLarge;
    private volatile bool _isStarved;
    private volatile bool _waitsForMemory;
    private volatile FrameBuffer? _begun;

    /// <summary>The length of the longest request that the client has sent completely.</summary>
    private int _longestCompleted;

    /// <summary>Creates a reader.</summary>
    /// <param name="receiver">Receives from the socket.</param>
    /// <param name="maxRequestBytes">The length of the largest request allowed.</param>
    /// <param name="budget">Returns the memory of the next request, which is another one after a login.</param>
    /// <param name="onActivity">Called when bytes have arrived.</param>
    /// <param name="onProgress">
    /// Called when a request begins, and each time that many of its bytes have arrived.
    /// </param>
    public FrameReader(IReceiver receiver, int maxRequestBytes, Func<RequestBudget> budget, Action onActivity, Action onProgress)
    {
        _receiver = receiver;
        _maxRequestBytes = maxRequestBytes;
        _budget = budget;
        _onActivity = onActivity;
        _onProgress = onProgress;
        _buffer = _rest;
    }

    /// <summary>The client's login, before which requests must be short; null if the client needs none.</summary>
    public ClientLogin? Login { get; init; }

    /// <summary>The length of the largest request before the login.</summary>
    public int MaxRequestBytesBeforeLogin { get; init; } = FrameBuffer.FirstBytes;

    /// <summary>Whether a request above the limit is left to <see cref="ReadOutlineAsync"/>.</summary>
    public bool ReadsOutlines { get; init; }

    /// <summary>The number of readers that have a buffer now, large or small.</summary>
    public static int Buffers => Volatile.Read(ref buffers);

    /// <summary>The <see cref="ReadOrder"/> by which all bytes that were read so far had arrived.</summary>
    public long LastArrival { get; private set; }

    /// <summary>Whether a request has begun to arrive and the client has not sent the rest.</summary>
    public bool IsStarved => _isStarved;

    /// <summary>
    /// Whether one system call may also bring later requests, which then wait in the buffer. Otherwise the reader takes
    /// no more than eight bytes of a request before its turn.
    /// </summary>
    public bool ReadsAhead { get; set; } = true;

    /// <summary>
    /// Whether the reader waits for memory for a request. It then does not notice if the client has gone.
    /// </summary>
    public bool WaitsForMemory => _waitsForMemory;

    /// <summary>
    /// The bytes of a budget that the request holds which is being read. Safe to use from any thread.
    /// </summary>
    public long HeldBytesOf(ByteBudget budget) => _begun?.HeldBytesOf(budget) ?? 0;

    /// <summary>
    /// Reads the length of the next request and checks it; null if the client has closed the connection.
    /// </summary>
    /// <exception cref="KafkaFormatException">No request can have that length.</exception>
    /// <exception cref="EndOfStreamException">The client closed the connection within the length.</exception>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<int?> ReadLengthAsync()
    {
        if (!await FillAsync(LengthBytes, isWithin: false).ConfigureAwait(false))
        {
            return null;
        }

        var length = BinaryPrimitives.ReadInt32BigEndian(_buffer.AsSpan(_start));
        _start += LengthBytes;
        var least = Login is { SendsTokens: true } ? 1 : ConnectionOptions.MinRequestBytes;
        var most = Login is { IsDone: false } ? Math.Min(MaxRequestBytesBeforeLogin, _maxRequestBytes) : _maxRequestBytes;
        var isOutlined = ReadsOutlines && Login is not { IsDone: false } && length <= ProduceOutline.MaxRequestBytes;
        if (length < least || (length > most && (!isOutlined || Guess(length) is not null)))
        {
            throw new KafkaFormatException(Guess(length) ?? $"invalid request size of {length} bytes; the allowed range is {least} to {most}");
        }

        return length;
    }

    /// <summary>Reads the API and version of the next request, which remain part of it.</summary>
    /// <exception cref="EndOfStreamException">The client closed the connection before they had arrived.</exception>
    public async ValueTask<(short ApiKey, short Version)> PeekApiAsync()
    {
        await FillAsync(ApiBytes, isWithin: true).ConfigureAwait(false);
        var bytes = _buffer.AsSpan(_start);
        return (BinaryPrimitives.ReadInt16BigEndian(bytes), BinaryPrimitives.ReadInt16BigEndian(bytes[2..]));
    }

    /// <summary>Reads a request, whose length was read before.</summary>
    /// <exception cref="EndOfStreamException">
    /// The client closed the connection before the request was complete.
    /// </exception>
    public async ValueTask<FrameBuffer> ReadFrameAsync(
        int length, bool followsProduce, CancellationToken cancellationToken)
    {
        _isLarge = length > LargeBufferBytes / 2;

        // A client that has completed a request of about this length will probably do so again.
        var rank = _longestCompleted >= length / 2 ? 1 : 0;
        var renting = FrameBuffer.RentAsync(_budget(), length, rank, followsProduce, cancellationToken);
        ExpectMemory(renting.IsCompleted);
        var frame = await renting.ConfigureAwait(false);
        _begun = frame;
        try
        {
            // The client's time to send begins now, since it is not to blame for a wait for memory.
            Progress();
            while (true)
            {
                CopyTo(frame);
                if (frame.IsComplete)
                {
                    _longestCompleted = Math.Max(_longestCompleted, length);
                    return frame;
                }

                if (frame.NeedsGrowth)
                {
                    var growing = frame.GrowAsync(cancellationToken);
                    ExpectMemory(growing.IsCompleted);
                    await growing.ConfigureAwait(false);
                    Progress();
                }
                else
                {
                    await ReceiveAsync(frame, isWithin: true).ConfigureAwait(false);
                }
            }
        }
        catch
        {
            frame.Dispose();
            throw;
        }
        finally
        {
            _begun = null;
        }
    }

    /// <summary>Reads a request above the limit, whose length was read before, and keeps only its outline.</summary>
    /// <exception cref="KafkaFormatException">The request is no produce request that has an outline.</exception>
    /// <exception cref="EndOfStreamException">The client closed the connection within the request.</exception>
    public async ValueTask<FrameBuffer> ReadOutlineAsync(int length, CancellationToken cancellationToken)
    {
        var renting = FrameBuffer.RentAsync(_budget(), FrameBuffer.FirstBytes, cancellationToken);
        ExpectMemory(renting.IsCompleted);
        var frame = _begun = await renting.ConfigureAwait(false);
        try
        {
            Progress();
            (_isLarge, ReadsAhead) = (false, true);
            if (!await new ProduceOutline(frame.Free, length, TakeAsync).TryReadAsync().ConfigureAwait(false))
            {
                throw new KafkaFormatException(
                    $"invalid request size of {length} bytes; the allowed range is "
                    + $"{ConnectionOptions.MinRequestBytes} to {_maxRequestBytes}");
            }

            frame.Advance(frame.Length);
            frame.OutlinedLength = length;
            return frame;
        }
        catch
        {
            frame.Dispose();
            throw;
        }
        finally
        {
            _begun = null;
        }
    }

    public void Dispose()
    {
        _start = _end;
        LetGoOfBuffer();
    }

    /// <summary>Takes the next bytes, at least one. They are valid until the next call.</summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<ReadOnlyMemory<byte>> TakeAsync(int mostBytes)
    {
        await FillAsync(1, isWithin: true).ConfigureAwait(false);
        var taken = _buffer.AsMemory(_start, Math.Min(mostBytes, _end - _start));
        _start += taken.Length;
        return taken;
    }

    private void CopyTo(FrameBuffer frame)
    {
        var buffered = Math.Min(_end - _start, frame.Free.Length);
        _buffer.AsSpan(_start, buffered).CopyTo(frame.Free.Span);
        _start += buffered;
        frame.Advance(buffered);
    }

    /// <summary>
    /// Receives until the buffer has at least <paramref name="count"/> bytes. False if the client has closed the
    /// connection between two requests.
    /// </summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<bool> FillAsync(int count, bool isWithin)
    {
        while (_end - _start < count)
        {
            if (!await ReceiveAsync(null, isWithin || _end > _start).ConfigureAwait(false))
            {
                return false;
            }
        }

        return true;
    }

    /// <summary>Waits for the client, without a buffer meanwhile, and receives some bytes.</summary>
    /// <param name="frame">
    /// The request to which the next bytes belong, if that is known. The buffer must then be empty.
    /// </param>
    /// <param name="isWithin">Whether a request has begun.</param>
    /// <returns>False if the client has closed the connection between two requests.</returns>
    /// <exception cref="EndOfStreamException">The client closed the connection within a request.</exception>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<bool> ReceiveAsync(FrameBuffer? frame, bool isWithin)
    {
        _isStarved = isWithin;
        int received;
        bool isStraight;
        do
        {
            var waiting = _receiver.WaitAsync();
            if (!waiting.IsCompleted)
            {
                LetGoOfBuffer();
            }

            await waiting.ConfigureAwait(false);
        }
        while (!_receiver.TryReceive(Room(frame, out isStraight), out received));
        _isStarved = false;
        LastArrival = ReadOrder.Now;
        if (received == 0)
        {
            return isWithin ? throw new EndOfStreamException() : false;
        }

        if (isStraight)
        {
            frame!.Advance(received);
        }
        else
        {
            _end += received;
        }

        _sinceProgress += received;
        if (!isWithin || _sinceProgress >= FrameBuffer.FirstBytes)
        {
            Progress();
        }
        else
        {
            _onActivity();
        }

        return true;
    }

    /// <summary>
    /// The memory to receive into: that of a large request itself, or else the buffer, so that one system call also
    /// brings the requests after a small one.
    /// </summary>
    private Span<byte> Room(FrameBuffer? frame, out bool isStraight)
    {
        if (frame is not null && _isLarge)
        {
            isStraight = true;
            return frame.Free.Span;
        }

        if (!ReadsAhead)
        {
            LetGoOfBuffer();
            _rest.AsSpan(_start, _end - _start).CopyTo(_rest);
            _end -= _start;
            _start = 0;
            isStraight = frame is not null;
            return isStraight ? frame!.Free.Span : _rest.AsSpan(_end);
        }

        var left = _buffer.AsSpan(_start, _end - _start);
        if (_buffer == _rest)
        {
            // Two readers at the same time may both get a large buffer, or both a small one. That does no harm.
            _buffer = ArrayPool<byte>.Shared.Rent(Volatile.Read(ref buffers) < MaxLargeBuffers ? LargeBufferBytes : BufferBytes);
            Interlocked.Increment(ref buffers);
        }

        left.CopyTo(_buffer);
        _start = 0;
        _end = left.Length;
        isStraight = frame is not null && _buffer.Length < LargeBufferBytes;

        // Leave little space after a large request: the next one is probably large too, and would have to be copied out
        // of the buffer.
        return isStraight ? frame!.Free.Span : _buffer.AsSpan(_end, (_isLarge ? BufferBytes : _buffer.Length) - _end);
    }

    /// <summary>Returns the buffer, and keeps the few bytes left in it.</summary>
    private void LetGoOfBuffer()
    {
        if (_buffer != _rest)
        {
            _buffer.AsSpan(_start, _end - _start).CopyTo(_rest);
            ArrayPool<byte>.Shared.Return(_buffer);
            Interlocked.Decrement(ref buffers);
            _buffer = _rest;
            _end -= _start;
            _start = 0;
        }
    }

    /// <summary>
    /// Notes whether the reader must wait for memory. The wait counts from now on, until there is progress.
    /// </summary>
    private void ExpectMemory(bool isThere)
    {
        if (!isThere)
        {
            Progress();
            _waitsForMemory = true;
        }
    }

    private void Progress()
    {
        _sinceProgress = 0;
        _waitsForMemory = false;
        _onActivity();
        _onProgress();
    }

    // Recognize the first four bytes of protocols that clients often send to a wrong port.
    private static string? Guess(int length) => (uint)length switch
    {
        0x47455420 or 0x504f5354 or 0x48454144 or 0x50555420 => "this looks like HTTP, but the listener expects the Kafka protocol",
        (>= 0x15030000 and <= 0x150304ff) or (>= 0x16030000 and <= 0x160304ff) =>
            "this looks like TLS, which is not enabled on this listener (clients: security.protocol=PLAINTEXT or "
            + "SASL_PLAINTEXT)",
        0x50524f58 or 0x0d0a0d0a => UnexpectedProxyHeader,
        _ => null,
    };
}
