using System.Diagnostics;
using Tansu.Client;
using Tansu.Codec.Records;
using Tansu.CommandLine;
using Tansu.Tool.Connecting;
using Tansu.Tool.Records;
using Tansu.Tool.Terminal;
using static Tansu.Tool.Terminal.ValueText;

namespace Tansu.Tool.Resending;

/// <summary>Runs `tansu cat resend`: reads the records once for the preview, and again to send them.</summary>
internal sealed class ResendCommand(ResendTask task, ResendSource source, Resender resender, CommandOutput output)
{
    /// <summary>The most skipped records whose offsets fit on a command line.</summary>
    private const int MaxRetried = 4000;

    private static readonly TimeSpan ProgressInterval = TimeSpan.FromSeconds(2);

    private readonly Stopwatch _sinceProgress = Stopwatch.StartNew();
    private readonly Originals _originals = new();

    /// <summary>The offsets that have not been sent, from each partition's first match to its last.</summary>
    private UnsentOffsets _remaining = new([]);

    /// <summary>The same without the rejected records.</summary>
    private UnsentOffsets _others = new([]);

    private long _planned;
    private long _uncompared;

    private string ThemOrIt => resender.RejectedCount == 1 ? "it" : "them";

    /// <summary>Whether a rejected record has ended the run.</summary>
    private bool IsBlocked => resender.RejectedCount > 0 && !task.SkipsRejected;

    /// <summary>Runs the task. The exit code is 1 if it fails or is interrupted.</summary>
    /// <param name="settings">The cluster's addresses.</param>
    /// <param name="task">The records and their target.</param>
    /// <param name="version">The version that the client reports to brokers.</param>
    /// <param name="output">Gets the preview, the result and the failures.</param>
    /// <param name="onUnfinished">Gets the way to continue, before anything about it is printed.</param>
    /// <param name="stop">Interrupts the command after its current step.</param>
    public static async Task<int> RunAsync(
        ClientSettings settings,
        ResendTask task,
        string version,
        CommandOutput output,
        Action<string> onUnfinished,
        CancellationToken stop)
    {
        try
        {
            await using var client = Clients.ClientOf(settings, version);
            using var registry = RecordFilter.NeedsDecoder(task.Selection) ? Registries.ClientOf(settings) : null;
            var decoder = RecordFilter.DecoderOf(task.Selection, registry, client, TextWriter.Null);
            await using var writer = new IdempotentWriter(client);
            var hash = task.Partitioner is { } name ? KeyHash.Named(name) : null;
            var resender = new Resender(client, writer.WriteAsync, (topic, count) =>
                new(client, topic, count, hash ?? KeyHash.Java, checks: hash is null))
            {
                SkipsRejected = task.SkipsRejected,
            };
            var command = new ResendCommand(task, new(client, task, decoder, output), resender, output);
            await command.PreviewAsync(stop);
            var executes = settings.Consent.IsGiven && !output.HasFailed;
            if (executes)
            {
                command.ReportEnd(await command.SendAsync(stop), onUnfinished);
            }

            command.Summarize(executes);
        }
        catch (Exception failure) when (ReasonOf(failure) is { } reason)
        {
            output.Fail($"{reason}; nothing was resent");
        }

        return output.HasFailed ? 1 : 0;
    }

    private static string? ReasonOf(Exception failure) => failure switch
    {
        KafkaClientException or RecordFormatException => failure.Message.TrimEnd('.'),
        OperationCanceledException => "interrupted",
        _ => null,
    };

    private async Task PreviewAsync(CancellationToken stop)
    {
        var count = task.Selection.Count < 0 ? long.MaxValue : task.Selection.Count;
        var table = new TextTable("PARTITION", "FIRST OFFSET", "LAST OFFSET", "RECORDS");
        var found = await source.FindRangesAsync(stop);
        _remaining = new(found);
        _others = new(found);
        foreach (var ranges in found.GroupBy(static range => range.SourcePartition))
        {
            var before = _planned;
            var (first, end) = await PlanAsync([.. ranges], count - _planned, stop);
            foreach (var offsets in (UnsentOffsets[])[_remaining, _others])
            {
                offsets.Remove(ranges.Key, end, long.MaxValue);
                offsets.Remove(ranges.Key, 0, first);
            }

            if (_planned > before)
            {
                table.Add(Number(ranges.Key), Number(first), Number(end - 1), Number(_planned - before));
            }
        }

        _uncompared = source.Uncompared;
        source.ReportFields();
        output.Table(table);
        foreach (var target in resender.Targets)
        {
            output.Line($"{RecordCount(target.Planned)} for topic {target.Topic}");
            foreach (var note in target.Notes)
            {
                output.Notice($"topic {target.Topic}: {note}");
            }
        }

        ReportEmptyLetters();
    }

    // Returns the offset of the partition's first match, and the one after its last.
    private async Task<(long First, long End)> PlanAsync(ResendRange[] ranges, long count, CancellationToken stop)
    {
        long? first = null;
        var end = 0L;
        await foreach (var piece in source.PreviewAsync(ranges, count, stop))
        {
            await resender.PlanAsync(piece, stop);
            _others.Remove(piece, static record => record.IsRejected);
            piece.FindAll(static record => record.IsRejected).ForEach(record => _originals.Add(record.Origin));
            _planned += piece.Count;
            ShowProgress($"reading partition {ranges[0].SourcePartition}: {RecordCount(_planned)} found");
            if (piece.Count > 0)
            {
                first ??= piece[0].Offset;
                end = piece[^1].Offset + 1;
            }
        }

        return (first ?? 0, end);
    }

