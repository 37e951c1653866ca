using System.Globalization;
using System.Net;
using Tansu.Broker.Http;
using Tansu.Broker.Network;
using Tansu.Broker.Quotas;

namespace Tansu.Web.Http;

/// <summary>A request on an HTTP port.</summary>
internal sealed class HttpRequest
{
    private readonly string[] _parameters;
    private bool? _fits;

    /// <summary>Creates a request of the three parts of its first line, its headers and its client.</summary>
    public HttpRequest(string method, string target, string version, string[] headers, IPEndPoint client)
    {
        var parts = target.Split('?', 2);
        (Method, Path, Query, Version) = (method, parts[0], parts is [_, var query] ? query : "", version);
        _parameters = Query.Split('&');
        Headers = headers;
        Client = client;
    }

    /// <summary>The method, such as <c>GET</c>.</summary>
    public string Method { get; }

    /// <summary>The path as it was sent, without the query.</summary>
    public string Path { get; }

    /// <summary>The query as it was sent, without the question mark.</summary>
    public string Query { get; }

    /// <summary>The protocol, such as <c>HTTP/1.1</c>.</summary>
    public string Version { get; }

    /// <summary>The lines of the headers.</summary>
    public string[] Headers { get; }

    /// <summary>The client's address.</summary>
    public IPEndPoint Client { get; }

    /// <summary>The principal of the client's certificate; null if it has shown none.</summary>
    public string? CertificatePrincipal { get; init; }

    /// <summary>The connection's share of its port.</summary>
    public HttpSlot Slot { get => field ??= new(Client.Address, TimeProvider.System); init; }

    /// <summary>Receives the response when the request has ended; null if it got none.</summary>
    public Action<HttpAnswer?>? OnEnd { get; set; }

    /// <summary>The length of the body that was read.</summary>
    public int BodyBytes { get; private set; }

    /// <summary>Reads a body of at most so many bytes; null if it has more.</summary>
    public Func<int, Task<byte[]?>>? BodyReader { private get; init; }

    /// <summary>The body; empty before <see cref="TryReadBodyAsync"/>.</summary>
    public byte[] Body { get; private set; } = [];

    /// <summary>The header <c>Host</c> without its port; empty without one.</summary>
    public string HostName => WithoutPort(Header("Host") ?? "");

    /// <summary>Whether no page of another site has caused the request. Only browsers send these headers.</summary>
    public bool IsSameOrigin => Header("Sec-Fetch-Site") is null or "same-origin" or "none"
        && (Header("Origin") is not { } origin || origin == $"http://{Header("Host")}" || origin == $"https://{Header("Host")}");

    /// <summary>Reads the body, unless an earlier call has; false if it is too large.</summary>
    public async Task<bool> TryReadBodyAsync(int maxBytes)
    {
        if (_fits is null)
        {
            var body = BodyReader is null ? [] : await BodyReader(maxBytes);
            (Body, _fits) = (body ?? [], body is not null);
            BodyBytes = Body.Length;
        }

        return _fits.Value;
    }

    /// <summary>Names the sender, whose requests share places and connections. Call it before taking a place.</summary>
    public void Identify(string? principal) => Slot.Identify(principal == ConnectionInfo.Anonymous ? null : principal);

    /// <summary>Waits for a place, unless the request has one, and keeps it until the response has been sent.</summary>
    /// <exception cref="Codec.CloseConnectionException">The port is full, and has evicted the request.</exception>
    public async Task EnterAsync(FairPlaces places, CancellationToken cancellationToken)
    {
        if (!Slot.IsAdmitted)
        {
            Slot.Admit(await Slot.EnterAsync(HttpWait.Turn, places, Slot.Holder, cancellationToken));
        }
    }

    /// <summary>Takes a place without waiting; false if there is none for the sender.</summary>
    public bool TryEnter(FairPlaces places)
    {
        if (Slot is { IsAdmitted: false, IsEvicted: false } && places.TryEnter(Slot.Holder) is { } place)
        {
            Slot.Admit(place);
        }

        return Slot.IsAdmitted;
    }

    /// <summary>Frees the body, which must not stay while a client takes its answer.</summary>
    public void DropBody() => Body = [];

    /// <summary>Finds the value of a header; null if the request has none.</summary>
    public string? Header(string name) => After(Headers, name, ':')?.Trim();

    /// <summary>Finds a parameter of the query; null if it is missing.</summary>
    public string? Parameter(string name) =>
        After(_parameters, name, '=') is { } value ? Uri.UnescapeDataString(value.Replace('+', ' ')) : null;

    /// <summary>Finds a parameter that must be there.</summary>
    /// <exception cref="FormatException">The parameter is missing.</exception>
    public string Required(string name) => Parameter(name) ?? throw new FormatException($"the parameter {name} is missing");

    /// <summary>Reads a parameter as a number. Without a fallback the parameter must be there.</summary>
    /// <exception cref="FormatException">The parameter is missing, or no number in the range.</exception>
    public long Number(string name, long least, long most, long? fallback = null)
    {
        if (fallback is { } usual && Parameter(name) is null)
        {
            return usual;
        }

        return long.TryParse(Required(name), NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out var number) && number >= least && number <= most
            ? number
            : throw new FormatException($"{name} must be an integer from {least} to {most}");
    }

    private static string WithoutPort(string host) => host.LastIndexOf(':') is var colon && colon > host.LastIndexOf(']') ? host[..colon] : host;

    private static string? After(string[] items, string name, char separator)
    {
        foreach (var item in items)
        {
            if (item.Length > name.Length && item[name.Length] == separator
                && item.StartsWith(name, StringComparison.OrdinalIgnoreCase))
            {
                return item[(name.Length + 1)..];
            }
        }

        return null;
    }
}
