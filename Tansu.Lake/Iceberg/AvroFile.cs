using System.Buffers;
using System.IO.Compression;
using System.Security.Cryptography;
using Snappier;
using Tansu.Lake.Tables;
using Tansu.Schemas.Avro;

namespace Tansu.Lake.Iceberg;

/// <summary>Reads an Avro container file, one record at a time.</summary>
internal sealed class AvroFileReader
{
    /// <summary>The types of a file's header after the magic, and of a block, as Avro specifies them.</summary>
    public static readonly AvroRecordType Header = new("""
        {"type":"record","name":"Header","fields":[{"name":"meta","type":{"type":"map","values":"string"}},
        {"name":"sync","type":{"type":"fixed","name":"Sync","size":16}}]}
        """), Block = new("""
        {"type":"record","name":"Block","fields":[{"name":"count","type":"long"},{"name":"data","type":"bytes"},
        {"name":"sync","type":{"type":"fixed","name":"Sync","size":16}}]}
        """);

    private const int MaxBlockBytes = 32 << 20;

    private readonly ReadOnlyMemory<byte> _blocks;
    private readonly byte[] _sync;
    private readonly string _codec;

    public AvroFileReader(byte[] file)
    {
        _blocks = file.AsSpan().StartsWith(Magic)
            ? file.AsMemory(Magic.Length)
            : throw new InvalidDataException("a manifest is not an Avro file");
        var header = Header.Read(ref _blocks);
        var meta = header.Need<AvroRecord>("meta");
        Type = new(ManifestSchemas.WithKnownNames(meta.Need<string>("avro.schema")));
        (_codec, _sync) = (meta["avro.codec"] as string ?? "null", header.Need<byte[]>("sync"));
    }

    public static ReadOnlySpan<byte> Magic => "Obj\u0001"u8;

    public AvroRecordType Type { get; }

    public IEnumerable<AvroRecord> Records()
    {
        for (var rest = _blocks; !rest.IsEmpty;)
        {
            var block = Block.Read(ref rest);
            var data = block.Need<byte[]>("sync").SequenceEqual(_sync)
                ? Unpack(block.Need<byte[]>("data"))
                : throw new InvalidDataException("a manifest block is corrupt");
            for (var count = block.Number("count"); count > 0; count--)
            {
                yield return Type.Read(ref data);
            }
        }
    }

    private static ReadOnlyMemory<byte> Inflate(Stream compressed)
    {
        using var source = compressed;
        var plain = new ArrayBufferWriter<byte>();
        for (int count; plain.WrittenCount <= MaxBlockBytes && (count = source.Read(plain.GetSpan(4096))) > 0;)
        {
            plain.Advance(count);
        }

        return plain.WrittenCount <= MaxBlockBytes
            ? plain.WrittenMemory
            : throw new InvalidDataException("a manifest block is too large");
    }

    private ReadOnlyMemory<byte> Unpack(byte[] bytes) => _codec switch
    {
        "null" => bytes,
        "deflate" => Inflate(new DeflateStream(new MemoryStream(bytes), CompressionMode.Decompress)),
        "zstandard" => Inflate(new ZstdSharp.DecompressionStream(new MemoryStream(bytes))),
        "snappy" when bytes.Length > 4 && Snappy.GetUncompressedLength(bytes) <= MaxBlockBytes =>
            Snappy.DecompressToArray(bytes.AsSpan(..^4)),
        _ => throw new InvalidDataException("a manifest uses an unknown compression codec"),
    };
}

/// <summary>Writes an Avro container file in memory, compressed with deflate.</summary>
internal sealed class AvroFileWriter
{
    private readonly ArrayBufferWriter<byte> _file = new();
    private readonly ArrayBufferWriter<byte> _block = new();
    private readonly byte[] _sync = RandomNumberGenerator.GetBytes(16);
    private readonly AvroRecordType _type;
    private int _count;

    public AvroFileWriter(string schema, params (string Key, string Value)[] header)
    {
        _type = new(schema);
        var meta = new AvroRecord { ["avro.schema"] = Json.Parse(schema).ToText(), ["avro.codec"] = "deflate" };
        Array.ForEach(header, entry => meta[entry.Key] = entry.Value);
        _file.Write(AvroFileReader.Magic);
        AvroFileReader.Header.Write(_file, new() { ["meta"] = meta, ["sync"] = _sync });
    }

    public void Add(AvroRecord record)
    {
        _type.Write(_block, record);
        _count++;
        if (_block.WrittenCount >= 48 << 10)
        {
            WriteBlock();
        }
    }

    public ReadOnlySequence<byte> Finish()
    {
        if (_count > 0)
        {
            WriteBlock();
        }

        return new(_file.WrittenMemory);
    }

    private void WriteBlock()
    {
        using var compressed = new MemoryStream();
        using (var deflate = new DeflateStream(compressed, CompressionLevel.Optimal, leaveOpen: true))
        {
            deflate.Write(_block.WrittenSpan);
        }

        AvroFileReader.Block.Write(
            _file, new() { ["count"] = _count, ["data"] = compressed.ToArray(), ["sync"] = _sync });
        _block.ResetWrittenCount();
        _count = 0;
    }
}
