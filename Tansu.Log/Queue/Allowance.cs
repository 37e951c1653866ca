namespace Tansu.Log;

/// <summary>The payloads that one entry, or one message to the writer, may take from the queue.</summary>
/// <param name="ForLarge">The most bytes of payloads outside of data objects.</param>
/// <param name="ForSmall">The same for a payload of at most <see cref="SmallBytes"/>.</param>
/// <param name="LetsLargePass">
/// Whether a large payload may pass an upload. In an object store it should join the next upload instead.
/// </param>
/// <param name="TakesObjects">Whether uploaded data objects may be taken.</param>
internal readonly record struct Allowance(long ForLarge, long ForSmall, bool LetsLargePass, bool TakesObjects = true)
{
    /// <summary>A payload of this size does not wait for the uploads of other clients.</summary>
    public const int SmallBytes = 4 * 1024;

    /// <summary>The most bytes of such payloads that go on while all others are uploaded.</summary>
    public const int AllSmallBytes = 64 * 1024;
}
