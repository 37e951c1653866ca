using System.Net;
using System.Text;
using Serilog;
using Serilog.Events;
using Tansu.Broker.Http;
using Tansu.Broker.Network;
using Tansu.Broker.Quotas;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Engine;

namespace Tansu.Broker.Login;

/// <summary>
/// Logs clients in, as Kafka does. Until then a connection serves only ApiVersions, SaslHandshake and SaslAuthenticate.
/// Any thread may use it.
/// </summary>
internal sealed class Authenticator : IDisposable
{
    /// <summary>The most password guesses over HTTP whose delays run at the same time.</summary>
    public const int MaxGuesses = 64;

    /// <summary>The most of them at one user's password.</summary>
    public const int MaxGuessesPerUser = 32;

    /// <summary>The part of them that is reserved for addresses with few guesses.</summary>
    public const int SpareGuesses = 16;

    /// <summary>
    /// The least time between two renewals of one login, as in Kafka. The first renewal may come at once: kafkajs sends
    /// it if the session is shorter than ten seconds.
    /// </summary>
    private static readonly TimeSpan LeastSession = TimeSpan.FromSeconds(1);

    /// <summary>The longest session of a token. Some tokens expire so late that timestamps cannot tell it.</summary>
    private static readonly TimeSpan LongestSession = TimeSpan.FromDays(365);

    /// <summary>The greatest age of the users by whom clients log in.</summary>
    private static readonly TimeSpan UserAge = TimeSpan.FromSeconds(1);

    private static readonly TimeSpan ClockCheckTimeout = TimeSpan.FromSeconds(3);

    private readonly LoginSettings _settings;
    private readonly Cluster _cluster;
    private readonly ILogger _log;
    private readonly TimeProvider _timeProvider;
    private readonly RateLimitedLog _complaints;
    private readonly PasswordChecks _passwordChecks = new(places: Math.Max(1, Environment.ProcessorCount / 2));
    private readonly FairPlaces _guessesByUser = new(int.MaxValue) { MaxPerUser = MaxGuessesPerUser };
    private readonly FairPlaces _guessesByAddress = new(MaxGuesses - SpareGuesses, SpareGuesses);
    private readonly FailureDelays _failureDelays;
    private readonly TokenKeySource? _tokenKeys;
    private readonly UserLookups _lookups;
    private readonly UserLookups _clockChecks;
    private readonly UserSessions _sessions;
    private long _successCount;
    private long _failureCount;
    private long _expiredCount;

    /// <summary>Creates the authenticator for the users in a cluster's catalog.</summary>
    public Authenticator(
        LoginSettings settings, Cluster cluster, ILogger log, TimeProvider timeProvider, Downloader? download)
    {
        _settings = settings;
        _cluster = cluster;
        _log = log;
        _timeProvider = timeProvider;
        _complaints = new RateLimitedLog(log.Event("login.failed"), timeProvider);
        _failureDelays = new FailureDelays(settings.FailureDelay, timeProvider);
        _tokenKeys = settings.Tokens is { } given ? new TokenKeySource(given.Keys, log, timeProvider, download) : null;
        _lookups = new UserLookups(() => cluster.CatalogNotOlderThanAsync(TimeSpan.Zero), timeProvider);
        _clockChecks = cluster.Peers is null
            ? _lookups
            : new UserLookups(() => cluster.TryCheckClockAsync(ClockCheckTimeout), timeProvider);
        _sessions = new UserSessions(
            user => cluster.Catalog.Security.Users.ContainsKey(user),
            () => cluster.CatalogNotOlderThanAsync(cluster.MaxCatalogAge),
            _complaints,
            timeProvider);
        Users = new UserDirectory(() => cluster.Catalog);
        Failures = new FailedLogins(timeProvider);
    }

    /// <summary>The users.</summary>
    public UserDirectory Users { get; }

    /// <summary>The users whose logins keep failing.</summary>
    public FailedLogins Failures { get; }

    /// <summary>The number of successful logins, repeated ones included.</summary>
    public long SuccessCount => Interlocked.Read(ref _successCount);

    /// <summary>The number of failed logins.</summary>
    public long FailureCount => Interlocked.Read(ref _failureCount);

    /// <summary>The number of connections closed because their clients did not log in again in time.</summary>
    public long ExpiredCount => Interlocked.Read(ref _expiredCount);

