using Tansu.Broker.Requests;
using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Broker.Core;

/// <summary>Submits administrative changes with their author, who is stored in the same entry, and logs them.</summary>
internal static class Auditor
{
    /// <summary>The author of changes that a broker makes because of its own settings.</summary>
    public static Actor Itself(this BrokerCore broker) => new($"Broker:{broker.Cluster.Self.Id}", broker.Cluster.Self.Host);

    /// <summary>Submits a command to the catalog.</summary>
    public static async Task<CatalogReply> SubmitAsAsync(this BrokerCore broker, Actor actor, CatalogCommand command, TimeSpan timeout)
    {
        try
        {
            var audited = (CatalogReply.AuditedReply)await broker.Cluster.SubmitAsync(CatalogCommand.NewAudited(actor, command), timeout);
            Log(broker, actor, audited.changes);
            return audited.reply;
        }
        catch (TimeoutException) when (broker.Refusals.MayWrite())
        {
            // A client chooses its timeout, so the log must not be silent. The trail has the change if it was made.
            broker.Log.Information(
                "Audit: {Principal:l} from {Address:l}: a change has timed out, and may have been made", actor.ActingPrincipal, actor.ActingAddress);
            throw;
        }
    }

    /// <summary>
    /// Records changes that were made in another log. They stand whether or not the catalog takes the record, so a
    /// failure is only logged.
    /// </summary>
    public static async Task RecordAsync(
        this BrokerCore broker, Actor actor, AuditedChange[] changes, long begunAtMs = long.MaxValue)
    {
        RequestTicket.Exempt();
        Log(broker, actor, changes);
        try
        {
            if (changes.Length > 0)
            {
                await broker.Cluster.SubmitAsync(
                    CatalogCommand.NewRecordChanges(actor, changes, begunAtMs), broker.Settings.CatchUpTimeout);
            }
        }
        catch (Exception failure) when (Errors.IsStoreAway(failure) || failure is EntryTooLargeException)
        {
            broker.Log.Warning("The audit trail may lack the last change of {Principal:l}, since the store has not taken it", actor.ActingPrincipal);
        }
    }

    private static void Log(BrokerCore broker, Actor actor, AuditedChange[] changes)
    {
        foreach (var change in changes)
        {
            broker.Log.Information(
                "Audit: {Principal:l} from {Address:l}: {Action:l} {Subject:l}{Details:l}",
                actor.ActingPrincipal, actor.ActingAddress, change.Action, change.Subject, change.Details.Length > 0 ? $": {change.Details}" : "");
        }
    }
}
