using System.Security.Cryptography.X509Certificates;

namespace Tansu.Adapters.Stores;

/// <summary>
/// The requests that the S3 store sends to its server. The server must support conditional writes, and show every write
/// to every later read.
/// </summary>
/// <remarks>
/// Each call makes one attempt. It fails with an <see cref="ObjectServerException"/>, or with a vendor's exception that
/// <see cref="S3Errors"/> knows. The caller takes care of deadlines, limits and retries.
/// </remarks>
internal interface IObjectServer : IDisposable
{
    /// <summary>The location of the objects.</summary>
    ObjectPlace Place { get; }

    /// <summary>
    /// Whether the server lists objects in the ordinal order of their keys, for any prefix and from any key on. Other
    /// servers list only whole folders (<c>a/b/</c>), in no order.
    /// </summary>
    bool ListsInOrder => true;

    /// <summary>Whether a listing from a key takes one request, however many keys precede it.</summary>
    bool SeeksInListings => ListsInOrder;

    /// <summary>Reads a range of an object, or the part of the range that exists.</summary>
    /// <param name="key">The object's key.</param>
    /// <param name="position">Distance in bytes from the object's start to the range.</param>
    /// <param name="bytes">Length of the range; <see cref="long.MaxValue"/> for the rest of the object.</param>
    /// <param name="cancellationToken">Abandons the request.</param>
    Task<ObjectReply> GetAsync(string key, long position, long bytes, CancellationToken cancellationToken);

    /// <summary>Returns the length of an object in bytes.</summary>
    Task<long> GetLengthAsync(string key, CancellationToken cancellationToken);

    /// <summary>Writes an object if the condition holds.</summary>
    /// <returns>The ETag of the new version.</returns>
    Task<string> PutAsync(string key, ObjectCondition condition, SequenceStream content, CancellationToken cancellationToken);

    /// <summary>Deletes an object. A missing object is not an error.</summary>
    Task DeleteAsync(string key, CancellationToken cancellationToken);

    /// <summary>Deletes up to 1000 objects with one request.</summary>
    /// <returns>False if the server does not support this; it has then deleted nothing.</returns>
    Task<bool> TryDeleteManyAsync(IReadOnlyList<string> keys, CancellationToken cancellationToken);

    /// <summary>
    /// Deletes the empty directories at and below a prefix that ends in <c>/</c>, if the server has directories.
    /// </summary>
    /// <returns>The number of deleted directories.</returns>
    Task<int> DeleteDirectoriesAsync(string prefix, CancellationToken cancellationToken) => Task.FromResult(0);

    /// <summary>Returns the bucket's location type if the server says that it is unsafe across regions.</summary>
    Task<string?> FindUnsafeLocationAsync(CancellationToken cancellationToken) => Task.FromResult<string?>(null);

    /// <summary>
    /// Lists one page of the objects whose keys begin with a prefix, in the ordinal order of their keys.
    /// </summary>
    /// <param name="prefix">The beginning of the keys.</param>
    /// <param name="startAfter">Only later keys than this one are listed; null for all.</param>
    /// <param name="pageKeys">The number of keys to request, at most 1000.</param>
    /// <param name="continuation">
    /// <see cref="ObjectPage.Continuation"/> of the previous page; null for the first page.
    /// </param>
    /// <param name="cancellationToken">Abandons the request.</param>
    Task<ObjectPage> ListAsync(string prefix, string? startAfter, int pageKeys, string? continuation, CancellationToken cancellationToken);
}

/// <summary>The server refused a request, or did not answer.</summary>
/// <param name="status">The HTTP status; 0 if there was no answer.</param>
/// <param name="fault">The meaning of the failure for the caller.</param>
/// <param name="advice">A line that names the problem and the remedy.</param>
/// <param name="cause">The underlying error, if any.</param>
internal sealed class ObjectServerException(int status, S3Fault fault, string advice, Exception? cause = null) : Exception(advice, cause)
{
    public int Status => status;

    public S3Fault Fault => fault;

    /// <summary>The server's error code, if any.</summary>
    public string? Code { get; init; }

    /// <summary>The server's id of the request, if any.</summary>
    public string? RequestId { get; init; }

    /// <summary>
    /// Whether a hedged or repeated write got 412. The store is healthy, and a read shows whose object it has.
    /// </summary>
    public bool IsOwnConflict { get; init; }
}

/// <summary>The location of a store's objects, from its URL and the environment.</summary>
/// <param name="Prefix">The beginning of every key: empty, or ending in <c>/</c>.</param>
internal abstract record ObjectPlace(string Prefix)
{
    /// <summary>The variables from which the settings come.</summary>
    public StoreEnvironment Variables { get; init; } = StoreEnvironment.OfProcess;

    /// <summary>The variables that select another server; null if there are none.</summary>
    public IgnoredLocation? IgnoredLocation { get; init; }

    /// <summary>The CAs that may sign the server's certificate; null for those of the system.</summary>
    public X509ChainPolicy? Trust { get; init; }

    /// <summary>Display name of the bucket or container, such as <c>bucket NAME</c>.</summary>
    public abstract string Holder { get; }

    /// <summary>Display name of the store's kind, bucket and prefix, such as <c>s3 bucket/prefix</c>.</summary>
    public abstract string Name { get; }

    /// <summary>Display name of the server.</summary>
    public abstract string Where { get; }

    /// <summary>Whether the server allows only one write a second to an object.</summary>
    public virtual bool LimitsWritesOfAnObject => false;

    /// <summary>Creates the client for the server.</summary>
    /// <exception cref="StoreRefusedException">A required setting is missing. The message names it.</exception>
    public abstract IObjectServer Connect(S3Http http);
}

/// <summary>The condition under which an object is written.</summary>
/// <param name="IsNew">Whether the key must not have an object yet.</param>
/// <param name="ETag">The version that the object must have; null for any version, or none.</param>
internal readonly record struct ObjectCondition(bool IsNew, string? ETag);

/// <summary>The beginning of a response that carries an object, or a range of it.</summary>
/// <param name="response">The response, which holds its connection until it is disposed.</param>
internal sealed class ObjectReply(IDisposable response) : IDisposable
{
    /// <summary>The bytes, as they arrive.</summary>
    public required Stream Content { get; init; }

    /// <summary>The number of bytes that arrive.</summary>
    public required long ContentLength { get; init; }

    /// <summary>Length of the whole object in bytes.</summary>
    public required long Length { get; init; }

    /// <summary>Names this version in a conditional write.</summary>
    public required string ETag { get; init; }

    /// <summary>The time of the object's last write, by the server's clock.</summary>
    public required DateTimeOffset LastModified { get; init; }

    public void Dispose() => response.Dispose();
}

/// <summary>An object in a listing.</summary>
internal readonly record struct ListedObject(string Key, long Length, DateTimeOffset LastModified);

/// <summary>A page of a listing.</summary>
/// <param name="Objects">The objects in the page.</param>
/// <param name="Continuation">Token for requesting the next page; null if this is the last one.</param>
internal sealed record ObjectPage(IReadOnlyList<ListedObject> Objects, string? Continuation);
