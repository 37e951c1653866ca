using System.Diagnostics;
using Tansu.Client;
using Tansu.Codec.Records;
using Tansu.CommandLine;
using Tansu.Tool.Connecting;
using Tansu.Tool.Schemas;
using Tansu.Tool.Terminal;
using static Tansu.Tool.Terminal.ValueText;

namespace Tansu.Tool.Resending;

/// <summary>Runs `tansu cat resend`: reads the records once for the preview, and again to send them.</summary>
internal sealed class ResendCommand : IAsyncDisposable
{
    private static readonly TimeSpan ProgressInterval = TimeSpan.FromSeconds(2);

    private readonly KafkaClient _client;
    private readonly ResendSource _source;
    private readonly CommandOutput _output;
    private readonly Resender _resender;
    private readonly Dictionary<string, RecordProducer> _producers = [];
    private readonly Stopwatch _sinceProgress = Stopwatch.StartNew();

    /// <summary>The offsets that have not been sent, from each partition's first match to its last.</summary>
    private readonly List<ResendRange> _remaining = [];

    private long _planned;

    private ResendCommand(KafkaClient client, ResendSource source, CommandOutput output)
    {
        _client = client;
        _source = source;
        _output = output;
        _resender = new(client, WriteAsync);
    }

    private string Remaining => string.Join(
        ',', _remaining.Select(static one => $"{one.SourcePartition}:{one.StartOffset}-{one.EndOffset - 1}"));

    /// <summary>Runs the task. The exit code is 1 if it fails or is interrupted.</summary>
    public static async Task<int> RunAsync(
        ClientSettings settings, ResendTask task, string version, CommandOutput output, CancellationToken stop)
    {
        try
        {
            await using var client = Clients.ClientOf(settings, version);
            using var registry = task.Selection.Decodes ? Registries.ClientOf(settings) : null;
            var decoder = registry is null
                ? null
                : new RecordDecoder(registry, new(client), task.Selection.IsReadable, TextWriter.Null);
            await using var command = new ResendCommand(client, new(client, task, decoder, output), output);
            await command.PreviewAsync(task.Selection.Count < 0 ? long.MaxValue : task.Selection.Count, stop);
            if (settings.Consent.IsGiven)
            {
                await command.SendAsync(stop);
            }

            command.Summarize(settings.Consent.IsGiven);
        }
        catch (Exception failure) when (ReasonOf(failure) is { } reason)
        {
            output.Fail($"{reason}; nothing was resent");
        }

        return output.HasFailed ? 1 : 0;
    }

    public async ValueTask DisposeAsync()
    {
        foreach (var producer in _producers.Values)
        {
            await producer.DisposeAsync();
        }
    }

    private static string? ReasonOf(Exception failure) => failure switch
    {
        KafkaClientException or RecordFormatException => failure.Message.TrimEnd('.'),
        OperationCanceledException => "interrupted",
        _ => null,
    };

    private async Task PreviewAsync(long count, CancellationToken stop)
    {
        var table = new TextTable("PARTITION", "FIRST OFFSET", "LAST OFFSET", "RECORDS");
        foreach (var range in (await _source.FindRangesAsync(stop)).TakeWhile(_ => _planned < count))
        {
            var before = _planned;
            ResendRange? matched = null;
            await foreach (var piece in _source.ReadAsync(range, count - _planned, stop))
            {
                await _resender.PlanAsync(piece, stop);
                _planned += piece.Count;
                ShowProgress($"reading partition {range.SourcePartition}: {RecordCount(_planned)} found");
                if (piece.Count > 0)
                {
                    matched = new(range.SourcePartition, matched?.StartOffset ?? piece[0].Offset, piece[^1].Offset + 1);
                }
            }

            if (matched is { SourcePartition: var partition, StartOffset: var first, EndOffset: var end })
            {
                _remaining.Add(matched);
                table.Add(Number(partition), Number(first), Number(end - 1), Number(_planned - before));
            }
        }

        _output.Table(table);
        foreach (var target in _resender.Targets)
        {
            _output.Line($"{RecordCount(target.Planned)} for topic {target.Topic}");
        }
    }

    private async Task SendAsync(CancellationToken stop)
    {
        try
        {
            while (_remaining is [var range, ..])
            {
                await foreach (var piece in _source.ReadAsync(range, long.MaxValue, stop))
                {
                    for (var unsent = new Queue<RecordCopy>(piece); unsent.Count > 0;)
                    {
                        stop.ThrowIfCancellationRequested();
                        var next = await _resender.SendStepAsync(unsent);
                        _remaining[0] = new(range.SourcePartition, next, range.EndOffset);
                        ShowProgress($"{_resender.Resent} of {RecordCount(_planned)} resent; "
                            + $"partition {range.SourcePartition} is at offset {next}");
                    }
                }

                _remaining.RemoveAt(0);
            }
        }
        catch (Exception failure) when (ReasonOf(failure) is { } reason)
        {
            _remaining.RemoveAll(static range => range.StartOffset >= range.EndOffset);
            if (_remaining.Count > 0)
            {
                var repeats = _resender.PossibleDuplicates;
                _output.Fail(reason);
                _output.Notice($"to continue{(repeats > 0 ? $", which may repeat {RecordCount(repeats)}" : "")}, "
                    + $"rerun with --resume {Remaining}");
            }
        }
    }

    // Ignore a stop: only a step that has ended leaves an exact offset from which to resume.
    private async Task WriteAsync(string topic, ProducerBatch[] batches)
    {
        if (!_producers.TryGetValue(topic, out var producer))
        {
            var options = new ProducerOptions { Topic = topic };
            producer = await RecordProducer.OpenAsync(_client, options, static _ => { }, CancellationToken.None);
            _producers.Add(topic, producer);
        }

        try
        {
            foreach (var batch in batches)
            {
                await producer.SendAsync(batch, CancellationToken.None);
            }
        }
        catch (KafkaClientException) when (producer.Failure is not null)
        {
            // Report the failure below, when the outcome of the other batches is known.
        }

        await producer.FlushAsync(CancellationToken.None);
        if (producer.Failure is { } failure)
        {
            throw new KafkaClientException($"writing to topic {topic} failed: {failure.Message}", isRetriable: false);
        }
    }

    private void Summarize(bool isExecuted)
    {
        _output.Line(_planned == 0 ? "No record matches."
            : isExecuted ? $"{_resender.Resent} of {RecordCount(_planned)} resent"
            : "Nothing was resent. To apply, rerun with --execute.");
        _output.Document(json =>
        {
            json.WriteBoolean("executed", isExecuted);
            _resender.WriteJson(json);
            json.WriteString("remaining", Remaining);
        });
    }

    private void ShowProgress(string text)
    {
        if (_sinceProgress.Elapsed >= ProgressInterval)
        {
            _sinceProgress.Restart();
            _output.Notice(text);
        }
    }
}
