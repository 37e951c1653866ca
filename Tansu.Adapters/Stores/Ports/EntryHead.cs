namespace Tansu.Adapters.Stores;

/// <summary>An entry without its payload.</summary>
/// <param name="Number">The entry's number in its log; the first is 1.</param>
/// <param name="Head">
/// The entry's head as it was appended. The bytes never change, and the caller may keep them.
/// </param>
/// <param name="PayloadLength">The length of the entry's payload in bytes; 0 if there is none.</param>
public readonly record struct EntryHead(long Number, ReadOnlyMemory<byte> Head, int PayloadLength)
{
    /// <summary>The length of the beginning of a head that contains the entry's commit id.</summary>
    public const int IdentityBytes = 48;
}
