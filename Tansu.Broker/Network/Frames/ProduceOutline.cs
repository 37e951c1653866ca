using Tansu.Codec;
using Tansu.Codec.Messages;

namespace Tansu.Broker.Network;

/// <summary>
/// Reads a produce request that is too large for the broker's memory, and keeps all of it but the records. The broker
/// can then refuse each partition with MESSAGE_TOO_LARGE. After a closed connection a producer would send the request
/// again until its timeout, and never learn why.
/// </summary>
/// <param name="outline">Takes the request with empty records, and zeros behind it.</param>
/// <param name="length">The length of the request.</param>
/// <param name="take">Takes at least one and at most that many of the request's next bytes.</param>
internal sealed class ProduceOutline(Memory<byte> outline, int length, Func<int, ValueTask<ReadOnlyMemory<byte>>> take)
{
    /// <summary>The longest request that is read for a refusal: the greatest <c>--max-request-bytes</c>.</summary>
    public const int MaxRequestBytes = 1024 * 1024 * 1024;

    private const short FirstVersionWithTopicIds = 13;
    private const int TopicIdBytes = 16;

    private int _leftBytes = length;
    private int _keptBytes;
    private bool _isFlexible;

    /// <summary>Cleared by the first fault. Nothing is read after it, and every number is 0.</summary>
    private bool _isSound = true;

    /// <summary>Reads the request. False if it is of another API or malformed, or if its outline is too long.</summary>
    public async Task<bool> TryReadAsync()
    {
        var (apiKey, version) = (await NumberAsync(sizeof(short)), await NumberAsync(sizeof(short)));
        if (apiKey != ProduceRequest.ApiKey
            || version < ProduceRequest.LowestVersion || version > ProduceRequest.HighestVersion)
        {
            return false;
        }

        // Keep the correlation id and the client id, which never has the compact form.
        await KeepAsync(sizeof(int));
        await KeepAsync(await LengthAsync(sizeof(short)));
        _isFlexible = version >= ProduceRequest.FirstFlexibleVersion;
        await TagsAsync();

        // Keep the transactional id, the acks and the timeout.
        await KeepAsync(await LengthAsync(sizeof(short)) + sizeof(short) + sizeof(int));
        for (var topics = await LengthAsync(sizeof(int)); topics > 0 && _isSound; topics--)
        {
            await KeepAsync(version >= FirstVersionWithTopicIds ? TopicIdBytes : await LengthAsync(sizeof(short)));
            for (var partitions = await LengthAsync(sizeof(int)); partitions > 0 && _isSound; partitions--)
            {
                await PartitionAsync();
            }

            await TagsAsync();
        }

        await TagsAsync();
        await PassAsync(_leftBytes, isKept: false);
        outline.Span[_keptBytes..].Clear();
        return _isSound;
    }

    private async Task PartitionAsync()
    {
        await KeepAsync(sizeof(int));
        var start = _keptBytes;
        await PassAsync(await LengthAsync(sizeof(int)), isKept: false);
        if (_isSound)
        {
            // Zeros mean no bytes, or in the compact form null.
            _keptBytes = start + (_isFlexible ? 1 : sizeof(int));
            outline.Span[start.._keptBytes].Clear();
        }

        await TagsAsync();
    }

    private async Task TagsAsync()
    {
        for (var tags = _isFlexible ? await VarintAsync() : 0; tags > 0 && _isSound; tags--)
        {
            _ = await VarintAsync();
            await KeepAsync(await VarintAsync());
        }
    }

    /// <summary>Reads the length of a string, of bytes or of an array; 0 for null.</summary>
    private async Task<long> LengthAsync(int fixedBytes) =>
        Math.Max(0, _isFlexible ? await VarintAsync() - 1 : await NumberAsync(fixedBytes));

    private async Task<long> NumberAsync(int bytes)
    {
        await KeepAsync(bytes);
        long value = 0;
        for (var index = _keptBytes - bytes; _isSound && index < _keptBytes; index++)
        {
            value = index == _keptBytes - bytes ? (sbyte)outline.Span[index] : (value << 8) + outline.Span[index];
        }

        return value;
    }

    private async Task<long> VarintAsync()
    {
        var start = _keptBytes;
        while (await NumberAsync(1) < 0 && _keptBytes - start < Varint.MaxIntBytes)
        {
            // The highest bit of a byte says that another byte follows.
        }

        _isSound &= Varint.TryRead(outline.Span[.._keptBytes], ref start, out var value, Varint.MaxIntBytes);
        return _isSound ? (long)value : 0;
    }

    private Task KeepAsync(long count) => PassAsync(count, isKept: true);

    private async Task PassAsync(long count, bool isKept)
    {
        _isSound &= count <= _leftBytes && (!isKept || count <= outline.Length - _keptBytes);
        while (_isSound && count > 0)
        {
            var piece = await take((int)count);
            count -= piece.Length;
            _leftBytes -= piece.Length;
            if (isKept)
            {
                piece.CopyTo(outline[_keptBytes..]);
                _keptBytes += piece.Length;
            }
        }
    }
}
