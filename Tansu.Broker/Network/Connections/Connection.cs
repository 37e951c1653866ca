using System.Buffers.Binary;
using System.Text;
using Tansu.Adapters.Threads;
using Tansu.Broker.Usage;
using Tansu.Codec;
using Tansu.Codec.Messages;

namespace Tansu.Broker.Network;

/// <summary>
/// Serves one client. Reads requests and starts each when the earlier ones have their reply, or at once where the API
/// is pipelined (<see cref="IRequestProcessor.IsPipelined"/>). The <see cref="ReplyQueue"/> sends the replies. Nothing
/// that a client sends can make this class throw.
/// </summary>
internal sealed class Connection
{
    private static readonly TimeSpan LookForClientEvery = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan LingerTime = TimeSpan.FromMilliseconds(100);

    private readonly ConnectionInfo _info;
    private readonly RequestGate _gate;
    private readonly Strangers _strangers;
    private readonly ConnectionOptions _options;
    private readonly ReplyQueue _replies;
    private readonly ConnectionTickets? _tickets;
    private readonly SharedReads _reads = new();
    private volatile IRequestProcessor _processor;
    private volatile bool _lingers;
    private bool _isRecognized;

    /// <summary>The client id of the first request; null before.</summary>
    private string? _clientId;

    /// <summary>Whether the broker has room for the client that has logged in; null before.</summary>
    private volatile Task<bool>? _hasPlace;

    /// <summary>
    /// The API of the newest request. Only requests of the same API may start before it has its reply.
    /// </summary>
    private short _newestApi = -1;

    /// <summary>The reply to the last Metadata request, if no later request has waited for it yet.</summary>
    private Task<Reply?>? _metadata;

    /// <summary>Creates a connection that has not started.</summary>
    public Connection(
        ITransport transport,
        ConnectionInfo info,
        IRequestProcessor processor,
        ConnectionOptions options,
        NetworkResources resources,
        ConnectionLog log)
    {
        (_info, _processor, _options, _gate, Log) = (info, processor, options, resources.Gate, log);
        _strangers = resources.Strangers;
        Wire = new Wire(transport, info.Login, processor.TakesOutlines, options, resources);
        _replies = new ReplyQueue(Wire, options, log);
        _tickets = options.Disruptions is { } known ? new(transport, known, options.TimeProvider, CloseStale) : null;
        info.IsClientGone = Wire.IsClientGone;
        info.OffsetsWatch = new(info.TimeProvider, Wire.Stop);
        if (info.Login is { } login)
        {
            login.OnDone = OnLogin;
            login.Close = Wire.Abort;
            login.Closed = Wire.Closed;
        }
    }

    /// <summary>Reports the client id once the user is known. Returns false if the broker has no room.</summary>
    public required Func<Connection, string, Task<bool>> IdentifyAsync { get; init; }

    /// <summary>The socket, by which the connection is stopped or closed.</summary>
    public Wire Wire { get; }

    /// <summary>The connection's log, which knows why it has ended.</summary>
    public ConnectionLog Log { get; }

    /// <summary>The connection's client.</summary>
    public ConnectionInfo Info => _info;

    /// <summary>The connection's number, unique in this process.</summary>
    public long Id => _info.Id;

    /// <inheritdoc cref="ConnectionInfo.RemoteAddress"/>
    public string RemoteAddress => _info.RemoteAddress;

    /// <summary>Completes when the connection and all its requests have ended.</summary>
    public Task Completion { get; private set; } = Task.CompletedTask;

    /// <summary>Whether a request is being read, handled or answered.</summary>
    public bool IsBusy => !_replies.IsEmpty;

    /// <summary>Whether the client waits for the outcome of its records.</summary>
    public bool IsProducing => IsBusy && _newestApi == ProduceRequest.ApiKey;

    /// <summary>Whether the newest request produces or fetches.</summary>
    public bool CarriesRecords => _newestApi == ProduceRequest.ApiKey || _newestApi == FetchRequest.ApiKey;

    /// <summary>Whether another processor can go on with the connection.</summary>
    public bool CanMove => !IsBusy && !_info.Commands.IsBroken && _info.Login?.Exchange is null;

    private enum Ending
    {
        /// <summary>The client is gone, and does not wait for replies.</summary>
        Gone,

