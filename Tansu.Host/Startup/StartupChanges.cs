using Tansu.Adapters.Stores;
using Tansu.Broker.Core;
using Tansu.Broker.Requests;
using Tansu.Domain;

namespace Tansu.Host.Startup;

/// <summary>Submits the changes that a broker makes before it serves clients. A failure stops the start.</summary>
/// <param name="broker">The broker, which is the author in the audit trail.</param>
/// <param name="flag">The flag that asks for the changes.</param>
/// <param name="first">See <see cref="StartupSettings.isNew"/>.</param>
internal sealed class StartupChanges(BrokerCore broker, string flag, CatalogState first)
{
    private static readonly TimeSpan Backoff = TimeSpan.FromMilliseconds(500);

    private readonly Func<StartupSetting, bool> _isNew = StartupSettings.isNew(flag, first, broker.Cluster.Catalog);
    private readonly HashSet<StartupSetting> _known = [.. StartupSettings.known(flag, first)];
    private readonly List<StartupSetting> _given = [];

    /// <summary>Whether a setting has been applied before, with any value.</summary>
    public bool IsKnown(StartupSetting setting) => _known.Contains(new(setting.SettingKey, ""));

    /// <summary>Returns the items that are new or changed, and notes all for <see cref="RecordAsync"/>.</summary>
    public T[] KeepNew<T>(IEnumerable<T> items, Func<T, StartupSetting> settingOf)
    {
        var all = items.Select(item => (Item: item, Setting: settingOf(item))).ToList();
        _given.AddRange(all.Select(static one => one.Setting));
        return [.. all.Where(one => _isNew(one.Setting)).Select(static one => one.Item)];
    }

    /// <summary>Records the new and the removed settings, after all changes have succeeded.</summary>
    public Task RecordAsync()
    {
        var removed = _known.ExceptBy(_given.Select(static one => one.SettingKey), static one => one.SettingKey);
        var changed = _given.Take(StartupSettings.MaxRecorded).Concat(removed).Where(_isNew);
        return SideBySide.RunAsync(StartupSettings.record(broker.Auditor.Itself, flag, changed), one => SubmitAsync(one));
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
