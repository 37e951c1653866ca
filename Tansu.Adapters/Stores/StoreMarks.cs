using System.Buffers;
using System.Buffers.Binary;
using Tansu.Codec.Records;

namespace Tansu.Adapters.Stores;

/// <summary>
/// Reads and writes marks: small objects outside the logs, which show that a log or the cluster object is missing. The
/// mark of a log is the number of an entry that the log has reached. The mark of the cluster object is a copy of it.
/// </summary>
/// <remarks>A CRC-32C follows the content. Version 0.1.0 neither writes nor reads marks (decision 0016).</remarks>
/// <param name="objects">The store's <see cref="IStore.Marks"/>.</param>
/// <param name="onDamage">Receives a line for each damaged mark, which then counts as missing.</param>
internal sealed class StoreMarks(IBlobStore objects, Action<string>? onDamage)
{
    /// <summary>The beginning of the names of all marks.</summary>
    public const string Prefix = "marks/";

    private const string Cluster = Prefix + "cluster";
    private const string Source = Prefix + "source.";

    /// <summary>A standby gets it too. Under <see cref="Prefix"/>, it would hide an emptied standby.</summary>
    private const string Served = "holds/copy-served";
    private const int MaxClusterBytes = 1024 * 1024;

    /// <summary>The names of the marks of these logs and of the cluster object.</summary>
    public static string[] NamesOf(IEnumerable<string> logNames) =>
        [.. logNames.Select(static name => Prefix + name), Cluster];

    /// <summary>Decodes the mark of a log; null if it is damaged.</summary>
    public static long? DecodeEnd(byte[] stored) =>
        Open(stored) is { Length: sizeof(long) } content ? BinaryPrimitives.ReadInt64LittleEndian(content) : null;

    /// <summary>Makes the refusal of a log that ends before its mark.</summary>
    public static StoreRefusedException EndsEarly(string logName, long end, long mark) => end == 0
        ? Emptied(logName, $"it had reached entry {mark}")
        : Lost($"log {logName} ends with entry {end}, but it had reached entry {mark}", end);

    /// <summary>Makes the refusal of a log without entries, although a sign shows that it has had some.</summary>
    public static StoreRefusedException Emptied(string logName, string signOfUse) =>
        Lost($"log {logName} is missing or empty, but {signOfUse}", 0);

    /// <summary>Makes the refusal of a log that has lost all entries after <paramref name="end"/>.</summary>
    public static StoreRefusedException Lost(string finding, long end) =>
        new($"{finding}. Restore the log from a backup, or discard its lost entries with tansu check --repair.")
        {
            LogEnd = end,
        };

    /// <summary>Reads the entry that a log has reached; null if the log has no mark.</summary>
    public Task<long?> ReadEndAsync(string logName, CancellationToken cancellationToken) =>
        ReadNumberAsync(Prefix + logName, cancellationToken);

    /// <summary>Notes that a log has reached an entry, which must be durable.</summary>
    public Task WriteEndAsync(string logName, long end, CancellationToken cancellationToken) =>
        WriteNumberAsync(Prefix + logName, end, cancellationToken);

    /// <summary>Reads an entry that a log of a backup's source has had, with its time; null if none is noted.</summary>
    public async Task<(long Entry, long TimeMs)?> ReadSourceAsync(
        string logName, CancellationToken cancellationToken) =>
        await ReadAsync(Source + logName, 2 * sizeof(long), cancellationToken) is { } content
            ? (BinaryPrimitives.ReadInt64LittleEndian(content),
                BinaryPrimitives.ReadInt64LittleEndian(content.AsSpan(sizeof(long))))
            : null;

    /// <summary>Notes in a backup that a log of its source has had an entry of this time.</summary>
    public Task WriteSourceAsync(string logName, long entry, long timeMs, CancellationToken cancellationToken)
    {
        var content = new byte[2 * sizeof(long)];
        BinaryPrimitives.WriteInt64LittleEndian(content, entry);
        BinaryPrimitives.WriteInt64LittleEndian(content.AsSpan(sizeof(long)), timeMs);
        return WriteAsync(Source + logName, content, cancellationToken);
    }

