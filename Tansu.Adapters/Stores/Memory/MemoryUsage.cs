namespace Tansu.Adapters.Stores;

/// <summary>Counts the heap that the content of a Memory store takes. Safe to use from any thread.</summary>
internal sealed class MemoryUsage
{
    /// <summary>The header of an array, and its place in a collection.</summary>
    private const int OverheadBytes = 48;

    private long _bytes;

    public long Bytes => Interlocked.Read(ref _bytes);

    /// <summary>Counts an array that the store keeps, and returns it.</summary>
    public byte[] Add(byte[] content)
    {
        Interlocked.Add(ref _bytes, content.LongLength + OverheadBytes);
        return content;
    }

    /// <summary>Stops counting an array; does nothing for null.</summary>
    public void Remove(byte[]? content) => Interlocked.Add(ref _bytes, -(content?.LongLength + OverheadBytes) ?? 0);
}
