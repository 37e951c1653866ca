using System.Globalization;
using System.Net;
using Tansu.Broker.Memory;
using Tansu.Broker.Network;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.CommandLine;
using Tansu.Domain;
using Tansu.Engine.Work;
using Tansu.Web.Http;

namespace Tansu.Web.Producing;

/// <summary>
/// Serves <c>--http-listener-url</c>: routes posts, and finds their senders. The site outlasts a reload of the broker.
/// </summary>
/// <param name="options">The broker's options.</param>
/// <param name="memory">The port's own memory, so that posts never delay the console or the registry.</param>
/// <param name="clock">The clock.</param>
internal sealed class ProduceSite(BrokerOptions options, HttpMemory memory, TimeProvider clock) : IHttpSite
{
    /// <summary>The largest body on any machine, which is GitHub's limit for webhooks. 25 MiB.</summary>
    private const long MaxBodyBytes = 25 * 1024 * 1024;

    /// <summary>The longest wait for the store to open. The post that wakes a machine arrives before that.</summary>
    private static readonly TimeSpan StartTimeout = TimeSpan.FromSeconds(20);

    private static readonly PostError NotFound = new(
        404, "This port only produces: POST to /topics/NAME/webhook, /topics/NAME or /topics/NAME/partitions/N.");

    private static readonly PostError NoConsumers = new(
        404, "Consuming over HTTP is not supported, because brokers keep no state for it. Use a Kafka client.");

    private static readonly PostError NotAllowed = new(405, "Only POST is supported.") { Header = "Allow: POST\r\n" };

    private static readonly PostError FromBrowser = new(40301, "Web pages cannot post here. Post from a server.");

    private static readonly PostError NotLocal = new(
        40301,
        "Without logins, only this machine may post. Give the broker a SASL listener and users, or set "
        + "--http-allow-anonymous true on a private network.");

    private static readonly PostError NoLogin = new(
        40101, "Authenticate as on the Kafka listener: with a password (HTTP Basic), token or certificate.")
    {
        Header = "WWW-Authenticate: Basic realm=\"Tansu\", charset=\"UTF-8\"\r\n",
    };

    private static readonly PostError UnknownFormat = new(
        415,
        "Set Content-Type to application/vnd.kafka.json.v2+json or application/vnd.kafka.binary.v2+json. To store "
        + "the whole body as one record, post to /topics/NAME/webhook.");

    /// <summary>Completes when a broker serves, or with null when it stops.</summary>
    private volatile TaskCompletionSource<HttpProducer?> _producer = NewSource();

    /// <summary>The routes of the site.</summary>
    public static HttpRoutes Routes { get; } = new("POST /topics/* /topics/*/partitions/* /topics/*/webhook");

    public TimeSpan Timeout => TimeSpan.FromSeconds(60);

    public HttpMemory? Memory => memory;

    /// <summary>Serves posts from now on, including those that wait.</summary>
    public void Open(HttpProducer producer) => _producer.SetResult(producer);

    /// <summary>Makes new posts wait for the next <see cref="Open"/>, or rejects them if the broker stops.</summary>
    public void Close(bool isStopping)
    {
        if (_producer.Task.IsCompleted)
        {
            _producer = NewSource();
        }

        if (isStopping)
        {
            _producer.SetResult(null);
        }
    }

    public bool Has(string path) => true;

    public HttpAnswer Refuse(bool isBusy, string message) =>
        (isBusy ? PostError.Unavailable(message) : new(413, message)).ToAnswer();

    public async Task<HttpAnswer> AnswerAsync(HttpRequest request, CancellationToken cancellationToken)
    {
        var path = request.Path.Split('/', StringSplitOptions.RemoveEmptyEntries);
        if (Check(request, path) is { } rejection)
        {
            return rejection.ToAnswer();
        }

        try
        {
            return await _producer.Task.WaitAsync(StartTimeout, clock, cancellationToken) is { } producer
                ? await PostAsync(producer, request, path, cancellationToken)
                : Refuse(isBusy: true, "The broker is shutting down. Try again.");
        }
        catch (Exception busy) when (busy is CloseConnectionException or WorkBusyException)
        {
            return Refuse(isBusy: true, busy.Message);
        }
        catch (Exception failure) when (Errors.IsStoreAway(failure) || failure is RequestDroppedException)
        {
            return Refuse(isBusy: true, "The store is unavailable. Try again.");
        }
    }

    private static TaskCompletionSource<HttpProducer?> NewSource() =>
        new(TaskCreationOptions.RunContinuationsAsynchronously);

    private static PostError? Check(HttpRequest request, string[] path)
    {
        if (path is not (["topics", _] or ["topics", _, "partitions", _] or ["topics", _, "webhook"]))
        {
            return path is ["consumers", ..] ? NoConsumers : NotFound;
        }

        if (request.Method != "POST")
        {
            return NotAllowed;
        }

        // Browsers send their page's URL or "null" with every POST. Senders of CloudEvents send a bare host name.
        var origin = request.Header("Origin") ?? "";
        if (origin == "null" || origin.Contains("://", StringComparison.Ordinal))
        {
            return FromBrowser;
        }

        var name = TopicName.validate(path[1]);
        return name.IsOk ? null : new(40401, name.ErrorValue);
    }

    /// <summary>Whether a request began on this machine. A tunnel on it also connects from loopback.</summary>
    private static bool IsLocal(HttpRequest request) => IPAddress.IsLoopback(request.Client.Address)
        && (request.Header("X-Forwarded-For") ?? request.Header("Forwarded")) is null;

    private async Task<HttpAnswer> PostAsync(
        HttpProducer producer, HttpRequest request, string[] path, CancellationToken cancellationToken)
    {
        var (user, mustLogIn) = await HttpLogin.AsOnKafkaAsync(
            producer.Logins, producer.Acls, options, request, cancellationToken);
        if (mustLogIn || (user is null && !IsLocal(request) && !options.Get(BrokerFlags.HttpAllowAnonymous)))
        {
            return (mustLogIn ? NoLogin : NotLocal).ToAnswer();
        }

        user ??= new HttpUser(ConnectionInfo.Anonymous, UserGroups.None);
        request.Identify(user.Principal);
        int? partition = null;
        if (path is [_, _, _, var digits])
        {
            if (!int.TryParse(digits, NumberStyles.None, CultureInfo.InvariantCulture, out var index))
            {
                return new PostError(40402, "The partition in the URL must be a number.").ToAnswer();
            }

            partition = index;
        }

        Func<PostedRecords, PostError?> read;
        if (path is [_, _, "webhook"])
        {
            read = records => Webhook.Read(request, records);
        }
        else if (RestRecords.IsBinary(request.Header("Content-Type")) is { } isBinary)
        {
            read = records => RestRecords.Read(request.Body, isBinary, partition, records);
        }
        else
        {
            return UnknownFormat.ToAnswer();
        }

        var maxBodyBytes = (int)Math.Min(MaxBodyBytes, memory.Bodies.LimitBytes);
        return await producer.PostAsync(request, user, path[1], maxBodyBytes, read, cancellationToken);
    }
}
