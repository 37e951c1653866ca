using System.Buffers;
using System.IO.Compression;
using Tansu.Adapters.Threads;
using Tansu.Codec.Storage;
using Tansu.Domain;

namespace Tansu.Log;

/// <summary>Builds the object of a run, which <see cref="RunCodec"/> reads.</summary>
/// <param name="objectName">The name of the object.</param>
/// <param name="kind">The kind of the rows.</param>
/// <param name="maxClients">An upper bound of the number of producer ids or names.</param>
internal sealed class RunWriter(string objectName, ArchiveKind kind, int maxClients) : IDisposable
{
    private const int BlockBytes = 48 * 1024;

    private readonly MemoryStream _content = new();
    private readonly byte[] _filter = BloomFilter.Create(maxClients);
    private readonly List<ArchiveIndexContent.Block> _blocks = [];
    private readonly List<ArchiveBlockContent.Row> _rows = [];
    private ReadOnlyMemory<byte> _lastKey;
    private int _rowBytes;

    public int ClientCount { get; private set; }

    /// <summary>Adds the next row in the order of the keys.</summary>
    public void Add(ArchiveBlockContent.Row row)
    {
        Invariant.Require(ClientCount == 0 || _lastKey.Span.SequenceCompareTo(row.Key.Span) < 0, "a run's keys rise");
        var client = RowCodec.ClientOf(kind, row.Key.Span);
        if (ClientCount == 0 || !client.SequenceEqual(RowCodec.ClientOf(kind, _lastKey.Span)))
        {
            ClientCount++;
            BloomFilter.Add(_filter, client);
        }

        if (_rowBytes >= BlockBytes)
        {
            EndBlock();
        }

        _lastKey = row.Key;
        _rows.Add(row);
        _rowBytes += row.Key.Length + row.Value.Length;
    }

    /// <summary>Ends a run that has at least one row.</summary>
    public (ArchiveExtent Index, ReadOnlySequence<byte> Content) End()
    {
        EndBlock();
        var index = ArchiveCodec.Encode(new ArchiveIndexContent { Filter = _filter, Blocks = [.. _blocks] });
        var extent = ArchiveCodec.Append(objectName, _content, index);
        return (extent, new(_content.GetBuffer(), 0, (int)_content.Length));
    }

    public void Dispose() => _content.Dispose();

    private void EndBlock()
    {
        var plain = ArchiveCodec.Encode(new ArchiveBlockContent { Rows = [.. _rows] });
        using var compressed = new MemoryStream();
        using (var deflater = new DeflateStream(compressed, new ZLibCompressionOptions { CompressionLevel = 2 }))
        {
            deflater.Write(plain);
        }

        var extent = ArchiveCodec.Append(objectName, _content, compressed.ToArray());
        _blocks.Add(new ArchiveIndexContent.Block
        {
            FirstKey = _rows[0].Key.ToArray(),
            Position = extent.Position,
            Length = extent.Length,
            Checksum = extent.Checksum,
            PlainLength = plain.Length,
        });
        _rows.Clear();
        _rowBytes = 0;
    }
}
