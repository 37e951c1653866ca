using System.Text.Json;
using Tansu.Client;
using Tansu.Codec;
using Tansu.CommandLine;
using Tansu.Tool.Terminal;
using ListedGroup = Tansu.Codec.Messages.ListGroupsResponse.ListedGroup;

namespace Tansu.Tool.Admin;

/// <summary>Runs `tansu group`, except for reset-offsets.</summary>
internal sealed class GroupCommands(KafkaClient client, CommandOutput output)
{
    /// <summary>A broker reads its log, and then searches a group's records for up to 3 s.</summary>
    private static readonly TimeSpan SlowestLagRequest = TimeSpan.FromSeconds(3.5);

    private readonly KafkaAdmin _admin = new(client);
    private readonly GroupLags _lags = new(client);

    /// <summary>Runs a task.</summary>
    /// <exception cref="KafkaClientException">The task failed completely.</exception>
    public Task RunAsync(GroupTask task, CancellationToken cancellationToken) => task switch
    {
        GroupTask.ListGroups list => ListAsync(null, list.states, list.types, list.withLag, null, cancellationToken),
        GroupTask.ListReaders list =>
            ListAsync(list.topic, list.states, list.types, list.withLag, null, cancellationToken),
        GroupTask.ListUnusedGroups list => ListAsync(
            list.topic, list.states, list.types, list.withLag, new(client, output, list.idleMs), cancellationToken),
        GroupTask.DescribeGroups describe => DescribeAsync(describe.groups, describe.onlyMembers, cancellationToken),
        GroupTask.WatchGroups watch => WatchAsync(watch.groups, watch.seconds, cancellationToken),
        GroupTask.ResetOffsets reset => new OffsetReset(client, output, reset.execute)
        {
            Rejoining = reset.rejoin ? new(client) : null,
        }.RunAsync(reset.groups, reset.topics, reset.target, cancellationToken),
        GroupTask.DeleteGroups delete => DeleteAsync(delete.groups, cancellationToken),
        GroupTask.DeleteOffsets delete => DeleteOffsetsAsync(delete.group, delete.topics, cancellationToken),
        _ => throw new ArgumentOutOfRangeException(nameof(task)),
    };

    /// <summary>Writes a listed group for programs, as the properties of a JSON object.</summary>
    internal static void WriteJson(Utf8JsonWriter json, ListedGroup group)
    {
        json.WriteString("group", group.GroupId);
        json.WriteString("type", group.GroupType);
        json.WriteString("state", group.GroupState);
        json.WriteString("protocolType", group.ProtocolType);
    }

    /// <summary>Finds the lags of groups with a few requests. A group without committed offsets is missing.</summary>
    /// <param name="groups">The groups.</param>
    /// <param name="topic">The only topic that counts; null for all.</param>
    /// <param name="cancellationToken">Cancels the operation.</param>
    private async Task<Dictionary<string, long?>> LagsAsync(
        ListedGroup[] groups, string? topic, CancellationToken cancellationToken)
    {
        var found = await _admin.TryGroupOffsetsAsync(groups, cancellationToken);
        var all = new Dictionary<string, GroupOffset[]>();
        foreach (var group in groups)
        {
            try
            {
                var isShare = group.GroupType == KafkaAdmin.ShareType;
                var committed = found.GetValueOrDefault(group.GroupId)
                    ?? await _admin.GroupOffsetsAsync(group.GroupId, isShare, cancellationToken);
                GroupOffset[] known = [.. committed.Where(one => topic is null || one.Key.Topic == topic)
                    .Select(static one => new GroupOffset(one.Key, one.Value, null, null))];
                if (known.Length > 0)
                {
                    all[group.GroupId] = known;
                }
            }
            catch (KafkaClientException failure) when (failure.Error is not null)
            {
                output.Fail($"group {group.GroupId}: {failure.Message}");
            }
        }

        try
        {
            return await _lags.TotalsAsync(all, cancellationToken);
        }
        catch (KafkaClientException failure) when (failure.Error is not null)
        {
            output.Fail($"cannot get the end offsets: {failure.Message}");
            return all.Keys.ToDictionary(static group => group, static _ => (long?)null);
        }
    }

