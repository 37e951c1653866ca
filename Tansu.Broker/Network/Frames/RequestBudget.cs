using Tansu.Adapters.Memory;

namespace Tansu.Broker.Network;

/// <summary>
/// Limits the memory that the requests of all connections hold. The budgets are separate, so that no two requests can
/// wait for each other, and small requests such as heartbeats never wait for large ones.
/// </summary>
/// <remarks>
/// A large request first takes from <see cref="Beginnings"/>. Once its beginning has arrived it takes its whole length
/// from <see cref="Large"/>, and gives the first part back. So a request that holds memory of <see cref="Beginnings"/>
/// can only wait for <see cref="Large"/>, and one that holds memory of <see cref="Large"/> waits for none.
/// </remarks>
public sealed class RequestBudget
{
    /// <summary>
    /// Unused arrays of small requests are kept up to this: a thousand default batches of Kafka's own client. 20 MiB.
    /// </summary>
    private const long MaxUnusedArrayBytes = 20L * 1024 * 1024;

    /// <summary>Creates unused budgets.</summary>
    public RequestBudget(ConnectionOptions options)
    {
        Small = new ByteBudget(options.MaxSmallRequestBytes);
        Beginnings = new ByteBudget(options.MaxBeginningBytes);
        Large = new ByteBudget(options.MaxLargeRequestBytes);
        Commits = new ByteBudget(options.MaxSmallRequestBytes);
        Arrays = new RequestArrays(Math.Min(MaxUnusedArrayBytes, options.MaxSmallRequestBytes / 2));
    }

    /// <summary>The budget of requests of up to <see cref="FrameBuffer.FirstBytes"/>.</summary>
    public ByteBudget Small { get; }

    /// <summary>The budget of the first bytes of larger requests.</summary>
    public ByteBudget Beginnings { get; }

    /// <summary>The budget of larger requests, and of those that follow an unanswered produce request.</summary>
    public ByteBudget Large { get; }

    /// <summary>The budget for the objects of pipelined offset commits. No request waits for it.</summary>
    public ByteBudget Commits { get; }

    /// <summary>Whether a request waits for memory that other requests hold.</summary>
    public bool HasWaiters => Small.HasWaiters || Beginnings.HasWaiters || Large.HasWaiters;

    /// <summary>The memory of requests.</summary>
    internal RequestArrays Arrays { get; }
}
