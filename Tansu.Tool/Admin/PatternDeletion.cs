using Tansu.Client;
using Tansu.CommandLine;
using Tansu.Tool.Terminal;
using static Tansu.Tool.Terminal.ValueText;

namespace Tansu.Tool.Admin;

/// <summary>Runs `tansu topic delete` with patterns. It deletes exactly the topics that its question lists.</summary>
internal sealed class PatternDeletion(KafkaClient client, CommandOutput output, Confirmation confirmation)
{
    /// <summary>Finds the topics, asks, and deletes them.</summary>
    /// <param name="task">The patterns, and any exact names.</param>
    /// <param name="planAsync">Finds out whether the deletion of these topics can be undone.</param>
    /// <param name="cancellationToken">Cancels the operation.</param>
    /// <exception cref="KafkaClientException">No broker responds.</exception>
    public async Task RunAsync(
        TopicTask.DeleteTopics task, Func<string[], Task<ChangePlan>> planAsync, CancellationToken cancellationToken)
    {
        var names = await FindAsync(task, cancellationToken);
        if (names.Length == 0)
        {
            Report.Write(output, "topic", [], "deleted");
        }
        else if (await confirmation.RequireAsync(PlanAsync, cancellationToken))
        {
            var exact = TopicTask.NewDeleteTopics(names, task.ifExists);
            await new TopicCommands(client, output).RunAsync(exact, cancellationToken);
        }

        async Task<ChangePlan> PlanAsync() => await planAsync(names) with
        {
            Action = $"delete {(names.Length == 1 ? "1 topic" : $"{names.Length} topics")}: {string.Join(", ", names)}",
        };
    }

    private async Task<string[]> FindAsync(TopicTask.DeleteTopics task, CancellationToken cancellationToken)
    {
        var metadata = await client.RetryAsync(token => client.MetadataAsync(null, token), cancellationToken);
        string[] ordinary = [.. metadata.Topics.Keys.Where(name => !metadata.Topics[name].IsInternal)];
        var names = new SortedSet<string>(StringComparer.Ordinal);
        foreach (var typed in task.topics)
        {
            var found = IsPattern(typed) ? Array.FindAll(ordinary, name => Fits(typed, name)) : [typed];
            names.UnionWith(found);
            if (found.Length == 0 && !task.ifExists)
            {
                output.Fail($"no topic matches {ShellWord(typed)}");
            }
        }

        return [.. names];
    }
}