    private async Task ListAsync(
        string? topic, string[] states, string[] types, bool withLag, UnusedNames? unused, CancellationToken token)
    {
        var groups = await (unused?.GroupsAsync(states, types, token) ?? _admin.ListGroupsAsync(states, types, token));
        if (topic is not null)
        {
            groups = await new TopicReaders(client, output, topic).AmongAsync(groups, token);
        }

        // A terminal shows the lag unasked, so a missing ACL for a group's offsets is no failure there.
        var reader = withLag ? this : new GroupCommands(client, new(TextWriter.Null, TextWriter.Null, json: true));
        withLag |= output.Columns is not null;
        string[] headings = ["GROUP", "TYPE", "STATE", "PROTOCOL"];
        headings = withLag ? [.. headings, "LAG"] : headings;
        var table = new TextTable(unused is null ? headings : [.. headings, UnusedNames.Heading]);
        var lags = withLag ? await reader.LagsAsync(groups, topic, token) : [];
        foreach (var group in groups)
        {
            var lagText = lags.GetValueOrDefault(group.GroupId) is { } lag ? ValueText.Number(lag) : null;
            string?[] cells = [group.GroupId, group.GroupType, group.GroupState, group.ProtocolType];
            cells = withLag ? [.. cells, lagText] : cells;
            table.Add(unused is null ? cells : [.. cells, unused.TextOf(group.GroupId)]);
        }

        output.Table(table);
        output.Document(json =>
        {
            json.WriteObjects("groups", groups, group =>
            {
                WriteJson(json, group);
                if (withLag)
                {
                    json.WriteNumberOrNull("totalLag", lags.GetValueOrDefault(group.GroupId));
                }

                unused?.Write(json, group.GroupId);
            });
            unused?.WriteUndetermined(json);
        });
    }

    private async Task DescribeAsync(string[] names, bool onlyMembers, CancellationToken cancellationToken) =>
        await WriteAsync(await FindAsync(names, onlyMembers, cancellationToken), cancellationToken);

    private async Task WatchAsync(string[] names, int seconds, CancellationToken cancellationToken)
    {
        var groups = await FindAsync(names, onlyMembers: false, cancellationToken);
        if (groups.Count > 0)
        {
            var earlier = groups.ToDictionary(static group => group.Id);
            output.Notice($"sampling again in {seconds} s");
            await Task.Delay(TimeSpan.FromSeconds(seconds), cancellationToken);
            groups = await FindAsync([.. earlier.Keys], onlyMembers: false, cancellationToken);
            foreach (var group in groups)
            {
                group.CompareWith(earlier[group.Id]);
                await new StalledPartitions(client, output).ConfirmAsync(group, cancellationToken);
            }
        }

        await WriteAsync(groups, cancellationToken);
    }

    private async Task<List<DescribedGroup>> FindAsync(
        string[] names, bool onlyMembers, CancellationToken cancellationToken)
    {
        if (names.Length == 0)
        {
            names = Array.ConvertAll(await _admin.ListGroupsAsync([], [], cancellationToken), group => group.GroupId);
        }

        var found = new List<(string Name, GroupDescription Group, GroupOffset[] Offsets)>();
        var reads = client.PipelineAsync(names, name => ReadAsync(name, onlyMembers, cancellationToken));
        await foreach (var (name, read) in reads)
        {
            try
            {
                var (group, offsets) = await read;
                found.Add((name, group, offsets));
            }
            catch (KafkaClientException failure) when (failure.Error is not null)
            {
                var isUnknown = failure.Code == ErrorCode.GroupIdNotFound;
                var hint = isUnknown ? await NameHints.ForGroupAsync(client, name, cancellationToken) : "";
                output.Fail($"group {name}: {failure.Message}", hint);
            }
        }

        // The times are optional and may be slow, so no other request waits behind them.
        var described = new List<DescribedGroup>();
        var timed = client.PipelineAsync(
            found,
            one => _lags.WithTimesAsync(one.Name, one.Offsets, cancellationToken),
            atOnce: (int)(client.Options.Timeout / SlowestLagRequest));
        await foreach (var (one, offsets) in timed)
        {
            described.Add(new(one.Group, await offsets));
        }

        return described;
    }

