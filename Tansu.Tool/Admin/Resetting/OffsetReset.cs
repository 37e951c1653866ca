using Tansu.Client;
using Tansu.Client.Operations;
using Tansu.Codec;
using Tansu.CommandLine;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Admin;

/// <summary>Runs `tansu group reset-offsets`: finds the new offsets, and commits them only with `execute`.</summary>
/// <param name="client">The cluster.</param>
/// <param name="output">Gets the result.</param>
/// <param name="execute">Whether to commit the offsets.</param>
internal sealed class OffsetReset(KafkaClient client, CommandOutput output, bool execute)
{
    private readonly KafkaAdmin _admin = new(client);
    private readonly PositionLookup _lookup = new(client);

    /// <summary>The moment of `--at`, which is the same for all groups.</summary>
    private long? _momentMs;

    /// <summary>The offsets of `--to-group`, which are the same for all groups.</summary>
    private Dictionary<TopicPartition, long>? _copied;

    /// <summary>Finds the offsets of `--at`.</summary>
    public PastOffsets Past { get; init; } = new(client, output);

    /// <summary>Resets groups that may have members (`--rejoin`); null to commit as any Kafka client does.</summary>
    public OperationClient? Rejoining { get; init; }

    /// <summary>Gets each group's new offsets, unless the broker audits them: for a share group or a rejoin.</summary>
    public Func<string, Row[], Task>? OnCommitted { get; init; }

    /// <summary>The confirmed plan of the only group, which replaces the target; null to make a new plan.</summary>
    public PreviewedReset? Previewed { get; init; }

    /// <summary>Resets groups. Each is reset as a whole, or not at all if there is a problem with it.</summary>
    /// <exception cref="KafkaClientException">The cluster does not answer.</exception>
    public async Task RunAsync(string[] groups, TopicScope[] topics, ResetTarget target, CancellationToken cancellationToken)
    {
        var done = new List<Done>();
        if (Rejoining is not null)
        {
            // A plan must not promise what the broker cannot do.
            await Rejoining.RunAsync(new ResetAndRejoin("", [], Executes: false), cancellationToken);
        }

        // A duration stands for the same time in all groups.
        var isRelative = target.IsByDuration;
        target = _lookup.TimeOf(target) is { } fixedMs ? ResetTarget.NewToTime(fixedMs) : target;
        if (target is ResetTarget.CommittedBy copy)
        {
            _copied = await new CopiedOffsets(client, output).FindAsync(copy.source, topics, cancellationToken);
        }

        // Searches by time or in the past, and the broker's jobs, are slow, so pipelined requests could time out.
        var isSlow = Rejoining is not null || target is ResetTarget.CommittedAt || _lookup.TimeOf(target) is not null;
        var atOnce = isSlow ? 1 : Pipelining.MaxAtOnce;
        var resets = client.PipelineAsync(groups, one => ResetAsync(one, topics, target, cancellationToken), atOnce);
        await foreach (var (group, reset) in resets)
        {
            try
            {
                done.Add(await reset);
            }
            catch (KafkaClientException failure) when (failure.Error is not null)
            {
                output.Fail($"group {group}: {failure.Message}");
            }
            catch (NotResettableException refusal)
            {
                output.Fail($"group {group}: {refusal.Message}");
            }
        }

        var table = new TextTable("GROUP", "TOPIC", "PARTITION", "COMMITTED", "NEW");
        foreach (var (group, rows, _, _) in done)
        {
            foreach (var row in Array.FindAll(rows, row => row.Error is null))
            {
                var before = row.Before is { } offset ? ValueText.Number(offset) : null;
                table.Add(group, row.Partition.Topic, ValueText.Number(row.Partition.Partition), before, ValueText.Number(row.After));
            }
        }

        output.Table(table);
        if (!execute)
        {
            done.ForEach(one => NoteEffects(one, isRelative ? _lookup.TimeOf(target) : null));
        }

        var created = done.FindAll(group => group.IsNew && Array.Exists(group.Rows, row => row.Error is null));
        var hints = client.PipelineAsync(created, one => NameHints.ForGroupAsync(client, one.Group, cancellationToken));
        await foreach (var ((group, _, _, _), hint) in hints)
        {
            var news = execute ? "did not exist, and was created" : "does not exist, and would be created";
            output.Line($"Group {group} {news}.{await hint}");
        }

        foreach (var (group, _, _, members) in done.FindAll(static one => one.Members > 0))
        {
            var counted = members == 1 ? "1 member" : $"{members} members";
            output.Line(execute
                ? $"Removed {counted} from group {group}. Consumers rejoin at these offsets, usually within 15 s."
                : $"This would remove {counted} from group {group}. Consumers then rejoin at these offsets, and "
                    + "repeat the uncommitted records of their other partitions. Their commits fail until they have "
                    + "rejoined, so an application that does not catch a failed commit exits, and needs a restart.");
        }

        if (output.Columns is not null && _lookup.TimeOf(target) is { } timeMs
            && timeMs > client.Options.TimeProvider.GetUtcNow().ToUnixTimeMilliseconds())
        {
            output.Line($"{HistoryText.Moment(timeMs)} is in the future. A time without a zone is UTC.");
        }

        if (!execute && !table.IsEmpty)
        {
            output.EndPlan(
                "Nothing was changed. To apply, rerun with --execute.",
                done.Exists(static one => one.Members > 0 || one.Rows.Any(static row => row.Before != row.After)));
        }

        output.Document(json =>
        {
            json.WriteBoolean("executed", execute);
            json.WriteObjects("groups", done, group =>
            {
                json.WriteString("group", group.Group);
                json.WriteBoolean("newGroup", group.IsNew);
                json.WriteNumber("removedMembers", group.Members);
                json.WriteNumber("skippedRecords", group.Skipped);
                json.WriteNumber("repeatedRecords", group.Repeated);
                json.WriteNumber("expiredRecords", group.Expired);
                json.WriteObjects("partitions", group.Rows, row =>
                {
                    json.WriteString("topic", row.Partition.Topic);
                    json.WriteNumber("partition", row.Partition.Partition);
                    json.WriteNumberOrNull("committed", row.Before);
                    json.WriteNumber("new", row.After);
                    json.WriteError(row.Error);
                });
            });
        });
    }

