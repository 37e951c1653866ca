using Tansu.Client;
using Tansu.CommandLine;
using Tansu.Tool.Admin;
using Tansu.Tool.Applying;
using Tansu.Tool.Connecting;
using Tansu.Tool.Mirror;
using Tansu.Tool.OnCall;
using Tansu.Tool.Operations;
using Tansu.Tool.Records;
using Tansu.Tool.Schemas;
using Tansu.Tool.Stores;
using Tansu.Tool.Terminal;

namespace Tansu.Tool;

/// <summary>
/// Runs the commands for a cluster. They use the Kafka protocol, and so work with any broker that speaks it.
/// </summary>
internal static class ClusterCommand
{
    /// <summary>Runs a task.</summary>
    /// <param name="settings">The cluster's addresses, and the form of the output.</param>
    /// <param name="task">The task to run.</param>
    /// <param name="version">The program's version, which it tells the brokers.</param>
    /// <param name="output">Gets the result.</param>
    /// <param name="errors">Gets a line for each failure.</param>
    /// <param name="answers">The user's terminal, for a change that cannot be undone; null in a script.</param>
    /// <returns>The exit code: 0 for success, 1 if anything failed.</returns>
    public static async Task<int> RunAsync(
        ClientSettings settings,
        ClientTask task,
        string version,
        TextWriter output,
        TextWriter errors,
        TextReader? answers = null)
    {
        var answer = new CommandOutput(output, errors, settings.Json);
        var confirmation = new Confirmation(settings.Consent, answers, answer, errors);
        try
        {
            if (task is ClientTask.OnProfiles or ClientTask.OnSchemas
                && !await GoesOnAsync(() => Task.FromResult(Consequences.WithoutCluster(task))).ConfigureAwait(false))
            {
                return answer.HasFailed ? 1 : 0;
            }

            if (task is ClientTask.MirrorTo mirror)
            {
                await MirrorCommand.RunAsync(settings, mirror.Item, version, answer).ConfigureAwait(false);
            }
            else if (task is ClientTask.OnProfiles profiles)
            {
                new ProfileCommands(new Profiles(profiles.folder), answer).Run(profiles.task);
            }
            else if (task is ClientTask.OnSchemas schemas)
            {
                using var registry = Registries.ClientOf(settings);
                await new SchemaCommands(registry, answer).RunAsync(schemas.Item).ConfigureAwait(false);
            }
            else
            {
                var client = Clients.ClientOf(settings, version);
                await using var _ = client.ConfigureAwait(false);
                var consequences = new Consequences(client, CancellationToken.None);
                var byPattern = new PatternDeletion(client, answer, confirmation, consequences.OfAsync);
                if (task is ClientTask.DeleteKeys delete)
                {
                    using var registry = Registries.ClientOf(settings);
                    await new KeyCommands(client, registry, delete.keys, answer)
                        .DeleteAsync(delete.ifExists, confirmation, () => consequences.OfAsync(task))
                        .ConfigureAwait(false);
                }
                else if (!await byPattern.TryRunAsync(task, CancellationToken.None).ConfigureAwait(false)
                    && (Consequences.IsDryRun(task)
                        || await GoesOnAsync(() => consequences.OfAsync(task)).ConfigureAwait(false)))
                {
                    await RunAsync(client, task, answer, CancellationToken.None).ConfigureAwait(false);
                }

                if (Consequences.AwaitsExecute(task) && !settings.Consent.IsGiven && !answer.HasFailed)
                {
                    confirmation.Warn(await consequences.OfAsync(task).ConfigureAwait(false));
                }
            }
        }
        catch (Exception failure) when (failure is KafkaClientException or ClusterFileException)
        {
            answer.Fail(failure.Message);
        }

        confirmation.FailIfPending();
        return answer.HasFailed ? 1 : 0;

        Task<bool> GoesOnAsync(Func<Task<ChangePlan?>> planAsync) =>
            confirmation.GoesOnAsync(planAsync, CancellationToken.None);
    }

    /// <summary>Runs a task with a client that the caller keeps.</summary>
    internal static Task RunAsync(KafkaClient client, ClientTask task, CommandOutput output, CancellationToken cancellationToken) =>
        task switch
        {
            ClientTask.OnTopics topics => new TopicCommands(client, output).RunAsync(topics.Item, cancellationToken),
            ClientTask.OnHistory { Item: HistoryTask.DetachFromStandby detach } =>
                new StandbyCommands(new(client), output).DetachAsync(detach.execute, cancellationToken),
            ClientTask.OnHistory { Item: HistoryTask.ShowStandby show } =>
            new StandbyCommands(new(client), output).ShowAsync(show.check, cancellationToken),
            ClientTask.OnHistory { Item: HistoryTask.SwitchToStandby order } =>
                new StandbyCommands(new(client), output).SwitchAsync(order, cancellationToken),
            ClientTask.OnHistory history =>
                    new HistoryCommands(client, output).RunAsync(history.Item, cancellationToken),
            ClientTask.OnGroups groups => new GroupCommands(client, output).RunAsync(groups.Item, cancellationToken),
            ClientTask.OnConfigs configs => new ConfigCommands(client, output).RunAsync(configs.Item, cancellationToken),
            ClientTask.OnUsers users => new UserCommands(client, output).RunAsync(users.Item, cancellationToken),
            ClientTask.OnAcls acls => new AclCommands(client, output).RunAsync(acls.Item, cancellationToken),
            ClientTask.OnQuotas quotas => new QuotaCommands(client, output).RunAsync(quotas.Item, cancellationToken),
            ClientTask.CompleteNames names => NameHints.CompleteAsync(client, names, output, cancellationToken),
            ClientTask.OnTransactions transactions => new TransactionCommands(client, output).RunAsync(transactions.Item, cancellationToken),
            ClientTask.DumpThroughBroker dump => DumpCommand.AskBrokerAsync(new(client), dump.Item, output, cancellationToken),
            { IsEraseDeleted: true } => EraseCommand.RunAsync(new(client), output, cancellationToken),
            { IsShowCluster: true } or { IsCheckCluster: true } =>
                new ClusterOverview(client, output).RunAsync(task.IsCheckCluster, cancellationToken),
            ClientTask.UpgradeCluster upgrade => new UpgradeCommand(client, output).RunAsync(upgrade, cancellationToken),
            ClientTask.AddShards add => new UpgradeCommand(client, output).RunAsync(add, cancellationToken),
            ClientTask.ShowTables tables =>
                new LakeStatusCommand(new(client), output).RunAsync(tables.topics, cancellationToken),
            ClientTask.CheckTables tables => new LakeStatusCommand(new(client), output, failsOnProblem: true)
                .RunAsync(tables.topics, cancellationToken),
            ClientTask.ShowPreview preview =>
                new LakePreviewCommand(new(client), output).RunAsync(preview, cancellationToken),
            ClientTask.AskAllBrokers survey =>
                new SurveyCommands(new(client), output).RunAsync(survey.Item, cancellationToken),
            ClientTask.ApplyFile apply =>
                new ApplyCommand(client, output, cancellationToken).RunAsync(apply.path, apply.execute),
            ClientTask.ExportFile export =>
                new ExportCommand(client, output, cancellationToken).RunAsync(export.patterns),
            ClientTask.ShowAudit audit =>
                new AuditCommand(new(client), output).RunAsync(audit.words, audit.count, cancellationToken),
            _ => throw new ArgumentOutOfRangeException(nameof(task)),
        };
}
