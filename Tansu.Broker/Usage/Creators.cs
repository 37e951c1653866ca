using System.Net;
using System.Text.RegularExpressions;

namespace Tansu.Broker.Usage;

/// <summary>A client that creates producers, groups or partitions.</summary>
internal sealed record Creator(string Id, string Software, string User, IPAddress Address);

/// <summary>The number of things of one kind that a client has created.</summary>
/// <param name="Things">The plural noun for the things.</param>
/// <param name="Client">The client. Its id has <c>*</c> for the words that contain digits.</param>
/// <param name="Count">Too low if many other clients create such things too.</param>
internal readonly record struct Creations(string Things, Creator Client, long Count);

/// <summary>
/// Finds the client that creates the most things of one kind, with the Misra-Gries algorithm. Safe for any thread.
/// </summary>
/// <param name="things">The plural noun for those things.</param>
/// <param name="clock">The clock.</param>
internal sealed partial class Creators(string things, TimeProvider clock)
{
    private const int MaxClients = 64;

    /// <summary>An ordinary application creates fewer things, and is not reported.</summary>
    private const int MinCount = 100;

    private static readonly TimeSpan ForgottenAfter = TimeSpan.FromDays(1);

    private readonly Lock _lock = new();
    private readonly Dictionary<(string ClientId, string User), Counter> _clients = [];

    /// <summary>
    /// Replaces the words that contain digits with <c>*</c>. Libraries number their clients, and Flink's client ids
    /// include the checkpoint.
    /// </summary>
    public static string WithoutNumbers(string clientId) => Numbered().Replace(clientId, "*");

    /// <summary>The client with the highest count; null if no client has created many things.</summary>
    public Creations? Top()
    {
        lock (_lock)
        {
            var top = _clients.Values.Where(one => !IsIdle(one)).MaxBy(static one => one.Count);
            return top is { Count: >= MinCount } ? new Creations(things, top.Client, top.Count) : null;
        }
    }

    /// <summary>Counts new things. Consecutive calls with the same name are retries, and count once.</summary>
    public void Add(Creator client, string? name = null, int count = 1)
    {
        var family = client with { Id = WithoutNumbers(client.Id) };
        var key = (family.Id, family.User);
        var nameHash = name?.GetHashCode(StringComparison.Ordinal);
        lock (_lock)
        {
            if (!_clients.TryGetValue(key, out var counter) || IsIdle(counter))
            {
                _clients[key] = counter = new Counter { Client = family };
            }

            counter.Count += nameHash is not null && nameHash == counter.NameHash ? 0 : count;
            counter.NameHash = nameHash;
            counter.Client = family;
            counter.At = clock.GetTimestamp();
            if (_clients.Count > MaxClients)
            {
                Evict();
            }
        }
    }

    /// <summary>Matches a UUID, or a word that contains a digit.</summary>
    [GeneratedRegex("[0-9a-fA-F]{8}(?:-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}|(?<![A-Za-z])[A-Za-z]*[0-9][A-Za-z0-9]*")]
    private static partial Regex Numbered();

    private bool IsIdle(Counter counter) => clock.GetElapsedTime(counter.At) >= ForgottenAfter;

    private void Evict()
    {
        var lowest = _clients.Values.Min(static counter => counter.Count);
        foreach (var (key, counter) in _clients)
        {
            counter.Count -= lowest;
            if (counter.Count == 0 || IsIdle(counter))
            {
                _clients.Remove(key);
            }
        }
    }

    private sealed class Counter
    {
        public long Count { get; set; }

        public int? NameHash { get; set; }

        public required Creator Client { get; set; }

        public long At { get; set; }
    }
}
