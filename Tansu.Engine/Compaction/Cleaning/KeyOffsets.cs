using System.Runtime.InteropServices;
using System.Security.Cryptography;
using Tansu.Lake;

namespace Tansu.Engine.Compaction;

/// <summary>
/// Maps record keys to their newest offsets, in a fixed amount of memory. Each key takes 24 bytes, however long it is.
/// If a partition has more keys than fit, compaction takes several passes. Not safe for several threads.
/// </summary>
/// <remarks>
/// A key is stored as its SipHash of 128 bits. Two keys with the same hash would count as one, and the older record
/// would be lost. Among 10^9 keys the chance of that is below 10^-20. Producers can neither make such a pair on purpose
/// nor crowd one part of the map, because each map hashes with a random secret that never leaves it.
/// </remarks>
public sealed class KeyOffsets
{
    /// <summary>Memory of one key.</summary>
    public const int BytesPerSlot = 24;

    /// <summary>The least memory of a map, which then has room for one key.</summary>
    public const int LeastBudgetBytes = 2 * BytesPerSlot;

    /// <summary>The number of keys that are best looked up together, so that their cache misses overlap.</summary>
    public const int KeysAtOnce = 64;

    /// <summary>The result of a search for a key that the map lacks.</summary>
    public const long Missing = -1;

    /// <summary>
    /// The share of slots that may be filled. At least one slot stays empty, because the search for a missing key ends
    /// there.
    /// </summary>
    private const double MaxLoad = 0.9;

    /// <summary>The largest map, which is one block of memory.</summary>
    private const int MaxBytes = 2000 * 1024 * 1024;

    /// <summary>
    /// A large map uses only this many slots until half of them are filled. Most partitions have far fewer keys than
    /// records, and their keys then stay in the CPU's cache.
    /// </summary>
    private const int FirstSlots = 64 * 1024;

    /// <summary>A search in a well-filled map often continues in the next cache line, about this far on.</summary>
    private const int SlotsPerCacheLine = 3;

    private readonly Memory<byte> _memory;
    private readonly UInt128 _secret = MemoryMarshal.Read<UInt128>(RandomNumberGenerator.GetBytes(128 / 8));

