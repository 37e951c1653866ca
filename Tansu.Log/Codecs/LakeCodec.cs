using Tansu.Codec;
using Tansu.Codec.Storage;
using Tansu.Domain;

namespace Tansu.Log;

/// <summary>Encodes the catalog's events about lakes and tables.</summary>
internal static class LakeCodec
{
    public static void WriteEvent(KafkaWriter writer, LakeEvent value)
    {
        switch (value)
        {
            case LakeEvent.NodeLakeChanged changed:
                EventFrame.Write(writer, (sbyte)CatalogCodec.EventType.NodeLakeChanged, new NodeLakeChangedEvent
                {
                    NodeId = changed.nodeId,
                    Url = changed.lakeUrl.IsSome ? changed.lakeUrl.Value : null,
                });
                break;
            case LakeEvent.TableReported { report: var report } reported:
                EventFrame.Write(writer, (sbyte)CatalogCodec.EventType.TableReported, new TableReportedEvent
                {
                    TopicId = reported.topicId.Value,
                    Lake = report.TableLake,
                    NextOffsets = report.TableOffsets,
                    Rows = report.TableRows,
                    Files = report.TableFiles,
                    Bytes = report.TableBytes,
                    DeadLetters = report.TableDeadLetters,
                    MissedOffsets = report.TableMissed,
                    CommitMs = report.TableCommitMs,
                    UpkeepMs = report.TableUpkeepMs,
                    Problem = report.TableProblem,
                });
                break;
            case LakeEvent.BacklogNoted { backlog: var backlog } noted:
                EventFrame.Write(writer, (sbyte)CatalogCodec.EventType.BacklogNoted, new BacklogNotedEvent
                {
                    TopicId = noted.topicId.Value,
                    Partition = backlog.BacklogPartition,
                    EndOffset = backlog.BacklogEnd,
                    SinceMs = backlog.BacklogSinceMs,
                });
                break;
            case LakeEvent.OriginsNoted noted:
                EventFrame.Write(writer, (sbyte)CatalogCodec.EventType.OriginsNoted, new OriginsNotedEvent
                {
                    TopicId = noted.topicId.Value,
                    Origins = Array.ConvertAll(noted.origins, static one => new OriginsNotedEvent.Origin
                    {
                        TopicId = one.OriginId.Value,
                        Name = one.OriginName,
                        EndOffsets = one.OriginEnds,
                    }),
                });
                break;
            default:
                throw new InvalidOperationException($"no stored form for lake event {value.Tag}");
        }
    }

    public static CatalogEvent FromStored(NodeLakeChangedEvent stored) =>
        CatalogEvent.NewLakeChanged(LakeEvent.NewNodeLakeChanged(
            stored.NodeId, stored.Url is { } url ? Microsoft.FSharp.Core.FSharpValueOption<string>.Some(url) : default));

    public static CatalogEvent FromStored(TableReportedEvent stored) =>
        CatalogEvent.NewLakeChanged(LakeEvent.NewTableReported(TopicId.NewTopicId(stored.TopicId), new TableReport(
            stored.Lake,
            stored.NextOffsets,
            stored.Rows,
            stored.Files,
            stored.Bytes,
            stored.DeadLetters,
            stored.MissedOffsets,
            stored.CommitMs,
            stored.UpkeepMs,
            stored.Problem)));

    public static CatalogEvent FromStored(OriginsNotedEvent stored) =>
        CatalogEvent.NewLakeChanged(LakeEvent.NewOriginsNoted(
            TopicId.NewTopicId(stored.TopicId),
            Array.ConvertAll(stored.Origins, static one =>
                new RecordOrigin(TopicId.NewTopicId(one.TopicId), one.Name, one.EndOffsets))));

    public static CatalogEvent FromStored(BacklogNotedEvent stored) =>
        CatalogEvent.NewLakeChanged(LakeEvent.NewBacklogNoted(
            TopicId.NewTopicId(stored.TopicId), new TableBacklog(stored.Partition, stored.EndOffset, stored.SinceMs)));
}
