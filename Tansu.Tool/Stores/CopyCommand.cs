using System.Diagnostics;
using System.Text.Json;
using Tansu.Adapters.Stores;
using Tansu.Codec;
using Tansu.Codec.Text;
using Tansu.CommandLine;
using Tansu.Engine.Checking;
using Tansu.Engine.Copies;
using Tansu.Engine.Restoring;
using Tansu.Engine.Standby;
using Tansu.Tool.Terminal;
using static Tansu.Tool.Terminal.HistoryText;
using static Tansu.Tool.Terminal.ValueText;

namespace Tansu.Tool.Stores;

/// <summary>Runs `tansu restore` and `tansu fork`: shows the plan, makes the copy, and checks a restore.</summary>
internal sealed class CopyCommand(ClusterCopyTask task, CommandOutput output)
{
    /// <summary>A directory writes this many objects at a time, so more would only wait in memory.</summary>
    private const int ParallelLocalCopies = 4;

    private readonly Lock _gate = new();
    private readonly Stopwatch _copying = new();
    private double _toldAtSeconds;
    private long _copiedBytes;
    private CopyPlan? _plan;
    private string? _clusterId;
    private Guid? _forkId;
    private long? _checkedBytes;

    private bool IsFork => task.ForkKeptMs is not null;

    /// <summary>Runs the task, and reports its failures.</summary>
    /// <param name="agreesAsync">Tells whether to carry out the plan that was shown.</param>
    /// <param name="stop">Ends the command early.</param>
    public async Task RunAsync(Func<Task<bool>> agreesAsync, CancellationToken stop)
    {
        string? problem = null;
        try
        {
            RequireApart(task.SourceUrl, "the source");
            RequireApart(task.SourceDataUrl, "the source's data store");
            var request = MakeRequest(stop);
            await using var copy = await PlanAsync(request, stop);
            await CopyAsync(copy, agreesAsync, stop);
            if (_clusterId is not null)
            {
                await (request.Checker is { } checker ? CheckAsync(checker, stop) : Task.CompletedTask);
                if (task.IsBackup)
                {
                    await copy.RecordBackupAsync(stop);
                }

                ShowNextSteps(_plan!);
            }
        }
        catch (Exception failure) when (StoreCommand.ProblemOf(failure, stop) is { } known)
        {
            problem = failure is not OperationCanceledException ? known
                : _clusterId is not null ? "stopped: the copy is complete, but not checked"
                : !_copying.IsRunning ? "stopped: nothing was changed"
                : IsFork ? "stopped: empty the target before you fork again"
                : "stopped: rerun the same command to resume";
            output.Fail(problem);
        }

        output.Document(json => Write(json, problem));
    }

    /// <summary>Refuses a target whose names would mix with those of another store.</summary>
    private void RequireApart(string? url, string name)
    {
        var (place, target) = (url is null ? null : StoreUrl.PlaceOf(url), StoreUrl.PlaceOf(task.CopyUrl));
        var relation = place is null ? null
            : place == target ? "is"
            : target.StartsWith(place, StringComparison.Ordinal) ? "is inside"
            : place.StartsWith(target, StringComparison.Ordinal) ? "contains"
            : null;
        if (relation is not null)
        {
            throw new RestoreException(
                $"the target {relation} {name}, {place!.TrimEnd('/')}. Specify a separate location.");
        }
    }

    private CopyRequest MakeRequest(CancellationToken stop)
    {
        var clock = TimeProvider.System;
        var remote = Array.Find(
            [task.SourceUrl, task.SourceDataUrl], url => url is not null && StoreUrl.DirectoryOf(url) is null);
        var patience = StorePatience.ForCommand(remote ?? task.CopyUrl, null, output.Notice);
        var checker = new StoreChecker(options => StoreUrl.OpenAsync(task.CopyUrl, options, stop), patience)
        {
            OnProgress = CheckCommand.Progress(output),
        };
        var request = new CopyRequest(task.SourceUrl, task.CopyUrl)
        {
            FromDataUrl = task.SourceDataUrl,
            MomentMs = task.CopiedTime is PastTime.TimeAgo { milliseconds: 0 } ? null : task.CopiedTime.MomentMs(clock),
            IsFork = IsFork,
            IsBackup = task.IsBackup,
            IsDetachedAsync = primaryUrl => RoleNotice.IsDetachedAsync(task.SourceUrl, primaryUrl, stop),
            ForkLife = task.ForkKeptMs is { } keptMs ? TimeSpan.FromMilliseconds(keptMs) : null,
            Patience = patience,
            Checker = task.ChecksCopy ? checker : null,
            OnCopied = CountCopied,
            OnNotice = output.Notice,
        };
        var isLocal = remote is null && StoreUrl.DirectoryOf(task.CopyUrl) is not null;
        return isLocal ? request with { ParallelCopies = ParallelLocalCopies } : request;
    }

