using Serilog;
using Tansu.Broker.Network;
using Tansu.Broker.Requests;
using Tansu.Client.Operations;

namespace Tansu.Broker.Advice;

/// <summary>Lists the producers that need other settings, and logs each once. Safe for any thread.</summary>
internal sealed class ClientAdvice(ILogger log, TimeProvider clock)
{
    /// <summary>Clients choose their ids, so the list has a limit.</summary>
    private const int MaxClients = 50;
    private const int MaxIdLength = 80;

    private static readonly TimeSpan ListedFor = TimeSpan.FromMinutes(5);

    /// <summary>A client that has been quiet for this long gives its place to another.</summary>
    private static readonly TimeSpan KeptFor = TimeSpan.FromHours(1);

    private readonly Lock _lock = new();
    private readonly Dictionary<(string ClientId, string Software), (SlowClientReport Report, long At)> _clients = [];

    /// <summary>The clients that have needed advice lately.</summary>
    public SlowClientReport[] Current()
    {
        lock (_lock)
        {
            return
            [
                .. _clients.Values.Where(one => clock.GetElapsedTime(one.At) < ListedFor)
                    .Select(static one => one.Report),
            ];
        }
    }

    /// <summary>Lists a client. Warns of it, unless a client with the same id and software has had a warning.</summary>
    /// <param name="context">A request of the client.</param>
    /// <param name="text">The rest of a sentence that begins with the client.</param>
    /// <param name="cure">The settings that help.</param>
    public void Give(RequestContext context, string text, string cure)
    {
        var clientId = context.ClientId?[..Math.Min(context.ClientId.Length, MaxIdLength)] ?? "";
        var software = context.Connection.Software;
        lock (_lock)
        {
            var isKnown = _clients.ContainsKey((clientId, software));
            if (!isKnown && !TryMakeRoom())
            {
                return;
            }

            _clients[(clientId, software)] = (new(clientId, software, text, cure), clock.GetTimestamp());
            if (isKnown)
            {
                return;
            }
        }

        log.Event("client.advice").Warning(
            "The {Role:l} {ClientId} ({Software:l}) at {RemoteAddress:l} {Text:l} {Cure:l}",
            "producer", clientId, software, context.Connection.RemoteAddress, text, cure);
    }

    private bool TryMakeRoom()
    {
        if (_clients.Count < MaxClients)
        {
            return true;
        }

        var oldest = _clients.MinBy(static one => one.Value.At);
        return clock.GetElapsedTime(oldest.Value.At) >= KeptFor && _clients.Remove(oldest.Key);
    }
}
