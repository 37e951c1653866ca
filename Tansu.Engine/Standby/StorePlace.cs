using Tansu.Adapters.Stores;
using Tansu.Engine.Restoring;

namespace Tansu.Engine.Standby;

/// <summary>A store of a pair, with its data store if it has one. Its URL may have a password.</summary>
/// <param name="url">The store of the logs.</param>
/// <param name="dataUrl">The data store; null for none.</param>
/// <param name="options">The options of both stores.</param>
/// <param name="open">Opens a store.</param>
public sealed class StorePlace(string url, string? dataUrl, StoreOptions options, StoreOpener open)
{
    /// <summary>The store of the logs.</summary>
    public string Url => url;

    /// <summary>The data store; null for none.</summary>
    public string? DataUrl => dataUrl;

    /// <summary>The URL without secrets.</summary>
    public string Name => StoreUrl.ToKeep(url);

    /// <summary>The URL that the operator has confirmed with <c>--store-moved-from</c>; null for none.</summary>
    public string? MovedFrom { get; init; }

    internal StoreOpener Opener => open;

    internal TimeProvider Clock => options.TimeProvider;

    internal long NowMs => Clock.GetUtcNow().ToUnixTimeMilliseconds();

    /// <summary>Names another store, which is opened in the same way.</summary>
    internal StorePlace Beside(string other, string? otherData = null) => new(other, otherData, options, open);

    /// <summary>Opens the stores for writing.</summary>
    internal Task<IStore> OpenAsync(CancellationToken cancellationToken) => OpenAsync(options, cancellationToken);

    /// <summary>Opens both stores read-only, beside their brokers.</summary>
    internal Task<IStore> OpenBothToReadAsync(CancellationToken cancellationToken) =>
        OpenAsync(options with { IsReadOnly = true, IsBesideBroker = true }, cancellationToken);

    private async Task<IStore> OpenAsync(StoreOptions how, CancellationToken cancellationToken)
    {
        var first = await open(url, how, cancellationToken);
        return dataUrl is null
            ? first
            : new TwoStores(first, new(token => open(dataUrl, how with { MayBeEmpty = true }, token), Clock));
    }

    /// <summary>Opens the store of the logs beside its brokers.</summary>
    internal Task<IStore> OpenToReadAsync(CancellationToken cancellationToken) =>
        open(url, options with { IsReadOnly = true, IsBesideBroker = true, OnNotice = null }, cancellationToken);

    /// <summary>Reads the store beside its brokers, and closes it again. Creates nothing.</summary>
    /// <param name="readsAll">Whether to read all logs; otherwise only the catalog.</param>
    /// <param name="cancellationToken">Abandons the reading.</param>
    /// <exception cref="StoreRefusedException">The store holds no cluster, or is damaged.</exception>
    internal async Task<TrackedStore> LookAsync(bool readsAll, CancellationToken cancellationToken)
    {
        await using var store = await OpenToReadAsync(cancellationToken);
        var read = await TrackedStore.ReadAsync(store, url, cancellationToken);
        await (readsAll ? read.RefreshAsync(cancellationToken) : Task.CompletedTask);
        return read;
    }
}
