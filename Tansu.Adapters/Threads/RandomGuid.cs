namespace Tansu.Adapters.Threads;

/// <summary>Makes ids that must be unique but need not be secret.</summary>
public static class RandomGuid
{
    /// <summary>
    /// Returns a UUID of version 4 from <see cref="Random.Shared"/>. The simulation seeds that source, and cannot seed
    /// <see cref="Guid.NewGuid"/>.
    /// </summary>
    public static Guid Next()
    {
        Span<byte> bytes = stackalloc byte[16];
        Random.Shared.NextBytes(bytes);
        bytes[6] = (byte)((bytes[6] & 0x0F) | 0x40);
        bytes[8] = (byte)((bytes[8] & 0x3F) | 0x80);
        return new Guid(bytes, bigEndian: true);
    }
}
