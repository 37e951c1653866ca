using System.Globalization;
using System.Net;
using System.Text;

namespace Tansu.Host.Http;

/// <summary>The response to a request on the metrics port.</summary>
/// <param name="Status">The code and text of the status line.</param>
/// <param name="Body">The body.</param>
internal sealed record HttpAnswer(string Status, string Body)
{
    /// <summary>The request is malformed, or not HTTP/1.x.</summary>
    public static readonly HttpAnswer BadRequest = new("400 Bad Request", "not an HTTP/1.1 request\n");

    /// <summary>The head of the request is too large.</summary>
    public static readonly HttpAnswer TooLarge = new("431 Request Header Fields Too Large", "the request is too large\n");

    private static readonly HttpAnswer NotFound = new("404 Not Found", "there are /metrics, /health/live and /health/ready\n");

    private static readonly HttpAnswer NotAllowed = new("405 Method Not Allowed", "GET and HEAD only\n") { Header = "Allow: GET, HEAD\r\n" };

    /// <summary>The body's media type.</summary>
    public string ContentType { get; init; } = "text/plain; charset=utf-8";

    /// <summary>A further header line; usually empty.</summary>
    public string Header { get; init; } = "";

    /// <summary>Answers a request.</summary>
    /// <param name="head">The request's line, such as <c>GET /metrics HTTP/1.1</c>, and its headers.</param>
    /// <param name="client">The client's address.</param>
    /// <param name="metrics">The metrics.</param>
    /// <param name="login">Asks for a user, where the settings say so.</param>
    /// <param name="cancellationToken">Ends the waiting.</param>
    public static async Task<HttpAnswer> ToAsync(
        string head, IPEndPoint client, BrokerMetrics metrics, HttpLogin login, CancellationToken cancellationToken)
    {
        var lines = head.Split("\r\n");
        var parts = lines[0].Split(' ');
        if (parts.Length != 3 || parts[0].Length == 0 || !parts[0].All(char.IsAsciiLetter) || !parts[2].StartsWith("HTTP/1.", StringComparison.Ordinal))
        {
            return BadRequest;
        }

        var path = parts[1].Split('?')[0];
        if (path is not ("/metrics" or "/health" or "/health/live" or "/health/ready"))
        {
            return NotFound;
        }

        if (parts[0] is not ("GET" or "HEAD"))
        {
            return NotAllowed;
        }

        if (await login.RefuseAsync(path, Find(lines, "Authorization:"), client, cancellationToken) is { } refusal)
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
    /// Encodes the response. Each connection carries a single request, which keeps the limits simple.
    /// </summary>
    /// <param name="withBody">False for the method HEAD, which gets the headers of GET and no body.</param>
    public byte[] ToBytes(bool withBody)
    {
        var body = Encoding.UTF8.GetBytes(Body);
        var head = string.Create(
            CultureInfo.InvariantCulture,
            $"HTTP/1.1 {Status}\r\n{Header}Content-Type: {ContentType}\r\nContent-Length: {body.Length}\r\nCache-Control: no-store\r\nConnection: close\r\n\r\n");
        return withBody ? [.. Encoding.ASCII.GetBytes(head), .. body] : Encoding.ASCII.GetBytes(head);
    }

    /// <summary>Finds the value of a header; null if the request has none.</summary>
    private static string? Find(string[] lines, string header) =>
        lines.FirstOrDefault(line => line.StartsWith(header, StringComparison.OrdinalIgnoreCase))?[header.Length..].Trim();
}
