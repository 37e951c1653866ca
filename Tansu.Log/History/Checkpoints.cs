using System.Buffers;
using System.Globalization;
using Tansu.Adapters.Stores;
using Tansu.Codec.Records;

namespace Tansu.Log;

/// <summary>A snapshot that the history keeps as an object. Its name has all of this, so a listing finds it.</summary>
/// <param name="TimeMs">The time of the state's last entry, in milliseconds since 1970.</param>
/// <param name="Number">The state's last entry.</param>
/// <param name="FirstNeeded">The oldest entry that the state, or the way to a later one, needs.</param>
/// <param name="Checksum">The CRC-32C of the object.</param>
/// <param name="Length">The length of the object, in bytes.</param>
internal readonly record struct Checkpoint(long TimeMs, long Number, long FirstNeeded, uint Checksum, long Length);

/// <summary>The checkpoints of a log: <c>history/LOG/TIME-NUMBER-NEEDED-CRC</c>.</summary>
internal sealed class Checkpoints(IBlobStore blobs, string logName)
{
    /// <summary>The beginning of the names of all checkpoints.</summary>
    public const string Prefix = "history/";

    private readonly string _prefix = $"{Prefix}{logName}/";

    /// <summary>Lists the checkpoints, the oldest first.</summary>
    public async Task<Checkpoint[]> ListAsync(CancellationToken cancellationToken)
    {
        var all = new List<Checkpoint>();
        await foreach (var (name, length, _) in blobs.ListAsync(_prefix, cancellationToken))
        {
            var parts = Array.ConvertAll(name[_prefix.Length..].Split('-'), static part =>
                long.TryParse(part, NumberStyles.None, CultureInfo.InvariantCulture, out var value) ? value : -1);
            if (parts is [>= 0, >= 0, >= 0, >= 0 and <= uint.MaxValue] && length <= Array.MaxLength)
            {
                all.Add(new Checkpoint(parts[0], parts[1], parts[2], (uint)parts[3], length));
            }
        }

        return [.. all];
    }

    public async Task<Checkpoint> SaveAsync(
        long timeMs, long number, long firstNeeded, ReadOnlySequence<byte> content, CancellationToken cancellationToken)
    {
        var saved = new Checkpoint(timeMs, number, firstNeeded, Crc32C.Compute(content), content.Length);
        await blobs.PutAsync(NameOf(saved), content, cancellationToken);
        return saved;
    }

    /// <summary>Reads a checkpoint; null if it is damaged or gone. An older one then serves as well.</summary>
    public async Task<byte[]?> LoadAsync(Checkpoint checkpoint, CancellationToken cancellationToken)
    {
        var content = new byte[checkpoint.Length];
        try
        {
            await blobs.ReadAsync(NameOf(checkpoint), 0, content, cancellationToken);
        }
        catch (BlobMissingException)
        {
            return null;
        }

        return Crc32C.Compute(content.AsSpan()) == checkpoint.Checksum ? content : null;
    }

    public ValueTask DeleteAsync(Checkpoint[] some, CancellationToken cancellationToken) =>
        some.Length == 0 ? default : blobs.DeleteAsync(Array.ConvertAll(some, NameOf), cancellationToken);

    private string NameOf(Checkpoint one) =>
        $"{_prefix}{one.TimeMs:D13}-{one.Number:D20}-{one.FirstNeeded}-{one.Checksum}";
}
