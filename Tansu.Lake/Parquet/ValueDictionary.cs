using System.Buffers.Binary;
using Tansu.Lake.Columns;
using Tansu.Schemas.Values;

namespace Tansu.Lake.Parquet;

/// <summary>The distinct values of a leaf, if they are few.</summary>
internal sealed class ValueDictionary
{
    private const int MaxEntries = 4096, MaxBytes = 512 << 10, TableBits = 13;

    /// <summary>The search ends if this many values are nearly all distinct.</summary>
    private const int Sample = 1024;

    /// <summary>A random factor, so that clients cannot choose values that collide.</summary>
    private readonly long _factor = Random.Shared.NextInt64() | 1;

    /// <summary>An open hash table with each entry's number plus one.</summary>
    private readonly ushort[] _table = new ushort[1 << TableBits];
    private readonly int[] _firsts = new int[MaxEntries];
    private ushort[] _indexes = [];
    private int _count;

    /// <summary>The position in the leaf of each entry.</summary>
    public ReadOnlySpan<int> Entries => _firsts.AsSpan(0, _count);

    /// <summary>The entry of each value.</summary>
    public ReadOnlySpan<ushort> Indexes => _indexes;

    /// <summary>Finds the distinct values; false if a dictionary would not pay.</summary>
    public bool TryFill(Leaf leaf)
    {
        var numbers = leaf.Numbers;
        if (leaf.Column.Kind == DataKind.Boolean || numbers.Length < 16)
        {
            return false;
        }

        Array.Clear(_table);
        _indexes = _indexes.Length < numbers.Length ? new ushort[numbers.Length] : _indexes;
        _count = 0;
        var (most, bytes) = (Math.Min(MaxEntries, numbers.Length / 2), 0);
        for (var index = 0; index < numbers.Length; index++)
        {
            var value = leaf.HasBytes ? leaf.BytesAt(index) : default;
            var place = (int)(((leaf.HasBytes ? HashOf(value) : numbers[index]) * _factor) >>> (64 - TableBits));
            while (_table[place] is > 0 and var entry && !(leaf.HasBytes
                ? value.SequenceEqual(leaf.BytesAt(_firsts[entry - 1]))
                : numbers[index] == numbers[_firsts[entry - 1]]))
            {
                place = (place + 1) & (_table.Length - 1);
            }

            if (_table[place] == 0)
            {
                bytes += value.Length;
                if (_count == most || bytes > MaxBytes || (_count == Sample && index < Sample + (Sample / 16)))
                {
                    return false;
                }

                _firsts[_count++] = index;
                _table[place] = (ushort)_count;
            }

            _indexes[index] = (ushort)(_table[place] - 1);
        }

        return true;
    }

    private long HashOf(ReadOnlySpan<byte> value)
    {
        var hash = (ulong)(_factor + value.Length);
        for (; value.Length >= sizeof(ulong); value = value[sizeof(ulong)..])
        {
            hash = Mix(hash ^ BinaryPrimitives.ReadUInt64LittleEndian(value));
        }

        var rest = 0UL;
        foreach (var letter in value)
        {
            rest = (rest << 8) | letter;
        }

        return (long)Mix(hash ^ rest);
    }

    private ulong Mix(ulong word) => Math.BigMul(word, (ulong)_factor, out var low) ^ low;
}
