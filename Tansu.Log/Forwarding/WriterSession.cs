using Tansu.Adapters.Links;
using Tansu.Adapters.Threads;
using Tansu.Domain.Writers;

namespace Tansu.Log;

/// <summary>A session, at the writer. Safe to use from any thread.</summary>
/// <param name="peer">The link of the session.</param>
/// <param name="number">The session's number, which the other broker has chosen.</param>
/// <param name="start">The newest entry that the other broker knew when the session began.</param>
/// <param name="service">The service of the log's messages.</param>
/// <param name="known">Returns the writer's newest entry, and the last one that another broker wrote.</param>
internal sealed class WriterSession(
    Peer peer, long number, long start, string service, Func<(long Newest, long LastOfOthers)> known)
{
    /// <summary>A session ends with this many broken chains, since it must remember each of them.</summary>
    private const int MaxBrokenChains = 1024;

    /// <summary>The chains that have commands without an outcome, or are broken.</summary>
    private readonly Dictionary<long, (CommandChain Chain, int Commands)> _chains = [];
    private int _brokenChains;
    private volatile bool _isEnded;

    public Peer Peer => peer;

    public long Number => number;

    /// <summary>Whether another broker has appended, so that the forwarding broker takes its commands back.</summary>
    public bool IsFenced => !Sessions.mayAppend(start, known().LastOfOthers);

    /// <summary>Whether the session's commands must no longer be appended. Once true, this stays true.</summary>
    public bool IsOver => _isEnded || peer.IsClosed || IsFenced;

    public void End() => _isEnded = true;

    /// <summary>Counts a command of a chain, and returns that chain's counterpart here; null for chain 0.</summary>
    public CommandChain? Join(long chainId, bool hasSequences)
    {
        if (chainId == 0)
        {
            return null;
        }

        lock (_chains)
        {
            var (chain, commands) = _chains.TryGetValue(chainId, out var found) ? found : (new CommandChain(), 0);
            _chains[chainId] = (chain, commands + 1);
            chain.HasSequences |= hasSequences;
            return chain;
        }
    }

    /// <summary>Notes that a command of a chain has its outcome.</summary>
    public void Leave(long chainId)
    {
        lock (_chains)
        {
            if (!_chains.Remove(chainId, out var found) || (found.Commands == 1 && !found.Chain.IsBroken))
            {
                return;
            }

            Invariant.Require(found.Commands > 0, "a command leaves its chain once");
            _chains[chainId] = (found.Chain, found.Commands - 1);
            if (found.Commands == 1 && ++_brokenChains > MaxBrokenChains)
            {
                End();
            }
        }
    }

    public void TellFailure(long command, ForwardFailure kind, string text)
    {
        using var message = LogMessage.Begin(LogMessageKind.Failed, number, known().Newest);
        message.WriteVarlong(command);
        message.WriteInt8((sbyte)kind);
        CommandWire.Write(message, text);
        peer.Send(service, message.ToArray());
    }
}
