using System.Text.Json;
using Tansu.Broker.Core;
using Tansu.Client;
using Tansu.Client.Operations;
using Tansu.Codec;
using Tansu.Domain;
using Tansu.Tool.Admin;
using Tansu.Tool.Terminal;
using Tansu.Web.Http;

namespace Tansu.Web.WebConsole;

/// <summary>Writes the lists that grow with the cluster's state, one page at a time.</summary>
/// <remarks>
/// Rows count with the fewest bytes that they can have, so a list that fits into the console's limit is never divided.
/// </remarks>
/// <param name="request">The request, with the position in <c>after</c> and the most rows in <c>count</c>.</param>
/// <param name="answer">Gets the rows, and <c>next</c> unless they are the last.</param>
/// <param name="connection">The visitor's connection.</param>
/// <param name="maxBytes">The console's limit.</param>
internal sealed class ListCalls(HttpRequest request, JsonAnswer answer, LocalConnection connection, int maxBytes)
{
    private const int TopicBytes = 100;
    private const int GroupBytes = 60;
    private const int LagBytes = 60;
    private const int TransactionBytes = 110;
    private const int UserBytes = 70;
    private const int AclBytes = 110;

    private readonly OperationClient _operations = new(connection.AskAsync);

    private Utf8JsonWriter Json => answer.Json;

    private bool WithUse => request.Parameter("use") == "true";

    private int Count => (int)request.Number("count", 1, int.MaxValue, fallback: int.MaxValue);

    /// <summary>Writes topics, and on request their record counts and cleanup settings.</summary>
    public async Task WriteTopicsAsync(ConsoleTopics details, CancellationToken token)
    {
        WriteSeen();
        var withRecords = request.Parameter("records") == "true";
        var (rows, next) = await ReadAsync(
            new ReadTopicPage(WithUse), static row => row.Name, TopicBytes, nameCopies: withRecords ? 2 : 1, token);
        Json.WriteObjects("topics", rows, row =>
        {
            var topic = new TopicOutline(row.Name, row.Id, row.IsInternal, row.Partitions, row.Replicas);
            TopicCommands.WriteJson(Json, topic, row.Bytes);
            WriteUse(row.Use);
        });
        if (withRecords)
        {
            details.WriteDetails(Json, rows.Select(static row => row.Name));
        }

        WriteNext(next);
    }

    /// <summary>Writes groups, and on request their total lags.</summary>
    public async Task WriteGroupsAsync(CancellationToken token)
    {
        var withLag = request.Parameter("lag") == "true";
        var read = new ReadGroupPage(withLag, Topic: null) { WithFetches = WithUse };
        WriteSeen();
        var (rows, next) = await ReadAsync(read, static row => row.Group, GroupBytes, nameCopies: 1, token);
        Json.WriteObjects("groups", rows, row =>
        {
            GroupCommands.WriteJson(Json, KafkaAdmin.ListedOf(row));
            if (withLag)
            {
                Json.WriteNumberOrNull("totalLag", row.Lag);
            }

            WriteUse(row.Use);
        });
        WriteNext(next);
    }

    /// <summary>Writes groups with their lags in records and in time.</summary>
    public async Task WriteLagsAsync(GroupDelays delays, CancellationToken token)
    {
        var read = new ReadGroupPage(WithLag: true, request.Parameter("topic"));
        var (rows, next) = await ReadAsync(read, static row => row.Group, GroupBytes + LagBytes, nameCopies: 1, token);
        var lags = rows.Where(static row => row.Lag is not null).ToDictionary(row => row.Group, row => row.Lag);
        var times = await delays.MeasureAsync(lags, read.Topic, connection.User);
        Json.WriteObjects("groups", rows, row =>
        {
            GroupCommands.WriteJson(Json, KafkaAdmin.ListedOf(row));
            Json.WriteNumberOrNull("totalLag", row.Lag);
            (times.GetValueOrDefault(row.Group) ?? new(row.Group, null, 0, HasMembers: false)).Write(Json);
        });
        Json.WriteString("next", next);
    }

    /// <summary>Writes transactional ids.</summary>
    public async Task WriteTransactionsAsync(KafkaClient client, CancellationToken token)
    {
        var (ids, next) = await ReadAsync(
            new ReadTransactionPage(), static id => id, TransactionBytes, nameCopies: 1, token);
        new TransactionCommands(client, answer.AsOutput())
            .Write(await new KafkaAdmin(client).DescribeAtAnyBrokerAsync(ids, token));
        WriteNext(next);
    }

