using System.Diagnostics;
using Tansu.Client;
using Tansu.Codec;
using Tansu.CommandLine;
using Tansu.Tool.Connecting;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Mirror;

/// <summary>
/// Runs `tansu mirror`. A round copies topics, then records up to the source's present ends, then committed offsets.
/// Each round begins with what the target has, so the process may be killed at any moment.
/// </summary>
internal sealed class MirrorCommand(
    MirrorSide source, MirrorSide target, SchemaMirror? schemas, MirrorTask task, CommandOutput output)
{
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(250);

    private readonly TopicMirror _topics = new(source, target, task, output);
    private readonly GroupMirror _groups = new(source, target, output);
    private IRecordCopier? _copier;

    /// <exception cref="KafkaClientException">A cluster refuses, or does not answer within the timeout.</exception>
    public static async Task RunAsync(ClientSettings settings, MirrorTask task, string version, CommandOutput output)
    {
        await using var source = new MirrorSide(OptionsOf(settings, version, "FROM_", "--from-config"), isSource: true, output);
        await using var target = new MirrorSide(OptionsOf(task.TargetCluster, version, "TO_", "--to-config"), isSource: false, output);
        using var from = settings.Registry.Url is null ? null : Registries.ClientOf(settings);
        using var to = from is null ? null : Registries.ClientOf(task.TargetCluster);
        var schemas = from is null || to is null ? null : new SchemaMirror(from, to, output);
        await new MirrorCommand(source, target, schemas, task, output).RunAsync();
    }

    private static ClientOptions OptionsOf(ClientSettings settings, string version, string prefix, string flag)
    {
        try
        {
            return Clients.OptionsOf(settings, version);
        }
        catch (KafkaClientException wrong)
        {
            // Name the variables and the flag of this side.
            throw ClientProtection.Refuse(
                wrong.Message.Replace("BOOTSTRAP_", $"{prefix}BOOTSTRAP_", StringComparison.Ordinal).Replace("--command-config", flag, StringComparison.Ordinal), wrong);
        }
    }

    private int Setbacks => source.Setbacks + target.Setbacks;

    private async Task RunAsync()
    {
        var left = new LeftBehind(output);
        var access = new AccessMirror(source, target, task, left, output);
        await (task.OnlyPlans ? PlanAsync() : CopyAsync(access));
        _topics.ReportUnusedPatterns();
        var keepsOffsets = _copier is null && task.OnlyPlans
            ? await WouldKeepOffsetsAsync()
            : _copier is not RenumberingCopier;
        var reads = task.Checks && !task.OnlyPlans;
        Dictionary<MirroredPartition, CheckedPartition> checks = [];
        await RepeatAfterSetbacksAsync(async () =>
        {
            var partitions = _topics.Partitions;
            checks = reads ? await new MirrorCheck(source, target, keepsOffsets).RunAsync(partitions) : [];
            if (!task.OnlyPlans)
            {
                await target.LookAsync(partitions);
                await TellRestAsync(partitions);
            }

            await new RetentionForecast(source, keepsOffsets).RunAsync(partitions, reads);
        });

        _groups.FailReadersOf(_topics.Failed);
        await access.FinishAsync(seesGroups: _groups.Groups.Count > 0);
        left.Add("topic", _topics.Unchosen, "not selected by --topic");
        var others = _groups.Groups.Where(group => group is { Result: null, Offsets.Count: > 0 });
        left.Add("group", others.Select(group => group.Name), "they consume none of the copied topics");
        left.Add(
            "configuration",
            _topics.All.SelectMany(topic => topic.LeftOut.Select(config => $"{topic.Name}: {config}")),
            "they are cluster-specific, the target does not support them, or the target topic has records of its own");
        new MirrorReport(output, task, keepsOffsets)
        {
            Topics = _topics,
            Checks = checks,
            Groups = _groups.Groups.FindAll(group => group.Result is not null),
            Schemas = schemas,
            Access = access,
            Left = left,
        }.Write();
    }

    private async Task CopyAsync(AccessMirror access)
    {
        await (schemas?.CopyAllAsync() ?? Task.CompletedTask);
        await CompleteRoundAsync();
        if (task.KeepsFollowing)
        {
            await access.PrepareAsync();
            await Interruption.RunUntilStoppedAsync(FollowAsync);
            _topics.ForgetConfigs();
            await (schemas?.CopyAllAsync() ?? Task.CompletedTask);
            await CompleteRoundAsync();

            // The source may have replaced records since they were sent, so the check reads it again.
            _topics.Partitions.ForEach(partition => partition.Sent = null);
        }
    }

    /// <summary>Does the steps of a round that only read.</summary>
    private async Task PlanAsync()
    {
        await (schemas?.PlanAsync() ?? Task.CompletedTask);
        await _topics.DiscoverAsync();
        await _groups.ReadAsync();
        await RepeatAfterSetbacksAsync(async () =>
        {
            if (_topics.Partitions is [var any, ..] present)
            {
                await LocateAsync(_copier ??= await ChooseCopierAsync(any), present);
            }
        });
        await _topics.AdjustAsync();
        await RepeatAfterSetbacksAsync(() => source.LookAsync(_topics.Partitions));
        _groups.Plan();
    }

    // Without a topic at the target, only the features of a broker tell whether it is Tansu.
    private async Task<bool> WouldKeepOffsetsAsync()
    {
        var broker = (await target.MetadataAsync([])).Nodes.Keys.First();
        var features = await target.Admin.FeaturesAsync(broker, CancellationToken.None);
        return !task.Renumbers && features.HighestFormatLevel > 0;
    }

    /// <summary>Repeats work after a topic has failed, or after a request was too large.</summary>
    private async Task RepeatAfterSetbacksAsync(Func<Task> work)
    {
        while (true)
        {
            var before = Setbacks;
            try
            {
                await work();
                return;
            }
            catch (KafkaClientException) when (Setbacks != before)
            {
                _topics.Partitions.ForEach(partition => partition.IsLocated = false);
            }
        }
    }

    private async Task<int> FollowAsync(CancellationToken stop)
    {
        output.Notice("following the source: press Ctrl+C when the clients have moved");
        _groups.TellsChanges = true;
        while (!stop.IsCancellationRequested)
        {
            await CompleteRoundAsync();
            await Task.Delay(Pause, CancellationToken.None);
        }

        return 0;
    }

    /// <summary>Repeats a round until it succeeds, or until the target has not grown for the timeout.</summary>
    private async Task CompleteRoundAsync()
    {
        var stalled = new Stopwatch();
        var reached = -1L;
        while (true)
        {
            try
            {
                await RepeatAfterSetbacksAsync(RoundAsync);
                return;
            }
            catch (KafkaClientException failure) when (failure.IsRetriable || failure.Code == ErrorCode.UnknownTopicOrPartition)
            {
                var ends = 0L;
                foreach (var partition in _topics.Partitions)
                {
                    partition.IsLocated = false;
                    ends += partition.Target.End;
                }

                if (ends != reached)
                {
                    reached = ends;
                    stalled.Restart();
                }
                else if (stalled.Elapsed > target.Client.Options.Timeout)
                {
                    throw;
                }

                await Task.Delay(Pause);
            }
        }
    }

    private async Task RoundAsync()
    {
        await _topics.DiscoverAsync();

        // Read committed offsets before the ends, so that this round copies the records before those offsets.
        await _groups.ReadAsync();
        if (_topics.Partitions.Count == 0)
        {
            return;
        }

        var copier = _copier ??= await ChooseCopierAsync(_topics.Partitions[0]);
        await LocateAsync(copier, _topics.Partitions);
        await _topics.AdjustAsync();
        await LocateAsync(copier, _topics.Partitions.FindAll(partition => !partition.IsLocated));

        var ranges = _topics.Partitions
            .FindAll(partition => !partition.HasOwnRecords && (partition.Source.Copied < partition.Source.End || partition.Target.Start < partition.Source.Start))
            .ConvertAll(partition => new OffsetRange(partition, partition.Next, partition.Source.End));
        if (schemas is not null && ranges.Count > 0)
        {
            // Producers have registered their schemas before they wrote these records. The target may validate them.
            await schemas.CopyNewAsync();
        }

        var progress = new MirrorProgress("copying", ranges, output);
        await MirrorSide.InLanesAsync(ranges, (lane, share) => copier.CopyAsync(lane, share, progress));
        await _groups.WriteAsync(_topics.Partitions, _topics.Failed, copier);
    }

    private async Task<IRecordCopier> ChooseCopierAsync(MirroredPartition any)
    {
        if (!task.Renumbers && await ExactCopier.IsTakenAsync(target, any.Target.Name))
        {
            return new ExactCopier(source, target, output);
        }

        output.Notice("offsets change: the target assigns new offsets, and committed group offsets are translated");
        return new RenumberingCopier(source, target, task.OnlyPlans);
    }

    private async Task LocateAsync(IRecordCopier copier, List<MirroredPartition> partitions)
    {
        // Look at the target first. A second mirror could otherwise make the target seem longer than the source.
        await target.LookAsync(partitions);
        await source.LookAsync(partitions);
        var changed = partitions.FindAll(partition =>
            !partition.IsLocated || partition.Source.End < partition.Source.Copied || (!partition.HasOwnRecords && partition.Target.End != partition.Target.Copied));
        if (changed.Count > 0)
        {
            await copier.LocateAsync(changed);
            changed.ForEach(partition => partition.IsLocated = true);
        }

        foreach (var partition in partitions.Where(partition => partition.HasOwnRecords && partition.Source.Copied < partition.Source.End))
        {
            partition.Topic.Fail(output, $"partition {partition.Index} of the target has records of its own, so the "
                + "source's records cannot be appended");
        }
    }

    private async Task TellRestAsync(List<MirroredPartition> partitions)
    {
        var ends = await source.Admin.ListOffsetsAsync(partitions.ConvertAll(partition => partition.Source.Name), KafkaAdmin.Latest, CancellationToken.None);
        foreach (var topic in partitions.Where(partition => ends[partition.Source.Name].Offset > partition.Next).Select(partition => partition.Topic).Distinct())
        {
            // After following, the user is about to move the producers. No run could copy the rest then.
            Action<string> tell = task.KeepsFollowing ? text => output.Fail(text) : output.Notice;
            tell($"topic {topic.Name}: the source has newer records or an open transaction: run again before producers write to the target");
        }
    }
}