    private void ReportEmptyLetters()
    {
        resender.ReportRejections(output);
        if (IsBlocked && resender.RejectedCount < _planned)
        {
            output.Notice($"to skip {ThemOrIt}, rerun with --resume {_others}");
        }

        foreach (var command in _originals.Commands(task.TargetTopic))
        {
            output.Notice($"to resend originals instead, preview them with: {command}");
        }
    }

    // Returns the reason for a failure other than rejected records; null if there is none.
    private async Task<string?> SendAsync(CancellationToken stop)
    {
        try
        {
            foreach (var ranges in _remaining.ByPartition())
            {
                await foreach (var piece in source.ReadAsync(ranges, stop))
                {
                    if (piece.Count > 0 && !await SendAsync(piece, stop))
                    {
                        return null;
                    }
                }

                _remaining.Remove(ranges[0].SourcePartition, 0, long.MaxValue);
            }

            return null;
        }
        catch (Exception failure) when (ReasonOf(failure) is { } reason)
        {
            return _remaining.Ranges.Count > 0 ? reason : null;
        }
    }

    // Returns false if a record was rejected.
    private async Task<bool> SendAsync(List<RecordCopy> piece, CancellationToken stop)
    {
        var partition = piece[0].SourcePartition;
        _remaining.Remove(partition, 0, piece[0].Offset);
        try
        {
            var unsent = new Queue<RecordCopy>(piece.FindAll(static record => !record.IsRejected));
            while (unsent.Count > 0 && !IsBlocked)
            {
                stop.ThrowIfCancellationRequested();
                ShowProgress($"{resender.Resent} of {RecordCount(_planned)} resent; "
                    + $"partition {partition} is at offset {unsent.Peek().Offset}");
                await resender.SendStepAsync(unsent);
            }

            return !IsBlocked;
        }
        finally
        {
            _remaining.Remove(piece, record => record.IsSent || (record.IsRejected && task.SkipsRejected));
            _others = new(_remaining.Ranges);
            _others.Remove(piece, static record => record.IsRejected);
        }
    }

    private void ReportEnd(string? failure, Action<string> onUnfinished)
    {
        if (_remaining.Ranges.Count == 0)
        {
            ReportSkipped();
            if (_planned - resender.Resent - resender.RejectedCount is > 0 and var gone)
            {
                output.Fail($"{RecordCount(gone)} of the preview no longer existed");
            }

            return;
        }

        var repeats = resender.PossibleDuplicates;
        var caveat = repeats > 0 ? $", which may repeat {RecordCount(repeats)}" : "";
        string[] advice = !IsBlocked
            ? [$"to continue{caveat}, rerun with --resume {_remaining}"]
            :
            [
                _others.Ranges.Count == 0
                    ? "all other records were resent"
                    : $"to skip {ThemOrIt}{caveat}, rerun with --resume {_others}",
                $"to retry {ThemOrIt} after a fix{caveat}, rerun with --resume {_remaining}",
            ];
        advice = [.. advice, .. FixedTimes()];
        onUnfinished(string.Join("; ", advice));
        resender.ReportRejections(output);
        ReportSkipped();
        if (failure is not null)
        {
            output.Fail(failure);
        }

        Array.ForEach(advice, output.Notice);
        if (IsBlocked && _others.Ranges.Count > 0)
        {
            output.Notice("to also skip and list any later rejected records, add --skip-rejected as well");
        }
    }

    // A time such as -10m would select other records in a later run.
    private IEnumerable<string> FixedTimes() =>
        source.FixedTimes.Select(static one => $"with --resume, replace the relative time by {one}");

    private void ReportSkipped()
    {
        if (!task.SkipsRejected || resender.RejectedCount == 0)
        {
            return;
        }

        resender.ReportRejections(output);
        if (resender.RejectedCount <= MaxRetried)
        {
            output.Notice($"to retry the skipped records after a fix, use --resume {resender.RejectedOffsets()}");
            Array.ForEach([.. FixedTimes()], output.Notice);
        }

        if (resender.RejectedCount == _planned)
        {
            output.Fail("all records were rejected");
        }
    }

    private void Summarize(bool isExecuted)
    {
        var skipped = task.SkipsRejected ? $", {resender.RejectedCount} skipped" : "";
        var end = _planned == 0 ? "No record matches."
            : isExecuted ? $"{resender.Resent} of {RecordCount(_planned)} resent{skipped}"
            : output.HasFailed ? "Nothing was resent."
            : "Nothing was resent. To apply, rerun with --execute.";

        // Scripts count records with a JSON preview.
        output.EndPlan(end, changesAnything: !isExecuted && _planned > 0 && !output.IsJson);
        var excludes = resender.RejectedCount > 0 && (IsBlocked || !isExecuted);
        output.Document(json =>
        {
            json.WriteBoolean("executed", isExecuted);
            resender.WriteJson(json);
            FieldQuery.WriteUncompared(json, _uncompared);
            json.WriteString("remaining", _remaining.ToString());
            json.WriteString("remainingWithoutRejected", $"{(excludes ? _others : _remaining)}");
        });
        foreach (var flag in !isExecuted && _planned > 0 ? source.FixedTimes : [])
        {
            output.Line($"To select the same records later, replace the relative time by {flag}.");
        }
    }

    private void ShowProgress(string text)
    {
        if (_sinceProgress.Elapsed < ProgressInterval)
        {
            return;
        }

        _sinceProgress.Restart();
        try
        {
            output.Notice(text);
        }
        catch (IOException)
        {
            // The terminal has closed. Its SIGHUP stops the command with a resume point.
        }
    }
}
