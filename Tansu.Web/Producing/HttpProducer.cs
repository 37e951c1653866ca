using Tansu.Broker.Core;
using Tansu.Broker.Login;
using Tansu.Broker.Network;
using Tansu.Broker.Quotas;
using Tansu.Broker.Requests;
using Tansu.Broker.Settings;
using Tansu.Client;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;
using Tansu.Engine;
using Tansu.Engine.Work;
using Tansu.Web.Http;

namespace Tansu.Web.Producing;

/// <summary>
/// Gives posts to the broker's handlers as Produce requests, so that ACLs, quotas, validation, budgets and metrics
/// apply as for any producer. Safe for any thread.
/// </summary>
internal sealed class HttpProducer(
    Cluster cluster,
    BrokerSettings settings,
    TopicDirectory topics,
    IAuthorizer authorizer,
    QuotaManager quotas,
    RequestDispatcher dispatcher,
    RequestBudget budget)
{
    /// <summary>The name under which posts appear in <c>tansu top</c>, and by which a quota can select them.</summary>
    public const string ClientId = "http";

    /// <summary>The last version of Produce that names topics, and the version used for Metadata too.</summary>
    private const short Version = 12;

    /// <summary>Most senders of webhooks wait no longer than this.</summary>
    private static readonly TimeSpan CommitTimeout = TimeSpan.FromSeconds(10);

    /// <summary>After a pause this long the machine may have been suspended, with its clocks frozen.</summary>
    private static readonly TimeSpan ClockCheckPause = TimeSpan.FromSeconds(5);

    private static readonly PostError StoreUnavailable = PostError.Unavailable("The store is unavailable. Try again.");

    private readonly Lock _lock = new();
    private Task<bool>? _clockCheck;
    private long _postedAt;

    /// <summary>Checks the passwords and tokens of senders.</summary>
    public required Authenticator Logins { get; init; }

    /// <summary>The machine's clock.</summary>
    public required TimeProvider Clock { get; init; }

    /// <summary>The settings that say whether senders must log in.</summary>
    public AclSettings Acls => settings.Acls;

    /// <summary>Writes the records of a post, and responds when they are durable.</summary>
    /// <param name="request">The request, whose body is read only if its sender may write now.</param>
    /// <param name="user">The sender.</param>
    /// <param name="name">The topic's name.</param>
    /// <param name="maxBodyBytes">The port's limit for a body. The topic's limit applies too.</param>
    /// <param name="read">Adds the body's records, or returns an error.</param>
    /// <param name="cancellationToken">Cancelled when the sender no longer waits.</param>
    public async Task<HttpAnswer> PostAsync(
        HttpRequest request,
        HttpUser user,
        string name,
        int maxBodyBytes,
        Func<PostedRecords, PostError?> read,
        CancellationToken cancellationToken)
    {
        var sender = new ConnectionInfo(0, $"{request.Client}", settings.Listeners[0].Name, cancellationToken)
        {
            Principal = user.Principal,
            Groups = user.Groups,
            Address = request.Client.Address,
            TimeProvider = Clock,
            IsOverHttp = true,
        };
        if (!await CheckClockAsync())
        {
            return StoreUnavailable.ToAnswer();
        }

        await cluster.CatalogNotOlderThanAsync(cluster.MaxCatalogAge);
        var error = Admit(sender, name) ?? (topics.Find(name) is null ? await DiscoverAsync(sender, name) : null);
        if (error is not null || topics.Find(name) is not { } topic)
        {
            error ??= new(40401, $"Topic {name} does not exist. Create it: tansu topic create {name}");
            return error.ToAnswer();
        }

        var topicBytes = topics.ConfigsOf(topic).MaxMessageBytes;
        if (!await request.TryReadBodyAsync(Math.Min(topicBytes, maxBodyBytes)))
        {
            var message = topicBytes <= maxBodyBytes
                ? $"The body exceeds {topicBytes} bytes. Send less at a time, or raise the topic's max.message.bytes."
                : $"The body exceeds {maxBodyBytes} bytes, this broker's limit for HTTP. Send less at a time.";
            return new PostError(413, message).ToAnswer();
        }

        var now = Clock.GetUtcNow() + (cluster.StoreClock?.WallClockLag ?? TimeSpan.Zero);
        var records = new PostedRecords(topic.PartitionCount, now.ToUnixTimeMilliseconds());
        if (read(records) is { } invalid)
        {
            return invalid.ToAnswer();
        }

        var response = await AskAsync<ProduceResponse>(sender, Encode(new ProduceRequest
        {
            Acks = ProducerOptions.AllReplicas,
            TimeoutMs = (int)CommitTimeout.TotalMilliseconds,
            TopicData = [new() { Name = name, PartitionData = records.TakeBatches() }],
        }));
        return records.AnswerTo(response.Responses[0].PartitionResponses);
    }

    private static KafkaWriter Encode<TRequest>(TRequest request)
        where TRequest : IMessage<TRequest>
    {
        var writer = new KafkaWriter();
        new RequestHeader { RequestApiKey = TRequest.ApiKey, RequestApiVersion = Version, ClientId = ClientId }
            .Write(writer, 2);
        request.Write(writer, Version);
        return writer;
    }

    /// <summary>
    /// Lets the store reveal a frozen clock before the first post after a pause. Its records would otherwise get the
    /// time of the suspension, and could expire at once.
    /// </summary>
    private Task<bool> CheckClockAsync()
    {
        lock (_lock)
        {
            if (_clockCheck is null or { IsCompletedSuccessfully: true, Result: false } or { IsFaulted: true }
                || Clock.GetElapsedTime(_postedAt) > ClockCheckPause)
            {
                _clockCheck = cluster.TryCheckClockAsync(CommitTimeout);
            }

            _postedAt = Clock.GetTimestamp();
            return _clockCheck;
        }
    }

    /// <summary>Rejects a sender before its body takes memory. The Produce handler checks the ACLs again.</summary>
    private PostError? Admit(ConnectionInfo sender, string name)
    {
        if (!authorizer.Allows(new(sender, 0, 0, ClientId), Operation.Write, ResourceType.Topic, name))
        {
            return new(40301, $"{sender.Principal} needs an ACL for Write on the topic: "
                + $"tansu acl create {sender.Principal} --operation write --topic {name}");
        }

        var own = sender.QuotasOf(quotas, ClientId);
        var excess = Math.Max(own?.Produced?.Excess.TotalSeconds ?? 0, own?.RequestTime?.Excess.TotalSeconds ?? 0);
        return excess == 0 ? null : new(429, $"{sender.Principal} has exceeded its quota. Nothing was stored.")
        {
            Header = $"Retry-After: {(long)Math.Ceiling(excess)}\r\n",
        };
    }

    /// <summary>Learns of a topic that another broker has created, or creates it as a Kafka producer would.</summary>
    private async Task<PostError?> DiscoverAsync(ConnectionInfo sender, string name)
    {
        if (!await topics.CatchUpCatalogAsync())
        {
            return StoreUnavailable;
        }

        var request = new MetadataRequest { Topics = [new() { Name = name }], AllowAutoTopicCreation = true };
        var response = await AskAsync<MetadataResponse>(sender, Encode(request));
        return response.Topics is [{ ErrorCode: ErrorCode.LeaderNotAvailable }]
            ? PostError.Unavailable("The topic could not be created yet. Try again.")
            : null;
    }

    private async Task<TResponse> AskAsync<TResponse>(ConnectionInfo sender, KafkaWriter request)
        where TResponse : IMessage<TResponse>
    {
        Workspace.BeginChange();
        using var frame = await CopyAsync(request, sender.Stopping);

        // Leave the thread that has committed, since the next commit waits for it.
        var replying = dispatcher.ProcessAsync(sender, frame, sender.Stopping).AsTask();
        using var reply = await replying.ConfigureAwait(ConfigureAwaitOptions.ForceYielding)
            ?? throw new InvalidOperationException("A post sends only requests that get a reply.");
        var now = Clock.GetTimestamp();
        reply.Observer?.OnSent(now, now);
        using var bytes = LocalFrames.Copy(reply);
        var reader = new KafkaReader(bytes.Bytes[sizeof(int)..]);
        reader.SkipTags();
        return TResponse.Read(ref reader, Version);
    }

    // Posts share the budget of large requests, so that they leave room for heartbeats.
    private async ValueTask<FrameBuffer> CopyAsync(KafkaWriter request, CancellationToken cancellationToken)
    {
        using (request)
        {
            return await LocalFrames.CopyAsync(request, budget, followsProduce: true, cancellationToken);
        }
    }
}
