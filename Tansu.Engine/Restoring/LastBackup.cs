using System.Buffers.Binary;
using System.Numerics;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;

namespace Tansu.Engine.Restoring;

/// <summary>
/// The recovery point of the last backup, which <c>tansu backup</c> records in its source: the primary store or the
/// standby. Brokers read it only on demand, so it costs an idle cluster nothing. Thread-safe.
/// </summary>
public sealed class LastBackup(IStore store, Func<IStore?> standby, TimeProvider clock, CancellationToken stopping)
{
    /// <summary>A backup may write only in this folder, where brokers ignore names that are not ids.</summary>
    private const string Name = "holds/last-backup";

    /// <summary>The time in milliseconds since 1970, and its checksum.</summary>
    private const int Bytes = sizeof(long) + sizeof(uint);

    /// <summary>A status must not wait for a store that hangs.</summary>
    private static readonly TimeSpan MaxWait = TimeSpan.FromSeconds(1);

    private readonly Lock _lock = new();
    private Task? _reading;
    private long _readAt;
    private long _standbyMs;
    private long _momentMs = -1;

    /// <summary>Milliseconds since 1970; 0 if the record is missing or corrupt, and null before it was read.</summary>
    public long? MomentMs => Volatile.Read(ref _momentMs) is >= 0 and var known ? known : null;

    /// <summary>Reads the record, unless the last attempt is more recent than this. Never fails.</summary>
    public async Task RefreshAsync(TimeSpan maxAge)
    {
        Task reading;
        lock (_lock)
        {
            if (_reading is null || (_reading.IsCompleted && clock.GetElapsedTime(_readAt) >= maxAge))
            {
                _readAt = clock.GetTimestamp();
                _reading = ReadAsync();
            }

            reading = clock.GetElapsedTime(_readAt) < MaxWait ? _reading : Task.CompletedTask;
        }

        await reading.WaitAsync(MaxWait, clock).Settled();
    }

    /// <summary>Records a complete backup. A source that rejects the write causes only a notice.</summary>
    internal static async Task RecordAsync(
        IBlobStore source, long momentMs, Action<string>? onNotice, CancellationToken token)
    {
        var bytes = new byte[Bytes];
        BinaryPrimitives.WriteInt64BigEndian(bytes, momentMs);
        BinaryPrimitives.WriteUInt32BigEndian(bytes.AsSpan(sizeof(long)), ChecksumOf(momentMs));
        try
        {
            await source.PutAsync(Name, new(bytes), token);
        }
        catch (StoreException failure)
        {
            onNotice?.Invoke(
                $"the backup is complete, but cannot be recorded in the source ({failure.Message.TrimEnd('.')}). "
                + "Allow writes under holds/, so that `tansu cluster` and the alerts show its age");
        }
    }

    private static uint ChecksumOf(long momentMs) => ~BitOperations.Crc32C(uint.MaxValue, (ulong)momentMs);

    private async Task ReadAsync()
    {
        var ownMs = await ReadAsync(store);
        Volatile.Write(ref _momentMs, Math.Max(ownMs, _standbyMs));
        if (standby() is { } other)
        {
            _standbyMs = await ReadAsync(other);
            Volatile.Write(ref _momentMs, Math.Max(ownMs, _standbyMs));
        }
    }

    private async Task<long> ReadAsync(IStore source)
    {
        var bytes = new byte[Bytes];
        try
        {
            await source.FirstBlobs.ReadAsync(Name, 0, bytes, stopping);
            var momentMs = BinaryPrimitives.ReadInt64BigEndian(bytes);
            var isIntact = BinaryPrimitives.ReadUInt32BigEndian(bytes.AsSpan(sizeof(long))) == ChecksumOf(momentMs);
            return isIntact ? momentMs : 0;
        }
        catch (BlobMissingException)
        {
            return 0;
        }
    }
}
