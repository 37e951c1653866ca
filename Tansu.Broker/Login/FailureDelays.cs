using System.Net;
using System.Net.Sockets;

namespace Tansu.Broker.Login;

/// <summary>
/// Decides how long clients wait for the answer to a failed login. Each recent failure of an address doubles the time,
/// so that one machine cannot try many passwords. Any thread may use it.
/// </summary>
/// <param name="least">The time after the first failure.</param>
/// <param name="timeProvider">The clock.</param>
internal sealed class FailureDelays(TimeSpan least, TimeProvider timeProvider)
{
    private const int MaxAddresses = 10_000;

    /// <summary>
    /// The length of a network's part in an IPv6 address. A machine can use all addresses of its network.
    /// </summary>
    private const int NetworkBytes = 8;

    private static readonly TimeSpan Longest = TimeSpan.FromSeconds(5);

    /// <summary>The least time for which a failure counts. The greatest is twice as long.</summary>
    private static readonly TimeSpan Period = TimeSpan.FromMinutes(1);

    private readonly Lock _lock = new();
    private Dictionary<IPAddress, int> _failures = [];
    private Dictionary<IPAddress, int> _earlierFailures = [];
    private long _periodBegan = timeProvider.GetTimestamp();

    /// <summary>Counts a failure of an address, and returns the time until its answer.</summary>
    public TimeSpan Next(IPAddress address)
    {
        var network = NetworkOf(address);
        lock (_lock)
        {
            // Forget the oldest failures all at once, so that no request has to look through them.
            if (_failures.Count >= MaxAddresses || timeProvider.GetElapsedTime(_periodBegan) >= Period)
            {
                var isOver = timeProvider.GetElapsedTime(_periodBegan) >= 2 * Period;
                _earlierFailures = isOver ? [] : _failures;
                _failures = [];
                _periodBegan = timeProvider.GetTimestamp();
            }

            var count = _failures.TryGetValue(network, out var found) ? found : _earlierFailures.GetValueOrDefault(network);
            _failures[network] = count + 1;
            var doubled = least * Math.Pow(2, Math.Min(count, 16));
            return doubled < Longest ? doubled : least > Longest ? least : Longest;
        }
    }

    /// <summary>Forgets the failures of an address, because a client has logged in from there.</summary>
    public void Forget(IPAddress address)
    {
        var network = NetworkOf(address);
        lock (_lock)
        {
            _failures.Remove(network);
            _earlierFailures.Remove(network);
        }
    }

    private static IPAddress NetworkOf(IPAddress address)
    {
        if (address.AddressFamily != AddressFamily.InterNetworkV6)
        {
            return address;
        }

        var bytes = address.GetAddressBytes();
        bytes.AsSpan(NetworkBytes).Clear();
        return new IPAddress(bytes);
    }
}
