using System.Collections.Concurrent;
using System.IO.Pipes;
using System.Net.Sockets;
using Microsoft.Win32.SafeHandles;
using Tansu.Adapters.Threads;
using Tansu.Codec.Platform;

namespace Tansu.Host.Network;

/// <summary>
/// The threads that wait for clients. The thread that is woken receives the request, starts it, and goes on until the
/// request first waits. Another thread waits for clients meanwhile.
/// </summary>
/// <remarks>
/// A socket of .NET has one thread that waits. It wakes a thread of the pool, which wakes another one to look for more
/// work: 80 µs for a request that takes 30 µs. These threads exist on Linux only, see <see cref="TryStart"/>.
/// docs/internals/threads.md has the whole picture.
/// </remarks>
internal sealed class ReceiverThreads : IDisposable
{
    private const long Ending = 0;

    /// <summary>The most sockets that one thread serves before their requests are committed.</summary>
    private const int MaxServed = 16;

    private readonly Epoll _epoll = new();
    private readonly AnonymousPipeServerStream _end = new(PipeDirection.Out);
    private readonly SafePipeHandle _ended;
    private readonly ConcurrentDictionary<long, Receiver> _receivers = new();
    private readonly Thread[] _threads;
    private long _lastTag = Ending;
    private volatile bool _isEnding;

    private ReceiverThreads(int count)
    {
        _ended = _end.ClientSafePipeHandle;
        _epoll.AddForAll(_ended, Ending);
        _threads = new Thread[count];
        for (var index = 0; index < count; index++)
        {
            _threads[index] = new Thread(Loop) { Name = "tansu receiver", IsBackground = true };
            _threads[index].Start();
        }
    }

    /// <summary>
    /// Starts the threads. Null on a system without epoll, where <see cref="Receiver"/> lets .NET wait.
    /// </summary>
    /// <param name="count">
    /// The number of threads: one for each processor, and one for each log whose appends block a thread.
    /// </param>
    public static ReceiverThreads? TryStart(int count) => Epoll.IsSupported ? new ReceiverThreads(count) : null;

    /// <summary>Adds a socket. Returns its number for <see cref="Arm"/> and <see cref="Remove"/>.</summary>
    public long Add(Receiver receiver)
    {
        var tag = Interlocked.Increment(ref _lastTag);
        _receivers[tag] = receiver;
        return tag;
    }

    /// <summary>Calls <see cref="Receiver.OnReadable"/> once, as soon as the socket has something to read.</summary>
    /// <exception cref="ObjectDisposedException">The socket is closed.</exception>
    public void Arm(SafeSocketHandle socket, long tag, bool isFirst) => _epoll.Arm(socket, tag, isFirst);

    /// <summary>Removes a socket, which is closed.</summary>
    public void Remove(long tag) => _receivers.TryRemove(tag, out _);

    /// <summary>Ends the threads. All sockets must be closed before.</summary>
    public void Dispose()
    {
        _isEnding = true;
        _end.Dispose();
        foreach (var thread in _threads)
        {
            // The last connection may end on one of these threads, which then gets here itself.
            if (thread != Thread.CurrentThread)
            {
                thread.Join();
            }
        }

        _epoll.Dispose();
        _ended.Dispose();
    }

    private void Loop()
    {
        while (!_isEnding)
        {
            Serve();
        }
    }

    /// <summary>
    /// Waits for a client and starts its request. While a loop waits to commit that request, the thread also starts
    /// requests of other clients that no other thread has taken, so that one commit stores all of them.
    /// </summary>
    private void Serve()
    {
        var tag = _epoll.Wait(Timeout.Infinite);
        using var lent = ThisThread.Lend();
        for (var served = 1; tag is not null and not Ending; served++)
        {
            // The connection may have been closed meanwhile.
            if (_receivers.TryGetValue(tag.Value, out var receiver))
            {
                receiver.OnReadable();
            }

            tag = served < MaxServed && ThisThread.HasPostponedLoops && !_isEnding ? _epoll.Wait(0) : null;
        }
    }
}
