using System.Net.Sockets;
using System.Text;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Codec.Network;

namespace Tansu.Client;

/// <summary>TLS and SASL on a connection to a broker.</summary>
internal sealed partial class KafkaConnection
{
    private const short FirstHandshakeWithRequests = 1;

    private SaslLogin? _login;
    private long _loginAgainAt = long.MaxValue;

    /// <summary>
    /// Whether the broker has closed the connection without an answer to any request but ApiVersions. A broker that
    /// wants a login does so.
    /// </summary>
    public bool WasClosedUnserved
    {
        get
        {
            lock (_lock)
            {
                return _login is null
                    && _answers <= _answersToVersions
                    && _broken is { IsRetriable: true, InnerException: EndOfStreamException or SocketException };
            }
        }
    }

    private bool IsLoginDue => _loginAgainAt != long.MaxValue && _options.TimeProvider.GetTimestamp() >= _loginAgainAt;

    /// <summary>Fails if the broker wants a login, which the client does not have.</summary>
    /// <exception cref="KafkaClientException">The broker wants a login.</exception>
    public async Task CheckNeedsNoLoginAsync(CancellationToken cancellationToken)
    {
        if (Served.Find<SaslHandshakeRequest>() is not { } version)
        {
            return;
        }

        // On a port without login, Kafka answers ILLEGAL_SASL_STATE.
        var offered = await AskAsync<SaslHandshakeRequest, SaslHandshakeResponse>(
            new SaslHandshakeRequest { Mechanism = SaslLogin.Plain }, version, cancellationToken);
        if (offered.ErrorCode is ErrorCode.None or ErrorCode.UnsupportedSaslMechanism)
        {
            throw new KafkaClientException(
                $"{Address.Text} requires SASL authentication with {string.Join(", ", offered.Mechanisms)}: set "
                + "security.protocol and sasl.mechanism in --command-config, or BOOTSTRAP_USER",
                isRetriable: false);
        }
    }

    private static async Task<KafkaConnection> DialAsync(
        BrokerAddress address, ClientOptions options, CancellationToken cancellationToken)
    {
        var connection = new KafkaConnection(address, options);
        using var deadline = new CancellationTokenSource(options.ConnectTimeout, options.TimeProvider);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(deadline.Token, cancellationToken);
        try
        {
            var socket = await Dialer.ConnectAsync(address.Host, address.Port, either.Token);
            connection._socket = socket;
            if (options.Tls is not null)
            {
                connection._tls = await options.Tls.StartAsync(socket, address, either.Token);
            }

            connection._receiving = connection.ReceiveAllAsync();
            connection.Served = new ServedVersions(await connection.AskVersionsAsync(either.Token));
            connection._answersToVersions = connection._answers;
            if (options.Login is { } login)
            {
                connection._login = login;
                await connection.LogInAsync(login, either.Token);
            }

            return connection;
        }
        catch (OperationCanceledException) when (deadline.IsCancellationRequested && !cancellationToken.IsCancellationRequested)
        {
            var isInHandshake = options.Tls is not null && connection._tls is null && connection._socket is not null;
            var hint = isInHandshake
                ? " during the TLS handshake; the broker is starting or stalled, or this is a plaintext listener"
                : "";
            await connection.DisposeAsync();
            throw new KafkaClientException($"cannot reach {address.Text}: timed out{hint}", isRetriable: true);
        }
        catch (SocketException failure)
        {
            await connection.DisposeAsync();
            throw new KafkaClientException($"cannot reach {address.Text}: {Describe(failure)}", isRetriable: true, failure);
        }
        catch (KafkaClientException lost) when (
            options.Tls is null && connection._answers == 0 && lost.InnerException is EndOfStreamException or SocketException)
        {
            await connection.DisposeAsync();
            if (await TlsClient.IsSpokenAtAsync(address, cancellationToken))
            {
                throw new KafkaClientException(
                    $"{address.Text} requires TLS: set security.protocol in --command-config, or use "
                    + $"{(options.Login is null ? "" : "sasl+")}tls://{address.Text}",
                    isRetriable: false,
                    lost);
            }

            throw;
        }
        catch (KafkaClientException lost) when (
            connection._tls is not null && connection._answers == 0 && lost.IsRetriable && lost.GetBaseException() is IOException or SocketException)
        {
            await connection.DisposeAsync();
            throw new KafkaClientException(
                $"{address.Text} closed the connection right after the TLS handshake; it may require a client "
                + "certificate, or a different one (ssl.keystore.location), or be unavailable. Check the broker's log",
                isRetriable: true,
                lost);
        }
        catch
        {
            await connection.DisposeAsync();
            throw;
        }
    }

