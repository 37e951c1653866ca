using System.Buffers.Binary;
using System.Diagnostics;
using System.Net.Sockets;
using System.Threading.Channels;
using Serilog;
using Serilog.Events;
using Tansu.Adapters.Threads;
using Tansu.Codec;

namespace Tansu.Host.Network;

/// <summary>
/// Serves one client. One loop reads requests and starts each when the earlier ones have their reply, or at once where
/// the API is pipelined (<see cref="IRequestProcessor.IsPipelined"/>). Another loop sends the replies in the order of
/// the requests. Nothing that a client sends can make this class throw.
/// </summary>
#pragma warning disable CA1001 // RunAsync disposes the fields; the token source has no timer and no handle.
internal sealed partial class Connection
#pragma warning restore CA1001
{
    private static readonly TimeSpan LookForClientEvery = TimeSpan.FromSeconds(2);

    private readonly Socket _socket;
    private readonly ConnectionInfo _info;
    private readonly IRequestProcessor _processor;
    private readonly NetworkOptions _options;
    private readonly ILogger _log;
    private readonly RateLimitedLog _complaints;
    private readonly Receiver _receiver;
    private readonly TlsConnection? _tls;
    private readonly FrameReader _reader;
    private readonly ReplySender _sender;
    private readonly InFlightLimit _inFlight;
    private readonly NetworkResources _resources;
    private readonly CancellationTokenSource _closed = new();
    private readonly AnswerOrder _answers = new();

    // Continue synchronously: the thread that starts a request then also sends its reply, if that is ready.
    private readonly Channel<PendingRequest> _pending = Channel.CreateUnbounded<PendingRequest>(
        new UnboundedChannelOptions { SingleReader = true, SingleWriter = true, AllowSynchronousContinuations = true });

    private long _openedAt;
    private long _lastActivity;
    private long _lastProgress;
    private long _lastTaken;
    private bool _isRecognized;

    /// <summary>
    /// The API of the newest request. Only requests of the same API may start before it has its reply.
    /// </summary>
    private short _newestApi = -1;
    private volatile bool _isStopping;

    /// <summary>Whether the loop that reads has seen a failed request and ends by itself.</summary>
    private volatile bool _isReadingOver;

    /// <summary>Creates a connection that has not started.</summary>
    public Connection(
        Socket socket,
        ConnectionInfo info,
        IRequestProcessor processor,
        NetworkOptions options,
        NetworkResources resources,
        ILogger log,
        RateLimitedLog complaints)
    {
        _socket = socket;
        _info = info;
        _processor = processor;
        _options = options;
        _log = log;
        _complaints = complaints;
        _resources = resources;
        _info.IsClientGone = IsClientGone;
        if (info.Login is { } login)
        {
            login.OnDone = () => OnKnown?.Invoke();
            login.Close = Abort;
            login.Closed = _closed.Token;
        }

        _receiver = new Receiver(socket, resources.Threads);
        _tls = options.Tls is null ? null : new TlsConnection(options.Tls, socket, _receiver, options.TimeProvider);
        _reader = new FrameReader(_tls is null ? _receiver : _tls, options.MaxRequestBytes, () => Budget, Touch, () => TouchAt(ref _lastProgress))
        {
            Login = info.Login,
            ReadsOutlines = processor.TakesOutlines,
            MaxRequestBytesBeforeLogin = options.MaxRequestBytesBeforeLogin,
        };
        _sender = new ReplySender(socket, _tls, () => TouchAt(ref _lastTaken));
        _inFlight = new InFlightLimit(options.MaxInFlightRequests, options.MaxInFlightBytes);
        Touch();
        _lastProgress = _lastTaken = _openedAt = _lastActivity;
    }

    /// <summary>The connection's number, unique in this process.</summary>
    public long Id => _info.Id;

    /// <inheritdoc cref="ConnectionInfo.RemoteAddress"/>
    public string RemoteAddress => _info.RemoteAddress;

    /// <summary>Called when the client has logged in, or has finished the TLS handshake if it needs no login.</summary>
    public Action? OnKnown { get; set; }

    /// <summary>Completes when the connection and all its requests have ended.</summary>
    public Task Completion { get; private set; } = Task.CompletedTask;

    /// <summary>Whether a malformed or failed request has ended the connection.</summary>
    public bool IsEndedByRequest { get; private set; }

    /// <summary>Whether a malformed request has ended the connection.</summary>
    public bool IsMalformed { get; private set; }

    /// <summary>Whether the connection was closed because the client was too slow to take its replies.</summary>
    public bool IsTooSlow { get; private set; }

    /// <summary>The memory that the client's next request takes.</summary>
    private RequestBudget Budget => _info.Login is { IsDone: false } ? _resources.BudgetBeforeLogin : _resources.Budget;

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
            _complaints.WriteError(error, "The connection from {RemoteAddress} has failed", _info.RemoteAddress);
            Abort();
        }

        _tls?.Dispose();
        _log.Debug("Connection from {RemoteAddress} closed", _info.RemoteAddress);
        onEnd(this);
    }

    private async Task ServeAsync()
    {
        using var idleTimer = StartIdleTimer();
        if (_tls is not null && !await HandshakeAsync(_tls).ConfigureAwait(false))
        {
            Abort();
            return;
        }

        var writing = WriteAsync();
        var ending = await ReadAsync().ConfigureAwait(false);
        _pending.Writer.Complete();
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

        if (_tls is not null && writing.IsCompleted)
        {
            await CloseAsync(_tls).ConfigureAwait(false);
        }

        Abort();
        await writing.ConfigureAwait(false);
        _reader.Dispose();
    }

    /// <summary>Stops reading. Requests that were read still get their reply.</summary>
    public void Stop()
    {
        _isStopping = true;
        try
        {
            // End a waiting receive as if the client had closed its side.
            _socket.Shutdown(SocketShutdown.Receive);
        }
        catch (Exception error) when (error is SocketException or ObjectDisposedException)
        {
        }
    }

    /// <summary>Closes the connection at once, without pending replies.</summary>
    public void Abort()
    {
        _closed.Cancel();
        _socket.Dispose();
        _receiver.Dispose();
    }

    private async Task<Ending> ReadAsync()
    {
        try
        {
            while (await _reader.ReadLengthAsync().ConfigureAwait(false) is { } length && !_isStopping)
            {
                if (_info.HeldBackMs > 0)
                {
                    await UntilLetGoAsync().ConfigureAwait(false);
                }

                var arrivedAt = Stopwatch.GetTimestamp();
                if (!_isRecognized)
                {
                    var (apiKey, version) = await _reader.PeekApiAsync().ConfigureAwait(false);
                    _processor.Recognize(apiKey, version);
                    _isRecognized = true;
                }

                var isTooLarge = length > _options.MaxRequestBytes;
                var keptBytes = isTooLarge ? FrameBuffer.FirstBytes : length;
                await _inFlight.EnterAsync(keptBytes, _closed.Token).ConfigureAwait(false);
                var reading = isTooLarge ? ReadOutlineAsync(length) : _reader.ReadFrameAsync(length, _closed.Token);
                var frame = await reading.ConfigureAwait(false);
                frame.ArrivedAt = arrivedAt;
                await UntilMayStartAsync(frame).ConfigureAwait(false);
                var reply = Start(frame);

                // A client that is held back must not keep a buffer with its next requests meanwhile. Others need the
                // buffer for their speed.
                _reader.ReadsAhead = !_info.WasHeldBackLately;
                var isRefused = reply.IsFaulted;
                _isReadingOver = isRefused;
                _pending.Writer.TryWrite(new PendingRequest(frame, reply));
                ThisThread.WakeLateLoops();
                var hold = _info.TakeHold();
                if (isRefused)
                {
                    return Ending.Drain;
                }

                if (hold is not null)
                {
                    // The request that asked for the hold reports a failure.
                    await hold.WaitAsync(_closed.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                }
            }

            return _isStopping ? Ending.Drain : Ending.Gone;
        }
        catch (KafkaFormatException malformed)
        {
            Complain(malformed);
            return Ending.Drain;
        }
        catch (Exception error) when (IsEndOfConnection(error))
        {
            return _isStopping ? Ending.Drain : Ending.Gone;
        }
#pragma warning disable CA1031 // The connection is the boundary: a bug must not end other connections.
        catch (Exception error)
#pragma warning restore CA1031
        {
            IsEndedByRequest = true;
            _complaints.WriteError(error, "Closing the connection from {RemoteAddress}: reading failed", _info.RemoteAddress);
            return Ending.Gone;
        }
    }

    private async ValueTask<FrameBuffer> ReadOutlineAsync(int length)
    {
        var frame = await _reader.ReadOutlineAsync(length, _closed.Token).ConfigureAwait(false);
        _complaints.Write(
            LogEventLevel.Warning,
            "Refusing a produce request from {RemoteAddress}: {Reason}",
            _info.RemoteAddress,
            $"it has {length} bytes, and {_options.MaxRequestBytes} are allowed; "
                + "raise --memory-limit or --max-request-bytes");
        return frame;
    }

    /// <summary>
    /// Waits until the earlier requests have their reply, unless this request and they are pipelined.
    /// </summary>
    private async ValueTask UntilMayStartAsync(FrameBuffer frame)
    {
        // Only the bytes of a login can be shorter than an API key.
        var api = BinaryPrimitives.TryReadInt16BigEndian(frame.Memory.Span, out var key) ? key : (short)-1;
        if (api == _newestApi && _processor.IsPipelined(api))
        {
            return;
        }

        _newestApi = api;
        try
        {
            var answered = _answers.UntilAllAnsweredAsync(_closed.Token);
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
            await answered.WaitAsync(LookForClientEvery).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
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
        using var ended = CancellationTokenSource.CreateLinkedTokenSource(_info.Stopping, _closed.Token);
        while (_info.HeldBackMs is > 0 and var leftMs && !ended.IsCancellationRequested)
        {
            if (_info.IsClientGone())
            {
                throw new EndOfStreamException();
            }

            await Task.Delay(Shorter(TimeSpan.FromMilliseconds(leftMs), LookForClientEvery), _options.TimeProvider, ended.Token)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        _closed.Token.ThrowIfCancellationRequested();
    }

    // Turn an exception into a failed reply, so that earlier replies are still sent and one place handles all failures.
    private ValueTask<Reply?> Start(FrameBuffer frame)
    {
        _answers.Start();
        try
        {
            return _processor.ProcessAsync(_info, frame, _closed.Token);
        }
#pragma warning disable CA1031 // The connection is the boundary: a bug in one request must not end the others.
        catch (Exception error)
#pragma warning restore CA1031
        {
            return ValueTask.FromException<Reply?>(error);
        }
    }

    /// <summary>Whether the client has closed the connection and everything that it sent has been read.</summary>
    private bool IsClientGone()
    {
        try
        {
            return _socket.Poll(0, SelectMode.SelectRead) && (_socket.Available == 0 || _tls is { IsNextAnAlert: true });
        }
        catch (Exception error) when (error is SocketException or ObjectDisposedException)
        {
            return true;
        }
    }

    private void Complain(KafkaFormatException malformed)
    {
        IsEndedByRequest = true;
        IsMalformed = true;
        _complaints.Write(
            LogEventLevel.Warning,
            "Closing the connection from {RemoteAddress}: {Reason}",
            _info.RemoteAddress,
            malformed.Message);
    }

    // Clients end connections in all of these ways, and none of them is an error.
    private static bool IsEndOfConnection(Exception error) =>
        error is SocketException or EndOfStreamException or OperationCanceledException or ObjectDisposedException;
}
