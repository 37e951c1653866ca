using Tansu.Adapters.Memory;
using Tansu.Adapters.Threads;

namespace Tansu.Engine.Compaction;

/// <summary>
/// The memory beside the heap for all jobs that one broker runs: those of its own passes, and those for other brokers.
/// Safe to use from any thread.
/// </summary>
/// <param name="limitBytes">The most bytes of all jobs. A larger job runs alone.</param>
public sealed class MergeMemory(long limitBytes)
{
    private readonly Lock _lock = new();
    private NativeBlocks? _blocks;
    private int _users;
    private long _heldBytes;

    /// <summary>The part of the held bytes that compaction by key has.</summary>
    private long _cleaningBytes;

    /// <summary>Completes at the next release; null unless a pass of this broker waits.</summary>
    private TaskCompletionSource? _released;

    /// <summary>The turns in which the jobs upload their segments.</summary>
    internal SegmentUploads Uploads { get; } = new();

    /// <summary>The turns in which cleaning jobs use the CPU.</summary>
    internal ProcessorTurn Processor { get; } = new();

    /// <summary>Returns the blocks that all jobs share. The caller ends its use with <see cref="Leave"/>.</summary>
    internal NativeBlocks Enter()
    {
        lock (_lock)
        {
            _users++;
            return _blocks ??= new NativeBlocks();
        }
    }

    /// <summary>Ends a use of the blocks. The last user gives their memory back to the system.</summary>
    internal void Leave()
    {
        lock (_lock)
        {
            Invariant.Require(_users > 0, "a pass leaves the blocks once");
            if (--_users == 0)
            {
                _blocks?.Dispose();
                _blocks = null;
            }
        }
    }

    /// <summary>Takes the bytes for a job if they are free.</summary>
    internal bool TryHold(long bytes)
    {
        lock (_lock)
        {
            if (_released is not null || !Fits(bytes))
            {
                return false;
            }

            _heldBytes += bytes;
            return true;
        }
    }

    /// <summary>Completes at the next release, or at once if the bytes are free. No job starts until then.</summary>
    internal Task WaitAsync(long bytes)
    {
        lock (_lock)
        {
            return _released?.Task ?? (Fits(bytes) ? Task.CompletedTask : (_released = new TaskCompletionSource()).Task);
        }
    }

    /// <summary>Gives back the bytes of a job.</summary>
    internal void Release(long bytes, long ofCleaning = 0)
    {
        TaskCompletionSource? released;
        lock (_lock)
        {
            _heldBytes -= bytes;
            _cleaningBytes -= ofCleaning;
            Invariant.Require(_heldBytes >= 0, "a job gives back only the memory that it has taken");
            (released, _released) = (_released, null);
        }

        released?.SetResult();
    }

    /// <summary>Takes the bytes for a job of compaction by key if they are free.</summary>
    internal bool TryHoldForCleaning(long bytes)
    {
        lock (_lock)
        {
            if (_released is not null || (_heldBytes > 0 && _heldBytes + bytes > limitBytes))
            {
                return false;
            }

            _heldBytes += bytes;
            _cleaningBytes += bytes;
            return true;
        }
    }

    /// <summary>Gives back the bytes of a job of compaction by key.</summary>
    internal void ReleaseFromCleaning(long bytes) => Release(bytes, ofCleaning: bytes);

    /// <summary>A cleaning job may take an hour, so one merge job always runs beside such jobs.</summary>
    private bool Fits(long bytes) => _heldBytes == _cleaningBytes || _heldBytes + bytes <= limitBytes;
}
