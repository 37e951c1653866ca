using Tansu.Client;
using Tansu.Codec.Platform;
using Tansu.CommandLine;
using Tansu.Tool.Connecting;
using Tansu.Tool.Schemas;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Records;

/// <summary>Runs `tansu cat`, which writes records from standard input or prints them to standard output.</summary>
internal static class CatCommand
{
    /// <summary>Writes or reads records with the process's own streams, until SIGINT or SIGTERM.</summary>
    /// <param name="settings">The cluster's addresses.</param>
    /// <param name="task">The task to run.</param>
    /// <param name="version">The program's version, which it tells the brokers.</param>
    /// <returns>The exit code: 0 for success, 1 if anything failed.</returns>
    public static async Task<int> RunHereAsync(ClientSettings settings, ClientTask task, string version)
    {
        var input = Console.OpenStandardInput();
        await using var output = new StandardOutputStream();
        return await Interruption.RunUntilStoppedAsync(stop => RunAsync(settings, task, version, input, output, Console.Error, stop)).ConfigureAwait(false);
    }

    /// <summary>Writes or reads records.</summary>
    /// <param name="settings">The cluster's addresses.</param>
    /// <param name="task">The task to run.</param>
    /// <param name="version">The program's version, which it tells the brokers.</param>
    /// <param name="input">The records to write.</param>
    /// <param name="output">Gets the records that were read.</param>
    /// <param name="errors">Gets failures, and the number of written records.</param>
    /// <param name="cancellationToken">Stops the command, which fails all but `cat consume`.</param>
    /// <returns>The exit code: 0 for success, 1 if anything failed.</returns>
    public static async Task<int> RunAsync(
        ClientSettings settings,
        ClientTask task,
        string version,
        Stream input,
        Stream output,
        TextWriter errors,
        CancellationToken cancellationToken)
    {
        try
        {
            var protection = ClientProtection.Read(settings.Security, PasswordPrompt.Ask);
            var client = new KafkaClient(Clients.OptionsOf(settings, version, protection));
            await using var _ = client.ConfigureAwait(false);
            switch (task)
            {
                case ClientTask.ProduceRecords produce:
                    var encoders = await RecordEncoder
                        .OpenAsync(settings, new(client), produce.Item, cancellationToken).ConfigureAwait(false);
                    var command = new ProduceCommand(client, produce.Item, input, errors)
                    {
                        Encoders = encoders,
                        ChecksHash = true,
                        ConfiguredPartitioner =
                            protection.Properties?["partitioner"] ?? protection.Properties?["topic.partitioner"],
                    };
                    return await command.RunAsync(cancellationToken).ConfigureAwait(false) ? 0 : 1;
                case ClientTask.ConsumeRecords consume:
                    using (var registry =
                        RecordFilter.NeedsDecoder(consume.Item) ? Registries.ClientOf(settings) : null)
                    {
                        var decoder = RecordFilter.DecoderOf(consume.Item, registry, client, errors);
                        var consumer = new ConsumeCommand(client, consume.Item, decoder, output, errors);
                        await consumer.RunAsync(cancellationToken).ConfigureAwait(false);
                        if (!consumer.HasRead && ExplainNoRecords(consume.Item) is { } note)
                        {
                            await errors.WriteLineAsync($"note: {note}").ConfigureAwait(false);
                        }
                    }

                    return 0;
                case ClientTask.GetKey get:
                    using (var registry = Registries.ClientOf(settings))
                    {
                        var report = new CommandOutput(TextWriter.Null, errors, json: false);
                        await new KeyCommands(client, registry, get.key, report)
                            .GetAsync(get.printing, output, errors, cancellationToken).ConfigureAwait(false);
                        return report.HasFailed ? 1 : 0;
                    }

                default:
                    throw new ArgumentOutOfRangeException(nameof(task));
            }
        }
        catch (KafkaClientException failure)
        {
            await errors.WriteLineAsync($"tansu: {failure.Message.ReplaceLineEndings(" ")}").ConfigureAwait(false);
            return 1;
        }
        catch (OperationCanceledException) when (cancellationToken.IsCancellationRequested)
        {
            return task.IsConsumeRecords ? 0 : 1;
        }
        catch (IOException closed) when (SystemErrors.IsBrokenPipe(closed))
        {
            return 0;
        }
        catch (IOException failure)
        {
            await errors.WriteLineAsync($"tansu: {failure.Message}").ConfigureAwait(false);
            return 1;
        }
    }

    private static string? ExplainNoRecords(ConsumeTask task) => task switch
    {
        { Follows: true } or { Count: 0 } => null,
        { From.IsFromEnd: true } =>
            "there are no records after the end; --follow waits for new ones, and --from -10 prints the last ten",
        { From: StartPosition.FromOffset { offset: >= 1_000_000_000 and var number } } =>
            $"there are no records from offset {number}; for a timestamp, use --from @{number}",
        _ => null,
    };
}
