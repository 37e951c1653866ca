namespace Tansu.Adapters.Stores;

/// <summary>The payloads of a sealed log file.</summary>
/// <param name="Positions">The position of each entry's payload in the file.</param>
/// <param name="PayloadBytes">The total length of the payloads.</param>
public sealed record LogFileLayout(int[] Positions, long PayloadBytes);

/// <summary>The files of a log, which can become objects without a copy. Fails as the log does.</summary>
public interface ILogFiles
{
    /// <summary>Whether <see cref="TryLinkAsync"/> may succeed on this file system.</summary>
    bool CanLink { get; }

    /// <summary>Lists the first entry of each file, in order. All files but the last are sealed.</summary>
    long[] ListFirstNumbers();

    /// <summary>Describes the sealed file that begins with an entry; null if it has been trimmed.</summary>
    Task<LogFileLayout?> DescribeAsync(long firstNumber, CancellationToken cancellationToken);

    /// <summary>Durably makes a sealed file an object too. False if the file system fails to link it.</summary>
    Task<bool> TryLinkAsync(long firstNumber, string objectName, CancellationToken cancellationToken);

    /// <summary>The total length of a linked file's payloads; null for any other, corrupt or missing object.</summary>
    Task<long?> MeasurePayloadsAsync(string objectName, CancellationToken cancellationToken);
}
