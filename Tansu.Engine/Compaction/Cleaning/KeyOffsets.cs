using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using System.Security.Cryptography;

namespace Tansu.Engine.Compaction;

/// <summary>
/// Maps record keys to their newest offsets, in a fixed amount of memory. Each key takes 24 bytes, however long it is.
/// If a partition has more keys than fit, compaction takes several passes. Not safe for several threads.
/// </summary>
/// <remarks>
/// A key is stored as the first 16 bytes of its SHA-256. Two keys with the same hash would count as one, and the older
/// record would be lost. Among 10^9 keys the chance of that is below 10^-20. Nobody can make such a pair on purpose, as
/// is possible with MD5 and with fast hashes.
/// </remarks>
public sealed class KeyOffsets
{
    /// <summary>Memory of one key.</summary>
    public const int BytesPerSlot = 24;

    /// <summary>The least memory of a map, which then has room for one key.</summary>
    public const int LeastBudgetBytes = 2 * BytesPerSlot;

    /// <summary>
    /// The share of slots that may be filled. At least one slot stays empty, because the search for a missing key ends
    /// there.
    /// </summary>
    private const double MaxLoad = 0.9;

    /// <summary>The largest map, which is one block of memory.</summary>
    private const int MaxBytes = 2000 * 1024 * 1024;

    private readonly Memory<byte> _memory;

    /// <summary>
    /// A random factor for each map. So clients cannot choose keys that share one place, where searches would be slow.
    /// </summary>
    private readonly ulong _multiplier = (ulong)Random.Shared.NextInt64() | 1;

    /// <summary>Makes an empty map and allocates all its memory.</summary>
    /// <param name="budgetBytes">The memory that the map may take, in bytes.</param>
    /// <exception cref="ArgumentOutOfRangeException">
    /// The budget is less than <see cref="LeastBudgetBytes"/>.
    /// </exception>
    public KeyOffsets(long budgetBytes)
        : this(new byte[Math.Min(budgetBytes, MaxBytes)])
    {
    }

    /// <summary>Makes an empty map in this memory, whatever its content.</summary>
    internal KeyOffsets(Memory<byte> memory)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(memory.Length, LeastBudgetBytes);
        _memory = memory;
        Capacity = (int)(Slots.Length * MaxLoad);
        Clear();
    }

    /// <summary>The most keys that fit.</summary>
    public int Capacity { get; }

    /// <summary>Number of keys in the map.</summary>
    public int Count { get; private set; }

    private Span<Slot> Slots => MemoryMarshal.Cast<byte, Slot>(_memory.Span);

    /// <summary>Adds a record's offset. The map keeps the largest offset of each key.</summary>
    /// <param name="key">The key, which may be empty.</param>
    /// <param name="offset">The offset of the record, at least 0.</param>
    /// <returns>False if the key is new and the map is full. The map is then unchanged.</returns>
    /// <exception cref="ArgumentOutOfRangeException">The offset is negative.</exception>
    public bool TryAdd(ReadOnlySpan<byte> key, long offset)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(offset);
        var hash = KeyHash.Of(key);
        ref var slot = ref Find(hash);
        if (!slot.IsEmpty)
        {
            slot.Offset = Math.Max(slot.Offset, offset);
            return true;
        }

        if (Count == Capacity)
        {
            return false;
        }

        slot.Hash = hash;
        slot.Offset = offset;
        Count++;
        return true;
    }

    /// <summary>Finds the newest offset of a key.</summary>
    /// <param name="key">The key, which may be empty.</param>
    /// <param name="offset">The newest offset of the key, if the map has it.</param>
    /// <returns>False if the key is not in the map.</returns>
    public bool TryGet(ReadOnlySpan<byte> key, out long offset)
    {
        ref var slot = ref Find(KeyHash.Of(key));
        offset = slot.IsEmpty ? default : slot.Offset;
        return !slot.IsEmpty;
    }

    /// <summary>Removes all keys, but keeps the memory.</summary>
    public void Clear()
    {
        _memory.Span.Clear();
        Count = 0;
    }

    /// <summary>The memory in which this many keys fill half of the slots, unless the budget is less.</summary>
    internal static int BytesFor(long keys, long budgetBytes) => (int)Math.Clamp(
        (Math.Clamp(keys, 0, MaxBytes) + 1) * 2 * BytesPerSlot,
        LeastBudgetBytes,
        Math.Clamp(budgetBytes, LeastBudgetBytes, MaxBytes));

    /// <summary>Finds the slot with this hash, or the empty slot for it.</summary>
    private ref Slot Find(in KeyHash hash)
    {
        var slots = Slots;
        var index = (int)Math.BigMul(hash.High * _multiplier, (ulong)slots.Length, out _);
        while (true)
        {
            ref var slot = ref slots[index];
            if (slot.IsEmpty || slot.Hash == hash)
            {
                return ref slot;
            }

            index = index + 1 == slots.Length ? 0 : index + 1;
        }
    }

    private readonly record struct KeyHash(ulong High, ulong Low)
    {
        [SkipLocalsInit]
        public static KeyHash Of(ReadOnlySpan<byte> key)
        {
            Span<byte> hash = stackalloc byte[SHA256.HashSizeInBytes];
            SHA256.HashData(key, hash);
            return MemoryMarshal.Read<KeyHash>(hash);
        }
    }

    private struct Slot
    {
        public KeyHash Hash;

        /// <summary>The offset plus 1, so that a cleared slot is empty.</summary>
        private long _next;

        public readonly bool IsEmpty => _next == 0;

        public long Offset
        {
            readonly get => _next - 1;
            set => _next = value + 1;
        }
    }
}
