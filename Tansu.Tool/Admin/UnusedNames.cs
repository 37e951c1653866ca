using System.Text.Json;
using Tansu.Client;
using Tansu.Client.Operations;
using Tansu.Codec;
using Tansu.Tool.Terminal;
using ListedGroup = Tansu.Codec.Messages.ListGroupsResponse.ListedGroup;

namespace Tansu.Tool.Admin;

/// <summary>Selects the topics or groups for `--unused`, and says what the selection cannot show.</summary>
/// <param name="client">The cluster.</param>
/// <param name="output">Gets the notices.</param>
/// <param name="idleMs">The time without any use.</param>
internal sealed class UnusedNames(KafkaClient client, CommandOutput output, long idleMs)
{
    /// <summary>The heading of <see cref="TextOf"/>.</summary>
    public const string Heading = "LAST USED";

    private readonly Dictionary<string, UseReport> _unused = [];
    private readonly List<string> _undetermined = [];

    /// <summary>Selects the unused ones among topics.</summary>
    /// <exception cref="KafkaClientException">The cluster does not report their use.</exception>
    public async Task<TopicOutline[]> AmongAsync(TopicOutline[] topics, CancellationToken token)
    {
        var ids = topics.Select(static topic => topic.Id).ToHashSet();
        await SelectAsync(
            new ReadTopicPage(WithUse: true), row => (row.Name, ids.Contains(row.Id) ? row.Use : null), token);
        output.Notice("fetches are not stored. Readers without a group are not seen if they last ran before a broker's "
            + "restart, nor are groups that were deleted or whose offsets have expired, by default after 7 days");
        NoteUndetermined("topic", "the last use is unknown (records deleted, a reader without a group, a table, a "
            + "dead-letter topic, or a broker that did not respond or has just started)");
        return Array.FindAll(topics, topic => _unused.ContainsKey(topic.Name));
    }

    /// <summary>Lists the unused groups with one of the states and one of the types.</summary>
    /// <exception cref="KafkaClientException">The cluster does not report their use.</exception>
    public async Task<ListedGroup[]> GroupsAsync(string[] states, string[] types, CancellationToken token)
    {
        var rows = await SelectAsync(
            new ReadGroupPage(WithLag: false, Topic: null) { WithFetches = true },
            row => (row.Group, KafkaAdmin.Passes(row, states, types) ? row.Use : null),
            token);
        output.Notice("only members and commits count as use. A client that just reads a group's offsets is not seen");
        NoteUndetermined("group", "the last use is unknown (no member or commit ever, or its topics are being read "
            + "and its last commit was a reset or came from a consumer with assign())");
        return [.. rows.Select(KafkaAdmin.ListedOf)];
    }

    /// <summary>Describes the last use of a selected name.</summary>
    public string TextOf(string name) => $"{ValueText.Age(_unused[name].AgeMs)} ago";

    /// <summary>Writes the last use of a selected name into its object.</summary>
    public void Write(Utf8JsonWriter json, string name) => json.WriteNumber("lastUsedMs", _unused[name].ByMs);

    /// <summary>Writes the names that have no recorded use in the time, but may have had another.</summary>
    public void WriteUndetermined(Utf8JsonWriter json) => json.WriteStrings("undetermined", _undetermined);

    private async Task<List<TRow>> SelectAsync<TRow>(
        ReadPage<TRow> read, Func<TRow, (string Name, UseReport? Use)> useOf, CancellationToken token)
    {
        var selected = new List<TRow>();
        try
        {
            await foreach (var page in read.AllAsync(new(client), token))
            {
                selected.AddRange(page.Rows.Where(row => TrySelect(useOf(row))));
            }
        }
        catch (KafkaClientException unsupported) when (unsupported.Code == ErrorCode.UnsupportedVersion)
        {
            throw new KafkaClientException(
                "--unused needs Tansu, because other brokers do not report when they stored a record or a commit",
                isRetriable: false,
                unsupported);
        }

        return selected;
    }

    private bool TrySelect((string Name, UseReport? Use) row)
    {
        if (row.Use is not { IsActive: false } use || use.AgeMs < idleMs)
        {
            return false;
        }

        if (use.HasUndated || use.MayBeFetchedWithin(idleMs))
        {
            _undetermined.Add(row.Name);
            return false;
        }

        return _unused.TryAdd(row.Name, use);
    }

    private void NoteUndetermined(string kind, string reason)
    {
        if (_undetermined.Count > 0)
        {
            var counted = _undetermined.Count == 1 ? $"1 more {kind}" : $"{_undetermined.Count} more {kind}s";
            output.Notice($"{counted} may be unused, but {reason}: {ValueText.Listed([.. _undetermined])}");
        }
    }
}
