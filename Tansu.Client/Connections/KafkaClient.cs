using System.Collections.Concurrent;
using Tansu.Codec;
using Tansu.Codec.Messages;

namespace Tansu.Client;

/// <summary>Finds the broker for a request. Each retry asks again, because it often needs another broker.</summary>
internal delegate Task<KafkaConnection> Route(CancellationToken cancellationToken);

/// <summary>
/// A client for any Kafka cluster. It keeps one connection to each broker that it needs, finds leaders, coordinators
/// and the controller, and retries retriable errors. Safe for several tasks at once.
/// </summary>
internal sealed class KafkaClient(ClientOptions options) : IAsyncDisposable
{
    // A broker that stops closes a connection like this once. One that wants a login closes each.
    private const int SuspiciousClosings = 2;

    // An unhealthy broker disconnects all its clients now and then. A listener that rejects this client always does.
    private const int HandshakeAttempts = 3;

    /// <summary>The time for which a broker is tried alone before the next one is tried too, as in RFC 8305.</summary>
    private static readonly TimeSpan HeadStart = TimeSpan.FromMilliseconds(250);

    private readonly ConcurrentDictionary<BrokerAddress, Slot> _slots = [];
    private readonly AdvertisedAddresses _advertised = new(options.BootstrapServers);
    private volatile ClusterMetadata? _brokers;
    private volatile BrokerAddress? _bypassed;
    private volatile KafkaConnection? _any;

    /// <summary>The client's settings.</summary>
    public ClientOptions Options { get; } = options;

    /// <summary>
    /// If set, the client uses a local bootstrap server in place of a lone broker's unreachable address, and reports
    /// that once. A container's published address is often closed inside the container.
    /// </summary>
    public Action<string>? OnUnreachableAddress { get; set; }

    /// <summary>
    /// Returns a connection to any broker, and the same one while it is open. The bootstrap servers are tried first,
    /// then all other known brokers. A broker that hangs delays the next only briefly.
    /// </summary>
    /// <exception cref="KafkaClientException">No broker can be reached.</exception>
    public async Task<KafkaConnection> AnyAsync(CancellationToken cancellationToken)
    {
        if (_any is { IsOpen: true } open)
        {
            return open;
        }

        // The previous broker comes first, because it may be running a job for this client.
        var known = Options.BootstrapServers.Concat(_brokers?.Nodes.Values.AsEnumerable() ?? []);
        var attempts = await RaceAsync(_any is { } last ? known.Prepend(last.Address) : known, cancellationToken);
        if (attempts.Find(static attempt => attempt.IsCompletedSuccessfully) is { } winner)
        {
            return _any = await winner;
        }

        KafkaClientException? failure = null;
        foreach (var attempt in attempts)
        {
            try
            {
                await attempt;
            }
            catch (KafkaClientException unreachable)
            {
                failure = failure is null
                    ? unreachable
                    : new KafkaClientException(
                        $"{failure.Message}; {unreachable.Message}", failure.IsRetriable && unreachable.IsRetriable, unreachable);
            }
        }

        // No broker has ever answered, so the address may be mistyped. Fail at once instead of after all retries.
        throw _brokers is null && failure is not null
            ? new KafkaClientException(failure.Message, isRetriable: false, failure)
            : failure ?? new KafkaClientException("no bootstrap server specified", isRetriable: false);
    }

    /// <summary>Returns a connection to a broker that Metadata has listed, such as a leader.</summary>
    /// <exception cref="KafkaClientException">The broker has left, which is retriable, or is down.</exception>
    public Task<KafkaConnection> NodeAsync(int nodeId, CancellationToken cancellationToken) =>
        NodeAsync(nodeId, isReplaceable: true, cancellationToken);

    /// <summary>The route to one particular broker, whose absence is not retried.</summary>
    public Route Node(int nodeId) => token => NodeAsync(nodeId, isReplaceable: false, token);

    private async Task<KafkaConnection> NodeAsync(int nodeId, bool isReplaceable, CancellationToken cancellationToken)
    {
        var brokers = _brokers;
        if (brokers is null || !brokers.Nodes.ContainsKey(nodeId))
        {
            brokers = await MetadataAsync([], cancellationToken);
        }

        return brokers.Nodes.TryGetValue(nodeId, out var address)
            ? await ConnectAdvertisedAsync(address, cancellationToken)
            : throw new KafkaClientException($"there is no broker {nodeId}", isRetriable: isReplaceable);
    }