    /// <summary>Checks that a connection may send a request of this API now.</summary>
    /// <exception cref="CloseConnectionException">The client has to log in first.</exception>
    public void Require(ClientLogin login, Handler handler)
    {
        if (handler.ApiKey is ApiKeys.ApiVersions or ApiKeys.SaslHandshake or ApiKeys.SaslAuthenticate)
        {
            return;
        }

        if (!login.IsDone || login.Exchange is not null)
        {
            throw new CloseConnectionException(
                $"{handler.Name} was sent before SASL authentication, which this listener requires (clients: "
                + "security.protocol=SASL_SSL or SASL_PLAINTEXT)");
        }

        _sessions.RequireUser(login);
        if (login.EndsAt is { } end && _timeProvider.GetTimestamp() > end)
        {
            Interlocked.Increment(ref _expiredCount);
            throw new CloseConnectionException("the session expired and the client did not re-authenticate");
        }
    }

    /// <summary>Begins a login.</summary>
    public async ValueTask<SaslHandshakeResponse> HandshakeAsync(RequestContext context, string mechanism, CancellationToken cancellationToken)
    {
        var now = _timeProvider.GetTimestamp();
        if (context.Connection.Login is not { } login || (login.IsDone && !MayRenew(login, now)))
        {
            return new SaslHandshakeResponse { ErrorCode = ErrorCode.IllegalSaslState };
        }

        if (Create(mechanism) is { } exchange)
        {
            login.Begin(exchange, sendsTokens: context.Version == 0, now);
            return new SaslHandshakeResponse { Mechanisms = [.. _settings.Mechanisms] };
        }

        var problem = $"{Names.Printable(mechanism)} is not one of the enabled mechanisms: "
            + string.Join(", ", _settings.Mechanisms);
        var connection = context.Connection;
        await FailAsync(connection.RemoteAddress, connection.Address, now, problem, user: null, cancellationToken);
        context.EndConnection();
        return new SaslHandshakeResponse { ErrorCode = ErrorCode.UnsupportedSaslMechanism, Mechanisms = [.. _settings.Mechanisms] };
    }

    /// <summary>Goes on with a login.</summary>
    public async ValueTask<SaslAuthenticateResponse> AuthenticateAsync(
        RequestContext context, ReadOnlyMemory<byte> message, CancellationToken cancellationToken)
    {
        if (context.Connection.Login is not { Exchange: not null })
        {
            return new SaslAuthenticateResponse
            {
                ErrorCode = ErrorCode.IllegalSaslState,
                ErrorMessage = context.Connection.Login is { IsDone: false }
                    ? "SaslAuthenticate request received before SaslHandshake"
                    : "SaslAuthenticate request received after successful authentication",
            };
        }

        var (step, lifetime) = await AnswerAsync(context.Connection, message, cancellationToken);
        if (step.Problem is null)
        {
            return new SaslAuthenticateResponse { AuthBytes = step.Answer, SessionLifetimeMs = (long)lifetime.TotalMilliseconds };
        }

        context.EndConnection();
        return new SaslAuthenticateResponse { ErrorCode = ErrorCode.SaslAuthenticationFailed, ErrorMessage = step.Told };
    }

    /// <summary>Goes on with a login whose client sends bytes without a request around them.</summary>
    /// <exception cref="CloseConnectionException">The login has failed. As in Kafka, no response is sent.</exception>
    public async ValueTask<Reply?> AnswerTokenAsync(ConnectionInfo connection, ReadOnlyMemory<byte> message, CancellationToken cancellationToken)
    {
        var (step, _) = await AnswerAsync(connection, message, cancellationToken);
        if (step.Problem is not null)
        {
            throw new CloseConnectionException("authentication failed");
        }

        var writer = new KafkaWriter();
        writer.WriteRaw(step.Answer);
        return new Reply(writer);
    }

