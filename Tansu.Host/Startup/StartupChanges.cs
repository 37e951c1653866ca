using Tansu.Adapters.Stores;
using Tansu.Broker.Core;
using Tansu.Broker.Requests;
using Tansu.Domain;
using Tansu.Tool.Admin;

namespace Tansu.Host.Startup;

/// <summary>Submits the changes that a broker makes before it serves clients. A failure stops the start.</summary>
/// <param name="broker">The broker, which is the author in the audit trail.</param>
/// <param name="flag">The flag that asks for the changes.</param>
/// <param name="first">See <see cref="StartupSettings"/>.</param>
internal sealed class StartupChanges(BrokerCore broker, string flag, CatalogState first)
{
    private const int MaxWarnings = 50;

    private static readonly TimeSpan Backoff = TimeSpan.FromMilliseconds(500);

    private readonly List<StartupDecision> _decisions = [];
    private readonly List<string> _differences = [];

    /// <summary>Decides on entries by the state before this flag's changes.</summary>
    public StartupSettings Settings { get; } = new(flag, broker.IsStoreShared, first, broker.Cluster.Catalog);

    /// <summary>Notes an entry for <see cref="RecordAsync"/>. The caller reports any difference.</summary>
    public void Note(StartupDecision decision) => _decisions.Add(decision);

    /// <summary>Notes an entry and any difference for <see cref="RecordAsync"/>. Returns whether it applies.</summary>
    public bool Note(StartupDecision decision, string entry, (string Apply, string Revert) commands)
    {
        Note(decision);
        if (decision.StartupVerdict.IsWithhold)
        {
            _differences.Add(
                $"Not applying {entry} from {flag}, because it was deleted or replaced in the cluster. "
                + $"Update this broker's settings, or apply it with `{commands.Apply}`");
        }
        else if (decision.StartupVerdict.IsApplyAndWarn)
        {
            _differences.Add(
                $"Applying {entry} from {flag} has overridden an earlier change in the cluster. "
                + $"If this broker's settings are outdated, update them and run `{commands.Revert}`");
        }

        return decision.Applies;
    }

    /// <summary>Notes an ACL like any entry, and returns the ACLs to create for it.</summary>
    public Acl[] Note(Acl acl, Acl[] file, string[] newTopics)
    {
        var decision = Settings.OfAcl(acl);
        var allowsEveryone = broker.Settings.Acls.AllowsWithoutAcl == true;

        // A first ACL would close a cluster that the operator has reopened by deleting all of them.
        var wouldClose = !allowsEveryone && broker.Authorizer is AclAuthorizer { IsOpenToAll: true };
        var narrowed = decision.StartupVerdict.IsWithhold && !wouldClose
            ? Settings.NarrowToNewTopics(acl, file, newTopics, allowsEveryone)
            : [];
        _differences.AddRange(narrowed.Select(one =>
            $"The new topic {one.Resource.Name} gets the ACL \"{AclCommands.Describe(one)}\" from {flag}, although "
            + $"that entry was deleted in the cluster. To delete it again, run `{Remedies.Of(one).Revert}`"));
        if (narrowed.Contains(acl))
        {
            Note(decision);
            return narrowed;
        }

        return Note(decision, $"the ACL \"{AclCommands.Describe(acl)}\"", Remedies.Of(acl)) ? [acl] : narrowed;
    }

    /// <summary>Records the entries and logs the differences, after all changes have succeeded.</summary>
    public Task RecordAsync(bool hasUsers = false)
    {
        _differences.AddRange(Settings.LeftoverAcls(_decisions).Select(acl =>
            $"The ACL \"{AclCommands.Describe(acl)}\" is no longer in {flag}, but still grants access. "
            + $"To revoke it, run `{Remedies.Of(acl).Revert}`"));
        foreach (var difference in _differences.Take(MaxWarnings))
        {
            broker.Log.Warning("{Difference:l}", difference);
        }

        if (_differences.Count > MaxWarnings)
        {
            broker.Log.Warning(
                "{Count} more differences between {Flag:l} and the cluster are not shown",
                _differences.Count - MaxWarnings, flag);
        }

        var commands = Settings.Record(broker.Auditor.Itself, _decisions, hasUsers);
        return SideBySide.RunAsync(commands, one => SubmitAsync(one));
    }

    /// <summary>Submits a command and returns its reply.</summary>
    /// <exception cref="StoreRefusedException">The command was rejected, or could not be stored.</exception>
    public async Task<CatalogReply> SubmitAsync(CatalogCommand command)
    {
        CatalogReply reply;
        try
        {
            reply = await RetryAsync(command);
        }
        catch (Exception failure) when (Errors.Of(failure, ApiFamily.Admin) is not null)
        {
            throw new StoreRefusedException(
                $"{flag}: a change could not be stored, and will be retried at the next start: {failure.Message}",
                failure);
        }

        return reply is CatalogReply.ChangeJudged { refusal.IsSome: true } rejected
            ? throw new StoreRefusedException($"{flag}: {Errors.Describe(rejected.refusal.Value)}")
            : reply;
    }

    /// <summary>Submits commands concurrently, so that they share commits.</summary>
    public Task SubmitAsync(IEnumerable<SecurityCommand> commands) =>
        SideBySide.RunAsync(commands, command => SubmitAsync(CatalogCommand.NewAlterSecurity(command, false)));

    /// <summary>
    /// Outcomes get lost when the writer changes, as it does while many brokers start. All commands are idempotent.
    /// </summary>
    private async Task<CatalogReply> RetryAsync(CatalogCommand command)
    {
        var began = broker.TimeProvider.GetTimestamp();
        while (true)
        {
            try
            {
                return await broker.Auditor.SubmitAsAsync(broker.Auditor.Itself, command, broker.Settings.AdminTimeout);
            }
            catch (Exception failure) when (failure is TimeoutException or StoreUnavailableException
                && broker.TimeProvider.GetElapsedTime(began) < StorePatience.OfStart)
            {
                await Task.Delay(Backoff, broker.TimeProvider);
            }
        }
    }
}
