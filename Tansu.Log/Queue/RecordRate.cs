using System.Buffers.Binary;
using System.Collections.Concurrent;
using Tansu.Domain.Writers;

namespace Tansu.Log;

/// <summary>
/// Measures the record bytes per second that clients send to one log, and exchanges that rate with linked brokers. The
/// caller holds a lock.
/// </summary>
internal sealed class RecordRate
{
    private static readonly TimeSpan Window = TimeSpan.FromSeconds(1);

    private readonly ReplicaOptions _options;
    private readonly string _service;
    private readonly ConcurrentDictionary<Guid, (long PerSecond, long At)> _ofPeers = new();
    private long _begunAt;
    private long _bytes;

    public RecordRate(ReplicaOptions options, string logName)
    {
        (_options, _service, _begunAt) = (options, $"rate/{logName}", options.TimeProvider.GetTimestamp());
        options.Peers?.Listen(_service, (peer, body) =>
        {
            var perSecond = BinaryPrimitives.TryReadInt64BigEndian(body.Span, out var read) ? read : 0;
            _ofPeers[peer.Card.Id] = (perSecond, options.TimeProvider.GetTimestamp());
        });
    }

    /// <summary>Whether this broker's last window had too many bytes for the entries alone.</summary>
    public bool IsHigh => UploadBytes > 0;

    /// <summary>The size of data objects at such a rate; otherwise 0.</summary>
    public int UploadBytes { get; private set; }

    /// <summary>Whether all brokers together had too many bytes for the entries alone.</summary>
    public bool IsLogBusy { get; private set; }

    /// <summary>Counts a payload.</summary>
    public void Add(long bytes)
    {
        if (_options.TimeProvider.GetElapsedTime(_begunAt) is var elapsed && elapsed >= Window)
        {
            var perSecond = (long)(_bytes / elapsed.TotalSeconds);
            UploadBytes = UploadBytesAt(perSecond);
            IsLogBusy = UploadBytesAt(perSecond + SumOfPeers()) > 0;
            Report(perSecond);
            _begunAt = _options.TimeProvider.GetTimestamp();
            _bytes = 0;
        }

        _bytes += bytes;
    }

    private int UploadBytesAt(long perSecond) =>
        RecordShares.uploadBytes(_options.CommitInterval, _options.SmallEntryBytes, perSecond);

    private long SumOfPeers()
    {
        foreach (var old in _ofPeers.Where(one => _options.TimeProvider.GetElapsedTime(one.Value.At) > 2 * Window))
        {
            _ofPeers.TryRemove(old);
        }

        return _ofPeers.Sum(static one => one.Value.PerSecond);
    }

    /// <summary>Sends a rate that matters.</summary>
    private void Report(long perSecond)
    {
        Span<byte> body = stackalloc byte[sizeof(long)];
        BinaryPrimitives.WriteInt64BigEndian(body, perSecond);
        foreach (var peer in perSecond >= _options.SmallEntryBytes ? _options.Peers?.Linked ?? [] : [])
        {
            peer.Send(_service, body);
        }
    }
}
