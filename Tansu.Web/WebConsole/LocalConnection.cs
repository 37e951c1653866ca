using System.Buffers.Binary;
using System.Diagnostics;
using Tansu.Broker.Access;
using Tansu.Broker.Network;
using Tansu.Broker.Operations;
using Tansu.Broker.Quotas;
using Tansu.Broker.Requests;
using Tansu.Client;
using Tansu.Client.Operations;
using Tansu.Codec;
using Tansu.Engine;
using Tansu.Tool.Connecting;
using Tansu.Web.Http;

namespace Tansu.Web.WebConsole;

/// <summary>
/// Gives the requests of one call of the console to the broker's handlers and operations, one at a time and without a
/// socket. So permissions, quotas, validation and memory budgets hold as for any client.
/// </summary>
/// <param name="cluster">The cluster, for all of whose nodes this broker answers.</param>
/// <param name="access">The settings, the clock and the ACLs.</param>
/// <param name="operations">Tansu's own operations.</param>
/// <param name="quotas">The quotas of clients.</param>
/// <param name="dispatcher">The way to the handlers.</param>
/// <param name="budget">The memory of requests.</param>
/// <param name="user">The principal and the address of the visitor.</param>
/// <param name="maxBytes">The limit for all replies together, whose copies and objects are in no budget.</param>
internal sealed class LocalConnection(
    Cluster cluster,
    ClusterAccess access,
    OperationRequests operations,
    QuotaManager quotas,
    RequestDispatcher dispatcher,
    RequestBudget budget,
    ConnectionInfo user,
    int maxBytes)
{
    /// <summary>Room for the replies around a batch of the limit's size.</summary>
    private const int SpareBytes = 64 * 1024;

    /// <summary>Assignments count several times, since every four bytes of them become several objects.</summary>
    private const int AssignmentWeight = 8;

    private const string ClientId = "tansu-console";

    private static readonly TimeSpan ClientTimeout = TimeSpan.FromSeconds(8);

    private long _replyBytes;

    /// <summary>The time for which handlers have waited, mostly for the store.</summary>
    public TimeSpan Waited { get; private set; }

    /// <summary>The principal and the address of the visitor.</summary>
    public ConnectionInfo User => user;

    /// <summary>The client that uses this connection for every address.</summary>
    public KafkaClient Client => field ??= new(new ClientOptions
    {
        BootstrapServers = [access.Settings.Listeners[0].Told.ToAddress()],
        ClientId = ClientId,
        Timeout = ClientTimeout,
        InProcess = ExchangeAsync,
    });

    /// <summary>Gives an operation to the service, within the client's timeout.</summary>
    public Task<OperationAnswer> AskAsync(OperationCall call, CancellationToken cancellationToken) =>
        Client.RetryAsync(token => AnswerAsync(call, token), cancellationToken);

    /// <summary>Runs work that keeps none of its replies, so that these have a limit of their own.</summary>
    public async Task RunApartAsync(Func<Task> work)
    {
        var keptBytes = _replyBytes;
        _replyBytes = 0;
        try
        {
            await work();
        }
        finally
        {
            _replyBytes = keptBytes;
        }
    }

    /// <inheritdoc cref="RunApartAsync(Func{Task})"/>
    public async Task<T> RunApartAsync<T>(Func<Task<T>> work)
    {
        Task<T>? running = null;
        await RunApartAsync(Task () => running = work());
        return await running!;
    }

    private async Task<OperationAnswer> AnswerAsync(OperationCall call, CancellationToken cancellationToken)
    {
        var context = new RequestContext(user, 0, 0, ClientId)
        {
            ClientGone = cancellationToken,
            Permissions = ApiPermissions.For("DescribeConfigs"),
        };
        try
        {
            await WaitAsync(access.RenewConfigsAndAclsAsync());
            var startedAt = Stopwatch.GetTimestamp();
            var answering = operations.ServiceFor(context, mayStartChange: true).AnswerAsync(call);
            var computed = Stopwatch.GetElapsedTime(startedAt);
            context.Use(user.QuotasOf(quotas, ClientId)?.RequestTime, computed.TotalSeconds * 100);
            await WaitAsync(answering);
            var answer = await answering;

            // The caller has limited the size of a page.
            if (answer.Report is { } report and not ListPage)
            {
                Count(MessageBudget.BytesOf(OperationJson.Write(report)));
            }

            return answer;
        }
        catch (CloseConnectionException refusal)
        {
            throw new ConsoleException(ConsoleException.Refused, refusal.Message);
        }
        finally
        {
            context.TakeBorrowed()?.Dispose();
        }
    }

    /// <summary>Gives the thread back after each request, since clients may wait for it.</summary>
    private async Task WaitAsync(Task work)
    {
        var begun = access.TimeProvider.GetTimestamp();
        await work.ConfigureAwait(ConfigureAwaitOptions.ForceYielding | ConfigureAwaitOptions.SuppressThrowing);
        Waited += access.TimeProvider.GetElapsedTime(begun);
        await work;
    }

    private void Count(long replyBytes)
    {
        if ((_replyBytes += replyBytes) > maxBytes + SpareBytes)
        {
            throw ConsoleException.TooLarge();
        }
    }

    private async Task<ReplyFrame> ExchangeAsync(
        BrokerAddress address, KafkaWriter request, CancellationToken cancellationToken)
    {
        using var frame = await LocalFrames.CopyAsync(request, budget, followsProduce: false, cancellationToken);
        var apiKey = BinaryPrimitives.ReadInt16BigEndian(frame.Memory.Span);
        user.ListedNodeId = cluster.NodesBehind(user.Listener).All.FirstOrDefault(node => node.Host == address.Host && node.Port == address.Port)?.Id;
        try
        {
            var answering = dispatcher.ProcessAsync(user, frame, cancellationToken).AsTask();
            await WaitAsync(answering);
            using var reply = await answering
                ?? throw new InvalidOperationException("The console sends only requests that get a reply.");
            var hasAssignments =
                apiKey is ApiKeys.DescribeGroups or ApiKeys.ConsumerGroupDescribe or ApiKeys.ShareGroupDescribe or ApiKeys.StreamsGroupDescribe;
            Count((long)reply.Length * (hasAssignments ? AssignmentWeight : 1));
            return LocalFrames.Copy(reply);
        }
        catch (CloseConnectionException refusal)
        {
            throw new ConsoleException(ConsoleException.Refused, refusal.Message);
        }
    }
}
