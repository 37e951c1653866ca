using Serilog;
using Tansu.Broker.Network;
using Tansu.Broker.Requests;
using Tansu.Domain;
using Tansu.Engine;
using Tansu.Log;

namespace Tansu.Broker.Core;

/// <summary>Submits administrative changes with their author, who is stored in the same entry, and logs them.</summary>
internal sealed class Auditor(Cluster cluster, TimeSpan recordTimeout, ILogger log, RateLimitedLog refusals)
{
    /// <summary>The author of changes that a broker makes because of its own settings.</summary>
    public Actor Itself => new($"{Audit.BrokerPrefix}{cluster.Self.Id}", cluster.Self.Host);

    /// <summary>Logs one change of the audit trail.</summary>
    public static void Log(ILogger log, Actor actor, AuditedChange change) => log.Event("audit.change").Information(
        "Audit: {Principal:l} from {Address:l}: {Action:l} {Subject:l}{Separator:l}{Details:l}",
        actor.ActingPrincipal, actor.ActingAddress, change.Action, change.Subject,
        change.Details.Length > 0 ? ": " : "", change.Details);

    /// <summary>Submits a command to the catalog.</summary>
    public async Task<CatalogReply> SubmitAsAsync(Actor actor, CatalogCommand command, TimeSpan timeout)
    {
        try
        {
            var audited = (CatalogReply.AuditedReply)await cluster.SubmitAsync(CatalogCommand.NewAudited(actor, command), timeout);
            Log(actor, audited.changes);

            // The fingerprints of startup settings stay out of the log, since some stand for passwords.
            foreach (var change in (command as CatalogCommand.RecordChanges)?.changes ?? [])
            {
                Log(log, actor, new AuditedChange(change.Area, change.Action, change.Subject, ""));
            }

            return audited.reply;
        }
        catch (TimeoutException) when (refusals.MayWrite())
        {
            // A client chooses its timeout, so the log must not be silent. The trail has the change if it was made.
            log.Event("audit.unconfirmed").Information(
                "Audit: {Principal:l} from {Address:l}: a change has timed out, and may have been made", actor.ActingPrincipal, actor.ActingAddress);
            throw;
        }
    }

    /// <summary>
    /// Records changes that were made in another log. They stand whether or not the catalog takes the record, so a
    /// failure is only logged.
    /// </summary>
    public async Task RecordAsync(Actor actor, AuditedChange[] changes, long begunAtMs = long.MaxValue)
    {
        RequestTicket.Exempt();
        Log(actor, changes);
        try
        {
            // Each change needs its own record for its undo. The last command counts those that the trail cannot hold.
            for (var start = 0; start < Math.Min(changes.Length, Audit.MostOfArea); start += Audit.MostOfCommand)
            {
                var end = start + Audit.MostOfCommand;
                var some = end < Math.Min(changes.Length, Audit.MostOfArea) ? changes[start..end] : changes[start..];
                await cluster.SubmitAsync(CatalogCommand.NewRecordChanges(actor, some, begunAtMs), recordTimeout);
            }
        }
        catch (Exception failure) when (Errors.IsStoreAway(failure) || failure is EntryTooLargeException)
        {
            log.Warning("Failed to write the audit trail to the store; the last change by {Principal:l} may be missing from it", actor.ActingPrincipal);
        }
    }

    private void Log(Actor actor, AuditedChange[] changes)
    {
        foreach (var change in changes)
        {
            Log(log, actor, change);
        }
    }
}
