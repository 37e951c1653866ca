using Tansu.Codec.Records;
using Tansu.Domain;

namespace Tansu.Engine.Reading;

/// <summary>Reads and verifies only those batches of a large chunk that one fetch returns.</summary>
/// <param name="reader">The reader of the chunk's shard.</param>
/// <param name="chunk">The chunk.</param>
/// <param name="start">The first batch to read.</param>
/// <param name="offset">The offset after the batch before that one, or the chunk's base offset.</param>
internal sealed class ChunkSlice(RecordsReader reader, Chunk chunk, ChunkCursor start, long offset)
{
    /// <summary>Smaller chunks are read as a whole.</summary>
    public const int MinChunkBytes = 64 * 1024;

    private const int HeaderBytes = RecordBatchHeader.Length;

    /// <summary>On a local store, a batch that takes one part in this many of a fetch gets its own read.</summary>
    private const int LargeBatchShare = 16;

    private readonly int _restBytes = chunk.Length - start.Position;
    private long _nextOffset = offset;
    private int _nextBatchBytes = start.BatchBytes;
    private int _verifiedBytes;
    private int _readBytes;

    /// <summary>Reads the batches that fit into the limits. The lease owns their memory.</summary>
    /// <returns>Null if the bytes are corrupt. A read of the whole chunk then reports the cause.</returns>
    public async Task<ReadOnlyMemory<byte>?> ReadAsync(int maxBytes, bool atLeastOneBatch, RecordLease lease)
    {
        byte[]? buffer = null;
        while (_verifiedBytes < _restBytes)
        {
            if (atLeastOneBatch && _verifiedBytes == 0)
            {
                maxBytes = Math.Max(maxBytes, _nextBatchBytes);
            }

            if (_nextBatchBytes > maxBytes - _verifiedBytes)
            {
                break;
            }

            var capacity = WithNextHeader(maxBytes);
            if (buffer is null || buffer.Length < capacity)
            {
                var larger = RecordLease.Arrays.Rent(capacity);
                buffer?.AsSpan(0, _readBytes).CopyTo(larger);
                buffer = larger;
            }

            var end = WithNextHeader(EndOfNextRead(maxBytes));
            await reader.ReadPartAsync(chunk, start.Position + _readBytes, buffer.AsMemory(_readBytes..end));
            _readBytes = end;
            if (!TryVerify(buffer))
            {
                return null;
            }
        }

        // The lease gets the array only now, because it may end while the store still writes to that memory.
        lease.Take(buffer);
        if (_verifiedBytes < _restBytes)
        {
            reader.NoteCursor(chunk, _nextOffset, new(start.Position + _verifiedBytes, _nextBatchBytes));
        }

        return buffer.AsMemory(0, _verifiedBytes);
    }

    private int WithNextHeader(int end) => (int)Math.Min(_restBytes, (long)end + HeaderBytes);

    /// <summary>Expects batches of one length. Where reads are cheap, several small ones replace that guess.</summary>
    private int EndOfNextRead(int maxBytes)
    {
        var isLocal = reader.ReadAheadBytes == 0;
        if (_restBytes <= maxBytes)
        {
            return _restBytes;
        }

        if (_nextBatchBytes == 0)
        {
            return isLocal ? 0 : maxBytes;
        }

        return isLocal && _nextBatchBytes >= maxBytes / LargeBatchShare
            ? _verifiedBytes + _nextBatchBytes
            : maxBytes - ((maxBytes - _verifiedBytes) % _nextBatchBytes);
    }

    /// <summary>
    /// Verifies the batches that are followed by a header or by the chunk's end. No CRC covers a base offset, so the
    /// next header has to confirm it.
    /// </summary>
    private bool TryVerify(Span<byte> buffer)
    {
        while (_verifiedBytes < _restBytes)
        {
            var rest = buffer[_verifiedBytes.._readBytes];
            if (!RecordBatchHeader.TryRead(rest, out var header)
                || header.TotalLength > _restBytes - _verifiedBytes
                || _nextOffset > (chunk.Source.IsSegment ? header.BaseOffset : chunk.LastOffset))
            {
                return false;
            }

            _nextBatchBytes = header.TotalLength;
            if (WithNextHeader(_verifiedBytes + _nextBatchBytes) > _readBytes)
            {
                return true;
            }

            var position = start.Position + _verifiedBytes;
            if (ChunkCheck.PrepareBatch(chunk, header, rest, position, ref _nextOffset, reader.LeaderEpoch) is not null)
            {
                return false;
            }

            _verifiedBytes += _nextBatchBytes;
        }

        return _nextOffset == chunk.LastOffset + 1;
    }
}
