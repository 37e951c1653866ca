using Tansu.Codec;

namespace Tansu.Client;

/// <summary>Settings of a client: the cluster's addresses, timeouts and limits.</summary>
internal sealed class ClientOptions
{
    /// <summary>The client id of the command line, for which a full broker keeps a few connections.</summary>
    public const string DefaultClientId = "tansu";

    /// <summary>The brokers to ask for all others, in this order. A single one that answers is enough.</summary>
    public required IReadOnlyList<BrokerAddress> BootstrapServers { get; init; }

    /// <summary>
    /// The longest time for an operation with all its retries. A single request never waits longer either.
    /// </summary>
    public TimeSpan Timeout { get; init; } = TimeSpan.FromSeconds(30);

    /// <summary>The longest time for a broker to accept a connection and report its versions.</summary>
    public TimeSpan ConnectTimeout { get; init; } = TimeSpan.FromSeconds(10);

    /// <summary>The encryption of all connections; null for none.</summary>
    public TlsClient? Tls { get; init; }

    /// <summary>The login on all connections; null for none.</summary>
    public SaslLogin? Login { get; init; }

    /// <summary>Answers the requests for all addresses in this process; null to use sockets.</summary>
    public Func<BrokerAddress, KafkaWriter, CancellationToken, Task<ReplyFrame>>? InProcess { get; init; }

    /// <summary>The client id in each request.</summary>
    public string ClientId { get; init; } = DefaultClientId;

    /// <summary>The version of the software, which the client tells the broker (KIP-511).</summary>
    public string SoftwareVersion { get; init; } = "0";

    /// <summary>
    /// The wait before the first retry. Each further wait is twice as long, up to <see cref="MaxBackoff"/>.
    /// </summary>
    public TimeSpan Backoff { get; init; } = TimeSpan.FromMilliseconds(50);

    /// <summary>The longest wait before a retry.</summary>
    public TimeSpan MaxBackoff { get; init; } = TimeSpan.FromSeconds(1);

    /// <summary>The largest reply that the client accepts, in bytes. Tansu sends no larger one.</summary>
    public int MaxReplyBytes { get; init; } = 1 << 30;

    /// <summary>The clock for timeouts and waits.</summary>
    public TimeProvider TimeProvider { get; init; } = TimeProvider.System;

    /// <summary>The wait that follows another one between retries.</summary>
    internal TimeSpan WaitAfter(TimeSpan wait) => wait * 2 < MaxBackoff ? wait * 2 : MaxBackoff;
}