    private async Task CopyAsync(ClusterCopy copy, Func<Task<bool>> agreesAsync, CancellationToken stop)
    {
        var plan = _plan = copy.Plan;
        output.Line(
            $"Plan: {(IsFork ? "fork" : "copy")} {plan.From}, as of {Moment(plan.MomentMs)}, into {plan.To}");
        output.Line($"  topics {plan.Topics}, groups {plan.Groups}, users {plan.Users}, schemas {plan.Schemas}, "
            + $"size {SizeOf(plan.RecordBytes)}, to copy {SizeOf(plan.BytesToCopy)}");
        if (task.ForkKeptMs is { } keptMs)
        {
            output.Line($"  the parent keeps these records for {Length(keptMs)}, and then the fork expires");
        }

        if (plan.IsSecuredSince)
        {
            output.Line(
                "  the source was secured after that point in time, so the copy gets the current users and ACLs");
        }

        if (plan.ReplacedMomentMs is { } replacedMs)
        {
            output.Line($"  this replaces the copy as of {Moment(replacedMs)}");
        }

        ShowExpired(plan.ExpiredTopics);
        if (await agreesAsync())
        {
            _copying.Start();
            _clusterId = await copy.RunAsync(stop);
            _forkId = IsFork ? copy.ForkId : null;
            output.Line(
                $"Created cluster {_clusterId}: {SizeOf(_copiedBytes)} copied "
                + $"in {_copying.Elapsed.TotalSeconds:F1} s.");
        }
    }

    private void ShowExpired(IReadOnlyList<string> topics)
    {
        const int MaxNames = 20;
        if (topics.Count > 0)
        {
            var more = topics.Count > MaxNames ? $" and {topics.Count - MaxNames} more (see --json)" : "";
            var names = string.Join(", ", topics.Take(MaxNames));
            output.Line($"  these topics have records past their retention: {names}{more}");
            output.Line("  the copy deletes those after ten minutes in service. To keep them, start it and run:");
            output.Line("    tansu topic alter TOPIC... --config retention.ms=-1 --config retention.bytes=-1");
        }
    }

    private async Task<ClusterCopy> PlanAsync(CopyRequest request, CancellationToken stop)
    {
        var (planning, tell) = (ClusterCopy.PlanAsync(request, stop), Progress(output));
        while (await Task.WhenAny(planning, Task.Delay(TimeSpan.FromSeconds(1), CancellationToken.None)) != planning)
        {
            tell("planning");
        }

        return await planning;
    }

    private void CountCopied(long bytes)
    {
        lock (_gate)
        {
            _copiedBytes += bytes;
            if (_copying.Elapsed.TotalSeconds is var seconds && seconds >= _toldAtSeconds + 1 && _copiedBytes > 0)
            {
                _toldAtSeconds = seconds;
                var share = Math.Min(1, (double)_copiedBytes / _plan!.BytesToCopy);
                output.Notice($"copying: {ValueText.Progress(share, _copiedBytes, seconds)}");
            }
        }
    }

    private async Task CheckAsync(StoreChecker checker, CancellationToken stop)
    {
        var findings = await checker.CheckAsync(stop);
        _checkedBytes = checker.CheckedBytes;
        CheckCommand.Show(checker, findings, output);
        if (findings.Count > 0)
        {
            throw new RestoreException(
                "the copy is corrupt. Run `tansu check` on the source: if it is intact, restore into an empty "
                + "location.");
        }
    }

    private void ShowNextSteps(CopyPlan plan)
    {
        output.Line(IsFork
            ? "When you are done, run "
                + $"`tansu fork release {ShellWords.Quote(StoreUrl.ToKeep(task.SourceUrl))} {_forkId}`."
            : "To refresh this backup, rerun the same command. That works until a broker is started on the copy.");
        var password = StoreKinds.Of(plan.To) == StoreKind.Postgres ? ", with PGPASSWORD set" : "";
        var start = IsFork ? "Start" : "To use the copy as a cluster instead, start";
        output.Line(
            $"{start} a broker on it{password}. If this host already runs a broker, add a different --listener-url:");
        output.Line($"  tansu --storage-engine {ShellWords.Quote(plan.To)}");
    }

    private void Write(Utf8JsonWriter json, string? problem)
    {
        json.WriteBoolean("executed", _clusterId is not null);
        json.WriteString("from", _plan?.From);
        json.WriteString("to", _plan?.To);
        json.WriteNumberOrNull("momentMs", _plan?.MomentMs);
        json.WriteNumberOrNull("replacedMomentMs", _plan?.ReplacedMomentMs);
        json.WriteNumberOrNull("topics", _plan?.Topics);
        json.WriteNumberOrNull("groups", _plan?.Groups);
        json.WriteNumberOrNull("users", _plan?.Users);
        json.WriteNumberOrNull("schemas", _plan?.Schemas);
        json.WriteNumberOrNull("bytes", _plan?.RecordBytes);
        json.WriteNumberOrNull("bytesToCopy", _plan?.BytesToCopy);
        json.WriteStartArray("topicsPastRetention");
        foreach (var topic in _plan?.ExpiredTopics ?? [])
        {
            json.WriteStringValue(topic);
        }

        json.WriteEndArray();
        json.WriteNumber("copiedBytes", _copiedBytes);
        json.WriteNumberOrNull("checkedBytes", _checkedBytes);
        json.WriteString("clusterId", _clusterId);
        json.WriteString("forkId", _forkId?.ToString());
        json.WriteString("problem", problem);
    }
}