        /// <summary>The broker reads no more requests, but still answers those that it has read.</summary>
        Drain,
    }

    /// <summary>
    /// Serves the client until the connection and every request have ended, and then calls <paramref name="onEnd"/>.
    /// Never throws.
    /// </summary>
    public void Start(Action<Connection> onEnd) => Completion = RunAsync(onEnd);

    /// <summary>Gives the next requests to another processor. The <see cref="RequestGate"/> must be closed.</summary>
    public void MoveTo(IRequestProcessor processor, CancellationToken stopping)
    {
        _info.Renew(stopping);
        processor.Adopt(_info);
        _processor = processor;
    }

    private async Task RunAsync(Action<Connection> onEnd)
    {
        // Return to the caller at once: it accepts connections, and must not wait for this client.
        await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        try
        {
            await ServeAsync().ConfigureAwait(false);
        }
#pragma warning disable CA1031 // The connection is the boundary, and ends after any exception.
        catch (Exception error)
#pragma warning restore CA1031
        {
            Log.Error(error, "The connection from {RemoteAddress} failed");
            Wire.Abort();
        }

        Wire.Tls?.Dispose();
        Log.Debug("Connection from {RemoteAddress} closed");
        onEnd(this);
    }

    private async Task ServeAsync()
    {
        using var idleTimer = new Deadlines(Wire, _replies, () => _processor.IsShortOfMemory, _options, Log).Start();
        if (Wire.Tls is not null && !await HandshakeAsync(Wire.Tls).ConfigureAwait(false))
        {
            Wire.Abort();
            return;
        }

        var writing = _replies.SendAllAsync();
        var ending = await ReadAsync().ConfigureAwait(false);
        _replies.Complete();
        if (ending == Ending.Drain)
        {
            try
            {
                await writing.WaitAsync(_options.DrainTimeout, _options.TimeProvider).ConfigureAwait(false);
            }
            catch (TimeoutException)
            {
            }
        }

        if (_lingers)
        {
            // Closing with unread requests resets the connection, which may discard the last responses.
            await Task.Delay(LingerTime, _options.TimeProvider).ConfigureAwait(false);
        }

        if (Wire.Tls is not null && writing.IsCompleted)
        {
            await CloseAsync(Wire.Tls).ConfigureAwait(false);
        }

        Wire.Abort();
        await writing.ConfigureAwait(false);
        Wire.Reader.Dispose();
    }

    /// <summary>Closes the connection once the client has had time to read all pending responses.</summary>
    public void CloseGently()
    {
        _lingers = true;
        Wire.Stop();
    }

    /// <summary>Closes the connection, because others need its memory.</summary>
    public void CloseStalled(bool isInReply)
    {
        Log.IsTooSlow |= isInReply;
        Log.Closing(
            "the client stopped {Activity:l} while other requests are waiting for memory",
            isInReply ? "reading responses" : "sending its request");
        Wire.Abort();
    }

    private void OnLogin()
    {
        _strangers.Remove(this);
        _hasPlace = IdentifyAsync(this, _clientId ?? "");
    }

    /// <summary>Notes the client id of the first request. False if the broker has no room for this client.</summary>
    private Task<bool> TryIntroduceAsync(FrameBuffer frame)
    {
        // The header ends with the id's length. A malformed one is rejected later, with the reason.
        const int IdStart = ConnectionOptions.MinRequestBytes;
        var bytes = frame.Memory.Span;
        var length = bytes.Length < IdStart ? 0 : BinaryPrimitives.ReadInt16BigEndian(bytes[(IdStart - 2)..]);
        _clientId = length > 0 && length <= bytes.Length - IdStart
            ? Encoding.UTF8.GetString(bytes.Slice(IdStart, Math.Min(length, BrokerUsage.MaxNameLength)))
            : "";
        return _info.Login is null ? IdentifyAsync(this, _clientId) : Task.FromResult(true);
    }

    private void CloseStale()
    {
        Log.ClosingAmongMany(
            "stale writes",
            "{Reason:l}",
            "a stale write was dropped, because the broker or its store stalled and the client may have moved on");
        Wire.Stop();
    }