    /// <summary>
    /// Checks the user and the password that came with a request over HTTP. Such a request is no login of its own, so
    /// only failures count.
    /// </summary>
    /// <returns>The client's principal; null if the user or the password is wrong.</returns>
    /// <exception cref="CloseConnectionException">Too many logins are waiting.</exception>
    public async ValueTask<string?> CheckAsync(
        IPEndPoint client, HttpSlot slot, string user, string password, CancellationToken cancellationToken)
    {
        // A slow store must not make logins queue for the places of guesses.
        await _cluster.CatalogNotOlderThanAsync(UserAge);

        var places = new List<IDisposable>();
        var guessDelay = Task.CompletedTask;
        (LoginStep Step, Task Delay) outcome;
        try
        {
            // The right password waits too, or its quick response would tell it from the guesses. An admitted request
            // is only here because its work has begun again.
            if (!slot.IsAdmitted)
            {
                var (name, address) = (Names.Printable(user), client.Address.ToString());
                places.Add(await slot.EnterAsync(HttpWait.Login, _guessesByUser, name, cancellationToken));
                places.Add(await slot.EnterAsync(HttpWait.Login, _guessesByAddress, address, cancellationToken));
            }

            var exchange = new PlainExchange(Users, _passwordChecks);
            outcome = await AskOverHttpAsync(client, exchange, $"\0{user}\0{password}", cancellationToken);
            guessDelay = outcome.Step.IsGuess ? outcome.Delay : guessDelay;
        }
        finally
        {
            _ = LeaveAfterAsync(guessDelay, places);
        }

        return (await FinishAsync(slot, outcome.Step, outcome.Delay, cancellationToken))?.Principal;

        // A guess keeps its places for the whole delay, even if its connection is evicted or closed.
        static async Task LeaveAfterAsync(Task delay, List<IDisposable> places)
        {
            await delay;
            places.ForEach(static place => place.Dispose());
        }
    }

    /// <summary>Checks a token that came with a request over HTTP, as OAUTHBEARER does.</summary>
    /// <returns>The client's user; null if the token is wrong, or the broker takes no tokens.</returns>
    public async ValueTask<HttpUser?> CheckTokenAsync(
        IPEndPoint client, HttpSlot slot, string token, CancellationToken cancellationToken)
    {
        if (Create(BearerExchange.Name) is not { } exchange)
        {
            return null;
        }

        var message = $"n,,\u0001auth=Bearer {token}\u0001\u0001";
        var (step, delay) = await AskOverHttpAsync(client, exchange, message, cancellationToken);
        return await FinishAsync(slot, step, delay, cancellationToken);
    }

    private static async ValueTask<HttpUser?> FinishAsync(
        HttpSlot slot, LoginStep step, Task delay, CancellationToken cancellationToken)
    {
        if (step.User is not null)
        {
            return new HttpUser(PrincipalOf(step.User), step.Groups);
        }

        await slot.DelayAsync(HttpWait.Login, delay, cancellationToken);
        return null;
    }

    /// <summary>Returns the outcome of a login, and the delay that has begun if it failed.</summary>
    private async ValueTask<(LoginStep Step, Task Delay)> AskOverHttpAsync(
        IPEndPoint client, ILoginExchange exchange, string message, CancellationToken cancellationToken)
    {
        var begun = _timeProvider.GetTimestamp();
        var step = await AskAsync(exchange, Encoding.UTF8.GetBytes(message), cancellationToken);
        if (step.User is not null)
        {
            return (step, Task.CompletedTask);
        }

        var problem = $"HTTP, {step.Problem}";
        return (step, FailAsync(client.ToString(), client.Address, begun, problem, step.FailedUser, default));
    }

    /// <inheritdoc cref="UserSessions.Add"/>
    public void Watch(ConnectionInfo connection, string user) => _sessions.Add(connection, user);

    public void Dispose() => _sessions.Dispose();

    private async ValueTask<(LoginStep Step, TimeSpan Lifetime)> AnswerAsync(
        ConnectionInfo connection, ReadOnlyMemory<byte> message, CancellationToken cancellationToken)
    {
        var begun = _timeProvider.GetTimestamp();
        var login = connection.Login!;
        var exchange = login.Exchange!;
        var step = login.Mechanism is { } earlier && earlier != exchange.Mechanism
            ? Refuse($"SASL mechanism '{exchange.Mechanism}' requested by client is not supported for re-authentication of mechanism '{earlier}'")
            : await AskAsync(exchange, message, cancellationToken);
        if (step.User is not null && login.IsDone && connection.Principal != PrincipalOf(step.User))
        {
            step = Refuse(
                $"Cannot change principals during re-authentication from {connection.Principal.Replace(':', '.')}: {PrincipalOf(step.User).Replace(':', '.')}");
        }

        if (step.Problem is not null)
        {
            var problem = $"{exchange.Mechanism}, {step.Problem}";
            await FailAsync(
                connection.RemoteAddress, connection.Address, begun, problem, step.FailedUser, cancellationToken);
            var kind = login.IsDone ? "re-authentication" : "authentication";
            return (step.Told is not null ? step : LoginStep.Fail(
                step.Problem, $"Authentication failed during {kind} due to invalid credentials with SASL mechanism {exchange.Mechanism}"), default);
        }

        if (step.User is null)
        {
            return (step, default);
        }

        var lifetime = LifetimeOf(step);
        connection.Principal = PrincipalOf(step.User);
        connection.Groups = step.Groups;
        login.Finish(lifetime is { } time ? _timeProvider.GetTimestamp() + (long)(time.TotalSeconds * _timeProvider.TimestampFrequency) : null);
        if (exchange is not BearerExchange)
        {
            _sessions.Add(connection, step.User);
        }

        _failureDelays.Forget(connection.Address);
        Interlocked.Increment(ref _successCount);
        _log.Debug("{Principal:l} authenticated from {RemoteAddress} with {Mechanism:l}", connection.Principal, connection.RemoteAddress, exchange.Mechanism);
        return (step, lifetime ?? default);

        static LoginStep Refuse(string why) => LoginStep.Fail(why, why);
    }

