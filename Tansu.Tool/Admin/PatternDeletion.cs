using Tansu.Client;
using Tansu.Codec;
using Tansu.CommandLine;
using Tansu.Tool.Terminal;
using static Tansu.Tool.Terminal.ValueText;

namespace Tansu.Tool.Admin;

/// <summary>Deletes topics or groups by patterns. It deletes exactly the names that its question lists.</summary>
/// <param name="client">The cluster.</param>
/// <param name="output">Gets the result.</param>
/// <param name="confirmation">Asks the user.</param>
/// <param name="planAsync">Finds out whether a deletion by exact names can be undone.</param>
internal sealed class PatternDeletion(
    KafkaClient client, CommandOutput output, Confirmation confirmation, Func<ClientTask, Task<ChangePlan?>> planAsync)
{
    private readonly KafkaAdmin _admin = new(client);

    /// <summary>Finds the names, asks, and deletes them. Returns false if the task is no deletion by pattern.</summary>
    /// <exception cref="KafkaClientException">No broker responds.</exception>
    public async Task<bool> TryRunAsync(ClientTask task, CancellationToken token) => task switch
    {
        ClientTask.OnTopics { Item: TopicTask.DeleteTopics delete } =>
            Array.Exists(delete.topics, IsPattern) && await DeleteTopicsAsync(delete, token),
        ClientTask.OnGroups { Item: GroupTask.DeleteGroups delete } =>
            Array.Exists(delete.groups, IsPattern) && await DeleteGroupsAsync(delete.groups, token),
        _ => false,
    };

    private async Task<bool> DeleteTopicsAsync(TopicTask.DeleteTopics task, CancellationToken token)
    {
        var outline = await client.RetryAsync(client.OutlineAsync, token);
        string[] ordinary = [.. outline.Topics.Where(static one => !one.IsInternal).Select(static one => one.Name)];
        var names = Expand("topic", task.topics, IsPattern, ordinary, mayMatchNothing: task.ifExists);
        var exact = TopicTask.NewDeleteTopics(names, task.ifExists);
        if (await AgreesAsync("topic", names, ClientTask.NewOnTopics(exact), token))
        {
            await new TopicCommands(client, output).RunAsync(exact, token);
        }

        return true;
    }

    /// <summary>A group's name may have `*` and `?`, and then means only that group.</summary>
    private async Task<bool> DeleteGroupsAsync(string[] typed, CancellationToken token)
    {
        var patterns = new HashSet<string>();
        foreach (var name in typed.Where(IsPattern))
        {
            if (!await ExistsAsync(name, token))
            {
                patterns.Add(name);
            }
        }

        var listed = patterns.Count == 0 ? [] : await _admin.ListGroupsAsync([], [], token);
        var all = Array.ConvertAll(listed, static group => group.GroupId);
        patterns.ExceptWith(all);
        if (!patterns.Any(pattern => Array.Exists(all, name => Fits(pattern, name))))
        {
            // Such names get the error of a missing group.
            return false;
        }

        var names = Expand("group", typed, patterns.Contains, all, mayMatchNothing: false);
        var exact = GroupTask.NewDeleteGroups(names);
        if (await AgreesAsync("group", names, ClientTask.NewOnGroups(exact), token))
        {
            await new GroupCommands(client, output).RunAsync(exact, token);
        }

        return true;
    }

    private async Task<bool> ExistsAsync(string group, CancellationToken token)
    {
        try
        {
            await _admin.DescribeGroupAsync(group, token);
            return true;
        }
        catch (KafkaClientException failure) when (
            failure.Code is ErrorCode.GroupIdNotFound or ErrorCode.GroupAuthorizationFailed)
        {
            return false;
        }
    }

    private string[] Expand(
        string kind, string[] typed, Predicate<string> isPattern, string[] all, bool mayMatchNothing)
    {
        var names = new SortedSet<string>(StringComparer.Ordinal);
        foreach (var text in typed)
        {
            var found = isPattern(text) ? Array.FindAll(all, name => Fits(text, name)) : [text];
            names.UnionWith(found);
            if (found.Length == 0 && !mayMatchNothing)
            {
                output.Fail($"no {kind} matches {ShellWord(text)}");
            }
        }

        return [.. names];
    }

    private async Task<bool> AgreesAsync(string kind, string[] names, ClientTask exact, CancellationToken token)
    {
        return names.Length == 0 || await confirmation.RequireAsync(PlanAsync, token);

        async Task<ChangePlan> PlanAsync() => (await planAsync(exact))! with
        {
            Action = $"delete {names.Length} {kind}{(names.Length == 1 ? "" : "s")}: {string.Join(", ", names)}",
        };
    }
}
