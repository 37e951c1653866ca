using Tansu.Codec;
using Tansu.Codec.Messages;

namespace Tansu.Benchmarks;

/// <summary>A classic group whose members subscribe to ten topics, and rejoin together.</summary>
internal sealed class ClassicGroup
{
    private const short JoinVersion = 5;
    private const short SyncVersion = 3;

    private readonly string _name = JobServer.NewName();
    private readonly (SerialClient Client, string Id)[] _members;
    private int _rebalances;

    public ClassicGroup(SerialClient[] clients)
    {
        _members = Array.ConvertAll(clients, client =>
        {
            var response = new JoinGroupResponse();
            JobServer.Until(() =>
            {
                Join((client, ""));
                response = client.Read<JoinGroupResponse>(JoinVersion);
                return response.ErrorCode == ErrorCode.MemberIdRequired;
            });

            // The first member joins alone, so that it can hold the next rebalance open for the others.
            if (client == clients[0])
            {
                Join((client, response.MemberId));
                client.Expect<JoinGroupResponse>(JoinVersion);
            }

            return (client, response.MemberId);
        });
        Array.ForEach(_members[1..], Join);
        Thread.Sleep(3000);
        _rebalances++;
        Join(_members[0]);
        Array.ForEach(clients, static client => client.Expect<JoinGroupResponse>(JoinVersion));
    }

    /// <summary>Joins and syncs all members, and returns the number of rebalances, which is 1.</summary>
    public int Rebalance()
    {
        _rebalances++;
        Array.ForEach(_members, Join);
        var joined = Array.ConvertAll(_members, static one => one.Client.Expect<JoinGroupResponse>(JoinVersion))[0];
        var assignments = _members.Select((one, index) =>
            new SyncGroupRequest.SyncGroupRequestAssignment { MemberId = one.Id, Assignment = Encode(index) });
        foreach (var (client, id) in _members)
        {
            var request = new SyncGroupRequest { GroupId = _name, GenerationId = joined.GenerationId, MemberId = id };
            request.Assignments = id == joined.Leader ? [.. assignments] : [];
            client.Send(request, SyncVersion);
        }

        Array.ForEach(_members, static member => member.Client.Expect<SyncGroupResponse>(SyncVersion));
        return 1;
    }

    private void Join((SerialClient Client, string Id) member) => member.Client.Send(
        new JoinGroupRequest
        {
            GroupId = _name,
            SessionTimeoutMs = 300_000,
            RebalanceTimeoutMs = 45_000,
            MemberId = member.Id,
            ProtocolType = "consumer",
            Protocols = [new() { Name = "range", Metadata = Encode(partition: null) }],
        },
        JoinVersion);

    // Encodes the subscription, or the assignment of a partition in each topic. New user data forces a rebalance.
    private byte[] Encode(int? partition)
    {
        using var writer = new KafkaWriter();
        writer.WriteInt16(0);
        writer.WriteCount(10, compact: false);
        for (var topic = 0; topic < 10; topic++)
        {
            writer.WriteString($"orders-of-region-{topic}", compact: false);
            if (partition is { } index)
            {
                writer.WriteCount(1, compact: false);
                writer.WriteInt32(index);
            }
        }

        writer.WriteBytes(BitConverter.GetBytes(_rebalances), compact: false);
        return writer.ToArray();
    }
}
