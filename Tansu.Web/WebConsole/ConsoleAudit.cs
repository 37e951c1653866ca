using Tansu.Broker.Core;
using Tansu.Broker.Network;
using Tansu.Domain;
using Tansu.Tool.Admin;
using Tansu.Tool.Terminal;

namespace Tansu.Web.WebConsole;

/// <summary>Audits the console's actions that reach the handlers as ordinary commits and produce requests.</summary>
/// <param name="auditor">The audit trail and the log.</param>
/// <param name="user">The visitor.</param>
/// <param name="begunAtMs">A time before the action, to which the group can be restored.</param>
internal sealed class ConsoleAudit(Auditor auditor, ConnectionInfo user, long begunAtMs)
{
    /// <summary>Records an action. The details must not contain keys or values.</summary>
    public Task RecordAsync(string action, string subject, string details) => auditor.RecordAsync(
        new Actor(user.Principal, user.Address.ToString()), [new(AuditArea.Data, action, subject, details)], begunAtMs);

    /// <summary>Records a group's new offsets.</summary>
    public Task RecordResetAsync(string group, OffsetReset.Row[] rows) =>
        RecordAsync("reset offsets", group, ValueText.Listed(Array.ConvertAll(rows, TextOf)));

    private static string TextOf(OffsetReset.Row row) =>
        $"{row.Partition.Topic}:{row.Partition.Partition}{(row.Before is null ? "" : $" from {row.Before}")} "
        + $"to {row.After}";
}
