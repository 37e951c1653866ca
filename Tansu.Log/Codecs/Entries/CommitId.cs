namespace Tansu.Log;

/// <summary>
/// Identifies the content of one entry. A broker that reads an entry with its own commit id has written it, even if the
/// store never confirmed that.
/// </summary>
/// <param name="WriterNonce">A random number of the replica. With links it is the id of the broker.</param>
/// <param name="CommitNumber">Counts the different entries of the replica.</param>
public readonly record struct CommitId(Guid WriterNonce, long CommitNumber)
{
    /// <summary>
    /// Whether two ids of one entry number belong to different histories of the log. The default id is unknown, and
    /// contradicts nothing.
    /// </summary>
    public bool Contradicts(CommitId other) => this != other && this != default && other != default;
}
