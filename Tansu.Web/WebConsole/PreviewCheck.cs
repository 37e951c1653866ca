using Tansu.Broker.Core;
using Tansu.Client;
using Tansu.Client.Operations;
using Tansu.Web.Http;

namespace Tansu.Web.WebConsole;

/// <summary>
/// Rejects a confirmed change if the cluster is no longer as its preview saw it (decision 0104). The request brings
/// that state in <c>seen</c>, so any broker can execute it.
/// </summary>
internal sealed class PreviewCheck(
    HttpRequest request, TopicDirectory directory, ConsoleTopics topics, SubjectCalls subject, LaterUses uses)
{
    /// <summary>Puts the check before a call.</summary>
    public ClusterCall Guard(OperationClient operations, ClusterCall call)
    {
        // A request that polls a job has passed the check before, and may find its own change.
        return request.Parameter("seen") is null || request.Parameter("job") is not null ? call : GuardedAsync;

        async Task GuardedAsync(KafkaClient client, CancellationToken token)
        {
            if (await FindChangeAsync(client, operations, token) is { } change)
            {
                throw new ConsoleException(ConsoleException.Conflict, $"nothing was changed, because {change}");
            }

            await call(client, token);
        }
    }

    private async Task<string?> FindChangeAsync(KafkaClient client, OperationClient operations, CancellationToken token)
    {
        const string Again = "Cancel, and start again";
        switch (request.Method, request.Path)
        {
            case ("DELETE", "/api/groups"):
                return await uses.OfGroupsAsync(token);
            case ("DELETE", "/api/topics") when request.Parameter("topic") is null:
                return await uses.OfTopicsAsync(token);
            case ("DELETE", "/api/topics") or ("POST", "/api/empty"):
                return await IsTopicAsSeenAsync(isOfSetting: false) ? null
                    : $"the topic has been deleted and re-created since the preview. {Again}";
            case ("PATCH", "/api/topics"):
                return await IsTopicAsSeenAsync(isOfSetting: true) ? null
                    : $"the topic or its settings have changed since the preview. {Again}";
            case ("POST", "/api/history-length"):
                return (await operations.RunAsync(new ReadHistoryLength(), token)).LengthMs == SeenNumber() ? null
                    : $"the recovery window has changed since the preview. {Again}";
            case ("POST", "/api/subject"):
                var latest = await subject.LatestVersionAsync();
                return latest == SeenNumber() ? null
                    : SeenNumber() == 0 ? "this subject already exists. Open it to add a version"
                    : latest == 0 ? "this subject has been deleted"
                    : $"the latest version is now {latest}. {Again}";
            case ("POST", "/api/users"):
                await directory.CatchUpCatalogAsync();
                var found = await new KafkaAdmin(client).DescribeUsersAsync([request.Required("user")], token);
                var exists = found is [{ CredentialInfos.Length: > 0 }];
                return exists == (SeenNumber() > 0) ? null
                    : exists ? "this user already exists"
                    : "this user has been deleted";

            // A running group commits at any time, so a reset is checked in the entry that makes it.
            default:
                return null;
        }
    }

    private long SeenNumber() => request.Number("seen", 0, long.MaxValue);

    private async Task<bool> IsTopicAsSeenAsync(bool isOfSetting) =>
        await topics.SeenOfAsync(request.Required("topic"), isOfSetting) == request.Required("seen");
}
