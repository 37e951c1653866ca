using Serilog;
using Tansu.Broker.Requests;

namespace Tansu.Broker.Aliases;

/// <summary>Warns once of each client that its window holds up, and names the cure. Safe for any thread.</summary>
internal sealed class WindowAdvice(ILogger log)
{
    public const string LargerBatches =
        "Its batches are full, so raise its batch.size, for example to 1000000, and set linger.ms=50";

    public const string MoreAliases = OnePartition + "Raise the broker's --node-aliases" + OrNoIdempotence;

    public const string MoreConnections = OnePartition
        + "Make room for its aliases with --memory-limit, --max-connections or --max-connections-per-ip"
        + OrNoIdempotence;

    public const string NewerLibrary = OnePartition + "Use librdkafka 2.10 or later" + OrNoIdempotence;

    public const string OpenNetwork = OnePartition + "Let it open more connections to this broker" + OrNoIdempotence;

    private const string OnePartition = "It sends one partition in a request. ";
    private const string OrNoIdempotence = ", or set enable.idempotence=false if it may write a record twice";

    /// <summary>Clients choose their ids, so the warnings have a limit.</summary>
    private const int MaxClients = 50;
    private const int MaxIdLength = 80;

    private readonly Lock _lock = new();
    private readonly HashSet<(string ClientId, string Software)> _warned = [];

    /// <summary>Writes the warning, unless a client with the same id and software has had one.</summary>
    public void Give(RequestContext context, string cure)
    {
        var clientId = context.ClientId?[..Math.Min(context.ClientId.Length, MaxIdLength)] ?? "";
        var software = context.Connection.Software;
        lock (_lock)
        {
            if (_warned.Count == MaxClients || !_warned.Add((clientId, software)))
            {
                return;
            }
        }

        log.Warning(
            "The producer {ClientId} ({Software:l}) at {RemoteAddress:l} is held up by its window of {Size} requests. "
            + "{Cure:l}",
            clientId, software, context.Connection.RemoteAddress, ProduceWindow.Size, cure);
    }
}
