using Tansu.Adapters.Memory;
using Tansu.Adapters.Stores;
using Tansu.Broker.Network;
using Tansu.Broker.Usage;
using Tansu.Codec;
using Tansu.Codec.Messages;

namespace Tansu.Broker.Requests;

/// <summary>
/// Serves one Kafka API in a range of versions. One instance serves all connections, from many threads.
/// </summary>
internal abstract class Handler
{
    private readonly ErrorTally _errors = new();
    private long _requestCount;
    private long _requestBytes;
    private long _responseBytes;

    private protected Handler(string name, short apiKey, short lowestVersion, short highestVersion)
    {
        Name = name;
        ApiKey = apiKey;
        LowestVersion = lowestVersion;
        HighestVersion = highestVersion;
        Permissions = ApiPermissions.For(name);
    }

    /// <summary>Kafka's name of the API.</summary>
    public string Name { get; }

    /// <summary>The API's number on the wire.</summary>
    public short ApiKey { get; }

    /// <summary>The lowest version served.</summary>
    public short LowestVersion { get; }

    /// <summary>The highest version served.</summary>
    public short HighestVersion { get; }

    /// <summary>
    /// The lowest version that ApiVersions names. Old clients need a lower one than is served for some APIs.
    /// </summary>
    public virtual short LowestAdvertisedVersion => LowestVersion;

    /// <summary>
    /// Whether requests of this API start before earlier ones of the same connection and API have their reply, so that
    /// they share commits. Such an API must submit its writes before it first awaits. It must not read anything that an
    /// earlier request of the API wrote.
    /// </summary>
    public virtual bool IsPipelined => false;

    /// <summary>The permissions that the API needs.</summary>
    public ApiPermissions Permissions { get; }

    /// <summary>The number of requests so far.</summary>
    public long RequestCount => Interlocked.Read(ref _requestCount);

    /// <summary>The number of bytes in all requests.</summary>
    public long RequestBytes => Interlocked.Read(ref _requestBytes);

    /// <summary>The number of bytes in all responses.</summary>
    public long ResponseBytes => Interlocked.Read(ref _responseBytes);

    /// <summary>The time from reading a request until its reply is ready to be sent.</summary>
    public Histogram Latency { get; } = Histogram.OfMicroseconds();

    /// <summary>The parts of the requests' time.</summary>
    public RequestParts Parts { get; } = new();

    /// <summary>The error codes in responses, with their counts.</summary>
    public IEnumerable<KeyValuePair<ErrorCode, long>> ErrorCounts => _errors.All;

    /// <summary>Whether a version is served.</summary>
    public bool Serves(short version) => version >= LowestVersion && version <= HighestVersion;

    /// <summary>Counts a request.</summary>
    internal void CountRequest(int bytes)
    {
        Interlocked.Increment(ref _requestCount);
        Interlocked.Add(ref _requestBytes, bytes);
    }

    /// <summary>Counts a response and its errors.</summary>
    internal void CountResponse(object? response, TimeSpan latency, RequestContext context)
    {
        Latency.Record(latency);
        var counted = context.CountsErrors ? response as IHasErrors : null;
        counted?.CountErrors(_errors);
        if (context.Sender is { } sender)
        {
            counted?.CountErrors(sender);
        }
    }

    /// <summary>Counts the bytes of a reply.</summary>
    internal void CountReply(Reply? reply) => Interlocked.Add(ref _responseBytes, reply?.Length ?? 0);

    /// <summary>Whether the version has tagged fields (KIP-482), in the request's header as well.</summary>
    internal abstract bool IsFlexible(short version);

    /// <summary>Reads the request, has it handled, and writes the response. Null if there is no reply.</summary>
    internal abstract ValueTask<Reply?> ProcessAsync(RequestContext context, ref KafkaReader reader);
}

