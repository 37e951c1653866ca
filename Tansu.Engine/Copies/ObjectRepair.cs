using System.Buffers;
using Tansu.Adapters.Memory;
using Tansu.Adapters.Stores;
using Tansu.Domain;
using Tansu.Engine.Checking;

namespace Tansu.Engine.Copies;

/// <summary>
/// Restores the corrupt or missing pieces of a shard's objects in place. No log changes, so this works in a standby
/// too. Intact pieces are kept, because the other copies may be corrupt there.
/// </summary>
/// <param name="own">The damaged shard.</param>
/// <param name="copies">The same shard in other stores.</param>
/// <param name="target">Gets the repaired objects; null for a dry run.</param>
/// <param name="memory">The memory for the objects.</param>
internal sealed class ObjectRepair(
    ShardCopy own, IReadOnlyList<ShardCopy> copies, IBlobStore? target, ByteBudget memory)
{
    /// <summary>Reads an object, and returns whether these pieces are intact.</summary>
    public Task<bool> IsIntactAsync(string name, List<ObjectPiece> pieces, CancellationToken token) =>
        pieces.Count == 0 ? Task.FromResult(true) : WithBufferAsync(
            pieces.Max(static piece => piece.End),
            async content => await TryReadAsync(own, name, 0, content, token)
                && pieces.TrueForAll(piece => piece.Check(content) is null),
            token);

    /// <summary>Repairs pieces of an object, and returns those that no copy has intact.</summary>
    public async Task<List<ObjectPiece>> RepairAsync(string name, List<ObjectPiece> pieces, CancellationToken token)
    {
        ShardCopy[] all = [own, .. copies];
        var lengths = await Task.WhenAll(all.Select(copy => LengthAsync(copy.Blobs, name, token)));
        return await WithBufferAsync(Math.Max(lengths.Max(), pieces.Max(static piece => piece.End)), PatchAsync, token);

        async Task<List<ObjectPiece>> PatchAsync(Memory<byte> content)
        {
            // Copy the bytes outside the pieces too: point-in-time recovery may need them.
            content.Span.Clear();
            var filled = 0;
            foreach (var (copy, length) in all.Zip(lengths))
            {
                if (length > filled && await TryReadAsync(copy, name, filled, content[filled..length], token))
                {
                    filled = length;
                }
            }

            var lost = new List<ObjectPiece>();
            var damaged = pieces.FindAll(piece => piece.Check(content[..lengths[0]]) is not null);
            foreach (var piece in damaged)
            {
                if (piece.Check(content) is not null && !await TryRestoreAsync(name, piece, content, token))
                {
                    lost.Add(piece);
                }
            }

            if (target is not null && lost.Count < damaged.Count)
            {
                await target.PutAsync(name, new ReadOnlySequence<byte>(content), token);
            }

            return lost;
        }
    }

    private static async Task<int> LengthAsync(IBlobStore blobs, string name, CancellationToken token) => checked(
        (int)(await blobs.ListAsync(name, token).FirstOrDefaultAsync(found => found.Name == name, token)).Length);

    private static Task<bool> TryReadAsync(
        ShardCopy copy, string name, int position, Memory<byte> bytes, CancellationToken token) =>
        Salvage.SucceedsAsync(() => copy.Blobs.ReadAsync(name, position, bytes, token).AsTask());

    private async Task<bool> TryRestoreAsync(
        string name, ObjectPiece piece, Memory<byte> content, CancellationToken token)
    {
        var bytes = new byte[piece.Length];
        foreach (var copy in copies)
        {
            if (await TryReadAsync(copy, name, piece.Position, bytes, token) && TryPlace(bytes))
            {
                return true;
            }
        }

        if (piece.Reference is not Chunk chunk)
        {
            return false;
        }

        var recovery = RecordRecovery.Of(own, copies, piece.Key, chunk);
        return await recovery.PlanAsync(token) && recovery.IsExact
            && TryPlace([.. (await recovery.ReadAsync(token).ToListAsync(token)).SelectMany(static run => run.Bytes)]);

        bool TryPlace(byte[] found) => (piece with { Position = 0 }).Check(found) is null
            && found.AsMemory().TryCopyTo(content[piece.Position..piece.End]);
    }

    private async Task<T> WithBufferAsync<T>(int length, Func<Memory<byte>, Task<T>> work, CancellationToken token)
    {
        await memory.HoldAsync(length, token);
        try
        {
            using var block = new NativeBlock(length);
            return await work(block.Memory[..length]);
        }
        finally
        {
            memory.Release(length);
        }
    }
}
