using Tansu.Adapters.Stores;
using Tansu.Domain;
using Tansu.Engine.Background;

namespace Tansu.Engine.Standby;

/// <summary>The standby that the store records, whatever this broker's flags say (decision 0070).</summary>
public sealed class RecordedStandby
{
    /// <summary>The remedy for <see cref="Problem"/>.</summary>
    public const string Remedy = "Restart the broker with --standby-store, or run `tansu standby detach --execute`.";

    /// <summary>The interval at which a broker checks whether another one has detached the standby.</summary>
    private static readonly TimeSpan RecheckEvery = TimeSpan.FromSeconds(15);

    private static readonly PairLocations Corrupt = new("", "(unknown: standby/locations is corrupt)", Guid.Empty);

    private readonly IStore _store;
    private readonly JobRunner _runner;
    private readonly CommonOptions _options;
    private readonly bool _mayNeglect;
    private readonly Job _job;
    private string? _neglectedUrl;

    internal RecordedStandby(IStore store, JobRunner runner, bool mayNeglect, CommonOptions options)
    {
        (_store, _runner, _mayNeglect, _options) = (store, runner, mayNeglect, options);
        _job = new Job("standby watch", CheckAsync)
        {
            OnFailure = static (_, _) => Pause.Of(RecheckEvery),
            IsQuiet = static _ => true,
        };
    }

    /// <summary>Describes a standby that this broker does not update; null if there is none.</summary>
    public string? Problem => _neglectedUrl is { } url
        ? $"The cluster has the standby {url}, but a broker runs without --standby-store and does not update it."
        : null;

    private CancellationToken Stopping => _runner.Stopping(Stage.Housekeeping);

    /// <summary>Starts looking for a neglected standby, in the background.</summary>
    public void Watch()
    {
        if (_mayNeglect && _store.Marks is not null)
        {
            _runner.Start(Stage.Housekeeping, _job);
        }
    }

    /// <summary>Reads the URL of a standby that this broker does not update; null if there is none.</summary>
    public async Task<string?> FindNeglectedAsync() => NeglectedIn(await ReadAsync());

    /// <summary>Removes the standby from the record. The standby itself is not touched, and may be lost.</summary>
    public async Task DetachAsync()
    {
        if (await ReadAsync() is { } record)
        {
            await record.Detached().SaveAsync(_store, Stopping);
            _neglectedUrl = null;
        }
    }

    /// <summary>Lists the standbys that an erasure by this broker does not reach.</summary>
    /// <param name="standby">The standby of this broker; null if it has none.</param>
    internal async Task<IEnumerable<Remain>> FindRemainsAsync(StorePlace? standby)
    {
        var record = await ReadAsync();

        // The record names another broker's standby until this broker's next audit.
        var isOthers = standby is not null && record is not null && !ReferenceEquals(record, Corrupt);
        var former = ((isOthers ? record!.Detached() : record)?.FormerUrls ?? [])
            .Where(url => standby is null || !StoreLocator.IsAt(standby, url))
            .Select(Remains.formerStandby);
        return NeglectedIn(record) is { } url ? former.Prepend(Remains.standby(url)) : former;
    }

    private string? NeglectedIn(PairLocations? record) =>
        _mayNeglect && record is { PartnerUrl: not "" } ? record.PartnerUrl : null;

    private async Task<Pause> CheckAsync(CancellationToken stopping) =>
        await FindNeglectedAsync() is null ? Pause.UntilWoken : Pause.Of(RecheckEvery);

    private async Task<PairLocations?> ReadAsync()
    {
        var record = await PairLocations.ReadAsync(_store, Corrupt, Stopping);
        var url = NeglectedIn(record);
        if (Interlocked.Exchange(ref _neglectedUrl, url) is null && Problem is { } problem)
        {
            _options.OnNotice?.Invoke($"{problem} {Remedy}");
            _job.Wake();
        }

        return record;
    }
}
