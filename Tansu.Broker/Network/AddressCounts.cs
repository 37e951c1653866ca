using System.Net;
using System.Runtime.InteropServices;
using Tansu.Adapters.Threads;

namespace Tansu.Broker.Network;

/// <summary>Counts the open connections of each address. May be used from any thread.</summary>
/// <param name="limit">The most connections of one address.</param>
internal sealed class AddressCounts(int limit)
{
    private readonly Lock _lock = new();
    private readonly Dictionary<IPAddress, int> _counts = [];

    /// <summary>The number of open connections of an address.</summary>
    public int Of(IPAddress address)
    {
        lock (_lock)
        {
            return _counts.GetValueOrDefault(address);
        }
    }

    /// <summary>Counts a connection. False if its address has reached the limit.</summary>
    public bool TryAdd(IPAddress address)
    {
        lock (_lock)
        {
            ref var count = ref CollectionsMarshal.GetValueRefOrAddDefault(_counts, address, out _);
            if (count >= limit)
            {
                return false;
            }

            count++;
            return true;
        }
    }

    /// <summary>Stops counting a connection that has ended.</summary>
    public void Remove(IPAddress address)
    {
        lock (_lock)
        {
            ref var count = ref CollectionsMarshal.GetValueRefOrAddDefault(_counts, address, out _);
            Invariant.Require(count > 0, "an address ends no more connections than it has opened");
            if (--count <= 0)
            {
                _counts.Remove(address);
            }
        }
    }
}
