using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;

namespace Tansu.Broker.Handlers;

/// <summary>
/// AlterReplicaLogDirs (API key 34, KIP-113). Version 2 is flexible. The store is the only directory and has all
/// partitions, so moving one there changes nothing.
/// </summary>
internal sealed class AlterReplicaLogDirsHandler(ClusterAccess access) : Handler<AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse>
{
    public override async ValueTask<AlterReplicaLogDirsResponse?> HandleAsync(
        RequestContext context,
        AlterReplicaLogDirsRequest request)
    {
        var (admin, denied) = access.EnterCluster(context, Operation.Alter);
        await access.CatchUpCatalogForAsync(
            from directory in request.Dirs
            from topic in directory.Topics
            from partition in topic.Partitions
            select (topic.Name, partition));
        return new AlterReplicaLogDirsResponse
        {
            Results = [.. request.Dirs.SelectMany(directory => directory.Topics.Select(topic => Judge(admin, denied, directory.Path, topic)))],
        };
    }

    private static AlterReplicaLogDirsResponse.AlterReplicaLogDirTopicResult Judge(
        AdminScope? admin,
        ErrorCode denied,
        string path,
        AlterReplicaLogDirsRequest.AlterReplicaLogDirTopic wanted) => new()
        {
            TopicName = wanted.Name,
            Partitions = Array.ConvertAll(wanted.Partitions, partition => new AlterReplicaLogDirsResponse.AlterReplicaLogDirPartitionResult
            {
                PartitionIndex = partition,
                ErrorCode = admin is null ? denied
                    : path != admin.StoreDescription ? ErrorCode.LogDirNotFound
                    : admin.Topics.HasPartition(wanted.Name, partition) ? ErrorCode.None
                    : ErrorCode.UnknownTopicOrPartition,
            }),
        };
}
