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
        Queue<Receiver> kept = [];
        while (!_isEnding)
        {
            using (ThisThread.Lend())
            {
                Serve(kept);
            }

            // Requests that have arrived during the commit need no other thread.
            for (var left = kept.Count; left > 0; left--)
            {
                if (kept.Dequeue() is var receiver && receiver.IsReadableOrRelease())
                {
                    kept.Enqueue(receiver);
                }
            }
        }

        ThisThread.WakeLoopsElsewhere();
    }

    /// <summary>
    /// Starts the requests of the kept sockets, or else waits for a client. While a loop waits to commit, the thread
    /// also starts requests of other clients that no other thread has taken, so that one commit stores all of them.
    /// </summary>
    private void Serve(Queue<Receiver> kept)
    {
        var isIdle = kept.Count == 0 && !ThisThread.HasPostponedLoops;
        for (var left = kept.Count; left > 0; left--)
        {
            Serve(kept.Dequeue(), kept);
        }

        for (var served = 0; served < MaxServed && (isIdle || ThisThread.HasPostponedLoops) && !_isEnding; served++)
        {
            if (_epoll.Wait(isIdle ? Timeout.Infinite : 0) is not { } tag || tag == Ending)
            {
                return;
            }

            // The connection may have been closed meanwhile.
            isIdle = false;
            if (_receivers.TryGetValue(tag, out var receiver))
            {
                Serve(receiver, kept);
            }
        }
    }

    /// <summary>
    /// Starts a socket's requests, and keeps the socket if they wait for a commit. Its next requests could only join
    /// the commit after that one, so waking a thread for each would gain nothing.
    /// </summary>
    private static void Serve(Receiver receiver, Queue<Receiver> kept)
    {
        var postponements = ThisThread.Postponements;
        receiver.OnReadable();
        if (ThisThread.Postponements != postponements && kept.Count < MaxServed)
        {
            kept.Enqueue(receiver);
        }
        else
        {
            receiver.Release();
        }
    }
}
