using System.Buffers;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using Tansu.Codec.Records;
using Tansu.Lake.Columns;
using Tansu.Lake.Parquet;
using Tansu.Lake.Tables;

namespace Tansu.Lake.Writing;

/// <summary>Rows that wait for the end of their commit: a few in memory, and the others in work files.</summary>
/// <remarks>The pile is a series of pieces. Each has a length, a Parquet file of that length, and its labels.</remarks>
internal sealed class RowPile(Uploads uploads)
{
    private const int ReadsAtOnce = 4;

    private readonly List<(WorkFile File, uint Checksum)> _stored = [];
    private ArrayBufferWriter<byte> _pieces = new();

    public async Task AddAsync(Rows rows, List<RowLabel> labels, CancellationToken token)
    {
        using (var file = new MemoryStream())
        using (var parquet = new ParquetWriter(rows.Columns, file))
        {
            parquet.Write(rows);
            var length = (int)parquet.Finish().Bytes;
            _pieces.Write(BitConverter.GetBytes(length));
            _pieces.Write(file.GetBuffer().AsSpan(0, length));
            _pieces.Write(MemoryMarshal.AsBytes(CollectionsMarshal.AsSpan(labels)));
        }

        if (_pieces.WrittenCount >= uploads.Limits.PileBytes)
        {
            _stored.Add((await uploads.AddAsync(_pieces.WrittenMemory, token), Crc32C.Compute(_pieces.WrittenSpan)));
            _pieces = new();
        }
    }

    /// <summary>Reads the rows in their order, with the same or newer columns.</summary>
    public async IAsyncEnumerable<(Rows Rows, ReadOnlyMemory<RowLabel> Labels)> ReadAsync(
        TableColumns columns, [EnumeratorCancellation] CancellationToken token)
    {
        await (_stored.Count > 0 ? uploads.FinishAsync() : Task.CompletedTask);
        await foreach (var content in Enumerable.Range(0, _stored.Count + 1).Overlapped(ReadsAtOnce, ContentOfAsync))
        {
            for (var rest = content; !rest.IsEmpty;)
            {
                var end = sizeof(int) + BitConverter.ToInt32(rest.Span);
                var parquet = await ParquetReader.OpenAsync(rest[sizeof(int)..end]);
                ReadOnlyMemory<RowLabel> labels =
                    MemoryMarshal.Cast<byte, RowLabel>(rest.Span[end..])[..(int)parquet.RowCount].ToArray();
                rest = rest[(end + (labels.Length * Unsafe.SizeOf<RowLabel>()))..];
                await foreach (var rows in parquet.ReadAsync(columns, byName: false, token))
                {
                    yield return (rows, labels[..rows.Count]);
                    labels = labels[rows.Count..];
                }
            }
        }

        async Task<ReadOnlyMemory<byte>> ContentOfAsync(int index)
        {
            if (index == _stored.Count)
            {
                return _pieces.WrittenMemory;
            }

            var path = uploads.Log.PathOf(_stored[index].File);
            var content = await uploads.Log.Folder.ReadAsync(path, token);
            return Crc32C.Compute(content) == _stored[index].Checksum
                ? content
                : throw new InvalidDataException($"{path} is corrupt");
        }
    }
}
