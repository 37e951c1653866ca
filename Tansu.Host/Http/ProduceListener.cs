using Serilog;
using Tansu.Broker.Memory;
using Tansu.CommandLine;
using Tansu.Engine.Work;
using Tansu.Host.Network;
using Tansu.Log;
using Tansu.Web.Producing;

namespace Tansu.Host.Http;

/// <summary>Serves webhooks and other producers over HTTP on a port of their own.</summary>
internal sealed class ProduceListener(HttpPort port, ProduceSite site) : IAsyncDisposable
{
    /// <summary>The site, which the caller opens once the broker serves.</summary>
    public ProduceSite Site => site;

    /// <summary>Binds <c>--http-listener-url</c> and accepts posts; null if that flag is not set.</summary>
    /// <exception cref="ListenException">The address is in use, not of this machine, or not allowed.</exception>
    public static ProduceListener? TryStart(
        BrokerOptions options, ServerTls? tls, MemoryPlan memory, Disruptions disruptions, ILogger log)
    {
        if (options.Get(BrokerFlags.HttpListenerUrl) is not { } address)
        {
            return null;
        }

        var clock = TimeProvider.System;
        var perAddress = options.Get(BrokerFlags.MaxConnectionsPerIp);
        var port = new HttpPort(address, BrokerFlags.HttpListenerUrl.Name, tls, perAddress, log, clock)
        {
            Disruptions = disruptions,
            Limits = HttpLimits.ForProducing(memory.PostConnections),
        };
        var site = new ProduceSite(options, new HttpMemory(new WorkBudget(memory.PostBytes, clock)), clock);
        port.Start(_ => site);
        log.Information(
            "Producing over HTTP on {HttpListener}, at {HttpUrl:l}", port.Address.Url, port.Address.Browsed);
        return new(port, site);
    }

    /// <summary>Stops serving at once.</summary>
    public ValueTask DisposeAsync() => port.DisposeAsync();
}
