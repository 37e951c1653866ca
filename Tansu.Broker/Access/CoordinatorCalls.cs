using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Broker.Access;

/// <summary>
/// Asks the coordinators of groups and transactions, and turns refusals and failures of the store into Kafka's error
/// codes.
/// </summary>
internal static class CoordinatorCalls
{
    /// <summary>Asks a group for a request.</summary>
    /// <returns>The reply, or why there is none.</returns>
    public static async ValueTask<(GroupReply? Reply, ErrorCode Error)> AskGroupAsync(
        this GroupAccess broker,
        RequestContext context,
        Operation operation,
        string groupId,
        GroupCommand command)
    {
        var (shard, error) = broker.FindGroup(context, operation, groupId);
        return shard is null
            ? (null, error)
            : await AskGroupAsync(() => shard.Groups.AskAsync(groupId, command, broker.Settings.CoordinatorTimeout));
    }

    /// <summary>Asks a group.</summary>
    /// <param name="ask">Sends the command.</param>
    /// <param name="tooLarge">The API's error code for a request that does not fit into an entry.</param>
    /// <returns>The reply, or why there is none.</returns>
    public static async ValueTask<(GroupReply? Reply, ErrorCode Error)> AskGroupAsync(
        Func<Task<GroupReply>> ask,
        ErrorCode tooLarge = ErrorCode.UnknownServerError)
    {
        try
        {
            var reply = await ask();
            var error = reply is GroupReply.GroupRefused refused ? Errors.Of(refused.refusal) : ErrorCode.None;
            return (error == ErrorCode.None ? reply : null, error);
        }
        catch (Exception failure) when (ErrorOf(failure, tooLarge) is { } error)
        {
            return (null, error);
        }
    }

    /// <summary>Asks about a transactional id.</summary>
    /// <returns>The reply, or why there is none.</returns>
    public static async ValueTask<(TransactionReply? Reply, ErrorCode Error)> AskTransactionAsync(Func<Task<TransactionReply>> ask)
    {
        TransactionReply? reply = null;
        var error = await GuardAsync(async () =>
        {
            reply = await ask();
            return reply is TransactionReply.TransactionRefused refused ? Errors.Of(refused.refusal) : ErrorCode.None;
        });
        return (error == ErrorCode.None ? reply : null, error);
    }

    /// <summary>Turns a failure of the store into an error upon which clients ask again.</summary>
    /// <param name="ask">Asks the coordinator.</param>
    /// <param name="tooLarge">The API's error code for a request that does not fit into an entry: Kafka has
    /// several.</param>
    public static async ValueTask<ErrorCode> GuardAsync(Func<Task<ErrorCode>> ask, ErrorCode tooLarge = ErrorCode.UnknownServerError)
    {
        try
        {
            return await ask();
        }
        catch (Exception failure) when (ErrorOf(failure, tooLarge) is { } error)
        {
            return error;
        }
    }

    /// <summary>
    /// Like GuardAsync, for a request that waits for other members. The wait ends when the client or the broker goes
    /// away.
    /// </summary>
    public static async ValueTask<ErrorCode> GuardWaitAsync(
        this RequestContext context,
        Func<CancellationToken, Task<ErrorCode>> ask)
    {
        var handover = context.Connection.Handover;
        using var ended = CancellationTokenSource.CreateLinkedTokenSource(
            context.ClientGone, context.Stopping, handover.Begun);
        var begun = context.Connection.TimeProvider.GetTimestamp();
        try
        {
            return await GuardAsync(() => ask(ended.Token));
        }
        catch (OperationCanceledException) when (!context.ClientGone.IsCancellationRequested)
        {
            // Kafka sends the same error. COORDINATOR_NOT_AVAILABLE would crash a KafkaJS consumer.
            handover.TryRedirectMember();
            return ErrorCode.NotCoordinator;
        }
        finally
        {
            context.Clock?.AddIntendedWait(begun);
        }
    }

    /// <summary>The error code for a failed command; null for a bug.</summary>
    private static ErrorCode? ErrorOf(Exception failure, ErrorCode tooLarge) =>
        Errors.Of(failure, ApiFamily.Coordinator)?.Error ?? (failure is EntryTooLargeException ? tooLarge : null);
}
