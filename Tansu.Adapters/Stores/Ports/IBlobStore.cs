using System.Buffers;

namespace Tansu.Adapters.Stores;

/// <summary>Stores immutable objects by name: data objects, segments and pages.</summary>
/// <remarks>
/// <para><b>Names.</b> A name has one or more parts, separated by <c>/</c>. The name has at most 400 characters and
/// each part at most 200. A part consists of letters, digits, <c>-</c>, <c>_</c> and <c>.</c>, and does not begin with
/// a dot. Any other name causes an <see cref="ArgumentException"/>.</para>
/// <para>The caller chooses unique names that sort by time. No name may be the directory of another: <c>a</c> and
/// <c>a/b</c> exclude each other.</para>
/// <para><b>Threads.</b> All members may be called from any thread at the same time.</para>
/// <para><b>Errors.</b> All members may throw the exceptions that every member of <see cref="IEventLog"/> may
/// throw.</para>
/// </remarks>
public interface IBlobStore
{
    /// <summary>Stores an object. When the task completes, the object is durable and visible to every reader.</summary>
    /// <remarks>
    /// After a failure the object exists completely or not at all. A put under an existing name replaces the object, so
    /// the caller may repeat a failed put.
    /// </remarks>
    /// <param name="name">The object's name.</param>
    /// <param name="content">
    /// The object's bytes; may be empty. The store reads this memory until the task completes, so the caller must leave
    /// it unchanged.
    /// </param>
    /// <param name="cancellationToken">Abandons the put. The object may then exist or not.</param>
    ValueTask PutAsync(string name, ReadOnlySequence<byte> content, CancellationToken cancellationToken);

    /// <summary>
    /// Fills <paramref name="destination"/> with the object's bytes from <paramref name="position"/> on.
    /// </summary>
    /// <param name="name">The object's name.</param>
    /// <param name="position">Distance in bytes from the object's start to the first byte to read.</param>
    /// <param name="destination">
    /// The memory to fill completely. The store may write to it until the task completes.
    /// </param>
    /// <param name="cancellationToken">Abandons the read. The content of the destination is then undefined.</param>
    /// <exception cref="BlobMissingException">
    /// The object does not exist, or ends before the destination is full.
    /// </exception>
    ValueTask ReadAsync(string name, long position, Memory<byte> destination, CancellationToken cancellationToken);

    /// <summary>
    /// Deletes objects, and ignores names without an object. After a failure some of the objects may be gone.
    /// </summary>
    /// <param name="names">Names of the objects.</param>
    /// <param name="cancellationToken">Stops the deletion between two objects.</param>
    ValueTask DeleteAsync(IReadOnlyList<string> names, CancellationToken cancellationToken);

    /// <summary>
    /// Lists the objects whose names begin with <paramref name="prefix"/>, in ordinal order of their names.
    /// </summary>
    /// <remarks>
    /// Objects that are put or deleted during the listing may or may not appear in it. Azure's hierarchical namespace
    /// sorts <c>/</c> before <c>-</c> and <c>.</c>, so rely on the order only within one folder.
    /// </remarks>
    /// <param name="prefix">The beginning of the names, which may end within a part. Empty for all objects.</param>
    /// <param name="cancellationToken">Stops the listing.</param>
    IAsyncEnumerable<BlobInfo> ListAsync(string prefix, CancellationToken cancellationToken);
}
