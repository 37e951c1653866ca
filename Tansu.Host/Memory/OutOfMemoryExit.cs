using System.Runtime.ExceptionServices;
using System.Text;
using Tansu.Adapters.Threads;
using Tansu.Codec.Platform;

namespace Tansu.Host.Memory;

/// <summary>
/// Ends the process with exit code 1 when any thread runs out of memory, before any code can catch the exception. An
/// allocation may fail in the middle of any change, so a broker that went on could be half dead. A durable store has
/// all that was acknowledged.
/// </summary>
internal sealed class OutOfMemoryExit : IDisposable
{
    private const string Remedy = "start with a larger --memory-limit, or on a machine with more memory.";

    private readonly long _heapMiB;

    /// <summary>The last line of the log. It is made in advance, since there may be no memory for it later.</summary>
    private volatile byte[] _line;

    /// <summary>Begins to watch a broker that is about to read its state.</summary>
    public OutOfMemoryExit(long heapBytes)
    {
        _heapMiB = heapBytes >> 20;
        _line = Encoding.UTF8.GetBytes($"FTL The cluster's state does not fit into a heap of {_heapMiB} MiB; {Remedy}\n");
        AppDomain.CurrentDomain.FirstChanceException += OnThrown;
    }

    /// <summary>Notes that the broker has read its state.</summary>
    /// <param name="isDurable">Whether the store outlasts the process.</param>
    public void OnStarted(bool isDurable) => _line = Encoding.UTF8.GetBytes(
        $"FTL The broker ran out of memory, with a heap of {_heapMiB} MiB, and is exiting. "
        + (isDurable ? "No acknowledged record is lost." : "Its store is not durable, so all records are lost.")
        + $" If this happens again, {Remedy}\n");

    public void Dispose() => AppDomain.CurrentDomain.FirstChanceException -= OnThrown;

    /// <summary>
    /// Whether an exception on this thread ends the process. .NET also reports a limit on threads as a lack of memory.
    /// </summary>
    internal static bool IsFatal(Exception thrown) => thrown is OutOfMemoryException && !ThisThread.HandlesOutOfMemory;

    private void OnThrown(object? sender, FirstChanceExceptionEventArgs thrown)
    {
        if (IsFatal(thrown.Exception))
        {
            ThisProcess.End(_line, exitCode: 1);
        }
    }
}
