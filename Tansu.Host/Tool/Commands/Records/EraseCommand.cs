using System.Diagnostics;
using System.Globalization;
using System.Text.Json;
using Tansu.Client;
using Tansu.Codec;
using Tansu.Host.Erasing;
using static Tansu.Host.Commands.Consequences;
using Result = Tansu.Codec.Messages.DescribeConfigsResponse.DescribeConfigsResult;

namespace Tansu.Host.Commands.Records;

/// <summary>Runs `tansu erase`: asks a broker to erase deleted records, and waits until they are gone.</summary>
internal static class EraseCommand
{
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(200);

    /// <summary>The least time between two lines of progress.</summary>
    private static readonly TimeSpan ProgressEvery = TimeSpan.FromSeconds(2);

    /// <summary>Finds all that an erasure would end, and the places that it would not reach. Starts none.</summary>
    /// <exception cref="KafkaClientException">No broker answers.</exception>
    public static async Task<ChangePlan> PlanAsync(KafkaClient client, CancellationToken cancellationToken)
    {
        var admin = new KafkaAdmin(client);
        var history = await UnlessRefusedAsync(admin.DescribeHistoryAsync(cancellationToken));
        List<string> losses = ["It gives up the whole history, and ends all forks and running restores."];
        if (history is null)
        {
            return new("erase all deleted records", [.. losses]) { Notes = ["The broker tells no details."] };
        }

        if (await UnlessRefusedAsync(admin.ListDeletedTopicsAsync(cancellationToken)) is { Length: > 0 } deleted)
        {
            losses.Add(
                $"These topics can no longer come back: {Listed([.. deleted.Select(static one => one.Name)])}.");
        }

        var plan = await UnlessRefusedAsync(AskAsync(client, EraseAnswer.PlanName, cancellationToken));
        losses.AddRange(history.Holds.Select(
            static hold => $"The {(hold.IsFork ? "fork" : "restore")} in {hold.Store} ends."));
        losses.AddRange(ValuesOf(plan, EraseAnswer.RestoreName)
            .Select(static one => $"The unfinished restore {one} ends."));
        return new("erase all deleted records", [.. losses])
        {
            Notes = [.. RemainsOf(plan).Select(
                static one => $"It does not reach the {one.Kind} {one.Place}: {one.Advice}.")],
        };
    }

    /// <exception cref="KafkaClientException">The broker refuses, or could not erase everything.</exception>
    public static async Task RunAsync(KafkaClient client, CommandOutput output, CancellationToken cancellationToken)
    {
        var id = Guid.NewGuid().ToString();
        var (told, sinceTold) = ("", Stopwatch.StartNew());
        while (await TryAskAsync(client, id, cancellationToken) is { } report
            && NumberOf(report, EraseAnswer.WrittenName) is { } written
            && NumberOf(report, EraseAnswer.DeletedName) is { } deleted)
        {
            var work = $"{written / 1e6:F1} MB rewritten, {deleted} objects deleted";
            if (ValuesOf(report, EraseAnswer.StepName) is not [var step])
            {
                WriteEnd(output, report, work, written, deleted);
                return;
            }

            if (sinceTold.Elapsed >= ProgressEvery && told != $"{step}: {work}")
            {
                output.Notice(told = $"{step}: {work}");
                sinceTold.Restart();
            }

            await Task.Delay(Pause, cancellationToken);
        }

        output.Fail("the broker cannot erase: it is not Tansu, or an older version");
    }

    private static void WriteEnd(CommandOutput output, Result report, string work, long written, long deleted)
    {
        var (restores, remains) = (ValuesOf(report, EraseAnswer.RestoreName), RemainsOf(report));
        var ended = Array.ConvertAll(
            ValuesOf(report, EraseAnswer.EndedName), static text => HoldReport.Read(JsonElement.Parse(text)));
        output.Line($"All deleted records are erased from the store ({work})"
            + (remains.Length == 0 ? "." : ", but these places may still hold some:"));
        Array.ForEach(remains, one => output.Line($"  {one.Kind} {one.Place}: {one.Advice}"));
        Array.ForEach(restores, one => output.Line($"The erasure has ended the unfinished restore {one}."));
        if (ended.Length > 0)
        {
            output.Line("The erasure has ended these forks and restores. Delete their stores:");
            output.Table(HistoryText.TableOf(ended));
        }

        output.Document(json =>
        {
            json.WriteNumber("rewrittenBytes", written);
            json.WriteNumber("deletedObjects", deleted);
            json.WriteReports("endedHolds", ended);
            json.WriteStartArray("endedRestores");
            Array.ForEach(restores, json.WriteStringValue);
            json.WriteEndArray();
            json.WriteReports("remains", remains);
        });
    }

    private static string[] ValuesOf(Result? report, string name) =>
        [.. (report?.Configs ?? []).Where(item => item.Name == name)
            .Select(static item => item.Value).OfType<string>()];

    private static long? NumberOf(Result report, string name) =>
        ValuesOf(report, name) is [var text] && long.TryParse(text, CultureInfo.InvariantCulture, out var number)
            ? number : null;

    private static RemainReport[] RemainsOf(Result? report) => Array.ConvertAll(
        ValuesOf(report, EraseAnswer.RemainName), static text => RemainReport.Read(JsonElement.Parse(text)));

    private static Task<Result> AskAsync(KafkaClient client, string name, CancellationToken cancellationToken) =>
        new KafkaAdmin(client).DescribeKeyAsync(
            EraseAnswer.ResourceType, name, EraseAnswer.StepName, cancellationToken);

    /// <summary>Asks for the progress; null if the broker does not know erasures.</summary>
    private static async Task<Result?> TryAskAsync(KafkaClient client, string id, CancellationToken cancellationToken)
    {
        try
        {
            return await AskAsync(client, id, cancellationToken);
        }
        catch (KafkaClientException failure) when (failure.Code == ErrorCode.InvalidRequest)
        {
            return null;
        }
    }
}