    /// <summary>
    /// Returns a connection to the controller, which creates, alters and deletes topics; to any broker if the cluster
    /// names no controller.
    /// </summary>
    public async Task<KafkaConnection> ControllerAsync(CancellationToken cancellationToken)
    {
        var brokers = await MetadataAsync([], cancellationToken);
        return brokers.Nodes.TryGetValue(brokers.ControllerId, out var address)
            ? await ConnectAdvertisedAsync(address, cancellationToken)
            : await AnyAsync(cancellationToken);
    }

    /// <summary>Returns a connection to the coordinator of a group or a transactional id.</summary>
    public async Task<KafkaConnection> CoordinatorAsync(CoordinatorType type, string key, CancellationToken cancellationToken)
    {
        const short firstWithKeys = 4;
        const short firstWithType = 1;
        var connection = await AnyAsync(cancellationToken);
        var version = connection.VersionOf<FindCoordinatorRequest>();
        if (type != CoordinatorType.Group && version < firstWithType)
        {
            throw new KafkaClientException("the broker does not support transactions", isRetriable: false);
        }

        var request = version >= firstWithKeys
            ? new FindCoordinatorRequest { KeyType = (sbyte)type, CoordinatorKeys = [key] }
            : new FindCoordinatorRequest { KeyType = (sbyte)type, Key = key };
        var response = await connection.AskAsync(request, cancellationToken, version);
        if (version < firstWithKeys)
        {
            KafkaError.ThrowIf(response.ErrorCode, response.ErrorMessage);
            return await ConnectAdvertisedAsync(new BrokerAddress(response.Host, response.Port), cancellationToken);
        }

        var coordinator = response.Coordinators.Length == 1
            ? response.Coordinators[0]
            : throw new KafkaClientException("the FindCoordinator response is empty", isRetriable: false);
        KafkaError.ThrowIf(coordinator.ErrorCode, coordinator.ErrorMessage);
        if (_brokers is { } known && !known.Nodes.ContainsKey(coordinator.NodeId))
        {
            // A client that talks only to coordinators would know no broker once a rollout has replaced them all.
            await MetadataAsync([], cancellationToken);
        }

        return await ConnectAdvertisedAsync(new BrokerAddress(coordinator.Host, coordinator.Port), cancellationToken);
    }

    /// <summary>
    /// Asks for the metadata of topics, without creating any. Each response also renews the client's list of brokers.
    /// </summary>
    /// <param name="topics">The names of the topics; null for all, empty for the brokers alone.</param>
    /// <param name="cancellationToken">Cancels the wait.</param>
    public Task<ClusterMetadata> MetadataAsync(string[]? topics, CancellationToken cancellationToken) =>
        MetadataAsync(topics, createsTopics: false, cancellationToken);

    /// <summary>Asks for all topics, where their partitions' leaders and replicas do not matter.</summary>
    public async Task<ClusterOutline> OutlineAsync(CancellationToken cancellationToken)
    {
        var outline = await (await AnyAsync(cancellationToken)).AskOutlineAsync(cancellationToken);
        Remember(outline.Brokers);
        return outline;
    }

    /// <summary>
    /// Asks for a topic until it has leaders. The broker creates it if it creates topics for producers.
    /// </summary>
    /// <exception cref="KafkaClientException">The topic does not exist, and the broker does not create it.</exception>
    public async Task<ClusterMetadata> CreatedTopicAsync(string topic, CancellationToken cancellationToken)
    {
        const int mostUnknown = 5;
        var unknown = 0;
        return await RetryAsync(
            async token =>
            {
                var metadata = await MetadataAsync([topic], createsTopics: true, token);
                if (metadata.Topics.TryGetValue(topic, out var answer)
                    && answer.ErrorCode == ErrorCode.UnknownTopicOrPartition
                    && ++unknown < mostUnknown)
                {
                    // The topic is being created: brokers answer like this at first.
                    throw new KafkaClientException(KafkaError.Of(answer.ErrorCode)!.Message, isRetriable: true);
                }

                if (answer?.ErrorCode == ErrorCode.PolicyViolation)
                {
                    KafkaError.ThrowIf(answer.ErrorCode, await ExplainRejectionAsync(topic, token));
                }

                foreach (var partition in metadata.Topic(topic).Partitions)
                {
                    metadata.LeaderOf(topic, partition.PartitionIndex);
                }

                return metadata;
            },
            cancellationToken);
    }

