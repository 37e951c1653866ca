using System.Net.Sockets;
using System.Runtime.CompilerServices;
using Npgsql;
using Npgsql.Internal;

#pragma warning disable NPG9001 // The driver's version is pinned, and the tests use each of these members.

namespace Tansu.Adapters.Stores;

/// <summary>Abandons statements without waiting for a server that may be gone.</summary>
/// <remarks>
/// The driver reacts to a cancelled token by connecting to the same address again. It blocks the cancelling thread and
/// the statement for up to <c>connect_timeout</c>, and has no setting against that. So this class sends
/// the cancel request itself, and tells the driver that it has been sent.
/// </remarks>
internal static class PostgresCancellation
{
    /// <summary>A pooler forwards a cancel request only while the statement's own connection is open.</summary>
    private static readonly TimeSpan DeliveryTime = TimeSpan.FromSeconds(1);

    /// <summary>
    /// Runs statements. A cancellation closes the connection, and returns only when the driver has stopped using the
    /// caller's buffers. The statement may have taken effect then, or may still do so.
    /// </summary>
    public static async Task<T> RunAsync<T>(
        this NpgsqlConnection connection,
        Func<NpgsqlConnection, CancellationToken, Task<T>> run,
        CancellationToken token)
    {
        token.ThrowIfCancellationRequested();
        using var own = new CancellationTokenSource();
        var running = run(connection, own.Token);
        await ((Task)running).WaitAsync(token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (running.IsCompleted || ConnectorOf(connection) is not { } connector)
        {
            return await running.ConfigureAwait(false);
        }

        SetIsCancelSent(connector, true);
        await own.CancelAsync().ConfigureAwait(false);
        var cancelling = SendCancelAsync(connector);
        if (Transfer.Current?.Stall != TransferStall.Dropped)
        {
            await cancelling.WaitAsync(DeliveryTime, CancellationToken.None)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        SocketOf(connector).Dispose();
        await ((Task)running).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await connection.CloseAsync().ConfigureAwait(false);
        throw new OperationCanceledException(token);
    }

    /// <summary>Whether the server has closed an idle connection, or has announced that with an error.</summary>
    public static bool IsClosedByServer(this NpgsqlConnection connection) =>
        ConnectorOf(connection) is not { } connector || SocketOf(connector).Poll(0, SelectMode.SelectRead);

    /// <summary>Ends a wait for a lock or a standby, which would keep the session after its connection.</summary>
    private static async Task SendCancelAsync(NpgsqlConnector connector)
    {
        var (processId, secretKey) = (ProcessIdOf(connector), SecretKeyOf(connector));
        var sending = Task.Factory.StartNew(
            () => DoCancelRequest(NewConnectorLike(connector), processId, secretKey),
            CancellationToken.None,
            TaskCreationOptions.LongRunning | TaskCreationOptions.RunContinuationsAsynchronously,
            TaskScheduler.Default);
        await sending.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    [UnsafeAccessor(UnsafeAccessorKind.Method, Name = "get_Connector")]
    private static extern NpgsqlConnector? ConnectorOf(NpgsqlConnection connection);

    [UnsafeAccessor(UnsafeAccessorKind.Field, Name = "_socket")]
    private static extern ref Socket SocketOf(NpgsqlConnector connector);

    [UnsafeAccessor(UnsafeAccessorKind.Method, Name = "get_BackendProcessId")]
    private static extern int ProcessIdOf(NpgsqlConnector connector);

    [UnsafeAccessor(UnsafeAccessorKind.Field, Name = "_backendSecretKey")]
    private static extern ref int SecretKeyOf(NpgsqlConnector connector);

    [UnsafeAccessor(UnsafeAccessorKind.Method, Name = "set_PostgresCancellationPerformed")]
    private static extern void SetIsCancelSent(NpgsqlConnector connector, bool value);

    [UnsafeAccessor(UnsafeAccessorKind.Constructor)]
    private static extern NpgsqlConnector NewConnectorLike(NpgsqlConnector connector);

    [UnsafeAccessor(UnsafeAccessorKind.Method)]
    private static extern void DoCancelRequest(NpgsqlConnector connector, int processId, int secretKey);
}