    /// <summary>Does the TLS handshake. False if it has failed, which the log says.</summary>
    private async Task<bool> HandshakeAsync(ITlsSession tls)
    {
        try
        {
            _info.Principal = await tls.HandshakeAsync().ConfigureAwait(false) ?? _info.Principal;
            Wire.Touch();
            if (_info.Login is null)
            {
                _strangers.Remove(this);
            }

            return true;
        }
        catch (TlsRefusedException refused)
        {
            // Say nothing of clients that have sent nothing, such as health checks, or of connections closed here.
            if (refused.Message.Length > 0 && !Wire.IsStopping && !Wire.Closed.IsCancellationRequested)
            {
                Log.Closing("{Reason:l}", refused.Message);
            }

            return false;
        }
    }

    /// <summary>Tells the client that the connection ends in order, if it takes that.</summary>
    private async Task CloseAsync(ITlsSession tls)
    {
        try
        {
            await tls.CloseAsync().WaitAsync(_options.DrainTimeout, _options.TimeProvider).ConfigureAwait(false);
        }
        catch (TimeoutException)
        {
        }
    }

    private async Task<Ending> ReadAsync()
    {
        try
        {
            while (await Wire.Reader.ReadLengthAsync().ConfigureAwait(false) is { } length && !Wire.IsStopping)
            {
                var ticket = _tickets?.Next();
                if (_hasPlace is { } hasPlace && !await hasPlace.ConfigureAwait(false))
                {
                    break;
                }

                if (_info.HeldBackMs > 0)
                {
                    await UntilLetGoAsync().ConfigureAwait(false);
                }

                if (!_gate.IsOpen)
                {
                    await _gate.PassAsync(Wire.Closed).ConfigureAwait(false);
                    if (Wire.IsStopping)
                    {
                        break;
                    }
                }

                var arrivedAt = _options.TimeProvider.GetTimestamp();
                if (!_isRecognized)
                {
                    var (apiKey, version) = await Wire.Reader.PeekApiAsync().ConfigureAwait(false);
                    _processor.Recognize(apiKey, version);
                    _isRecognized = true;
                }

                var isTooLarge = length > _options.MaxRequestBytes;
                var keptBytes = isTooLarge ? FrameBuffer.FirstBytes : length;
                var followsProduce = IsProducing;
                await _replies.ReserveAsync(keptBytes, followsProduce).ConfigureAwait(false);
                var reading = isTooLarge
                    ? ReadOutlineAsync(length)
                    : Wire.Reader.ReadFrameAsync(length, followsProduce, Wire.Closed);
                var frame = await reading.ConfigureAwait(false);
                if (_clientId is null && !await TryIntroduceAsync(frame).ConfigureAwait(false))
                {
                    frame.Dispose();
                    return Ending.Gone;
                }

                frame.ArrivedAt = _info.LastRequestAt = arrivedAt;
                frame.Ticket = ticket;
                await UntilMayStartAsync(frame).ConfigureAwait(false);
                ticket?.ReadArrival = _reads.ArrivalOf(_newestApi, Wire.Reader.LastArrival);
                var reply = _newestApi == MetadataRequest.ApiKey
                    ? new(_metadata = Start(frame).AsTask())
                    : Start(frame);

                // A client that is held back must not keep a buffer with its next requests meanwhile. Others need the
                // buffer for their speed.
                Wire.Reader.ReadsAhead = !_info.WasHeldBackLately;
                var isRefused = !_replies.Add(frame, reply);
                ThisThread.WakeLateLoops();
                var hold = _info.TakeHold();
                if (isRefused)
                {
                    return Ending.Drain;
                }

                if (hold is not null)
                {
                    // The request that asked for the hold reports a failure.
                    await hold.WaitAsync(Wire.Closed).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                }
            }

            return Wire.IsStopping ? Ending.Drain : Ending.Gone;
        }
        catch (CloseConnectionException reason)
        {
            Log.ClosingFor(reason);
            return Ending.Drain;
        }
        catch (Exception error) when (Wire.IsEnd(error))
        {
            return Wire.IsStopping ? Ending.Drain : Ending.Gone;
        }
#pragma warning disable CA1031 // The connection is the boundary: a bug must not end other connections.
        catch (Exception error)
#pragma warning restore CA1031
        {
            Log.IsEndedByRequest = true;
            Log.Error(error, "Closing the connection from {RemoteAddress}: reading failed");
            return Ending.Gone;
        }
    }