    private void NoteEffects(Done plan, long? timeMs)
    {
        if (plan.Skipped + plan.Repeated > 0)
        {
            var asOf = timeMs is { } ms ? $", as with --to-datetime {HistoryText.Moment(ms)}" : "";
            output.Line($"Group {plan.Group} would skip {plan.Skipped} and repeat {plan.Repeated} records{asOf}.");
        }

        if (plan is { Members: > 0, Expired: > 0 })
        {
            output.Line(
                $"The consumers of {plan.Group} may still hold {plan.Expired} deleted records, and would drop them.");
        }
    }

    private async Task<Done> ResetAsync(string group, TopicScope[] topics, ResetTarget target, CancellationToken token)
    {
        var described = await CheckMembersAsync(group, token);
        var (type, members) = (described?.Type, described?.Members.Count ?? 0);
        var (past, wasShare) = target is ResetTarget.CommittedAt asOf
            ? await Past.FindAsync(group, topics, _momentMs ??= MomentOf(asOf), token)
            : default;
        var isShare = type is null ? wasShare : type == KafkaAdmin.ShareType;
        var rows = await PlanAsync(group, isShare, topics, target, Previewed?.Offsets ?? past ?? _copied, token);
        if (rows.Length == 0)
        {
            throw new NotResettableException(past is null ? "no committed offsets" : "no matching offsets at that "
                + "point in time");
        }

        Previewed?.Require(rows, members);
        var empty = members == 0 ? [] : await new UncommittedPartitions(client).CheckAsync(described!, rows, token);
        if (execute && Rejoining is not null && !isShare)
        {
            members = await RejoinAsync(Rejoining, group, rows, empty, token);
        }
        else if (execute)
        {
            rows = await CommitAsync(group, isShare, rows, token);
        }

        return new Done(group, rows, IsNew: type is null, members);
    }

    /// <summary>Finds a group's new offsets. The offsets in `past`, if given, replace topics and target.</summary>
    /// <exception cref="NotResettableException">The target needs a committed offset that is missing.</exception>
    public async Task<Row[]> PlanAsync(
        string group,
        bool isShare,
        TopicScope[] topics,
        ResetTarget target,
        Dictionary<TopicPartition, long>? past,
        CancellationToken cancellationToken)
    {
        var committed = await _admin.GroupOffsetsAsync(group, isShare, cancellationToken);
        var partitions = past is not null ? new SortedSet<TopicPartition>(past.Keys, TopicPartition.InOrder)
            : topics.Length == 0 ? new SortedSet<TopicPartition>(committed.Keys, TopicPartition.InOrder)
            : await _lookup.PartitionsOfAsync(topics, cancellationToken);
        var earliest = await _lookup.OffsetsAsync(partitions, KafkaAdmin.Earliest, cancellationToken);
        var latest = await _lookup.OffsetsAsync(partitions, KafkaAdmin.Latest, cancellationToken);
        var found = _lookup.TimeOf(target) is { } time ? await _lookup.OffsetsAsync(partitions, time, cancellationToken) : latest;
        var rows = new List<Row>();
        foreach (var partition in partitions)
        {
            long? before = committed.TryGetValue(partition, out var offset) ? offset.Offset : null;
            var wanted = target switch
            {
                _ when past is not null => past[partition],
                ResetTarget.ToOffset to => to.offset,
                ResetTarget.ShiftBy shift => Saturated(RequireCommitted(partition, before), shift.records),
                _ when target.IsToEarliest => earliest[partition],
                _ when target.IsToLatest => latest[partition],
                _ when target.IsToCurrent => RequireCommitted(partition, before),
                // All records are older than the time asked for, so use the end.
                _ => found[partition] < 0 ? latest[partition] : found[partition],
            };
            var (start, end) = (earliest[partition], latest[partition]);
            var after = Math.Max(start, Math.Min(end, wanted));
            rows.Add(new Row(partition, before, after, null)
            {
                Distance = before is { } old ? after - Math.Max(start, Math.Min(end, old)) : 0,
                Expired = before < start ? start - before.Value : 0,
            });
        }

        return [.. rows];
    }

