using System.Buffers;

namespace Tansu.Codec.Records;

/// <summary>Compresses the records of a batch piece by piece, and keeps only the compressed bytes.</summary>
internal sealed class Packer : IDisposable
{
    private const int PieceBytes = 64 * 1024;

    private readonly CompressionCodec _codec;
    private readonly int? _level;
    private readonly MemoryStream _output;
    private readonly long _maxOutputBytes;
    private readonly Stream? _compressor;
    private readonly ArrayBufferWriter<byte> _piece = new();
    private readonly ArrayBufferWriter<byte> _blocks = new();

    /// <param name="setting">The codec and its level.</param>
    /// <param name="totalBytes">The exact number of bytes that will be written.</param>
    /// <param name="output">Takes the result.</param>
    /// <param name="maxOutputBytes">The length of the output above which the packer gives up.</param>
    public Packer(CompressionSetting setting, long totalBytes, MemoryStream output, long maxOutputBytes)
    {
        (_codec, _level, _output, _maxOutputBytes) = (setting.Codec, setting.Level, output, maxOutputBytes);
        switch (_codec)
        {
            case CompressionCodec.Gzip:
                _compressor = GzipFormat.Compressing(output, _level);
                break;
            case CompressionCodec.Zstd:
                _compressor = ZstdFormat.Compressing(output, totalBytes, _level);
                break;
            case CompressionCodec.Snappy:
                output.Write(SnappyFormat.XerialHeader);
                break;
            case CompressionCodec.Lz4:
                output.Write(Lz4Format.FrameHeader);
                break;
        }
    }

    /// <exception cref="RecordFormatException">The output has become too long.</exception>
    public void Write(ReadOnlySpan<byte> bytes)
    {
        while (!bytes.IsEmpty)
        {
            var count = Math.Min(bytes.Length, PieceBytes - _piece.WrittenCount);
            _piece.Write(bytes[..count]);
            bytes = bytes[count..];
            if (_piece.WrittenCount == PieceBytes)
            {
                PackPiece();
            }
        }
    }

    /// <summary>Completes the output.</summary>
    /// <exception cref="RecordFormatException">The output has become too long.</exception>
    public void End()
    {
        PackPiece();
        _compressor?.Dispose();
        if (_codec == CompressionCodec.Lz4)
        {
            _output.Write(Lz4Format.EndMark);
        }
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
    }

    private void PackPiece()
    {
        switch (_codec)
        {
            case CompressionCodec.Snappy:
                SnappyFormat.WriteBlocks(_piece.WrittenSpan, _blocks);
                break;
            case CompressionCodec.Lz4:
                Lz4Format.WriteBlocks(_piece.WrittenSpan, _blocks, _level);
                break;
            default:
                (_compressor ?? _output).Write(_piece.WrittenSpan);
                break;
        }

        _output.Write(_blocks.WrittenSpan);
        _blocks.ResetWrittenCount();
        _piece.ResetWrittenCount();
        if (_output.Length > _maxOutputBytes)
        {
            throw new RecordFormatException($"The records compress to more than the {_maxOutputBytes} bytes allowed.");
        }
    }
}
