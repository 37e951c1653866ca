namespace Tansu.Broker.Usage;

/// <summary>
/// Finds the keys with the largest amounts among any number of keys, in constant memory. Keys are hashed to slots, and
/// each slot holds a weighted majority vote (Boyer-Moore). Safe for any thread.
/// </summary>
internal sealed class HeavyHitters
{
    private const int SlotCount = 256;

    private readonly Lock _lock = new();
    private (TallyKey Key, long Amount)[]? _slots;

    /// <summary>Changes the hash, so that two busy keys do not cancel each other in every interval.</summary>
    private int _interval;

    public void Add(TallyKey key, long amount)
    {
        var index = (uint)HashCode.Combine(key, _interval) % SlotCount;
        lock (_lock)
        {
            _slots ??= new (TallyKey, long)[SlotCount];
            ref var slot = ref _slots[index];
            slot.Amount += slot.Key == key ? amount : -amount;
            if (slot.Amount < 0)
            {
                slot = (key, -slot.Amount);
            }
        }
    }

    /// <summary>Ends an interval. Returns its winners, each with a lower bound of its amount.</summary>
    public (TallyKey Key, long Amount)[] Take()
    {
        lock (_lock)
        {
            var winners = Array.FindAll(_slots ?? [], static slot => slot.Amount > 0);
            _slots = null;
            _interval++;
            return winners;
        }
    }
}
