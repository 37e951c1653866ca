namespace Tansu.Broker.Usage;

/// <summary>Identifies a client, a user or a topic. Only a client has a user and a host.</summary>
internal readonly record struct TallyKey(string Name, string? User, string? Host);

/// <summary>Counts for one key of a <see cref="TallyTable"/>.</summary>
/// <param name="Key">The key.</param>
/// <param name="Tally">The key's own tally, or the shared one if the table is full.</param>
/// <param name="Candidates">For the shared tally, the busiest of its keys by each counter; otherwise null.</param>
internal readonly record struct TallyEntry(TallyKey Key, Tally Tally, HeavyHitters[]? Candidates = null)
{
    public void Add(Counted counted, long amount)
    {
        Tally.Add(counted, amount);
        Vote(counted, amount);
    }

    /// <inheritdoc cref="Tally.AddRequest"/>
    public void AddRequest(int throttleMs)
    {
        Tally.AddRequest(throttleMs);
        Vote(Counted.Requests, 1);
        Vote(Counted.Throttled, Math.Sign(throttleMs));
    }

    private void Vote(Counted counted, long amount)
    {
        if (Candidates is not null && amount > 0)
        {
            Candidates[(int)counted].Add(Key, amount);
        }
    }
}