    /// <summary>Additions that certainly fit wait here, until there are enough to look up together.</summary>
    private readonly KeyHash[] _pendingKeys = new KeyHash[KeysAtOnce];
    private readonly long[] _pendingOffsets = new long[KeysAtOnce];
    private int _pendingCount;
    private int _slotCount;
    private int _count;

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
        Capacity = (int)(AllSlotCount * MaxLoad);
        Clear();
    }

    /// <summary>The most keys that fit.</summary>
    public int Capacity { get; }

    /// <summary>Number of keys in the map.</summary>
    public int Count
    {
        get
        {
            AddPending();
            return _count;
        }
    }

    private int AllSlotCount => _memory.Length / BytesPerSlot;

    private Span<Slot> Slots => MemoryMarshal.Cast<byte, Slot>(_memory.Span)[.._slotCount];

    /// <summary>Adds a record's offset. The map keeps the largest offset of each key.</summary>
    /// <param name="key">The key, which may be empty.</param>
    /// <param name="offset">The offset of the record, at least 0.</param>
    /// <returns>False if the key is new and the map is full. The map is then unchanged.</returns>
    /// <exception cref="ArgumentOutOfRangeException">The offset is negative.</exception>
    public bool TryAdd(ReadOnlySpan<byte> key, long offset)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(offset);
        _pendingKeys[_pendingCount] = HashOf(key);
        _pendingOffsets[_pendingCount++] = offset;
        return (_pendingCount < KeysAtOnce && _count + _pendingCount <= Capacity) || AddPending();
    }

    /// <summary>Hashes a key, which may be empty. The result is valid only for this map.</summary>
    public KeyHash HashOf(ReadOnlySpan<byte> key)
    {
        var hash = SipHash.WithKey(key, _secret);
        return new KeyHash((ulong)(hash >> 64), (ulong)hash);
    }

    /// <summary>Finds the newest offsets of keys.</summary>
    /// <param name="keys">The keys.</param>
    /// <param name="offsets">Receives the offset of each key, or <see cref="Missing"/>.</param>
    public void Find(ReadOnlySpan<KeyHash> keys, Span<long> offsets)
    {
        AddPending();
        var slots = Slots;
        ReadFirstSlots(slots, keys, offsets);
        for (var index = 0; index < keys.Length; index++)
        {
            offsets[index] = SlotOf(slots, keys[index]).Offset;
        }
    }

    /// <summary>Removes all keys, but keeps the memory.</summary>
    public void Clear()
    {
        _slotCount = AllSlotCount > 2 * FirstSlots ? FirstSlots : AllSlotCount;
        Slots.Clear();
        _count = 0;
        _pendingCount = 0;
    }

    /// <summary>The memory in which this many keys fill half of the slots, unless the budget is less.</summary>
    internal static int BytesFor(long keys, long budgetBytes) => (int)Math.Clamp(
        (Math.Clamp(keys, 0, MaxBytes) + 1) * 2 * BytesPerSlot,
        LeastBudgetBytes,
        Math.Clamp(budgetBytes, LeastBudgetBytes, MaxBytes));

    private static int FirstIndexOf(Span<Slot> slots, KeyHash key) =>
        (int)Math.BigMul(key.High, (ulong)slots.Length, out _);

    /// <summary>
    /// Brings the slots at which the keys' searches begin into the CPU's cache. No read here depends on another, so the
    /// CPU waits for all of them at once. The offsets get meaningless values, which keep the reads from being removed.
    /// </summary>
    private static void ReadFirstSlots(Span<Slot> slots, ReadOnlySpan<KeyHash> keys, Span<long> offsets)
    {
        for (var index = 0; index < keys.Length; index++)
        {
            var first = FirstIndexOf(slots, keys[index]);
            offsets[index] = slots[first].Offset | slots[Math.Min(first + SlotsPerCacheLine, slots.Length - 1)].Offset;
        }
    }

    /// <summary>Finds the slot with this key, or the empty slot for it.</summary>
    private static ref Slot SlotOf(Span<Slot> slots, KeyHash key)
    {
        var index = FirstIndexOf(slots, key);
        while (true)
        {
            ref var slot = ref slots[index];
            if (slot.IsEmpty || (slot.Hash.High == key.High && slot.Hash.Low == key.Low))
            {
                return ref slot;
            }

            index = index + 1 == slots.Length ? 0 : index + 1;
        }
    }

    /// <summary>Adds the pending keys. False if one has no room, which can only be the last.</summary>
    private bool AddPending()
    {
        var keys = _pendingKeys.AsSpan(0, _pendingCount);
        _pendingCount = 0;
        if (_slotCount < AllSlotCount && _count > FirstSlots / 2)
        {
            Grow();
        }

        var slots = Slots;
        ReadFirstSlots(slots, keys, stackalloc long[keys.Length]);
        for (var index = 0; index < keys.Length; index++)
        {
            ref var slot = ref SlotOf(slots, keys[index]);
            if (slot.IsEmpty)
            {
                if (_count == Capacity)
                {
                    return false;
                }

                slot.Hash = keys[index];
                _count++;
            }

            slot.Offset = Math.Max(slot.Offset, _pendingOffsets[index]);
        }

        return true;
    }

    private void Grow()
    {
        var old = Slots.ToArray();
        _slotCount = AllSlotCount;
        var slots = Slots;
        slots.Clear();
        foreach (var slot in old)
        {
            if (!slot.IsEmpty)
            {
                SlotOf(slots, slot.Hash) = slot;
            }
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

/// <summary>A record's key, as one <see cref="KeyOffsets"/> stores it.</summary>
/// <param name="High">The upper half of the hash.</param>
/// <param name="Low">The lower half.</param>
public readonly record struct KeyHash(ulong High, ulong Low);
