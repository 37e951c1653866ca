using System.Buffers;

namespace Tansu.Codec.Records;

/// <summary>Makes a batch of records that arrive piece by piece, and keeps only their compressed bytes.</summary>
internal sealed class Packer : IDisposable
{
    private const int PieceBytes = 64 * 1024;

    private readonly CompressionCodec _codec;
    private readonly int? _level;
    private readonly long _maxBatchBytes;

    /// <summary>The compressed records; null without compression.</summary>
    private readonly PooledBytes? _output;
    private readonly Stream? _compressor;

    /// <summary>The next piece to compress. Without compression, the whole batch.</summary>
    private byte[] _buffer;
    private int _bufferedBytes;

    /// <param name="setting">The codec and its level.</param>
    /// <param name="totalBytes">The exact number of bytes that will be written.</param>
    /// <param name="maxBatchBytes">The length of the batch above which the packer gives up.</param>
    /// <exception cref="RecordFormatException">The batch would be too long.</exception>
    public Packer(CompressionSetting setting, long totalBytes, long maxBatchBytes)
    {
        (_codec, _level, _maxBatchBytes) = (setting.Codec, setting.Level, Math.Min(maxBatchBytes, Array.MaxLength));
        if (_codec == CompressionCodec.None)
        {
            RequireRoom(totalBytes);
            _buffer = new byte[RecordBatchHeader.Length + totalBytes];
            _bufferedBytes = RecordBatchHeader.Length;
            return;
        }

        _buffer = ArrayPool<byte>.Shared.Rent(PieceBytes);
        _output = new PooledBytes(PieceBytes);
        switch (_codec)
        {
            case CompressionCodec.Gzip:
                _compressor = GzipFormat.Compressing(new AppendingStream(_output), _level);
                break;
            case CompressionCodec.Zstd:
                _compressor = ZstdFormat.Compressing(new AppendingStream(_output), totalBytes, _level);
                break;
            case CompressionCodec.Snappy:
                _output.Write(SnappyFormat.XerialHeader);
                break;
            case CompressionCodec.Lz4:
                _output.Write(Lz4Format.FrameHeader);
                break;
        }
    }

    /// <exception cref="RecordFormatException">The batch has become too long.</exception>
    public void Write(ReadOnlySpan<byte> bytes)
    {
        while (_output is not null && bytes.Length >= PieceBytes - _bufferedBytes)
        {
            var count = PieceBytes - _bufferedBytes;
            Buffer(bytes[..count]);
            bytes = bytes[count..];
            PackPiece(_output);
        }

        Buffer(bytes);
    }

    /// <summary>Completes the batch. Its header gets the codec, the length and the CRC.</summary>
    /// <exception cref="RecordFormatException">The batch has become too long.</exception>
    public byte[] End(in RecordBatchHeader header)
    {
        var batch = _output is null ? _buffer : EndOutput(_output);
        var attributes = (header.Attributes & ~RecordBatchLayout.CodecMask) | (int)_codec;
        var length = batch.Length - RecordBatchLayout.LengthOverhead;
        (header with { Attributes = (short)attributes, BatchLength = length }).Write(batch);
        RecordBatchEditor.SetCrc(batch);
        return batch;
    }

    public void Dispose()
    {
        try
        {
            _compressor?.Dispose();
        }
        catch (ZstdSharp.ZstdException)
        {
            // The packer has given up, so the frame is shorter than announced.
        }

        if (_output is not null && _buffer.Length > 0)
        {
            _output.Dispose();
            ArrayPool<byte>.Shared.Return(_buffer);
            _buffer = [];
        }
    }

    private void Buffer(ReadOnlySpan<byte> bytes)
    {
        bytes.CopyTo(_buffer.AsSpan(_bufferedBytes));
        _bufferedBytes += bytes.Length;
    }

    private byte[] EndOutput(PooledBytes output)
    {
        PackPiece(output);
        _compressor?.Dispose();
        if (_codec == CompressionCodec.Lz4)
        {
            output.Write(Lz4Format.EndMark);
        }

        var batch = GC.AllocateUninitializedArray<byte>(RecordBatchHeader.Length + output.Length);
        output.Written.CopyTo(batch.AsSpan(RecordBatchHeader.Length));
        return batch;
    }

    private void PackPiece(PooledBytes output)
    {
        var piece = _buffer.AsSpan(0, _bufferedBytes);
        switch (_codec)
        {
            case CompressionCodec.Snappy:
                SnappyFormat.WriteBlocks(piece, output);
                break;
            case CompressionCodec.Lz4:
                Lz4Format.WriteBlocks(piece, output, _level);
                break;
            default:
                _compressor!.Write(piece);
                break;
        }

        _bufferedBytes = 0;
        RequireRoom(output.Length);
    }

    private void RequireRoom(long recordsBytes)
    {
        if (RecordBatchHeader.Length + recordsBytes > _maxBatchBytes)
        {
            throw new RecordFormatException($"The records compress to more than the {_maxBatchBytes} bytes allowed.");
        }
    }
}
