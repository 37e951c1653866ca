using System.Globalization;
using Tansu.Client;
using Tansu.Codec.Messages;
using Tansu.CommandLine;
using Tansu.Tool.Terminal;
using QuotaEntry = Tansu.Codec.Messages.DescribeClientQuotasResponse.EntryData;

namespace Tansu.Tool.Admin;

/// <summary>Runs `tansu quota` (KIP-546).</summary>
internal sealed class QuotaCommands(KafkaClient client, CommandOutput output)
{
    private const sbyte MatchesExactly = 0;
    private const sbyte MatchesDefault = 1;

    /// <summary>Runs a task.</summary>
    /// <exception cref="KafkaClientException">The task failed.</exception>
    public Task RunAsync(QuotaTask task, CancellationToken cancellationToken) => task switch
    {
        QuotaTask.ListQuotas list => ListAsync(list.parts, cancellationToken),
        QuotaTask.SetQuotas set => AlterAsync(
            set.entity,
            Array.ConvertAll(set.limits, static limit => new AlterClientQuotasRequest.OpData { Key = limit.QuotaName, Value = limit.Limit }),
            "set",
            cancellationToken),
        QuotaTask.DeleteQuotas delete => DeleteAsync(delete, cancellationToken),
        _ => throw new ArgumentOutOfRangeException(nameof(task)),
    };

    private static string Describe(string type, string? name) => $"{type}={name ?? "(default)"}";

    private static string Describe(QuotaEntry entry) =>
        string.Join(' ', entry.Entity.Select(static part => Describe(part.EntityType, part.EntityName)).OrderDescending(StringComparer.Ordinal));

    private static string Describe(QuotaPart[] entity) =>
        string.Join(' ', entity.Select(static part => Describe(part.EntityType, part.EntityName)));

    private async Task ListAsync(QuotaPart[] parts, CancellationToken cancellationToken)
    {
        var entries = await FindAsync(parts, isStrict: false, cancellationToken);
        Array.Sort(entries, static (one, other) => string.CompareOrdinal(Describe(one), Describe(other)));
        var table = new TextTable("ENTITY", "QUOTA", "VALUE");
        foreach (var entry in entries)
        {
            Array.Sort(entry.Values, static (one, other) => string.CompareOrdinal(one.Key, other.Key));
            Array.ForEach(entry.Values, quota => table.Add(Describe(entry), quota.Key, quota.Value.ToString(CultureInfo.InvariantCulture)));
        }

        output.Table(table);
        output.Document(json => json.WriteObjects("quotas", entries, entry =>
        {
            json.WriteStartObject("entity");
            Array.ForEach(entry.Entity, part => json.WriteString(part.EntityType, part.EntityName));
            json.WriteEndObject();
            json.WriteStartObject("values");
            Array.ForEach(entry.Values, quota => json.WriteNumber(quota.Key, quota.Value));
            json.WriteEndObject();
        }));
    }

    private async Task DeleteAsync(QuotaTask.DeleteQuotas task, CancellationToken cancellationToken)
    {
        // A broker deletes a missing quota without a word, which would hide a mistyped name.
        string[] existing = [.. (await FindAsync(task.entity, isStrict: true, cancellationToken)).SelectMany(
            static entry => entry.Values.Select(static quota => quota.Key))];
        var missing = Array.Find(task.names, name => !existing.Contains(name));
        if (existing.Length == 0 || missing is not null)
        {
            output.Fail($"{Describe(task.entity)} has no {missing ?? "quotas"}", Spelling.Hint(missing ?? "", existing));
            return;
        }

        var changes = Array.ConvertAll(
            task.names.Length > 0 ? task.names : existing, static name => new AlterClientQuotasRequest.OpData { Key = name, Remove = true });
        await AlterAsync(task.entity, changes, "deleted", cancellationToken);
    }

    private async Task<QuotaEntry[]> FindAsync(QuotaPart[] parts, bool isStrict, CancellationToken cancellationToken)
    {
        var request = new DescribeClientQuotasRequest
        {
            Strict = isStrict,
            Components = Array.ConvertAll(parts, static part => new DescribeClientQuotasRequest.ComponentData
            {
                EntityType = part.EntityType,
                MatchType = part.EntityName is null ? MatchesDefault : MatchesExactly,
                Match = part.EntityName,
            }),
        };
        var response = await client.AskAsync(
            client.AnyAsync, request, one => KafkaError.Of(one.ErrorCode, one.ErrorMessage), cancellationToken);
        return response.Entries ?? [];
    }

    /// <summary>Sets and deletes quotas of an entity, and reports that with the word <paramref name="done"/>.</summary>
    public async Task AlterAsync(
        QuotaPart[] entity, AlterClientQuotasRequest.OpData[] changes, string done, CancellationToken cancellationToken)
    {
        var parts = Array.ConvertAll(
            entity, static part => new AlterClientQuotasRequest.EntityData { EntityType = part.EntityType, EntityName = part.EntityName });
        await client.AskAsync(
            client.ControllerAsync,
            new AlterClientQuotasRequest { Entries = [new() { Entity = parts, Ops = changes }] },
            response => KafkaError.First(response.Entries, one => KafkaError.Of(one.ErrorCode, one.ErrorMessage)),
            cancellationToken);
        Report.Write(output, "quota", [new(Describe(entity), null)], done);
    }
}
