using System.Buffers.Binary;
using System.Net.Security;
using System.Net.Sockets;
using Tansu.Codec;
using Tansu.Codec.Messages;

namespace Tansu.Client;

/// <summary>
/// A connection to a broker. Several tasks may send requests at once, and while others wait: correlation ids match
/// responses to requests. Requests are written in the order of the calls to
/// <c>AskAsync</c>. A request that times out closes the connection, because the position of
/// the next response is then unknown.
/// </summary>
internal sealed partial class KafkaConnection : IAsyncDisposable
{
    private const int CorrelationIdBytes = 4;

    private readonly ClientOptions _options;
    private readonly SemaphoreSlim _sending = new(1, 1);
    private readonly Dictionary<int, TaskCompletionSource<ReplyFrame>> _pending = [];
    private readonly Lock _lock = new();
    private SslStream? _tls;
    private Task _receiving = Task.CompletedTask;
    private KafkaClientException? _broken;
    private int _lastCorrelationId;
    private Socket? _socket;
    private long _answers;
    private long _answersToVersions;

    private KafkaConnection(BrokerAddress address, ClientOptions options)
    {
        Address = address;
        _options = options;
    }

    /// <summary>The broker's address.</summary>
    public BrokerAddress Address { get; }

    /// <summary>The APIs and versions that the broker serves.</summary>
    public ServedVersions Served { get; private set; } = ServedVersions.None;

    /// <summary>Whether requests can still be sent.</summary>
    public bool IsOpen
    {
        get
        {
            lock (_lock)
            {
                return _broken is null;
            }
        }
    }

    /// <summary>Connects to a broker, asks for its versions (KIP-511), and logs in.</summary>
    /// <exception cref="KafkaClientException">
    /// The broker cannot be reached, is not trusted, refuses the login, or does not speak Kafka.
    /// </exception>
    public static async Task<KafkaConnection> ConnectAsync(BrokerAddress address, ClientOptions options, CancellationToken cancellationToken)
    {
        if (options.InProcess is not null)
        {
            var local = new KafkaConnection(address, options);
            local.Served = new ServedVersions(await local.AskVersionsAsync(cancellationToken));
            return local;
        }

        return await DialAsync(address, options, cancellationToken);
    }

    /// <summary>Returns the highest version of a request that both sides have.</summary>
    /// <param name="highest">The highest version that the caller can use.</param>
    /// <exception cref="KafkaClientException">Both sides have no version in common.</exception>
    public short VersionOf<TRequest>(short highest = short.MaxValue)
        where TRequest : IMessage<TRequest>
    {
        if (Served.Find<TRequest>(highest) is { } version)
        {
            return version;
        }

        var name = ApiKeys.TryGet(TRequest.ApiKey, out var api) ? api.Name : $"API {TRequest.ApiKey}";
        throw new KafkaClientException($"the broker at {Address.Text} does not support {name}", isRetriable: false);
    }

    /// <summary>Sends a request and waits for its response, which keeps no pooled memory.</summary>
    /// <exception cref="KafkaClientException">The connection broke, or no response came in time.</exception>
    /// <exception cref="OperationCanceledException">The token was cancelled; the connection is closed.</exception>
    public Task<TResponse> AskAsync<TRequest, TResponse>(TRequest request, short version, CancellationToken cancellationToken)
        where TRequest : IMessage<TRequest>
        where TResponse : IMessage<TResponse> =>
        DecodeAsync<TResponse>(ExchangeAsync(Encode(request, version), cancellationToken), version);

    /// <summary>Does the same in the highest version that the broker and the caller have.</summary>
    public Task<TResponse> AskAsync<TRequest, TResponse>(
        IRequest<TRequest, TResponse> request, CancellationToken cancellationToken, short highest = short.MaxValue)
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : IMessage<TResponse> =>
        AskAsync<TRequest, TResponse>((TRequest)request, VersionOf<TRequest>(highest), cancellationToken);

