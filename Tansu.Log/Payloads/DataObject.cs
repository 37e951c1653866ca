using Tansu.Adapters.Stores;

namespace Tansu.Log;

/// <summary>Record batches of one or more commands that are uploaded as one data object.</summary>
/// <param name="slices">The batches, from the first byte to the last.</param>
/// <param name="length">The sum of their lengths, in bytes.</param>
/// <param name="isWanted">Returns false once every submitter has given up, so that nobody needs the object.</param>
internal sealed class DataObject(ReadOnlyMemory<byte>[] slices, int length, Func<bool> isWanted)
{
    /// <summary>The batches, from the first byte to the last; empty once nobody needs the object.</summary>
    public ReadOnlyMemory<byte>[] Slices { get; set; } = slices;

    public int Length => length;

    public bool IsWanted => isWanted();

    /// <summary>Whether the object goes to the data store of tiered storage, whatever its size.</summary>
    public bool BypassesLogStore { get; set; }

    /// <summary>The object's name in the store. A repeated upload gets a new name.</summary>
    public string Name { get; set; } = "";

    /// <summary>The timestamp at which the queue began the upload.</summary>
    public long PackedAt { get; set; }

    /// <summary>The time in its name, in milliseconds since 1970.</summary>
    public long NamedAtMs { get; set; }

    /// <summary>
    /// Completes when the object is in the store, or nobody needs it any more. Faults when the store refuses for good.
    /// </summary>
    public Task Upload { get; set; } = Task.CompletedTask;

    /// <summary>Cancels the upload once nobody needs the object, which frees a slow link for other records.</summary>
    public CancellationTokenSource? Cancellation { get; set; }

    /// <summary>Whether this broker has only the object's name, and cannot upload it again.</summary>
    public bool IsOnlyNamed { get; private init; }

    /// <summary>The error of a full store that does not take the object; otherwise null.</summary>
    public StoreUnavailableException? Refusal { get; set; }

    /// <summary>Refers to an object that is in the store.</summary>
    public static DataObject Named(string name, long namedAtMs) =>
        new([], 0, static () => true) { Name = name, NamedAtMs = namedAtMs, IsOnlyNamed = true };
}
