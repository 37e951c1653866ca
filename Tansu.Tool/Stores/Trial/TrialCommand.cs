using System.ComponentModel;
using Tansu.Adapters.Stores;
using Tansu.Client;
using Tansu.CommandLine;
using Tansu.Engine.Standby;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Stores;

/// <summary>Runs `tansu verify-store --cluster` in a temporary place of the store, and removes that place.</summary>
internal sealed class TrialCommand(TrialTask task, CommandOutput output, string version)
{
    private const int RacesPerLine = 25;
    private const int ObjectRounds = 10;
    private const int MaxFindings = 5;

    private readonly TrialReport _report = new(output, version);
    private readonly List<ScratchPlace> _used = [];
    private readonly StorePatience _patience =
        StorePatience.ForCommand(task.TriedUrl, task.TriedDataUrl, output.Notice);

    /// <summary>Returns the exit code: 0 if the store has passed, and nothing is left in it.</summary>
    public async Task<int> RunAsync(CancellationToken stop)
    {
        // Remove the directories that come to be only for the trial.
        using var dataParents = new ScratchFolder(task.TriedDataUrl ?? "", TextWriter.Null);
        using var parents = new ScratchFolder(task.TriedUrl, TextWriter.Null);
        try
        {
            await TryAsync(stop);
        }
        catch (Exception failure) when (failure is TimeoutException or Win32Exception or OperationCanceledException
            || IsOfStore(failure))
        {
            _report.Obstacle ??= failure.Message;
        }
        finally
        {
            await CleanUpAsync();
        }

        // Ctrl+C also reaches the brokers, whose end may be noticed first.
        _report.Obstacle = stop.IsCancellationRequested && _report.Obstacle is not null ? "stopped" : _report.Obstacle;
        _report.Print();
        return output.HasFailed ? 1 : 0;
    }

    private static bool IsOfStore(Exception failure) =>
        failure is StoreException or IOException or UnauthorizedAccessException;

    private async Task TryAsync(CancellationToken stop)
    {
        var place = new ScratchPlace(task.TriedUrl);
        var second = task.SecondPrefix is { } prefix ? place.Through(prefix) : null;
        var data = task.TriedDataUrl is { } dataUrl ? new ScratchPlace(dataUrl) : null;
        _report.Store = StoreUrl.ToKeep(task.TriedUrl);
        await VerifyRequestsAsync(place, second, data, stop);
        if (_report.Faults.Count > 0)
        {
            return;
        }

        // A directory serves one broker.
        string[] urls = (StoreUrl.DirectoryOf(place.Url) ?? StoreUrl.DirectoryOf(data?.Url ?? "")) is null
            ? [place.Url, (second ?? place).Url, place.Url]
            : [place.Url];
        try
        {
            await using var trial = new ClusterTrial(urls, data?.Url, task.TrialTime, _report, stop);
            await trial.RunAsync();
        }
        catch (Exception failure) when (failure is KafkaClientException or TimeoutException or IOException)
        {
            // Damage may be the cause, and then the store has failed.
            _report.Obstacle = failure.Message;
        }

        if (_report.Records > 0)
        {
            await FindDamageAsync(place, data, stop);
        }
    }

    private async Task FindDamageAsync(ScratchPlace place, ScratchPlace? data, CancellationToken stop)
    {
        stop.ThrowIfCancellationRequested();
        _report.Progress("checking the store for corruption");
        var stores = new OfflineOpener(
            new(place.Url, data?.Url, StoreOptions.Default, (url, how, _) => OpenAsync(url, how, stop)), _patience);
        var findings = await stores.FindAsync(stop) is { } unlabelled
            ? [unlabelled]
            : await stores.NewChecker(onProgress: null).CheckAsync(stop);
        _report.Faults.AddRange(findings.Select(static finding => finding.Problem).Distinct().Take(MaxFindings));
    }

    /// <summary>Makes the checks that need no broker. They name the cause of a fault more exactly.</summary>
    private async Task VerifyRequestsAsync(
        ScratchPlace place, ScratchPlace? second, ScratchPlace? data, CancellationToken stop)
    {
        await using var store = await BeginAsync(place, stop);
        await using var secondStore = second is null ? null : await BeginAsync(second, stop);
        await using var dataStore = data is null ? null : await BeginAsync(data, stop);
        _report.Store = secondStore is null ? store.Description : $"{store.Description} and {secondStore.Description}";
        _report.DataStore = dataStore?.Description;
        try
        {
            while (Math.Min(RacesPerLine, task.Races - _report.Races) is > 0 and var races)
            {
                await StoreVerifier.VerifyAsync(store, races, _patience, stop);
                _report.Races += races;
                _report.Progress($"{_report.Races} of {task.Races} races had exactly one winner");
            }

            await StoreVerifier.VerifyRestartAsync(store, _patience, stop);
            if (secondStore is not null)
            {
                await DataStoreVerifier.VerifySameAsync(store, secondStore, ObjectRounds, _patience, stop);
            }

            if (dataStore is not null)
            {
                await DataStoreVerifier.VerifyAsync(dataStore, ObjectRounds, _patience, stop);
            }
        }
        catch (StoreRefusedException broken)
        {
            _report.Faults.Add(broken.Message);
        }
    }

    private async Task<IStore> BeginAsync(ScratchPlace place, CancellationToken stop)
    {
        _report.Progress($"working in {StoreUrl.ToKeep(place.Url)}");
        if (await _patience.RunAsync(() => place.TryCreateAsync(CancellationToken.None), stop))
        {
            _used.Add(place);
        }

        var options = new StoreOptions { OnNotice = output.Notice };
        var store = await _patience.RunAsync(() => OpenAsync(place.Url, options, stop), stop);
        _used.Add(place);
        return store;
    }

    private async Task<IStore> OpenAsync(string url, StoreOptions options, CancellationToken stop)
    {
        var store = await StoreUrl.OpenAsync(url, options, stop);
        if (store.Requests is not null)
        {
            _report.Opened.Add(store);
        }

        return store;
    }

    private async Task CleanUpAsync()
    {
        foreach (var place in _used.Distinct())
        {
            var shown = StoreUrl.ToKeep(place.Url);
            try
            {
                _report.Progress($"removing {shown}");
                await place.RemoveAsync(_patience);
            }
            catch (Exception failure) when (IsOfStore(failure))
            {
                _report.LeftBehind.Add(shown);
                output.Fail($"remove {shown} manually: {failure.Message}");
            }
        }
    }
}