    /// <summary>Asks for the metadata of all topics, and keeps only its outline.</summary>
    /// <exception cref="KafkaClientException">The connection broke, or no response came in time.</exception>
    public async Task<ClusterOutline> AskOutlineAsync(CancellationToken cancellationToken)
    {
        var version = VersionOf<MetadataRequest>();
        var request = new MetadataRequest { Topics = version == 0 ? [] : null, AllowAutoTopicCreation = false };
        var frame = await ExchangeAsync(Encode(request, version), cancellationToken);
        try
        {
            var reader = AfterHeader<MetadataResponse>(frame, version);
            return ClusterOutline.Read(ref reader, version);
        }
        catch (KafkaFormatException failure)
        {
            throw Malformed(failure);
        }
    }

    /// <summary>
    /// Sends a request and waits for its response in pooled memory. For large and frequent responses, such as those of
    /// Fetch.
    /// </summary>
    /// <exception cref="KafkaClientException">The connection broke, or no response came in time.</exception>
    /// <exception cref="OperationCanceledException">The token was cancelled; the connection is closed.</exception>
    public Task<KafkaReply<TResponse>> AskPooledAsync<TRequest, TResponse>(
        TRequest request, short version, CancellationToken cancellationToken)
        where TRequest : IMessage<TRequest>
        where TResponse : IMessage<TResponse> =>
        DecodePooledAsync<TResponse>(ExchangeAsync(Encode(request, version), cancellationToken), version);

    /// <summary>
    /// Sends a request without a response: Produce with acks=0. The request's memory is free when the task has
    /// completed.
    /// </summary>
    /// <exception cref="KafkaClientException">The connection broke.</exception>
    public Task SendWithoutReplyAsync<TRequest>(TRequest request, short version, CancellationToken cancellationToken)
        where TRequest : IMessage<TRequest> =>
        SendAsync(Encode(request, version), answer: null, cancellationToken);

    /// <summary>Closes the connection. Waiting requests fail with an exception.</summary>
    public async ValueTask DisposeAsync()
    {
        Break(new KafkaClientException($"the connection to {Address.Text} was closed", isRetriable: true));
        await _receiving;
        if (_tls is not null)
        {
            await _tls.DisposeAsync();
        }
    }

    // Waiting is not generic, because the native program would need a copy of that code for each message.
    private async Task<TResponse> DecodeAsync<TResponse>(Task<ReplyFrame> answer, short version)
        where TResponse : IMessage<TResponse> =>
        // Do not return the frame to the pool: the message may keep slices of it.
        Decode<TResponse>(await answer, version);

    private async Task<KafkaReply<TResponse>> DecodePooledAsync<TResponse>(Task<ReplyFrame> answer, short version)
        where TResponse : IMessage<TResponse>
    {
        var frame = await answer;
        try
        {
            return new KafkaReply<TResponse>(Decode<TResponse>(frame, version), frame);
        }
        catch
        {
            frame.Dispose();
            throw;
        }
    }

    private (KafkaWriter Frame, int CorrelationId) Encode<TRequest>(TRequest request, short version)
        where TRequest : IMessage<TRequest>
    {
        var correlationId = Interlocked.Increment(ref _lastCorrelationId) & int.MaxValue;
        var header = new RequestHeader
        {
            RequestApiKey = TRequest.ApiKey,
            RequestApiVersion = version,
            CorrelationId = correlationId,
            ClientId = _options.ClientId,
        };
        var writer = new KafkaWriter();
        try
        {
            header.Write(writer, version >= TRequest.FirstFlexibleVersion ? (short)2 : (short)1);
            request.Write(writer, version);
            return (writer, correlationId);
        }
        catch (Exception failure)
        {
            writer.Dispose();
            ThrowIfUnfit(failure);
            throw;
        }
    }

    private static void ThrowIfUnfit(Exception failure)
    {
        if (failure is KafkaFormatException)
        {
            throw new KafkaClientException(
                $"a name or value in the request cannot be encoded in the Kafka protocol: {failure.Message.TrimEnd('.')}",
                isRetriable: false,
                failure);
        }
    }