    private async Task<(GroupDescription Group, GroupOffset[] Offsets)> ReadAsync(
        string name, bool onlyMembers, CancellationToken cancellationToken)
    {
        var group = await _admin.DescribeGroupAsync(name, cancellationToken);
        return (group, onlyMembers ? [] : await _lags.OffsetsAsync(group, cancellationToken));
    }

    private async Task WriteAsync(List<DescribedGroup> described, CancellationToken cancellationToken)
    {
        for (var i = 0; i < described.Count; i++)
        {
            if (i > 0)
            {
                output.Line();
            }

            described[i].WriteText(output);
            if (!output.IsJson)
            {
                await new StalledPartitions(client, output)
                    .ReportAsync(described[i], withCommands: described.Count == 1, cancellationToken);
            }
        }

        output.Document(json => json.WriteObjects("groups", described, group => group.WriteJson(json)));
    }

    private async Task DeleteAsync(string[] names, CancellationToken cancellationToken) =>
        Report.Write(output, "group", await _admin.DeleteGroupsAsync(names, cancellationToken), "deleted");

    private async Task DeleteOffsetsAsync(string group, TopicScope[] topics, CancellationToken cancellationToken)
    {
        var isShare = await _admin.IsShareGroupAsync(group, cancellationToken);
        if (isShare && Array.Exists(topics, static topic => topic.Partitions.Length > 0))
        {
            output.Fail($"group {group}: a share group's offsets can be deleted only for whole topics; do not specify "
                + "partitions");
            return;
        }

        var committed = await _admin.GroupOffsetsAsync(group, isShare, cancellationToken);
        var partitions = new SortedSet<TopicPartition>(TopicPartition.InOrder);
        foreach (var topic in topics)
        {
            var isThere = false;
            foreach (var partition in committed.Keys)
            {
                var isMeant = partition.Topic == topic.Topic
                    && (topic.Partitions.Length == 0 || Array.IndexOf(topic.Partitions, partition.Partition) >= 0);
                if (isMeant)
                {
                    isThere = true;
                    partitions.Add(partition);
                }
            }

            if (!isThere)
            {
                output.Fail($"group {group}: no committed offsets for topic {topic.Topic}");
            }
        }

        Outcome<TopicPartition>[] outcomes;
        try
        {
            outcomes = await (isShare
                ? _admin.DeleteShareOffsetsAsync(group, [.. partitions], cancellationToken)
                : _admin.DeleteOffsetsAsync(group, [.. partitions], cancellationToken));
        }
        catch (KafkaClientException failure) when (failure.Error is not null)
        {
            output.Fail($"group {group}: {failure.Message}");
            return;
        }

        foreach (var (partition, error) in outcomes)
        {
            if (error is { } failure)
            {
                output.Fail($"group {group}, topic {partition.Topic}, partition {partition.Partition}: {failure}");
            }
            else
            {
                output.Line($"{partition.Topic} {partition.Partition}: deleted");
            }
        }

        output.Document(json =>
        {
            json.WriteString("group", group);
            json.WriteObjects("partitions", outcomes, outcome =>
            {
                json.WriteString("topic", outcome.Key.Topic);
                json.WriteNumber("partition", outcome.Key.Partition);
                json.WriteString("result", outcome.Error is null ? "deleted" : "failed");
                json.WriteError(outcome.Error);
            });
        });
    }
}
