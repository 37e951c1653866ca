using Tansu.Adapters.Stores;
using Tansu.Client;
using Tansu.Client.Operations;
using Tansu.CommandLine;
using Tansu.Engine.Standby;
using Tansu.Log;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Stores;

/// <summary>
/// Runs `tansu dump`, which prints the entries or snapshots of a log for support. It is no part of the cluster and
/// writes nothing to the store. It never prints records or other bytes, only their number.
/// </summary>
internal static class DumpCommand
{
    /// <summary>Prints the entries or snapshots.</summary>
    /// <param name="storageEngine">The store's URL.</param>
    /// <param name="task">The log and the range to print, and the form of the output.</param>
    /// <param name="output">Gets the entries or snapshots.</param>
    /// <param name="errors">Gets the problems.</param>
    /// <param name="cancellationToken">Stops the command, which is not a failure.</param>
    /// <returns>The exit code: 0 if everything could be read, else 1.</returns>
    public static async Task<int> RunAsync(
        string storageEngine, DumpTask task, TextWriter output, TextWriter errors, CancellationToken cancellationToken)
    {
        var problems = 0;
        try
        {
            void Notice(string text) => errors.WriteLine($"tansu: {text}");
            var options = new StoreOptions { IsReadOnly = true, OnNotice = Notice };
            await using var store = await StorePatience.ForCommand(storageEngine, null, Notice)
                .OpenAsync(() => StoreUrl.OpenAsync(storageEngine, options, cancellationToken), cancellationToken);
            await RoleNotice.ReportAsync(storageEngine, Notice, cancellationToken);
            var log = new StoredLog(await store.OpenLogAsync(task.Log, cancellationToken));
            problems = await ShowAsync(log, task, output, cancellationToken);
        }
        catch (Exception failure) when (
            failure is StoreException or ArgumentException or IOException)
        {
            await errors.WriteLineAsync($"tansu: {failure.Message.ReplaceLineEndings(" ")}").ConfigureAwait(false);
            return 1;
        }
        catch (OperationCanceledException) when (cancellationToken.IsCancellationRequested)
        {
            // The user stopped the command.
        }

        if (problems > 0)
        {
            await errors.WriteLineAsync(
                $"tansu: {problems} of the entries or snapshots could not be read completely").ConfigureAwait(false);
        }

        return problems > 0 ? 1 : 0;
    }

    /// <summary>Prints the pages that a running broker makes of its store.</summary>
    /// <exception cref="KafkaClientException">The broker does not answer, or cannot read the log.</exception>
    internal static async Task AskBrokerAsync(
        OperationClient operations, DumpTask task, CommandOutput output, CancellationToken cancellationToken)
    {
        var (problems, count) = (0, task.Count < 0 ? long.MaxValue : task.Count);
        for (var next = new ReadDump(task.Log, task.Snapshots, task.Json, task.From, count, Part: 0); next is not null;)
        {
            var page = await operations.RunAsync(next, cancellationToken).ConfigureAwait(false);
            output.Verbatim(page.Text);
            (problems, next) = (problems + page.Problems.Length, page.Next);
        }

        if (problems > 0)
        {
            output.Fail($"{problems} of the entries or snapshots could not be read completely");
        }
    }

    private static async Task<int> ShowAsync(StoredLog log, DumpTask task, TextWriter output, CancellationToken cancellationToken)
    {
        var problems = 0;
        if (task.Snapshots)
        {
            await foreach (var snapshot in log.SnapshotsAsync(cancellationToken).ConfigureAwait(false))
            {
                await output.WriteAsync(DumpText.Of(snapshot, task.Json)).ConfigureAwait(false);
                problems += snapshot.Problem is null ? 0 : 1;
            }

            return problems;
        }

        var left = task.Count < 0 ? long.MaxValue : task.Count;
        if (left == 0)
        {
            return 0;
        }

        await foreach (var entry in log.EntriesAsync(task.From, cancellationToken).ConfigureAwait(false))
        {
            for (var part = 0; part < DumpText.PartCount(entry); part++)
            {
                await output.WriteAsync(DumpText.Of(entry, part, task.Json)).ConfigureAwait(false);
            }

            problems += entry.Problem is null ? 0 : 1;
            if (--left == 0)
            {
                break;
            }
        }

        return problems;
    }
}
