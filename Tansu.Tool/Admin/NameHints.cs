using Tansu.Client;
using Tansu.CommandLine;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Admin;

/// <summary>Suggests names of the cluster: for one that does not exist, and for one that a user has begun.</summary>
internal static class NameHints
{
    /// <summary>Suggests a topic.</summary>
    public static Task<string> ForTopicAsync(KafkaClient client, string typed, CancellationToken cancellationToken) =>
        HintAsync(typed, client.RetryAsync(client.OutlineAsync, cancellationToken), outline => outline.TopicNames);

    /// <summary>Suggests a group.</summary>
    public static Task<string> ForGroupAsync(KafkaClient client, string typed, CancellationToken cancellationToken) =>
        HintAsync(typed, new KafkaAdmin(client).ListGroupsAsync([], [], cancellationToken), groups => groups.Select(group => group.GroupId));

    /// <summary>Prints the names that begin with the task's text, for a shell.</summary>
    /// <exception cref="KafkaClientException">The cluster does not list them.</exception>
    public static async Task CompleteAsync(
        KafkaClient client, ClientTask.CompleteNames task, CommandOutput output, CancellationToken cancellationToken)
    {
        var names = task.ofGroups
            ? (await new KafkaAdmin(client).ListGroupsAsync([], [], cancellationToken)).Select(static group => group.GroupId)
            : (await client.OutlineAsync(cancellationToken)).TopicNames;
        foreach (var name in names.Order(StringComparer.Ordinal))
        {
            // Any client can name a group. The shell inserts a name unquoted, so it must not be a command or flag.
            if (name.StartsWith(task.start, StringComparison.Ordinal) && !name.StartsWith('-')
                && name.All(static letter => char.IsLetterOrDigit(letter) || letter is '.' or '_' or '-'))
            {
                output.Line(name);
            }
        }
    }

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
