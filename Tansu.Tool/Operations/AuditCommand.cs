using Tansu.Client;
using Tansu.Client.Operations;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Operations;

/// <summary>Runs `tansu audit`.</summary>
internal sealed class AuditCommand(OperationClient operations, CommandOutput output)
{
    /// <summary>Shows the newest records that contain all words.</summary>
    /// <exception cref="KafkaClientException">The broker does not tell them.</exception>
    public async Task RunAsync(string[] words, int count, CancellationToken cancellationToken)
    {
        var all = await operations.RunAsync(new ReadAudit(words.Length > 0 ? int.MaxValue : count), cancellationToken);
        AuditReport[] records = [.. all.Where(record => words.All(word => Contains(record, word))).TakeLast(count)];
        var table = new TextTable("TIME", "PRINCIPAL", "ADDRESS", "ACTION", "SUBJECT", "DETAILS");
        Array.ForEach(records, record => table.Add([HistoryText.Moment(record.TimeMs), .. TextsOf(record)]));
        output.Table(table);
        output.Document(json => json.WriteReport("changes", records));
    }

    private static string[] TextsOf(AuditReport record) =>
        [record.Principal, record.Address, record.Action, record.Subject, record.Details];

    private static bool Contains(AuditReport record, string word) =>
        TextsOf(record).Any(text => text.Contains(word, StringComparison.OrdinalIgnoreCase));
}