    private async ValueTask<FrameBuffer> ReadOutlineAsync(int length)
    {
        var frame = await Wire.Reader.ReadOutlineAsync(length, Wire.Closed).ConfigureAwait(false);
        Log.Warn(
            "Rejecting a produce request from {RemoteAddress}: {Reason}",
            $"its size of {length} bytes exceeds the limit of {_options.MaxRequestBytes}; raise --memory-limit or "
            + "--max-request-bytes");
        return frame;
    }

    /// <summary>
    /// Waits until the earlier requests have their reply, unless this request and they are pipelined. Metadata between
    /// produce requests waits for none of them, because each new topic of a producer would cost it a commit.
    /// </summary>
    private async ValueTask UntilMayStartAsync(FrameBuffer frame)
    {
        // Only the bytes of a login can be shorter than an API key.
        var api = BinaryPrimitives.TryReadInt16BigEndian(frame.Memory.Span, out var key) ? key : (short)-1;
        if (api == _newestApi && _processor.IsPipelined(api)
            && (api != OffsetCommitRequest.ApiKey || frame.TryPipelineCommit()))
        {
            return;
        }

        var isOfProducer = api == ProduceRequest.ApiKey || api == MetadataRequest.ApiKey;
        var followsProduce = api == MetadataRequest.ApiKey && _newestApi == ProduceRequest.ApiKey;
        (var metadata, _metadata, _newestApi) = (_metadata, null, api);
        if (followsProduce || (isOfProducer && _info.IsYielding))
        {
            return;
        }

        try
        {
            if (isOfProducer && metadata is not null)
            {
                // Wait without throwing. The reply queue reports a failure, which ends the wait below.
                await UntilAnsweredAsync(Task.WhenAny(metadata)).ConfigureAwait(false);
                if (metadata.IsCompletedSuccessfully
                    && await metadata.ConfigureAwait(false) is not { EndsConnection: true })
                {
                    return;
                }
            }

            var answered = _replies.UntilAllAnsweredAsync();
            if (!answered.IsCompletedSuccessfully)
            {
                await UntilAnsweredAsync(answered.AsTask()).ConfigureAwait(false);
            }
        }
        catch
        {
            frame.Dispose();
            throw;
        }
    }

    /// <summary>
    /// Waits for the replies to earlier requests as long as the client is there. Nobody reads from the socket
    /// meanwhile, so a closed connection must be looked for.
    /// </summary>
    private async Task UntilAnsweredAsync(Task answered)
    {
        while (true)
        {
            await answered.WaitAsync(LookForClientEvery, _options.TimeProvider)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (answered.IsCompleted)
            {
                await answered.ConfigureAwait(false);
                return;
            }

            if (_info.IsClientGone())
            {
                throw new EndOfStreamException();
            }
        }
    }

    /// <summary>
    /// Waits as long as a quota holds the client back. Nobody reads from the socket meanwhile, so a closed connection
    /// must be looked for.
    /// </summary>
    private async Task UntilLetGoAsync()
    {
        using var ended = CancellationTokenSource.CreateLinkedTokenSource(_info.Stopping, Wire.Closed);
        while (_info.HeldBackMs is > 0 and var leftMs && !ended.IsCancellationRequested)
        {
            if (_info.IsClientGone())
            {
                throw new EndOfStreamException();
            }

            var pause = TimeSpan.FromMilliseconds(Math.Min(leftMs, LookForClientEvery.TotalMilliseconds));
            await Task.Delay(pause, _options.TimeProvider, ended.Token)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        Wire.Closed.ThrowIfCancellationRequested();
    }

    // Turn an exception into a failed reply, so that earlier replies are still sent and one place handles all failures.
    private ValueTask<Reply?> Start(FrameBuffer frame)
    {
        try
        {
            return _processor.ProcessAsync(_info, frame, Wire.Closed);
        }
#pragma warning disable CA1031 // The connection is the boundary: a bug in one request must not end the others.
        catch (Exception error)
#pragma warning restore CA1031
        {
            return ValueTask.FromException<Reply?>(error);
        }
    }
}
