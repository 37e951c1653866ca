using System.Net;
using Tansu.Broker.Network;
using Tansu.Broker.Quotas;
using Tansu.Broker.Usage;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Log;

namespace Tansu.Broker.Requests;

/// <summary>A request without its content: its client, its connection and its version.</summary>
/// <param name="connection">The client's connection.</param>
/// <param name="version">The version of the API.</param>
/// <param name="correlationId">The client's number for the request.</param>
/// <param name="clientId">The client's <c>client.id</c>.</param>
/// <param name="frame">The memory of a request that came from a socket.</param>
internal sealed class RequestContext(
    ConnectionInfo connection, short version, int correlationId, string? clientId, FrameBuffer? frame = null)
{
    private List<IDisposable>? _borrowed;

    /// <summary>Lets the next request start, after this one has waited for memory.</summary>
    private TaskCompletionSource? _passed;

    /// <summary>Creates the context in which the authorizer judges the sender of an HTTP request.</summary>
    public static RequestContext OfHttp(string principal, IPAddress address, UserGroups groups, TimeProvider clock) => new(
        new ConnectionInfo(0, "", "", CancellationToken.None)
        {
            Principal = principal,
            Address = address,
            Groups = groups,
            TimeProvider = clock,
        },
        0, 0, null);

    /// <summary>The timestamp at which the request began to arrive; null if it is not known.</summary>
    public long? ArrivedAt => frame?.ArrivedAt;

    /// <inheritdoc cref="FrameBuffer.Ticket"/>
    public RequestTicket? Ticket => frame?.Ticket;

    /// <summary>The log of slow requests; null if they are not logged.</summary>
    public SlowRequestLog? SlowRequests { get; init; }

    /// <summary>The request's clock; null before the request is handled.</summary>
    public RequestClock? Clock { get; set; }

    /// <summary>The memory budget for the objects of requests; null for no limit.</summary>
    public MessageBudget? Messages { get; init; }

    /// <inheritdoc cref="ApiTable.RenewPermissions"/>
    public Func<Task>? RenewPermissions { get; init; }

    /// <summary>The memory for the request's objects; null if they are too few to count.</summary>
    public HeldMemory? RequestMemory { get; set; }

    /// <summary>The memory for a response that lists the state; null for other responses and small ones.</summary>
    public HeldMemory? ResponseMemory { get; set; }

    /// <summary>Writes the response in place of its own method, if parts of it are written already.</summary>
    public Action<KafkaWriter>? WriteResponse { get; set; }

    /// <summary>The permissions that the request's API may ask for.</summary>
    public ApiPermissions Permissions { get; set; } = ApiPermissions.None;

    /// <summary>Whether the request was allowed an operation that changes something.</summary>
    public bool MayChange { get; set; }

    /// <summary>The client's quotas; null if the cluster has none.</summary>
    public ClientQuotas? Quotas { get; init; }

    /// <summary>The client and the user for whom the request counts; null if requests are not counted.</summary>
    public Sender? Sender { get; init; }

    /// <summary>The broker's counts by client; null if it keeps none.</summary>
    public BrokerUsage? Usage { get; init; }

    /// <summary>False for the console, whose errors are routine: it probes for a group's type, for example.</summary>
    public bool CountsErrors { get; init; } = true;

    /// <summary>False for the console, which cannot retry an empty fetch. Its next call is rejected instead.</summary>
    public bool DefersFetches { get; init; } = true;

    /// <summary>The client, as <see cref="Creators"/> counts it.</summary>
    public Creator Creator => new(
        BrokerUsage.Cut(ClientId).ToString(),
        Connection.Software,
        BrokerUsage.Cut(Connection.Principal).ToString(),
        Connection.Address);

    /// <summary>The length of the request in bytes; 0 if it did not come from a socket.</summary>
    public int Length => frame?.OutlinedLength ?? frame?.Length ?? 0;

    /// <summary>Whether the request is too large, and has come without its records.</summary>
    public bool IsOutline => frame?.OutlinedLength is not null;

    /// <summary>The client's connection, which knows the listener and whether the broker is stopping.</summary>
    public ConnectionInfo Connection { get; } = connection;

    /// <summary>The version of request and response.</summary>
    public short Version { get; } = version;

    /// <summary>The client's number for the request.</summary>
    public int CorrelationId { get; } = correlationId;

    /// <summary>The client's <c>client.id</c>; null if it has none.</summary>
    public string? ClientId { get; } = clientId;

    /// <summary>Cancelled when the client no longer waits for the reply: waits end, but commits go on.</summary>
    public CancellationToken ClientGone { get; init; }

    /// <summary>Cancelled when the broker stops: a long poll then answers with the records that there are.</summary>
    public CancellationToken Stopping => Connection.Stopping;

    /// <summary>
    /// Keeps the connection's next request of a pipelined API from starting. It starts when this work has ended, or
    /// earlier if the work completes the source that it gets. Call this before the handler first awaits.
    /// </summary>
    /// <param name="work">The work; the source that it gets lets the next request start.</param>
    public async ValueTask<TResult> HoldFollowingAsync<TResult>(Func<TaskCompletionSource, ValueTask<TResult>> work)
    {
        var passed = _passed ?? HoldFollowing();
        _passed = null;
        try
        {
            return await work(passed);
        }
        finally
        {
            passed.TrySetResult();
        }
    }

    /// <summary>
    /// Starts the handler when the request has its memory. The connection's next request does not start before that.
    /// </summary>
    public async ValueTask<Reply?> StartWithMemoryAsync(ValueTask<HeldMemory> memory, Func<ValueTask<Reply?>> start)
    {
        _passed = HoldFollowing();
        ValueTask<Reply?> reply;
        try
        {
            RequestMemory = await memory;
            reply = start();

            // The function refers to the request's bytes, which the handler may release long before its reply.
            start = null!;
        }
        catch
        {
            Connection.Batches.NoteUnreadRequest();
            throw;
        }
        finally
        {
            // A handler that holds the next request for longer has taken the source.
            _passed?.TrySetResult();
        }

        return await reply;
    }

    /// <summary>Notes the batches of a Produce request, whichever handler gets it.</summary>
    public void NoteBatches(ProduceRequest request)
    {
        if (IsOutline)
        {
            Connection.Batches.NoteUnreadRequest();
        }
        else
        {
            Connection.Batches.Arrive(request);
        }
    }

    /// <summary>Whether the broker closes the connection after the reply.</summary>
    public bool EndsConnection { get; private set; }

    /// <summary>Has the broker close the connection after the reply.</summary>
    public void EndConnection() => EndsConnection = true;

    /// <summary>
    /// Notes that the request has used an amount of a quota, and holds the client back if that is too much.
    /// </summary>
    public void Use(QuotaUse? quota, double amount)
    {
        if (quota is not null)
        {
            Connection.HoldBack(quota.Record(amount));
        }
    }

    /// <summary>
    /// Notes that the request is to create or delete partitions. False if the client has exceeded its quota before: it
    /// is held back, and the request refused.
    /// </summary>
    /// <param name="partitions">The number of partitions.</param>
    /// <param name="isRefusable">
    /// Whether the request's version knows THROTTLING_QUOTA_EXCEEDED (KIP-599). Older clients are only held back.
    /// </param>
    public bool TryMutate(int partitions, bool isRefusable)
    {
        if (Quotas?.Mutations is not { } quota)
        {
            return true;
        }

        var excess = isRefusable ? quota.TryRecord(partitions) : quota.Record(partitions);
        Connection.HoldBack(excess);
        return !isRefusable || excess == TimeSpan.Zero;
    }

    /// <summary>
    /// Gives the request's memory back before a long wait, such as for a rebalance. The handler must first drop all
    /// slices of the request's bytes.
    /// </summary>
    public void ReleaseRequest()
    {
        RequestMemory?.Dispose();
        frame?.Dispose();
    }

    /// <summary>Leaves the request's memory to the garbage collector, because the store may still read it.</summary>
    public void AbandonFrame() => frame?.Abandon();

    /// <inheritdoc cref="FrameBuffer.ChargeObjects"/>
    public void ChargeObjects(long costBytes) => frame?.ChargeObjects(costBytes);

    /// <summary>
    /// Keeps something until the reply has been sent, such as memory that the response refers to. It is then disposed,
    /// also if there is no reply.
    /// </summary>
    public void DisposeAfterReply(IDisposable borrowed) => (_borrowed ??= []).Add(borrowed);

    /// <summary>Hands over everything that <see cref="DisposeAfterReply"/> keeps; null if it keeps nothing.</summary>
    internal IDisposable? TakeBorrowed()
    {
        if (_borrowed is null)
        {
            return null;
        }

        var all = new Borrowed(_borrowed);
        _borrowed = null;
        return all;
    }

    private TaskCompletionSource HoldFollowing()
    {
        var passed = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        Connection.HoldFollowing(passed.Task);
        return passed;
    }

    private sealed class Borrowed(List<IDisposable> items) : IDisposable
    {
        public void Dispose()
        {
            foreach (var item in items)
            {
                item.Dispose();
            }
        }
    }
}