    /// <summary>Resets a group that may have members, and returns their number.</summary>
    private async Task<int> RejoinAsync(
        OperationClient operations, string group, Row[] rows, Row[] empty, CancellationToken token)
    {
        NewOffset[] offsets = [.. rows.Concat(empty)
            .Select(static row => new NewOffset(row.Partition.Topic, row.Partition.Partition, row.After))];
        var reset = new ResetAndRejoin(group, offsets, Executes: true)
        {
            Seen = Previewed?.SeenOf(rows),
            HadMembers = Previewed is { HadMembers: true },
        };
        try
        {
            return (await operations.RunAsync(reset, token)).Members;
        }
        catch (KafkaClientException failure) when (
            failure.Code == ErrorCode.TopicAuthorizationFailed && empty.Length > 0)
        {
            // The user may lack the ACL only for the empty partitions, in which no record is waiting.
            return await RejoinAsync(operations, group, rows, [], token);
        }
    }

    private async Task<Row[]> CommitAsync(string group, bool isShare, Row[] rows, CancellationToken cancellationToken)
    {
        var offsets = new Dictionary<TopicPartition, long>();
        foreach (var row in rows)
        {
            offsets.Add(row.Partition, row.After);
        }

        var outcomes = await (isShare
            ? _admin.SetShareOffsetsAsync(group, offsets, cancellationToken)
            : _admin.CommitOffsetsAsync(group, offsets, cancellationToken));
        foreach (var (partition, error) in outcomes)
        {
            if (error is not null)
            {
                output.Fail($"group {group}, topic {partition.Topic}, partition {partition.Partition}: {error}");
            }
        }

        var rowOf = rows.ToDictionary(row => row.Partition);
        var results = Array.ConvertAll(outcomes, outcome => rowOf[outcome.Key] with { Error = outcome.Error });
        if (!isShare && OnCommitted is not null && Array.FindAll(results, row => row.Error is null) is [_, ..] done)
        {
            await OnCommitted(group, done);
        }

        return results;
    }

    // Throws for members that prevent the reset. A group that does not exist is null: committed offsets create it.
    private async Task<GroupDescription?> CheckMembersAsync(string groupId, CancellationToken token)
    {
        try
        {
            var group = await _admin.DescribeGroupAsync(groupId, token);
            var isShare = group.Type == KafkaAdmin.ShareType;
            if (group.State is "Empty" or "Dead" || (Rejoining is not null && !isShare))
            {
                return group;
            }

            var clients = group.Members.Select(static one => $"{one.ClientId} at {one.Host.TrimStart('/')}");
            var problem = group.Members.Count == 0
                ? $"it is in state {group.State}, and waits for members to join: try again in a minute"
                : $"it has {group.Members.Count} members and is in state {group.State}: stop them first "
                    + $"({ValueText.Listed([.. clients.Distinct()])}), try again, and then restart them. "
                    + "A consumer that was killed remains a member until its session times out";
            throw new NotResettableException(problem + (isShare
                ? ". The members of a share group cannot rejoin at new offsets"
                : ". On Tansu, --rejoin resets a running group"));
        }
        catch (KafkaClientException failure) when (failure.Code == ErrorCode.GroupIdNotFound)
        {
            return null;
        }
    }

    private long MomentOf(ResetTarget.CommittedAt target) => target.time.MomentMs(client.Options.TimeProvider);

    private static long RequireCommitted(TopicPartition partition, long? committed) => committed
        ?? throw new NotResettableException(
            $"no committed offsets for topic {partition.Topic}, partition {partition.Partition}");

    private static long Saturated(long offset, long records) =>
        records > long.MaxValue - offset ? long.MaxValue : offset + records;

    /// <summary>A problem of a group that prevents its reset, and that no broker has reported.</summary>
    internal sealed class NotResettableException(string message) : Exception(message);

    private sealed record Done(string Group, Row[] Rows, bool IsNew, int Members)
    {
        public long Skipped => Rows.Sum(static row => row.Error is null ? Math.Max(0, row.Distance) : 0);

        public long Repeated => Rows.Sum(static row => row.Error is null ? Math.Max(0, -row.Distance) : 0);

        public long Expired => Rows.Sum(static row => row.Expired);
    }

    /// <summary>The committed and the new offset of a partition.</summary>
    internal sealed record Row(TopicPartition Partition, long? Before, long After, KafkaError? Error)
    {
        /// <summary>The stored offsets that the reset skips, or if negative repeats; 0 without a commit.</summary>
        public long Distance { get; init; }

        /// <summary>The deleted offsets past the committed one.</summary>
        public long Expired { get; init; }
    }
}