    private async Task<ReplyFrame> ExchangeAsync((KafkaWriter Frame, int CorrelationId) request, CancellationToken cancellationToken)
    {
        if (_options.InProcess is { } exchange)
        {
            using var frame = request.Frame;
            return await exchange(Address, frame, cancellationToken);
        }

        // No other code may run inside the receive loop.
        var answer = new TaskCompletionSource<ReplyFrame>(TaskCreationOptions.RunContinuationsAsynchronously);
        try
        {
            await SendAsync(request, answer, cancellationToken);
            return await answer.Task.WaitAsync(_options.Timeout, _options.TimeProvider, cancellationToken);
        }
        catch (TimeoutException)
        {
            var failure = new KafkaClientException(
                $"no response from {Address.Text} within {_options.Timeout.TotalMilliseconds:F0} ms",
                isRetriable: true);
            Break(failure);
            throw failure;
        }
        catch (OperationCanceledException)
        {
            Break(new KafkaClientException($"a request to {Address.Text} was canceled", isRetriable: true));
            throw;
        }
    }

    private async Task SendAsync(
        (KafkaWriter Frame, int CorrelationId) request, TaskCompletionSource<ReplyFrame>? answer, CancellationToken cancellationToken)
    {
        using var writer = request.Frame;
        Expect(request.CorrelationId, answer);

        // The semaphore admits tasks in the order in which they came.
        await _sending.WaitAsync(cancellationToken);
        try
        {
            if (IsLoginDue)
            {
                await LogInAgainAsync(cancellationToken);
            }

            await SendAsync(writer);
        }
        finally
        {
            _sending.Release();
        }
    }

    private void Expect(int correlationId, TaskCompletionSource<ReplyFrame>? answer)
    {
        lock (_lock)
        {
            if (_broken is not null)
            {
                throw _broken.Again();
            }

            if (answer is not null)
            {
                _pending.Add(correlationId, answer);
            }
        }
    }

    // Takes no cancellation token: half a request would corrupt the next one. Closing the socket ends the send.
    private async Task SendAsync(KafkaWriter writer)
    {
        try
        {
            if (_tls is null)
            {
                await SendAsync(writer.FrameForSocket());
                return;
            }

            foreach (var piece in writer.Frame())
            {
                await _tls.WriteAsync(piece);
            }
        }
        catch (Exception failure) when (IsLost(failure))
        {
            throw Break(Lost(failure));
        }
    }

    private async Task SendAsync(IList<ArraySegment<byte>> pieces)
    {
        for (var left = pieces; left.Count > 0;)
        {
            var sent = left.Count == 1
                ? await _socket!.SendAsync(left[0], SocketFlags.None)
                : await _socket!.SendAsync(left, SocketFlags.None);
            left = After(left, sent);
        }
    }

    private static List<ArraySegment<byte>> After(IList<ArraySegment<byte>> pieces, int sent)
    {
        var left = new List<ArraySegment<byte>>();
        foreach (var piece in pieces)
        {
            var taken = Math.Min(sent, piece.Count);
            sent -= taken;
            if (taken < piece.Count)
            {
                left.Add(piece[taken..]);
            }
        }

        return left;
    }

    private async Task ReceiveAllAsync()
    {
        using var reader = new ReplyReader(_socket!, _tls, _options.MaxReplyBytes);
        try
        {
            while (true)
            {
                Deliver(await reader.ReadAsync());
            }
        }
        catch (Exception failure) when (IsLost(failure))
        {
            Break(Lost(failure));
        }
        catch (KafkaFormatException failure)
        {
            Break(new KafkaClientException(
                $"the server at {Address.Text} does not speak Kafka, or requires TLS: {failure.Message}",
                isRetriable: false,
                failure));
        }
    }

    private static bool IsLost(Exception failure) => failure is IOException or SocketException or ObjectDisposedException;

    private KafkaClientException Lost(Exception failure) => _tls is not null && TlsClient.AlertOf(failure) is { } alert
        ? new KafkaClientException($"{Address.Text} closed the TLS connection: {alert}", isRetriable: false, failure)
        : new KafkaClientException($"lost the connection to {Address.Text}", isRetriable: true, failure);

