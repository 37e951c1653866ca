using System.Diagnostics;
using Tansu.Adapters.Stores;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Stores;

/// <summary>
/// Runs `tansu verify-store`: writers race each other until the store breaks its promise, or all races are run.
/// </summary>
internal static class VerifyStoreCommand
{
    private const int RoundsPerLine = 10;

    /// <summary>Checks a store, and prints its progress.</summary>
    /// <param name="storageEngine">The store's URL.</param>
    /// <param name="rounds">The number of races.</param>
    /// <param name="json">Whether to write a JSON document instead of text and progress.</param>
    /// <param name="output">Gets the progress and the result.</param>
    /// <param name="errors">Gets the problems.</param>
    /// <param name="dataStore">The URL of the data store; null for none.</param>
    /// <returns>The exit code: 0 if the store kept every promise, 1 if not or if the check failed.</returns>
    public static async Task<int> RunAsync(
        string storageEngine, int rounds, bool json, TextWriter output, TextWriter errors, string? dataStore = null)
    {
        var answer = new CommandOutput(output, errors, json);
        var begun = Stopwatch.GetTimestamp();
        var done = 0;
        var description = "";
        string? dataDescription = null;
        string? problem = null;
        using var dataScratch = new ScratchFolder(dataStore ?? "", errors);
        using var scratch = new ScratchFolder(storageEngine, errors);
        try
        {
            var options = new StoreOptions { OnNotice = errors.WriteLine };
            var patience = StorePatience.ForCommand(storageEngine, dataStore, errors.WriteLine);
            var store = await patience.RunAsync(() => StoreUrl.OpenAsync(scratch.Url, options, CancellationToken.None), CancellationToken.None)
                .ConfigureAwait(false);
            await using var scope = store.ConfigureAwait(false);
            description = scratch.Hide(store.Description);
            answer.Line($"Checking {description}: {rounds} races of 32 writers each");
            while (done < rounds)
            {
                var next = Math.Min(RoundsPerLine, rounds - done);
                await StoreVerifier.VerifyAsync(store, next, patience, CancellationToken.None).ConfigureAwait(false);
                done += next;
                answer.Line($"{done} of {rounds} races: exactly one winner each, {Stopwatch.GetElapsedTime(begun).TotalSeconds:F1} s");
            }

            await StoreVerifier.VerifyRestartAsync(store, patience, CancellationToken.None).ConfigureAwait(false);
            if (dataStore is not null)
            {
                var data = await patience.RunAsync(
                    () => DataStoreConnection.OpenAsync(dataScratch.Url, options, CancellationToken.None), CancellationToken.None)
                    .ConfigureAwait(false);
                await using var dataScope = data.ConfigureAwait(false);
                dataDescription = dataScratch.Hide(data.Description);
                answer.Line($"Checking the data store {dataDescription}: objects are written, read, listed and deleted");
                await DataStoreVerifier.VerifyAsync(data, Math.Min(rounds, RoundsPerLine), patience, CancellationToken.None)
                    .ConfigureAwait(false);
            }

            answer.Line(dataStore is null ? "The store passed all checks." : "Both stores passed all checks.");
        }
        catch (StoreException failure)
        {
            problem = dataScratch.Hide(scratch.Hide(failure.Message));
            answer.Fail(problem);
        }

        answer.Document(document =>
        {
            document.WriteString("store", description);
            document.WriteString("dataStore", dataDescription);
            document.WriteNumber("rounds", rounds);
            document.WriteNumber("races", done);
            document.WriteNumber("seconds", Math.Round(Stopwatch.GetElapsedTime(begun).TotalSeconds, 3));
            document.WriteBoolean("keepsItsPromises", problem is null);
            document.WriteString("problem", problem);
        });
        return answer.HasFailed ? 1 : 0;
    }
}
