using System.Globalization;
using System.Text.Json;
using Tansu.Client;
using Tansu.Codec;
using Tansu.CommandLine;
using Tansu.Host.Dumping;

namespace Tansu.Host.Commands;

/// <summary>Runs `tansu audit`.</summary>
internal sealed class AuditCommand(KafkaClient client, CommandOutput output)
{
    private static readonly string[] Texts = ["principal", "address", "action", "subject", "details"];

    /// <summary>Shows the newest records that contain all words of the task.</summary>
    /// <exception cref="KafkaClientException">The broker does not tell them.</exception>
    public async Task RunAsync(ClientTask.ShowAudit task, CancellationToken cancellationToken)
    {
        var all = await AskAsync(task.words.Length > 0 ? int.MaxValue : task.count, cancellationToken);
        JsonElement[] records = [.. all.Where(record => task.words.All(word => Contains(record, word))).TakeLast(task.count)];
        var table = new TextTable("TIME", "PRINCIPAL", "ADDRESS", "ACTION", "SUBJECT", "DETAILS");
        foreach (var record in records)
        {
            var time = HistoryText.Moment(record.GetProperty("timeMs").GetInt64());
            table.Add([time, .. Texts.Select(name => record.GetProperty(name).GetString())]);
        }

        output.Table(table);
        output.Document(json =>
        {
            json.WriteStartArray("changes");
            Array.ForEach(records, record => record.WriteTo(json));
            json.WriteEndArray();
        });
    }

    private static bool Contains(JsonElement record, string word) =>
        Texts.Any(name => record.GetProperty(name).GetString()?.Contains(word, StringComparison.OrdinalIgnoreCase) == true);

    private async Task<JsonElement[]> AskAsync(int count, CancellationToken cancellationToken)
    {
        try
        {
            var result = await new KafkaAdmin(client).DescribeKeyAsync(
                AuditAnswer.ResourceType, count.ToString(CultureInfo.InvariantCulture), "record", cancellationToken);
            return Array.ConvertAll(result.Configs, static config => JsonElement.Parse(config.Value ?? ""));
        }
        catch (Exception failure) when (failure is JsonException or KafkaClientException { Code: ErrorCode.InvalidRequest })
        {
            throw new KafkaClientException("the broker keeps no audit trail: it is not Tansu, or an older version", isRetriable: false);
        }
    }
}
