using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Codec;
using Tansu.Domain;
using Tansu.Engine.Checking;
using Tansu.Engine.Reading;
using Tansu.Log;

namespace Tansu.Engine.Copies;

/// <summary>
/// The bytes of an object that a chunk, an index page or a part of the ledger takes. An object has no checksum of its
/// own, so it is whole if all pieces that a state refers to are.
/// </summary>
/// <param name="Position">The position in the object.</param>
/// <param name="Length">The length, in bytes.</param>
/// <param name="Reference">The chunk, page, part of the ledger, or run of the archive.</param>
internal readonly record struct ObjectPiece(int Position, int Length, object Reference)
{
    /// <summary>The position after the piece.</summary>
    public int End => Position + Length;

    /// <summary>The partition of a chunk.</summary>
    public TopicPartition Key { get; init; }

    /// <summary>The damaged piece of a finding about an object.</summary>
    public static ObjectPiece Of(Finding finding) =>
        finding.Chunk is { } chunk ? new(chunk.Position, chunk.Length, chunk) { Key = finding.Key }
        : finding.Page is { } page ? new(page.Position, page.Length, page)
        : finding.Run is { } run ? Of(run)
        : finding.AbortedPage is { } aborted ? Of(aborted)
        : new(0, finding.Part!.Length, finding.Part);

    /// <summary>Finds the pieces of some objects. Reads only the index pages that may list them.</summary>
    /// <exception cref="StoreRefusedException">An index page is damaged.</exception>
    /// <exception cref="BlobMissingException">An index page is missing.</exception>
    public static async Task<Dictionary<string, List<ObjectPiece>>> FindAsync(
        RecordsReader reader, ShardState state, IEnumerable<string> names, int lanes, CancellationToken token)
    {
        var found = names.ToDictionary(
            static name => name, static _ => new List<ObjectPiece>(), StringComparer.Ordinal);
        var (fromMs, toMs) = (found.Keys.Min(DataObjectName.TimeOf), found.Keys.Max(DataObjectName.TimeOf));
        Array.ForEach(state.Ledger.Parts, part => Add(part.ObjectName, new(0, part.Length, part)));
        Array.ForEach(state.Archive, run => Add(run.Index.ObjectName, Of(run)));
        state.DeadPages.ForEach(page => Meet(page));
        await Lanes.ForEachAsync(state.Partitions, lanes, async item =>
        {
            var (key, partition) = item;
            AddChunks(partition.Chunks);
            Array.ForEach(partition.AbortedPages, page => Add(page.Extent.ObjectName, Of(page)));
            await foreach (var page in reader.Index.WalkAsync(partition.Pages, Meet, token))
            {
                AddChunks(await reader.Index.ListAsync(page, token));
            }

            void AddChunks(ChunkList chunks)
            {
                foreach (var chunk in chunks.Where(chunk => chunk.LastOffset >= partition.LogStartOffset))
                {
                    Add(chunk.Source.ObjectName ?? "", new(chunk.Position, chunk.Length, chunk) { Key = key });
                }
            }
        });
        return found;

        bool Meet(IndexPage page)
        {
            Add(page.ObjectName, new(page.Position, page.Length, page));
            return page.NewestObjectMs == 0 || (page.NewestObjectMs >= fromMs && page.OldestObjectMs <= toMs);
        }

        void Add(string name, ObjectPiece piece)
        {
            if (found.TryGetValue(name, out var pieces))
            {
                lock (pieces)
                {
                    pieces.Add(piece);
                }
            }
        }
    }

    /// <summary>Checks the piece in the bytes of its object, as a reader would. Changes no byte.</summary>
    /// <returns>The finding if the piece is damaged; otherwise null.</returns>
    public string? Check(ReadOnlyMemory<byte> content)
    {
        if (End > content.Length)
        {
            return $"it ends before byte {End}";
        }

        var bytes = content[Position..End];
        try
        {
            return Reference switch
            {
                Chunk chunk => ChunkCheck.Verify(chunk, bytes.Span),
                IndexPage { Depth: 0 } page => ChunkCheck.Compare(page, CompactionCodec.DecodePage(bytes)),
                IndexPage branch => ChunkCheck.Compare(branch, CompactionCodec.DecodeBranch(bytes)),
                _ => CheckRows(Reference, bytes),
            };
        }
        catch (KafkaFormatException malformed)
        {
            return malformed.Message.TrimEnd('.');
        }
    }

    private static ObjectPiece Of(ArchiveRun run) => new(0, RunCodec.LengthOf(run), run);

    private static ObjectPiece Of(AbortedPage page) => new(page.Extent.Position, page.Extent.Length, page);

    private static string? CheckRows(object reference, ReadOnlyMemory<byte> bytes)
    {
        _ = reference switch
        {
            ArchiveRun run => RunCodec.Verify(run, bytes),
            AbortedPage page => ArchiveCodec.DecodePage(page, bytes),
            _ => (object)LedgerCodec.Decode((LedgerPart)reference, bytes),
        };
        return null;
    }
}