    // Runs before the first request, and later only while no other request is being sent: between the handshake and the
    // end of the login a broker accepts nothing else.
    private async Task LogInAsync(SaslLogin login, CancellationToken cancellationToken)
    {
        if (Served.Find<SaslHandshakeRequest>() is not >= FirstHandshakeWithRequests
            || Served.Find<SaslAuthenticateRequest>() is not { } version)
        {
            throw new KafkaClientException(
                $"{Address.Text} does not use SASL, or is older than Kafka 1.0", isRetriable: false);
        }

        var offered = await AskInTurnAsync<SaslHandshakeRequest, SaslHandshakeResponse>(
            new SaslHandshakeRequest { Mechanism = login.Mechanism }, FirstHandshakeWithRequests, cancellationToken);
        switch (offered.ErrorCode)
        {
            case ErrorCode.None:
                break;
            case ErrorCode.UnsupportedSaslMechanism:
                throw new KafkaClientException(
                    $"{Address.Text} does not support the SASL mechanism {login.Mechanism}, only "
                    + string.Join(", ", offered.Mechanisms),
                    isRetriable: false);
            case ErrorCode.IllegalSaslState:
                throw new KafkaClientException(
                    $"{Address.Text} does not use SASL: remove SASL from security.protocol or from the address",
                    isRetriable: false);
            default:
                throw new KafkaClientException(new KafkaError(offered.ErrorCode));
        }

        var exchange = await login.BeginAsync(Address.Host, cancellationToken);
        var lifetimeMs = 0L;
        try
        {
            for (var message = exchange.First(); message is not null;)
            {
                var answer = await AskInTurnAsync<SaslAuthenticateRequest, SaslAuthenticateResponse>(
                    new SaslAuthenticateRequest { AuthBytes = message }, version, cancellationToken);
                if (answer.ErrorCode != ErrorCode.None)
                {
                    throw new KafkaClientException(RefusalOf(login, offered.Mechanisms, answer));
                }

                lifetimeMs = answer.SessionLifetimeMs;
                message = exchange.Next(answer.AuthBytes.Span);
            }
        }
        catch (KafkaClientException failure) when (failure.Error is { Code: ErrorCode.SaslAuthenticationFailed } error)
        {
            var refusal = $"authentication failed for {login.UserInWords} at {Address.Text} with {login.Mechanism}: "
                + error.Message;
            throw new KafkaClientException(error with { Message = refusal });
        }

        // As Kafka's clients do, log in again after 85 to 95 % of the lifetime (KIP-368).
        _loginAgainAt = lifetimeMs <= 0
            ? long.MaxValue
            : _options.TimeProvider.GetTimestamp()
                + (long)(lifetimeMs / 1000.0 * (0.85 + (Random.Shared.NextDouble() / 10)) * _options.TimeProvider.TimestampFrequency);
    }

    private async Task LogInAgainAsync(CancellationToken cancellationToken)
    {
        try
        {
            await LogInAsync(_login!, cancellationToken);
        }
        catch (KafkaClientException failure)
        {
            throw Break(failure);
        }
        catch (OperationCanceledException)
        {
            Break(new KafkaClientException($"authentication with {Address.Text} was canceled", isRetriable: true));
            throw;
        }
    }

    private static KafkaError RefusalOf(SaslLogin login, string[] offered, SaslAuthenticateResponse answer)
    {
        var given = string.IsNullOrEmpty(answer.ErrorMessage) ? "" : $" ({answer.ErrorMessage.TrimEnd('.')})";
        if (answer.ErrorCode != ErrorCode.SaslAuthenticationFailed || login.Mechanism == SaslLogin.OAuthBearer)
        {
            return new KafkaError(answer.ErrorCode, $"rejected by the broker{given}");
        }

        if (login.Mechanism == SaslLogin.MskIam)
        {
            return new KafkaError(
                answer.ErrorCode, $"wrong credentials, or no kafka-cluster:Connect permission{given}");
        }

        var others = offered.Where(mechanism => mechanism != login.Mechanism).ToArray();
        var hint = others.Length == 0 ? "" : $"; the user may have credentials only for {string.Join(", ", others)}";
        hint += Ascii.IsValid(login.User + login.Password)
            ? ""
            : "; if Java logs in with the same properties file, convert a copy with iconv -f latin1 -t utf-8";
        return new KafkaError(answer.ErrorCode, $"wrong user or password{given}{hint}");
    }

    private async Task<TResponse> AskInTurnAsync<TRequest, TResponse>(TRequest request, short version, CancellationToken cancellationToken)
        where TRequest : IMessage<TRequest>
        where TResponse : IMessage<TResponse>
    {
        var answer = new TaskCompletionSource<ReplyFrame>(TaskCreationOptions.RunContinuationsAsynchronously);
        var (frame, correlationId) = Encode(request, version);
        using (frame)
        {
            Expect(correlationId, answer);
            await SendAsync(frame);
        }

        try
        {
            return Decode<TResponse>(await answer.Task.WaitAsync(_options.Timeout, _options.TimeProvider, cancellationToken), version);
        }
        catch (TimeoutException)
        {
            throw Break(new KafkaClientException(
                $"no response from {Address.Text} within {_options.Timeout.TotalMilliseconds:F0} ms",
                isRetriable: true));
        }
    }
}