    /// <summary>Asks why a policy rejects a new topic, with a dry run, since Metadata has no error message.</summary>
    private async Task<string?> ExplainRejectionAsync(string topic, CancellationToken cancellationToken)
    {
        var request = new CreateTopicsRequest
        {
            Topics = [new() { Name = topic, NumPartitions = -1, ReplicationFactor = -1 }],
            ValidateOnly = true,
        };
        var connection = await AnyAsync(cancellationToken);
        var version = connection.VersionOf<CreateTopicsRequest>();

        // Earlier versions have no defaults, and the first has no dry run.
        const short firstWithDefaults = 4;
        if (version < firstWithDefaults)
        {
            return null;
        }

        var response = await connection.AskAsync(request, cancellationToken, version);
        return Array.Find(response.Topics, static one => one.ErrorCode == ErrorCode.PolicyViolation)?.ErrorMessage;
    }

    private async Task<ClusterMetadata> MetadataAsync(
        string[]? topics, bool createsTopics, CancellationToken cancellationToken)
    {
        var connection = await AnyAsync(cancellationToken);
        var version = connection.VersionOf<MetadataRequest>();
        var responses = new List<MetadataResponse>();
        foreach (var some in RequestBatches.Of(topics ?? []).DefaultIfEmpty([]))
        {
            var request = new MetadataRequest
            {
                // In version 0 an empty array means all topics, and there is no way to ask for none.
                Topics = topics is null
                    ? version == 0 ? [] : null
                    : Array.ConvertAll(some, name => new MetadataRequest.MetadataRequestTopic { Name = name }),
                AllowAutoTopicCreation = createsTopics,
            };
            responses.Add(await connection.AskAsync(request, cancellationToken, version));
            KafkaError.ThrowIf(responses[^1].ErrorCode);
        }

        responses[^1].Topics = [.. responses.SelectMany(static response => response.Topics)];
        var metadata = new ClusterMetadata(responses[^1]);
        Remember(metadata);
        return metadata;
    }

    private void Remember(ClusterMetadata metadata)
    {
        if (metadata.Nodes.Count > 0)
        {
            _brokers = metadata;
        }
    }

    /// <summary>
    /// Repeats an attempt while it fails with retriable errors. The waits grow, and all tries together take up to
    /// <see cref="ClientOptions.Timeout"/>.
    /// </summary>
    /// <param name="attempt">
    /// The attempt. It must look up the broker each time, because a retry often needs another one.
    /// </param>
    /// <param name="cancellationToken">Cancels the operation.</param>
    /// <exception cref="KafkaClientException">The error is not retriable, or the timeout has passed.</exception>
    public async Task<T> RetryAsync<T>(Func<CancellationToken, Task<T>> attempt, CancellationToken cancellationToken)
    {
        using var deadline = new CancellationTokenSource(Options.Timeout, Options.TimeProvider);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(deadline.Token, cancellationToken);
        KafkaClientException? last = null;
        for (var wait = Options.Backoff; ; wait = Options.WaitAfter(wait))
        {
            try
            {
                return await attempt(either.Token);
            }
            catch (KafkaClientException failure) when (failure.IsRetriable && !deadline.IsCancellationRequested)
            {
                last = failure;
            }
            catch (OperationCanceledException) when (deadline.IsCancellationRequested && !cancellationToken.IsCancellationRequested)
            {
                throw TookTooLong(last);
            }

            try
            {
                await Task.Delay(wait, Options.TimeProvider, either.Token);
            }
            catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
            {
                throw TookTooLong(last);
            }
        }
    }

    /// <summary>The route to the coordinator of a group or a transactional id.</summary>
    public Route Coordinator(CoordinatorType type, string key) => token => CoordinatorAsync(type, key, token);