    private void Deliver(ReplyFrame frame)
    {
        var correlationId = BinaryPrimitives.ReadInt32BigEndian(frame.Bytes.Span);
        TaskCompletionSource<ReplyFrame>? answer;
        lock (_lock)
        {
            _pending.Remove(correlationId, out answer);
            _answers++;
        }

        if (answer is null)
        {
            frame.Dispose();
            throw new KafkaFormatException($"unexpected correlation id {correlationId}");
        }

        if (!answer.TrySetResult(frame))
        {
            frame.Dispose();
        }
    }

    private KafkaClientException Break(KafkaClientException failure)
    {
        TaskCompletionSource<ReplyFrame>[] waiting;
        lock (_lock)
        {
            if (_broken is not null)
            {
                return _broken;
            }

            _broken = failure;
            waiting = [.. _pending.Values];
            _pending.Clear();
        }

        _socket?.Dispose();
        foreach (var answer in waiting)
        {
            answer.TrySetException(failure);
        }

        return failure;
    }

    private static TResponse Read<TResponse>(ReplyFrame frame, short version)
        where TResponse : IMessage<TResponse>
    {
        // Ignore bytes after the message, as other clients do: librdkafka's mock brokers send some.
        var reader = AfterHeader<TResponse>(frame, version);
        return TResponse.Read(ref reader, version);
    }

    private static KafkaReader AfterHeader<TResponse>(ReplyFrame frame, short version)
        where TResponse : IMessage<TResponse>
    {
        // A response lists as much as the cluster has, so only its length limits its elements.
        var reader = new KafkaReader(frame.Bytes, maxElements: int.MaxValue);
        reader.ReadInt32();
        if (version >= TResponse.FirstFlexibleVersion && TResponse.ApiKey != ApiKeys.ApiVersions)
        {
            reader.SkipTags();
        }

        return reader;
    }

    private TResponse Decode<TResponse>(ReplyFrame frame, short version)
        where TResponse : IMessage<TResponse>
    {
        try
        {
            return Read<TResponse>(frame, version);
        }
        catch (KafkaFormatException failure)
        {
            throw Malformed(failure);
        }
    }

    private KafkaClientException Malformed(KafkaFormatException failure) => Break(new KafkaClientException(
        $"malformed response from {Address.Text}: {failure.Message}", isRetriable: false, failure));

    // A broker that does not know the version answers in version 0, and lists the versions that it has.
    private async Task<ApiVersionsResponse> AskVersionsAsync(CancellationToken cancellationToken)
    {
        var version = ApiVersionsRequest.HighestVersion;
        while (true)
        {
            var request = new ApiVersionsRequest { ClientSoftwareName = "tansu", ClientSoftwareVersion = _options.SoftwareVersion };
            var frame = await ExchangeAsync(Encode(request, version), cancellationToken);
            var code = frame.Bytes.Length >= CorrelationIdBytes + sizeof(short)
                ? (ErrorCode)BinaryPrimitives.ReadInt16BigEndian(frame.Bytes.Span[CorrelationIdBytes..])
                : ErrorCode.None;
            if (code != ErrorCode.UnsupportedVersion || version == 0)
            {
                KafkaError.ThrowIf(code);
                return Decode<ApiVersionsResponse>(frame, version);
            }

            version = NextOf(frame, version);
        }
    }

    private static short NextOf(ReplyFrame refusal, short refused)
    {
        try
        {
            var served = new ServedVersions(Read<ApiVersionsResponse>(refusal, version: 0));
            return served.Find<ApiVersionsRequest>((short)(refused - 1)) ?? 0;
        }
        catch (KafkaFormatException)
        {
            // librdkafka's mock broker breaks that rule: it answers in the version that it does not know.
            return 0;
        }
    }

    private static string Describe(SocketException failure) => failure.SocketErrorCode switch
    {
        SocketError.ConnectionRefused => "connection refused",
        SocketError.HostNotFound or SocketError.NoData or SocketError.TryAgain => "no such host",
        SocketError.TimedOut => "timed out",
        SocketError.HostUnreachable or SocketError.NetworkUnreachable => "no route to host",
        _ => failure.Message,
    };
}
