using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Codec.Records;

namespace Tansu.Benchmarks;

/// <summary>Jobs with groups and transactions, beside Kafka.</summary>
internal static class CoordinatorJobs
{
    public const short CommitVersion = 7;

    public static byte[] Commit(string group, string topic, int partitions, long offset)
    {
        var offsets = Enumerable.Range(0, partitions).Select(index =>
            new OffsetCommitRequest.OffsetCommitRequestPartition { PartitionIndex = index, CommittedOffset = offset });
        return MessageFrames.Of(
            new OffsetCommitRequest { GroupId = group, Topics = [new() { Name = topic, Partitions = [.. offsets] }] },
            CommitVersion);
    }

    public static async Task CommitsAsync(JobRun run)
    {
        var tansu = await run.TansuAsync();
        foreach (var (name, groups, requests, rounds) in new[] { ("50 groups", 50, 5000, 6), ("1 group", 1, 500, 2) })
        {
            await run.CompareAsync($"Commit one offset, {name}", JobUnit.Request, tansu, (2, rounds), server =>
            {
                var (topic, clients, offset) = (server.NewTopic(), Coordinated(server, groups, keyType: 0), 0L);
                byte[] FrameOf(int group) => Commit($"{topic}-{group}", topic, partitions: 1, offset++);
                foreach (var (group, client) in clients.Index())
                {
                    JobServer.Until(() => client.Ask<OffsetCommitResponse>(FrameOf(group), CommitVersion)
                        .Topics[0].Partitions[0].ErrorCode == ErrorCode.None);
                }

                return JobRequests.InStep<OffsetCommitResponse>(clients, requests, CommitVersion, FrameOf);
            });
        }
    }

    /// <summary>Fetches transactions that each wrote one record to 50 partitions.</summary>
    public static async Task TransactionsAsync(JobRun run)
    {
        const int Partitions = 50;
        var unit = new JobUnit("µs/batch", 1e6);
        await run.CompareAsync("Fetch transactional batches", unit, await run.TansuAsync(), (2, 5), server =>
        {
            var (topic, client) = (server.NewTopic(Partitions), Coordinated(server, 1, keyType: 1)[0]);
            for (var producer = 0; producer < 20; producer++)
            {
                Transact(client, topic, [.. Enumerable.Range(0, Partitions)], count: 10);
            }

            server.UntilQuiet();
            return () => server.Fetch(topic, Partitions, isReadCommitted: true).Batches;
        });
    }

    public static async Task RebalanceAsync(JobRun run)
    {
        foreach (var (size, count, rounds) in new[] { (200, 10, 6), (1000, 2, 5) })
        {
            var tansu = await run.TansuAsync();
            await run.CompareAsync($"Classic rebalance, {size:N0} members", JobUnit.Run, tansu, (2, rounds), server =>
            {
                var group = new ClassicGroup(Coordinated(server, size, keyType: 0));
                return () => Enumerable.Range(0, count).Sum(_ => group.Rebalance());
            });
            run.StopTansu();
        }
    }

    // Connects once the coordinator exists. Kafka creates its topic at the first request.
    private static SerialClient[] Coordinated(JobServer server, int count, sbyte keyType)
    {
        var clients = server.Connect(count);
        JobServer.Until(() =>
        {
            clients[0].Send(new FindCoordinatorRequest { Key = "any", KeyType = keyType }, version: 1);
            return clients[0].Read<FindCoordinatorResponse>(1).ErrorCode == ErrorCode.None;
        });
        return clients;
    }

    private static void Transact(SerialClient client, string topic, int[] partitions, int count)
    {
        var builder = new RecordBatchBuilder();
        builder.Append(DateTimeOffset.UtcNow.ToUnixTimeMilliseconds(), null, new byte[100]);
        var name = JobServer.NewName();
        var producer = new InitProducerIdResponse();
        JobServer.Until(() =>
        {
            client.Send(new InitProducerIdRequest { TransactionalId = name, TransactionTimeoutMs = 60_000 }, 1);
            producer = client.Read<InitProducerIdResponse>(1);
            return producer.ErrorCode == ErrorCode.None;
        });
        var (id, epoch) = (producer.ProducerId, producer.ProducerEpoch);
        var add = new AddPartitionsToTxnRequest
        {
            V3AndBelowTransactionalId = name,
            V3AndBelowProducerId = id,
            V3AndBelowProducerEpoch = epoch,
            V3AndBelowTopics = [new() { Name = topic, Partitions = partitions }],
        };
        var end = new EndTxnRequest { TransactionalId = name, ProducerId = id, ProducerEpoch = epoch };
        end.Committed = true;
        for (var sequence = 0; sequence < count; sequence++)
        {
            // Kafka rejects the request while it writes the previous transaction's markers.
            JobServer.Until(
                () => client.Ask<AddPartitionsToTxnResponse>(MessageFrames.Of(add, 1), 1)
                    .ResultsByTopicV3AndBelow[0].ResultsByPartition[0].PartitionErrorCode == ErrorCode.None,
                pauseMs: 2);
            var batch = builder.Seal(id, epoch, sequence, isTransactional: true).ToArray();
            client.Send(JobRequests.Produce([topic], partitions, batch, name));
            client.Expect<ProduceResponse>(JobRequests.ProduceVersion);
            client.Send(end, version: 1);
            client.Expect<EndTxnResponse>(1);
        }
    }
}
