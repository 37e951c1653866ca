namespace Tansu.Adapters.Stores;

/// <summary>A store whose logs can be deleted, so that a standby with broken logs can be filled again.</summary>
internal interface IResettableStore
{
    /// <summary>Deletes logs, all marks, and finally the cluster object. Dispose the store afterwards.</summary>
    /// <param name="logNames">The logs, in the order of their deletion.</param>
    /// <param name="confirmAsync">Runs before each deletion, and throws if that is no longer safe.</param>
    /// <param name="cancellationToken">Stops between two deletions.</param>
    Task ResetAsync(IReadOnlyList<string> logNames, Func<Task> confirmAsync, CancellationToken cancellationToken);
}