    /// <summary>Sends a request, and repeats it as <see cref="RetryAsync"/> does.</summary>
    /// <exception cref="KafkaClientException">The response has an error, or none has come.</exception>
    public Task<TResponse> AskAsync<TRequest, TResponse>(
        Route route,
        IRequest<TRequest, TResponse> request,
        Func<TResponse, KafkaError?> errorOf,
        CancellationToken cancellationToken,
        short highest = short.MaxValue)
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : IMessage<TResponse> => RetryAsync(
        async token =>
        {
            var response = await (await route(token)).AskAsync(request, token, highest);
            return errorOf(response) is { } error ? throw new KafkaClientException(error) : response;
        },
        cancellationToken);

    /// <summary>Closes all connections.</summary>
    public async ValueTask DisposeAsync()
    {
        foreach (var slot in _slots.Values)
        {
            await (slot.Connection?.DisposeAsync() ?? default);
            slot.Opening.Dispose();
        }
    }

    /// <summary>Tries more and more brokers until one responds. Returns the attempts, which have all ended.</summary>
    private async Task<List<Task<KafkaConnection>>> RaceAsync(
        IEnumerable<BrokerAddress> addresses, CancellationToken cancellationToken)
    {
        using var race = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        var attempts = new List<Task<KafkaConnection>>();
        foreach (var address in addresses.Distinct())
        {
            attempts.Add(TryAsync(address));
            Task alone = attempts[^1].WaitAsync(HeadStart, Options.TimeProvider, race.Token);
            await alone.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (race.IsCancellationRequested)
            {
                break;
            }
        }

        await ((Task)Task.WhenAll(attempts)).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return attempts;

        async Task<KafkaConnection> TryAsync(BrokerAddress address)
        {
            for (var attempt = 1; ; attempt++)
            {
                try
                {
                    var connection = await ConnectAsync(address, race.Token);
                    await race.CancelAsync();
                    return connection;
                }
                catch (KafkaClientException lost) when (lost.IsDisconnect && attempt < HandshakeAttempts)
                {
                    await Task.Delay(Options.Backoff * attempt, Options.TimeProvider, race.Token);
                }
            }
        }
    }

    private KafkaClientException TookTooLong(KafkaClientException? last)
    {
        var reason = last is null ? "no broker responded" : last.Message;
        return new KafkaClientException(
            $"timed out after {Options.Timeout.TotalMilliseconds:F0} ms: {reason}", isRetriable: false, last);
    }

    private async Task<KafkaConnection> ConnectAdvertisedAsync(BrokerAddress address, CancellationToken cancellationToken)
    {
        try
        {
            return await (_bypassed == address
                ? AnyAsync(cancellationToken)
                : ConnectAsync(address, cancellationToken));
        }
        catch (KafkaClientException unreachable) when (unreachable is { IsRetriable: true, Error: null } && _advertised.MayBeWrong(address))
        {
            var isOnlyBroker = _brokers?.Nodes.Count == 1;
            var explained = _advertised.Explain(address, isOnlyBroker, unreachable);
            if (OnUnreachableAddress is null || !isOnlyBroker || !_advertised.IsLocal || _bypassed is not null)
            {
                throw explained;
            }

            _bypassed = address;
            OnUnreachableAddress($"clients here cannot use this broker: {explained.Message}");
            return await AnyAsync(cancellationToken);
        }
    }

    private async Task<KafkaConnection> ConnectAsync(BrokerAddress address, CancellationToken cancellationToken)
    {
        var slot = _slots.GetOrAdd(address, static _ => new());
        await slot.Opening.WaitAsync(cancellationToken);
        try
        {
            if (slot.Connection is { } connection)
            {
                if (connection.IsOpen)
                {
                    return connection;
                }

                slot.Connection = null;
                await connection.DisposeAsync();
                slot.ClosedUnserved = connection.WasClosedUnserved ? slot.ClosedUnserved + 1 : 0;
            }

            connection = await KafkaConnection.ConnectAsync(address, Options, cancellationToken);
            slot.Connection = connection;
            _advertised.MarkReached(address);
            if (slot.ClosedUnserved >= SuspiciousClosings)
            {
                await connection.CheckNeedsNoLoginAsync(cancellationToken);
            }

            return connection;
        }
        finally
        {
            slot.Opening.Release();
        }
    }

    /// <summary>The connection to one address. Each has its own lock, so a hanging broker blocks no other.</summary>
    private sealed class Slot
    {
        public SemaphoreSlim Opening { get; } = new(1, 1);

        public KafkaConnection? Connection { get; set; }

        public int ClosedUnserved { get; set; }
    }
}