    /// <summary>
    /// Answers a message, also by a password that another broker has just stored. Whether the catalog's end is read
    /// never depends on whether the user exists, since the time of the answer would tell that.
    /// </summary>
    private async ValueTask<LoginStep> AskAsync(
        ILoginExchange exchange, ReadOnlyMemory<byte> message, CancellationToken cancellationToken)
    {
        // The first answer of SCRAM has the salt, so a look after a failure would come too late.
        await (exchange is ScramExchange { IsAtStart: true }
            ? _lookups.LookAsync()
            : _cluster.CatalogNotOlderThanAsync(UserAge));
        var known = _cluster.Catalog.Security.Users;
        var step = await exchange.AnswerAsync(message, cancellationToken);
        if (step.Problem is null || exchange is not PlainExchange)
        {
            return step;
        }

        await _lookups.LookAsync();
        return ReferenceEquals(known, _cluster.Catalog.Security.Users)
            ? step
            : (await exchange.AnswerAsync(message, cancellationToken)) with { IsGuess = step.IsGuess };
    }

    /// <summary>Counts and logs a failed login, and waits so that a client cannot try many passwords.</summary>
    private async Task FailAsync(
        string remoteAddress, IPAddress address, long begun, string problem, string? user, CancellationToken token)
    {
        Interlocked.Increment(ref _failureCount);
        Failures.Add(user ?? "", address);
        _complaints.Write(LogEventLevel.Warning, "Authentication failed for {RemoteAddress}: {Problem:l}", remoteAddress, problem.ReplaceLineEndings(" "));
        var left = _failureDelays.Next(address) - _timeProvider.GetElapsedTime(begun);
        if (left > TimeSpan.Zero)
        {
            await Task.Delay(left, _timeProvider, token);
        }
    }

    private static string PrincipalOf(string user) => $"User:{user}";

    /// <summary>Whether a client may log in again: only if its session ends at all, as in Kafka.</summary>
    private bool MayRenew(ClientLogin login, long now) =>
        login.EndsAt is not null && (login.RenewedAt is not { } before || _timeProvider.GetElapsedTime(before, now) >= LeastSession);

    /// <summary>The time until the client must log in again; null for never.</summary>
    private TimeSpan? LifetimeOf(LoginStep step)
    {
        TimeSpan? most = _settings.MaxSession > TimeSpan.Zero ? _settings.MaxSession : null;
        if (step.ExpiresAtMs is not { } expiresAtMs)
        {
            return most;
        }

        var left = TimeSpan.FromMilliseconds(Math.Max(0, expiresAtMs - _timeProvider.GetUtcNow().ToUnixTimeMilliseconds()));
        return left < (most ?? LongestSession) ? left : most ?? LongestSession;
    }

    private ILoginExchange? Create(string mechanism) => !_settings.Mechanisms.Contains(mechanism, StringComparer.Ordinal) ? null
        : mechanism == PlainExchange.Name ? new PlainExchange(Users, _passwordChecks)
        : mechanism == BearerExchange.Name && _settings.Tokens is { } tokens
            ? new BearerExchange(tokens, _tokenKeys!, _timeProvider) { CheckClockAsync = _clockChecks.LookAsync }
        : ScramMechanism.All.FirstOrDefault(one => one.Name == mechanism) is { } scram ? new ScramExchange(scram, Users)
        : null;
}
