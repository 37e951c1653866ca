using Tansu.Adapters.Links;
using Tansu.Adapters.Threads;
using Tansu.Codec;

namespace Tansu.Engine.Standby;

/// <summary>Lets one of the linked brokers follow, which only saves work. Tells the others of a closed store.</summary>
/// <param name="peers">The other brokers.</param>
/// <param name="standby">The address of this broker's standby. Brokers differ while it is being replaced.</param>
internal sealed class StandbyLinks(Peers peers, string standby)
{
    private const string StatusService = "standby", ClaimService = "standby-claim", ClosedService = "store-closed";
    private const string HoldService = "store-closes", ObserveService = "standby-observe";

    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(2);

    private Guid _follower;

    /// <summary>The broker that has taken the following over since the last look; null for none.</summary>
    private Peer? _claimant;

    /// <summary>Answers the other brokers.</summary>
    /// <param name="status">Returns this broker's status; null if it does not follow.</param>
    /// <param name="holdAsync">Lets this broker's clients wait for a switch.</param>
    /// <param name="onClosed">Reads the catalog soon. Must not block.</param>
    public void Serve(Func<StandbyStatus?> status, Func<Task> holdAsync, Action onClosed)
    {
        peers.Serve(HoldService, async (_, _) =>
        {
            await holdAsync();
            return default;
        });
        peers.Serve(StatusService, (_, _) => Task.FromResult(status() is { } own ? Encode(own) : default));
        peers.Listen(ClaimService, (peer, _) => _claimant = peer);
        peers.Listen(ClosedService, (_, _) => onClosed());
    }

    /// <summary>Answers the brokers that need a fresh status.</summary>
    /// <param name="observeAsync">Reads the standby; returns null if this broker does not follow.</param>
    public void ServeObservations(Func<Task<StandbyStatus?>> observeAsync) =>
        peers.Serve(ObserveService, async (_, _) => await observeAsync() is { } own ? Encode(own) : default);

    /// <summary>Has the follower read the standby; null if it fails to respond.</summary>
    public async Task<StandbyStatus?> ObserveAsync()
    {
        if (peers.Linked.FirstOrDefault(peer => peer.Card.Id == _follower) is not { } follower)
        {
            return null;
        }

        var asking = peers.CallAsync(follower, ObserveService, default, Freshness.Now.Wait + Patience);
        await asking.Settled();
        return asking.IsCompletedSuccessfully && await asking is { IsEmpty: false } answer ? Decode(answer) : null;
    }

    /// <summary>Has the other brokers let their clients wait. Never fails.</summary>
    public async Task HoldClientsAsync(TimeSpan patience) =>
        await Task.WhenAll(peers.Linked.Select(peer => peers.CallAsync(peer, HoldService, default, patience)))
            .Settled();

    /// <summary>Makes the other brokers read the catalog, so that they stop writing at once.</summary>
    public void TellClosed() => peers.Linked.ToList().ForEach(static peer => peer.Send(ClosedService, []));

    /// <summary>Makes another follower give way, since each of its entries would start this broker anew.</summary>
    public void Claim() => peers.Linked.ToList().ForEach(static peer => peer.Send(ClaimService, []));

    /// <summary>Whether <see cref="FindFollowerAsync"/> is due, because another broker may take over.</summary>
    public bool MayBeRelieved() => Volatile.Read(ref _claimant) is not null || peers.IsUnwell;

    /// <summary>Finds another broker that follows; null if this one has to. Of two, the lower id goes on.</summary>
    public async Task<StandbyStatus?> FindFollowerAsync(bool isFollowing)
    {
        isFollowing &= Interlocked.Exchange(ref _claimant, null) is null;
        var rivals = peers.Linked
            .Where(peer => !peers.Relieves(peer))
            .Where(peer => !isFollowing || peer.Card.Id < peers.Self.Id || (peers.IsUnwell && !peer.IsUnwell))
            .OrderBy(peer => peer.Card.Id != _follower);
        foreach (var peer in rivals)
        {
            if (await AskAsync(peer) is { } status && status.Address == standby)
            {
                _follower = peer.Card.Id;
                return status;
            }
        }

        return null;
    }

    /// <summary>Returns the address of a different standby that a linked broker updates; null for none.</summary>
    public async Task<string?> FindOtherStandbyAsync() => (await Task.WhenAll(peers.Linked.Select(AskAsync)))
        .FirstOrDefault(status => status is not null && status.Address != standby)?.Address;

    private async Task<StandbyStatus?> AskAsync(Peer peer)
    {
        var asking = peers.CallAsync(peer, StatusService, default, Patience);
        await asking.Settled();
        return asking.IsCompletedSuccessfully && await asking is { IsEmpty: false } answer ? Decode(answer) : null;
    }

    internal ReadOnlyMemory<byte> Encode(StandbyStatus status)
    {
        using var writer = new KafkaWriter();
        writer.WriteInt64(status.MomentMs);
        writer.WriteInt64(status.LagMs);
        writer.WriteInt64(status.CopiedBytes);
        writer.WriteInt8((sbyte)(status.IsCopying ? 1 : 0));
        writer.WriteString(status.Problem, compact: true);
        writer.WriteInt64(status.AgeMs ?? -1);
        writer.WriteInt8((sbyte)(status.PausesTables ? 1 : 0));
        writer.WriteString(standby, compact: true);
        return writer.ToArray();
    }

    internal static StandbyStatus Decode(ReadOnlyMemory<byte> message)
    {
        var reader = new KafkaReader(message);
        return new(reader.ReadInt64(), reader.ReadInt64(), reader.ReadInt64(), reader.ReadInt8() == 1,
            reader.ReadString(compact: true))
        {
            AgeMs = reader.ReadInt64() is >= 0 and var ageMs ? ageMs : null,
            PausesTables = reader.ReadInt8() == 1,
            Address = reader.ReadString(compact: true),
        };
    }
}
