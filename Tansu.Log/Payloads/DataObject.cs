using Tansu.Adapters.Stores;

namespace Tansu.Log;

/// <summary>Record batches of one or more commands that are uploaded as one data object.</summary>
/// <param name="layout">The batches and their places in the object.</param>
/// <param name="isWanted">Returns false once every submitter has given up, so that nobody needs the object.</param>
internal sealed class DataObject(PayloadLayout layout, Func<bool> isWanted)
{
    /// <summary>The batches, from the first byte to the last; empty once nobody needs the object.</summary>
    public ReadOnlyMemory<byte>[] Slices { get; set; } = layout.Slices;

    public int Length { get; } = layout.Length;

    public bool IsWanted => isWanted();

    /// <summary>The object's name in the store. A repeated upload gets a new name.</summary>
    public string Name { get; set; } = "";

    /// <summary>The time in its name, in milliseconds since 1970.</summary>
    public long NamedAtMs { get; set; }

    /// <summary>
    /// Completes when the object is in the store, or nobody needs it any more. Faults when the store refuses for good.
    /// </summary>
    public Task Upload { get; set; } = Task.CompletedTask;

    /// <summary>The session of the broker that has uploaded the object; null if this broker has.</summary>
    public WriterSession? Session { get; init; }

    /// <summary>The error of a full store that does not take the object; otherwise null.</summary>
    public StoreUnavailableException? Refusal { get; set; }
}