/// <summary>
/// Serves one Kafka API: makes commands of a request, and a response of their outcome. The rules are in Tansu.Domain.
/// </summary>
/// <typeparam name="TRequest">The generated request.</typeparam>
/// <typeparam name="TResponse">The generated response.</typeparam>
internal abstract class Handler<TRequest, TResponse> : Handler
    where TRequest : class, IMessage<TRequest>
    where TResponse : class, IMessage<TResponse>
{
    private const short ApiVersionsKey = 18;

    /// <summary>Serves every version that the codec knows.</summary>
    protected Handler()
        : this(TRequest.LowestVersion, TRequest.HighestVersion)
    {
    }

    /// <summary>Serves some of the versions that the codec knows.</summary>
    /// <exception cref="ArgumentOutOfRangeException">The codec does not know one of them.</exception>
    protected Handler(short lowestVersion, short highestVersion)
        : base(NameOf(), TRequest.ApiKey, lowestVersion, highestVersion)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(lowestVersion, TRequest.LowestVersion);
        ArgumentOutOfRangeException.ThrowIfLessThan(lowestVersion, TResponse.LowestVersion);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(highestVersion, TRequest.HighestVersion);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(highestVersion, TResponse.HighestVersion);
    }

    /// <summary>
    /// Answers a request. It starts when earlier requests of the connection have their reply. If the API is pipelined
    /// (<see cref="Handler.IsPipelined"/>), it starts when the call for the earlier one has returned its task.
    /// </summary>
    /// <param name="context">The version, the client and the connection.</param>
    /// <param name="request">The request. Its bytes and records are valid until the reply has been sent.</param>
    /// <returns>The response; null if the client asked for none, or to drop the request and disconnect.</returns>
    /// <exception cref="CloseConnectionException">The API has no error code for the failure.</exception>
    public abstract ValueTask<TResponse?> HandleAsync(RequestContext context, TRequest request);

    internal sealed override bool IsFlexible(short version) => version >= TRequest.FirstFlexibleVersion;

    internal sealed override ValueTask<Reply?> ProcessAsync(RequestContext context, ref KafkaReader reader)
    {
        if (context.Messages is not { } messages)
        {
            return RespondAsync(context, TRequest.Read(ref reader, context.Version));
        }

        // The earlier request may have been given up while it waited for memory. This one must not take effect then.
        context.ClientGone.ThrowIfCancellationRequested();
        var request = TryRead(reader, context.Version, MessageBudget.NarrowBytes, out var costBytes);
        if (request is null)
        {
            lock (messages.Measuring)
            {
                request = TryRead(reader, context.Version, messages.LimitBytes, out costBytes)
                    ?? throw messages.Refusal($"its {Name} request has so many array elements or names that it");
            }
        }

        costBytes += MessageBudget.CopiedBytesOf(ApiKey, context.Length);
        if (costBytes > MessageBudget.FreeBytes)
        {
            var budget = messages.For(ApiKey, costBytes);
            if (!budget.TryHold(costBytes))
            {
                return RespondLaterAsync(context, reader.Rest, budget, costBytes);
            }

            context.RequestMemory = new HeldMemory(budget, costBytes);
        }
        else
        {
            context.ChargeObjects(costBytes);
        }

        return RespondAsync(context, request);
    }

    /// <summary>Writes a response with its header.</summary>
    /// <param name="response">The response; null for no reply.</param>
    /// <param name="version">The request's version.</param>
    /// <param name="correlationId">The request's correlation id.</param>
    /// <param name="borrowed">Memory that the response refers to. The reply disposes it; without a reply it is disposed
    /// here.</param>
    /// <param name="write">Writes the response in place of its own method.</param>
    internal static Reply? Write(TResponse? response, short version, int correlationId, IDisposable? borrowed, Action<KafkaWriter>? write = null)
    {
        if (response is null)
        {
            borrowed?.Dispose();
            return null;
        }

        KafkaWriter? writer = null;
        try
        {
            writer = new KafkaWriter();
            writer.WriteInt32(correlationId);
            // The reply to ApiVersions has the old header: its client does not know yet whether the broker reads
            // flexible versions (KIP-511).
            if (version >= TResponse.FirstFlexibleVersion && TResponse.ApiKey != ApiVersionsKey)
            {
                writer.WriteUnsignedVarint(0);
            }

            if (write is null)
            {
                response.Write(writer, version);
            }
            else
            {
                write(writer);
            }

            return new Reply(writer, borrowed);
        }
        catch
        {
            writer?.Dispose();
            borrowed?.Dispose();
            throw;
        }
    }

    /// <summary>Reads a request with a copy of the reader; null if it costs more than the limit.</summary>
    private static TRequest? TryRead(KafkaReader reader, short version, long maxCostBytes, out long costBytes)
    {
        reader.MaxCostBytes = maxCostBytes;
        try
        {
            return TRequest.Read(ref reader, version);
        }
        catch (KafkaFormatException) when (reader.CostBytes > maxCostBytes)
        {
            return null;
        }
        finally
        {
            costBytes = reader.CostBytes;
        }
    }

    /// <summary>Waits for memory with only the request's bytes, and then reads them again.</summary>
    private ValueTask<Reply?> RespondLaterAsync(
        RequestContext context, ReadOnlyMemory<byte> body, ByteBudget budget, long costBytes) =>
        context.StartWithMemoryAsync(HeldMemory.TakeSmallestFirstAsync(budget, costBytes, context.ClientGone), () =>
        {
            var reader = new KafkaReader(body);
            return RespondAsync(context, TRequest.Read(ref reader, context.Version));
        });

    private async ValueTask<Reply?> RespondAsync(RequestContext context, TRequest request)
    {
        // A producer with acks=0 never retries, so its records are stored however late they are.
        using var ticket = request is ProduceRequest { Acks: 0 } ? null : context.Ticket?.Enter();
        var clock = new RequestClock(this, context);
        context.Clock = clock;
        context.Permissions = Permissions;
        if (context.RequestMemory is { } memory)
        {
            context.DisposeAfterReply(memory);
        }

        try
        {
            if (request is ProduceRequest produce)
            {
                context.NoteBatches(produce);
            }

            if (!IsPipelined && context.RenewPermissions is { } renew && !Permissions.Needs.IsEmpty)
            {
                await renew();
            }

            var handling = HandleAsync(context, request);
            clock.Wait();
            var response = await handling;
            if (response is null && request is not ProduceRequest { Acks: 0 })
            {
                throw new RequestDroppedException();
            }

            clock.Ready();
            CountResponse(response, clock.Latency, context);
            if (context.Quotas is { } quotas && response is IThrottled throttled)
            {
                context.Use(quotas.RequestTime, clock.Local.TotalSeconds * 100);
                throttled.ThrottleTimeMs = context.Connection.HeldBackMs;
            }

            var reply = Write(response, context.Version, context.CorrelationId, context.TakeBorrowed(), context.WriteResponse);
            CountReply(reply);
            context.Sender?.AddRequest(context.Length, reply?.Length ?? 0, context.Connection.HeldBackMs);
            if (reply is null)
            {
                clock.EndWithoutReply();
            }
            else
            {
                // The objects are garbage now. Only the reply's bytes stay until the client has taken them.
                context.WriteResponse = null;
                context.RequestMemory?.ShrinkTo(reply.Length);
                context.ResponseMemory?.ShrinkTo(reply.Length);
                reply.Observer = clock;
                reply.EndsConnection = context.EndsConnection;
            }

            return reply;
        }
        catch (Exception failure)
        {
            context.Sender?.AddRequest(context.Length, 0, 0);
            var isAbandoned = failure is OperationCanceledException or RequestDroppedException;
            context.Sender?.Add(Counted.Errors, context.CountsErrors && !isAbandoned ? 1 : 0);
            context.TakeBorrowed()?.Dispose();
            throw;
        }
    }

    private static string NameOf()
    {
        const string suffix = "Request";
        var name = typeof(TRequest).Name;
        return name.EndsWith(suffix, StringComparison.Ordinal) ? name[..^suffix.Length] : name;
    }
}
