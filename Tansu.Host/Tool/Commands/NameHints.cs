using Tansu.Client;
using Tansu.Host.CommandLine;

namespace Tansu.Host.Commands;

/// <summary>Suggests a name of the cluster for one that does not exist, as <see cref="Spelling.Hint"/> does.</summary>
internal static class NameHints
{
    /// <summary>Suggests a topic.</summary>
    public static Task<string> ForTopicAsync(KafkaClient client, string typed, CancellationToken cancellationToken) =>
        HintAsync(typed, client.RetryAsync(token => client.MetadataAsync(null, token), cancellationToken), metadata => metadata.Topics.Keys);

    /// <summary>Suggests a group.</summary>
    public static Task<string> ForGroupAsync(KafkaClient client, string typed, CancellationToken cancellationToken) =>
        HintAsync(typed, new KafkaAdmin(client).ListGroupsAsync([], [], cancellationToken), groups => groups.Select(group => group.GroupId));

    private static async Task<string> HintAsync<T>(string typed, Task<T> listing, Func<T, IEnumerable<string>> namesOf)
    {
        try
        {
            // Any client can name a group, so keep control characters from the terminal.
            return Spelling.Hint(typed, namesOf(await listing));
        }
        catch (KafkaClientException)
        {
            return "";
        }
    }
}
