using System.Buffers;
using Tansu.Adapters.Stores;
using Tansu.Codec;
using Tansu.Codec.Storage;
using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Engine.Restoring;

/// <summary>A hold as the store has it.</summary>
/// <param name="Hold">The hold. A damaged one holds everything, until it is released.</param>
/// <param name="IsEnded">Whether the hold was released, or an erasure has ended it.</param>
/// <param name="IsNoted">Whether the audit trail has the hold.</param>
internal sealed record StoredHold(Hold Hold, bool IsEnded, bool IsNoted)
{
    public bool IsLiveAt(DateTimeOffset now) => !IsEnded && Hold.HeldUntilMs > now.ToUnixTimeMilliseconds();
}

/// <summary>
/// Reads and writes the objects <c>holds/ID</c>. Empty objects beside them say that a hold has ended, or is in the
/// audit trail. So no writer replaces what another has written.
/// </summary>
internal sealed class HoldStore(IBlobStore blobs)
{
    private const string Prefix = "holds/";
    private const string Ended = ".ended";
    private const string Noted = ".noted";
    private const int MostBytes = 64 * 1024;

    /// <summary>Lists all holds, or only the one with an id.</summary>
    public async Task<List<StoredHold>> ListAsync(Guid? only, CancellationToken cancellationToken)
    {
        var lengths = await blobs.ListAsync(Prefix + only?.ToString("N"), cancellationToken).ToDictionaryAsync(
            static one => one.Name, static one => one.Length, StringComparer.Ordinal, cancellationToken);
        var all = new List<StoredHold>();
        foreach (var (name, length) in lengths)
        {
            if (Guid.TryParseExact(name.AsSpan(Prefix.Length), "N", out var id)
                && await ReadAsync(id, (int)Math.Min(length, MostBytes), cancellationToken) is { } hold)
            {
                all.Add(new StoredHold(hold, lengths.ContainsKey(name + Ended), lengths.ContainsKey(name + Noted)));
            }
        }

        return all;
    }

    public async Task<bool> IsLiveAsync(Guid id, DateTimeOffset now, CancellationToken cancellationToken) =>
        (await ListAsync(id, cancellationToken)).Exists(stored => stored.IsLiveAt(now));

    public Task PutAsync(Hold hold, CancellationToken cancellationToken) => PutAsync(
        NameOf(hold.HoldId),
        CompactionCodec.WithChecksum(new HoldObject
        {
            IsFork = hold.IsOfFork,
            Place = hold.HeldFor,
            Principal = hold.HeldBy.ActingPrincipal,
            Address = hold.HeldBy.ActingAddress,
            MomentMs = hold.HeldMomentMs,
            FromMs = hold.HeldFromMs,
            NewestObjectMs = hold.NewestHeldMs,
            UntilMs = hold.HeldUntilMs,
        }),
        cancellationToken);

    public Task EndAsync(Guid id, CancellationToken cancellationToken) =>
        PutAsync(NameOf(id) + Ended, [], cancellationToken);

    public Task NoteAsync(Guid id, CancellationToken cancellationToken) =>
        PutAsync(NameOf(id) + Noted, [], cancellationToken);

    /// <summary>Deletes a hold before the sign of its end, so that it never looks live again.</summary>
    public async Task DeleteAsync(Guid id, CancellationToken cancellationToken)
    {
        await blobs.DeleteAsync([NameOf(id)], cancellationToken);
        await blobs.DeleteAsync([NameOf(id) + Ended, NameOf(id) + Noted], cancellationToken);
    }

    private static string NameOf(Guid id) => $"{Prefix}{id:N}";

    private Task PutAsync(string name, byte[] content, CancellationToken cancellationToken) =>
        blobs.PutAsync(name, new ReadOnlySequence<byte>(content), cancellationToken).AsTask();

    /// <summary>Reads a hold; null if it has just been deleted.</summary>
    private async Task<Hold?> ReadAsync(Guid id, int length, CancellationToken cancellationToken)
    {
        try
        {
            var bytes = new byte[length];
            await blobs.ReadAsync(NameOf(id), 0, bytes, cancellationToken);
            var stored = CompactionCodec.ReadChecked<HoldObject>(bytes);
            var actor = new Actor(stored.Principal, stored.Address);
            return new Hold(
                id, stored.IsFork, stored.Place, actor, stored.MomentMs, stored.FromMs, stored.NewestObjectMs, stored.UntilMs);
        }
        catch (BlobMissingException)
        {
            return null;
        }
        catch (KafkaFormatException)
        {
            var endMs = DateTimeOffset.MaxValue.ToUnixTimeMilliseconds();
            return new Hold(id, true, "(its hold is corrupt)", new Actor("unknown", "unknown"), 0, [], endMs, endMs);
        }
    }
}