    /// <summary>Reads the time for which a new copy has been in service; null if the cluster is no new copy.</summary>
    public async Task<TimeSpan?> ReadServedAsync(CancellationToken cancellationToken) =>
        await ReadNumberAsync(Served, cancellationToken) is { } ms ? TimeSpan.FromMilliseconds(ms) : null;

    /// <summary>Notes the time for which a new copy has been in service. Versions before 0.8.0 ignore it.</summary>
    public Task WriteServedAsync(TimeSpan served, CancellationToken cancellationToken) =>
        WriteNumberAsync(Served, (long)served.TotalMilliseconds, cancellationToken);

    /// <summary>Notes that a copy is no longer new.</summary>
    public ValueTask DeleteServedAsync(CancellationToken cancellationToken) =>
        objects.DeleteAsync([Served], cancellationToken);

    /// <summary>Deletes the mark of a log, so that the store creates the log anew if it is missing.</summary>
    public ValueTask DeleteEndAsync(string logName, CancellationToken cancellationToken) =>
        objects.DeleteAsync([Prefix + logName], cancellationToken);

    /// <summary>Reads the copy of a cluster object of this length; null if there is none.</summary>
    public Task<byte[]?> ReadClusterAsync(int length, CancellationToken cancellationToken) =>
        ReadAsync(Cluster, length, cancellationToken);

    /// <summary>Finds out whether the store has any mark, and reads the copy of the cluster object.</summary>
    public async Task<(bool HasMarks, byte[]? Cluster)> FindClusterAsync(CancellationToken cancellationToken)
    {
        var all = await objects.ListAsync(Prefix, cancellationToken).ToListAsync(cancellationToken);
        var length = all.Find(static mark => mark.Name == Cluster).Length;
        var copy = length is > sizeof(uint) and < MaxClusterBytes
            ? await ReadClusterAsync((int)length - sizeof(uint), cancellationToken)
            : null;
        return (all.Count > 0, copy);
    }

    /// <summary>Stores a copy of the cluster object.</summary>
    public Task WriteClusterAsync(byte[] cluster, CancellationToken cancellationToken) =>
        WriteAsync(Cluster, cluster, cancellationToken);

    private static byte[]? Open(byte[] stored) =>
        stored.Length > sizeof(uint)
        && BinaryPrimitives.ReadUInt32LittleEndian(stored.AsSpan(^4)) == Crc32C.Compute(stored.AsSpan(..^4))
            ? stored[..^4]
            : null;

    private async Task<long?> ReadNumberAsync(string name, CancellationToken cancellationToken) =>
        await ReadAsync(name, sizeof(long), cancellationToken) is { } content
            ? BinaryPrimitives.ReadInt64LittleEndian(content)
            : null;

    private Task WriteNumberAsync(string name, long number, CancellationToken cancellationToken)
    {
        var content = new byte[sizeof(long)];
        BinaryPrimitives.WriteInt64LittleEndian(content, number);
        return WriteAsync(name, content, cancellationToken);
    }

    private async Task<byte[]?> ReadAsync(string name, int length, CancellationToken cancellationToken)
    {
        var stored = new byte[length + sizeof(uint)];
        try
        {
            await objects.ReadAsync(name, 0, stored, cancellationToken);
        }
        catch (BlobMissingException)
        {
            return null;
        }

        var content = Open(stored);
        if (content is null)
        {
            onDamage?.Invoke($"{name} is corrupt; a broker will rewrite it at startup");
        }

        return content;
    }

    private async Task WriteAsync(string name, byte[] content, CancellationToken cancellationToken)
    {
        byte[] stored = [.. content, 0, 0, 0, 0];
        BinaryPrimitives.WriteUInt32LittleEndian(stored.AsSpan(^4), Crc32C.Compute(content.AsSpan()));
        await objects.PutAsync(name, new ReadOnlySequence<byte>(stored), cancellationToken);
    }
}
