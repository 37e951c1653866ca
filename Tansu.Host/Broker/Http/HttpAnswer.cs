using System.Globalization;
using System.Text;

namespace Tansu.Host.Http;

/// <summary>The response to a request on the metrics port.</summary>
/// <param name="Status">The code and text of the status line.</param>
/// <param name="Body">The body.</param>
internal sealed record HttpAnswer(string Status, byte[] Body)
{
    /// <summary>The request is malformed, or not HTTP/1.x.</summary>
    public static readonly HttpAnswer BadRequest = new("400 Bad Request", "not an HTTP/1.1 request\n");

    /// <summary>The head of the request is too large.</summary>
    public static readonly HttpAnswer TooLarge = new("431 Request Header Fields Too Large", "the request is too large\n");

    private static readonly HttpAnswer NotFound = new("404 Not Found", "there are /metrics, /health/live and /health/ready\n");

    private static readonly HttpAnswer NotAllowed = new("405 Method Not Allowed", "GET and HEAD only\n") { Header = "Allow: GET, HEAD\r\n" };

    /// <summary>Creates a response with a text.</summary>
    public HttpAnswer(string status, string text)
        : this(status, Encoding.UTF8.GetBytes(text))
    {
    }

    /// <summary>Is called when the response has been sent, or cannot be.</summary>
    public Action? OnEnd { get; init; }

    /// <summary>The body's media type.</summary>
    public string ContentType { get; init; } = "text/plain; charset=utf-8";

    /// <summary>Further header lines; usually empty.</summary>
    public string Header { get; init; } = "";

    /// <summary>Answers a request for metrics or health.</summary>
    /// <param name="request">The request.</param>
    /// <param name="metrics">The metrics.</param>
    /// <param name="login">Asks for a user, where the settings say so.</param>
    /// <param name="cancellationToken">Ends the waiting.</param>
    public static async Task<HttpAnswer> ToAsync(
        HttpRequest request, BrokerMetrics metrics, HttpLogin login, CancellationToken cancellationToken)
    {
        var path = request.Path;
        if (path is not ("/metrics" or "/health" or "/health/live" or "/health/ready"))
        {
            return NotFound;
        }

        if (request.Method is not ("GET" or "HEAD"))
        {
            return NotAllowed;
        }

        if (await login.RefuseAsync(request, cancellationToken) is { } refusal)
        {
            return refusal;
        }

        if (path == "/metrics")
        {
            return new HttpAnswer("200 OK", metrics.Write()) { ContentType = PrometheusText.ContentType };
        }

        return path != "/health/live" && await metrics.ProblemAsync() is { } problem
            ? new HttpAnswer("503 Service Unavailable", $"not ready: {problem}\n")
            : new HttpAnswer("200 OK", "ok\n");
    }

    /// <summary>
    /// Encodes the response's head. Each connection carries a single request, which keeps the limits simple.
    /// </summary>
    public byte[] EncodeHead() => Encoding.ASCII.GetBytes(string.Create(
        CultureInfo.InvariantCulture,
        $"HTTP/1.1 {Status}\r\n{Header}Content-Type: {ContentType}\r\nContent-Length: {Body.Length}\r\nCache-Control: no-store\r\nConnection: close\r\n\r\n"));
}