    /// <summary>Writes users. The handler that describes them checks the visitor's ACL.</summary>
    public async Task WriteUsersAsync(KafkaClient client, SecurityState state, CancellationToken token)
    {
        var after = request.Parameter("after");
        var later = state.Users.Keys.Where(name => string.CompareOrdinal(name, after) > 0);
        var (names, hasMore) = Take(later, static name => UserBytes + LengthOf(name));
        var users = await new KafkaAdmin(client).DescribeUsersAsync(names, token);
        new UserCommands(client, answer.AsOutput()).Write(
            [.. users.Where(user => user.ErrorCode == ErrorCode.None && string.CompareOrdinal(user.User, after) > 0)]);
        WriteNext(hasMore ? names[^1] : null);
    }

    /// <summary>Writes ACLs, whose position is a count. The caller checks the visitor's own ACL.</summary>
    public void WriteAcls(KafkaClient client, SecurityState state)
    {
        var after = (int)request.Number("after", 0, int.MaxValue, fallback: 0);
        var all = state.Acls.SelectMany(static one => one.Value, static (one, entry) => new Acl(one.Key, entry));
        var (acls, hasMore) = Take(all.Skip(after), static acl =>
            AclBytes + LengthOf(acl.Resource.Name) + LengthOf(acl.Entry.Principal) + LengthOf(acl.Entry.Host));
        new AclCommands(client, answer.AsOutput()).Write(acls);
        WriteNext(hasMore ? ValueText.Number(after + acls.Length) : null);
    }

    private static int LengthOf(string text) => JsonEncodedText.Encode(text).EncodedUtf8Bytes.Length;

    private async Task<(TRow[] Rows, string? Next)> ReadAsync<TRow>(
        ReadPage<TRow> read, Func<TRow, string> nameOf, int rowBytes, int nameCopies, CancellationToken token)
    {
        read.After = request.Parameter("after");
        read.Count = Math.Min(Count, maxBytes / rowBytes);
        int BytesOf(TRow row) => rowBytes + (nameCopies * LengthOf(nameOf(row)));

        // The broker's own pages may be smaller than the console's.
        var (found, bytes) = (new List<TRow>(), 0L);
        do
        {
            var page = await _operations.RunAsync(read, token);
            found.AddRange(page.Rows);
            bytes += page.Rows.Sum(BytesOf);
            read.After = page.Next;
        }
        while (read.After is not null && found.Count < read.Count && bytes < maxBytes);

        var (rows, hasMore) = Take(found, BytesOf);
        return (rows, hasMore ? nameOf(rows[^1]) : read.After);
    }

    private (TRow[] Rows, bool HasMore) Take<TRow>(IEnumerable<TRow> rows, Func<TRow, int> bytesOf)
    {
        answer.AllowPage();
        var (taken, bytes, count) = (new List<TRow>(), 0L, Count);
        foreach (var row in rows)
        {
            bytes += bytesOf(row);
            if (taken.Count == count || (taken.Count > 0 && bytes > maxBytes))
            {
                return ([.. taken], true);
            }

            taken.Add(row);
        }

        return ([.. taken], false);
    }

    private void WriteSeen()
    {
        if (WithUse)
        {
            Json.WriteNumber("seen", connection.User.TimeProvider.NowMs());
        }
    }

    private void WriteUse(UseReport? use)
    {
        if (WithUse)
        {
            var fetchedLaterMs = use?.FetchAgeMs >= UseReport.PauseMs ? use.AgeMs - use.FetchAgeMs : 0;
            Json.WriteNumberOrNull("lastUsedMs", use is { ByMs: > 0 } ? use.ByMs + fetchedLaterMs : null);
            Json.WriteString("use", use switch
            {
                null or { IsActive: true } => "active",
                { HasUndated: true } or { FetchAgeMs: < UseReport.PauseMs } => "undetermined",
                { AgeMs: < UseReport.PauseMs } => "recent",
                _ when use.MayBeFetchedWithin(UseReport.PauseMs) => "undetermined",
                _ => "idle",
            });
        }
    }

    private void WriteNext(string? next)
    {
        if (next is not null)
        {
            Json.WriteString("next", next);
        }
    }
}
