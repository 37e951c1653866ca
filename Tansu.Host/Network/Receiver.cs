using System.Net.Sockets;
using System.Threading.Tasks.Sources;
using Tansu.Broker.Network;

namespace Tansu.Host.Network;

/// <summary>
/// Receives from one socket. After a wait the caller continues on the thread that was woken, one of
/// <see cref="ReceiverThreads"/>. One loop uses it; <see cref="Dispose"/> may be called from any thread.
/// </summary>
internal sealed class Receiver : IReceiver, IValueTaskSource, IDisposable
{
    /// <summary>
    /// The number of reads without a wait. Then other sockets get their turn, since a thread may be waiting for them.
    /// </summary>
    private const int MaxInARow = 4;

    private readonly Socket _socket;
    private readonly ReceiverThreads? _threads;
    private readonly long _tag;
    private ManualResetValueTaskSourceCore<bool> _readable;
    private int _inARow;
    private bool _isEmpty;
    private bool _isArmedBefore;
    private int _isWaiting;
    private volatile bool _isDisposed;

    /// <param name="socket">The socket, which no longer blocks.</param>
    /// <param name="threads">The threads that wait for the socket; null to let .NET wait.</param>
    public Receiver(Socket socket, ReceiverThreads? threads)
    {
        _socket = socket;
        _threads = threads;
        socket.Blocking = false;
        if (threads is not null)
        {
            _tag = threads.Add(this);
        }
    }

    /// <summary>Waits until there may be something to read. Completes at once if more is known to be there.</summary>
    /// <exception cref="SocketException">The connection is broken.</exception>
    /// <exception cref="ObjectDisposedException">The socket was closed on this side.</exception>
    public ValueTask WaitAsync()
    {
        if (!_isEmpty && _inARow < MaxInARow)
        {
            return ValueTask.CompletedTask;
        }

        _inARow = 0;
        return _threads is null ? WaitAsDotNetDoesAsync() : WaitAsync(_threads);
    }

    /// <summary>
    /// Receives the bytes that have arrived. False if there are none; 0 bytes if the client has closed the connection.
    /// </summary>
    /// <exception cref="SocketException">The connection is broken.</exception>
    /// <exception cref="ObjectDisposedException">The socket was closed on this side.</exception>
    public bool TryReceive(Span<byte> destination, out int received)
    {
        _inARow++;
        received = _socket.Receive(destination, SocketFlags.None, out var error);
        if (error is not SocketError.Success and not SocketError.WouldBlock)
        {
            throw new SocketException((int)error);
        }

        // A read that does not fill the memory has brought everything, so another read would be in vain.
        _isEmpty = error == SocketError.WouldBlock || received < destination.Length;
        return error == SocketError.Success;
    }

    /// <summary>Called by one of the threads when there is something to read.</summary>
    public void OnReadable() => Continue(isHere: true);

    /// <summary>Ends a wait. The socket must be closed before.</summary>
    public void Dispose()
    {
        _isDisposed = true;
        _threads?.Remove(_tag);
        Continue(isHere: false);
    }

    // Pass no token: it would cost a registration for each call, and disposing the socket ends the call as well.
    private async ValueTask WaitAsDotNetDoesAsync() => await _socket.ReceiveAsync(Memory<byte>.Empty, SocketFlags.None).ConfigureAwait(false);

    private ValueTask WaitAsync(ReceiverThreads threads)
    {
        _readable.Reset();

        // The exchange is a fence: either this thread sees the disposal, or the disposing thread sees the wait.
        Interlocked.Exchange(ref _isWaiting, 1);
        if (_isDisposed)
        {
            Continue(isHere: false);
        }
        else
        {
            Arm(threads);
        }

        return new ValueTask(this, _readable.Version);
    }

    private void Arm(ReceiverThreads threads)
    {
        try
        {
            var isFirst = !_isArmedBefore;
            _isArmedBefore = true;
            threads.Arm(_socket.SafeHandle, _tag, isFirst);
        }
        catch (ObjectDisposedException)
        {
            // The next receive throws the same exception.
            Continue(isHere: false);
        }
    }

    private void Continue(bool isHere)
    {
        if (Interlocked.Exchange(ref _isWaiting, 0) == 1)
        {
            _readable.RunContinuationsAsynchronously = !isHere;
            _readable.SetResult(true);
        }
    }

    void IValueTaskSource.GetResult(short token) => _readable.GetResult(token);

    ValueTaskSourceStatus IValueTaskSource.GetStatus(short token) => _readable.GetStatus(token);

    void IValueTaskSource.OnCompleted(Action<object?> continuation, object? state, short token, ValueTaskSourceOnCompletedFlags flags) =>
        _readable.OnCompleted(continuation, state, token, flags);
}
