using Tansu.Codec;

namespace Tansu.Broker.Fetching;

/// <summary>
/// The leader epoch is the same for every partition, and changes only with a copy or a rollback. Leadership does not
/// change hands, because every broker may write (see docs/decisions/0002).
/// </summary>
internal static class LeaderEpochs
{
    /// <summary>The epoch that a client sends if it knows none.</summary>
    public const int Unknown = -1;

    /// <summary>Checks the epoch that a client knows (KIP-320).</summary>
    public static ErrorCode Judge(int clientEpoch, int current) =>
        clientEpoch == Unknown || clientEpoch == current ? ErrorCode.None
        : clientEpoch > current ? ErrorCode.UnknownLeaderEpoch
        : ErrorCode.FencedLeaderEpoch;
}
