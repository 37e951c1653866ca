using Tansu.Adapters.Stores;
using Tansu.Codec.Storage;
using Tansu.Engine.Background;

namespace Tansu.Engine.Restoring;

/// <summary>The open parent of a fork, which keeps the objects that the fork reads.</summary>
internal sealed class ForkParent(SourceStore parent, ClusterObject fork, TimeProvider clock) : IAsyncDisposable
{
    private static readonly Pause BetweenLooks = Pause.Of(TimeSpan.FromMinutes(1));

    /// <summary>Ends the broker with <see cref="StoreRefusedException"/> once the fork has ended.</summary>
    public Job Job => field ??= new Job("fork", LookAsync)
    {
        FirstPause = BetweenLooks,

        // Readers of the parent's objects report a store that is away.
        IsFatal = static failure => failure is not (StoreUnavailableException or ObjectDisposedException),
        OnFailure = static (_, _) => BetweenLooks,
        IsQuiet = static _ => true,
    };

    /// <summary>Opens the parent of the cluster in a store; null if the cluster is no fork.</summary>
    /// <exception cref="StoreRefusedException">The parent cannot be opened, or the fork has ended.</exception>
    public static async Task<ForkParent?> OpenAsync(
        IStore store, ClusterObject identity, StoreOpener open, TimeProvider clock, CancellationToken cancellationToken)
    {
        if (identity.ParentUrl.Length == 0)
        {
            return null;
        }

        if (store.Data is not null)
        {
            throw new StoreRefusedException(
                "this cluster is a fork, which cannot have a data store: remove --data-store.");
        }

        var parent = await SourceStore.OpenParentAsync(identity, open, cancellationToken);
        try
        {
            await parent.RequireHoldAsync(identity, clock.GetUtcNow(), cancellationToken);
            return new ForkParent(parent, identity, clock);
        }
        catch
        {
            await parent.DisposeAsync();
            throw;
        }
    }

    /// <summary>Joins the fork's own store with the parent. Disposing the result disposes both.</summary>
    public IStore Join(IStore own) => new ForkedStore(own, parent.First, parent.Blobs, fork.NewestParentObjectMs, this);

    public ValueTask DisposeAsync() => parent.DisposeAsync();

    private async Task<Pause> LookAsync(CancellationToken stopping)
    {
        await parent.RequireHoldAsync(fork, clock.GetUtcNow(), stopping).WaitAsync(stopping);
        return BetweenLooks;
    }
}
