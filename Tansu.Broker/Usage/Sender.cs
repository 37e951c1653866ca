using Tansu.Codec;

namespace Tansu.Broker.Usage;

/// <summary>The client and the user for whom a connection's requests count in one interval.</summary>
internal sealed record Sender(string Principal, string ClientId, TallyEntry Client, TallyEntry User, int Interval)
    : IErrorCounter
{
    public void Add(Counted counted, long amount)
    {
        Client.Add(counted, amount);
        User.Add(counted, amount);
    }

    /// <summary>Counts a request that has ended.</summary>
    public void AddRequest(int bytesIn, int bytesOut, int throttleMs)
    {
        Client.AddRequest(throttleMs);
        User.AddRequest(throttleMs);
        Add(Counted.BytesIn, bytesIn);
        Add(Counted.BytesOut, bytesOut);
    }

    public void Count(ErrorCode error) => Add(Counted.Errors, 1);
}
