using Tansu.Adapters.Stores;
using Tansu.Engine.Checking;
using Tansu.Engine.Standby;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Stores;

/// <summary>The store that a check or a drill reads, with its data store.</summary>
internal sealed class CheckTarget(string url, string? dataUrl, CommandOutput output)
{
    public StorePatience Patience { get; } = StoreUrl.PatienceWith(
        url,
        dataUrl,
        StorePatience.OfCommand,
        new TroubleNotice(output.Notice, TimeProvider.System).Tell,
        TimeProvider.System);

    public DataStoreCheck Stores => field ??= new(
        options => StoreUrl.OpenAsync(url, options, CancellationToken.None),
        dataUrl is null ? null : options => DataStoreConnection.OpenAsync(dataUrl, options, CancellationToken.None),
        Patience);

    public StorePlace Place => new(url, Stores.IsAttached ? dataUrl : null, StoreOptions.Default, StoreUrl.OpenAsync);

    /// <summary>Locates another copy. A data store that the checked store does not use may belong to it.</summary>
    public StorePlace Beside(string other) =>
        new(other, Stores.IsAttached ? null : dataUrl, StoreOptions.Default, StoreUrl.OpenAsync);

    public StoreChecker NewChecker() => new(Stores.OpenAsync, Patience) { OnProgress = CheckCommand.Progress(output) };
}
