using Tansu.Broker.Access;
using Tansu.Broker.Core;
using Tansu.Broker.Requests;
using Tansu.Client.Operations;
using Tansu.Codec;
using Tansu.Domain;
using Tansu.Engine.Work;
using Tansu.Lake.Writing;

namespace Tansu.Broker.Operations;

/// <summary>Answers `tansu lake preview`.</summary>
internal static class PreviewWork
{
    /// <summary>Makes the report. It shows records, and so needs the ACL of a consumer.</summary>
    public static async Task<TablePreviewReport> RunAsync(
        TopicAccess topics, RequestContext context, PreviewTable asked)
    {
        var (topic, error) = topics.FindTopic(context, Operation.Read, asked.Topic);
        if (topic is null)
        {
            throw error == ErrorCode.UnknownTopicOrPartition
                ? OperationRefusal.Of(ErrorCode.ResourceNotFound, "the topic does not exist: see `tansu topic list`")
                : OperationRefusal.Of(error, "a preview needs an ACL for Read on the topic");
        }

        if (topics.DenyTopicSettings(context, topic.Name, asked.Configs, topics.AllConfigsOf(topic)) is { } denial)
        {
            throw OperationRefusal.Of(ErrorCode.TopicAuthorizationFailed, denial);
        }

        var tried = LakeRules.forPreview(topic, topics.AllConfigsOf(topic), asked.Configs);
        topic = tried.IsOk ? tried.ResultValue : throw OperationRefusal.Of(ErrorCode.InvalidConfig, tried.ErrorValue);
        var config = LakeRules.configOf(topic.Configs);
        try
        {
            var report = await topics.PreviewAsync(
                context, topic, config, sample => ReportOf(topic, config, sample, asked.Rows));
            await topics.Messages.HoldResponseAsync(context, [MessageBudget.ItemOf(OperationJson.Write(report))]);
            return report;
        }
        catch (Exception refused) when (refused is WorkBusyException or WorkTooLargeException)
        {
            throw OperationRefusal.Of(refused.Message);
        }
    }

    private static TablePreviewReport ReportOf(Topic topic, TableConfig config, TableSample sample, int rows) => new(
        topic.Name,
        config.LakeFormat,
        LakeRules.modeOf(topic, config),
        sample.Records,
        sample.DeadLetters,
        [.. sample.Columns.Select(static column => new ColumnReport(column.Name, column.Type))],
        sample.FirstRows(rows),
        sample.Problems());
}
