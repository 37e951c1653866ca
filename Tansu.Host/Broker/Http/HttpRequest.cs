using System.Globalization;
using System.Net;

namespace Tansu.Host.Http;

/// <summary>A request on the metrics port.</summary>
internal sealed class HttpRequest
{
    private readonly string[] _parameters;

    private HttpRequest(string[] line, string[] headers, IPEndPoint client)
    {
        var target = line[1].Split('?', 2);
        (Method, Path, Version) = (line[0], target[0], line[2]);
        _parameters = target is [_, var query] ? query.Split('&') : [];
        Headers = headers;
        Client = client;
    }

    /// <summary>The method, such as <c>GET</c>.</summary>
    public string Method { get; }

    /// <summary>The path as it was sent, without the query.</summary>
    public string Path { get; }

    /// <summary>The protocol, such as <c>HTTP/1.1</c>.</summary>
    public string Version { get; }

    /// <summary>The lines of the headers.</summary>
    public string[] Headers { get; }

    /// <summary>The client's address.</summary>
    public IPEndPoint Client { get; }

    /// <summary>The body, which is read only for the console.</summary>
    public byte[] Body { get; set; } = [];

    /// <summary>Reads the request's line and its headers; null if they are not HTTP/1.x.</summary>
    public static HttpRequest? Parse(string head, IPEndPoint client)
    {
        var lines = head.Split("\r\n");
        return lines[0].Split(' ') is [{ Length: > 0 } method, _, var version] line
            && method.All(char.IsAsciiLetter)
            && version.StartsWith("HTTP/1.", StringComparison.Ordinal)
            ? new HttpRequest(line, lines[1..], client)
            : null;
    }

    /// <summary>Finds the value of a header; null if the request has none.</summary>
    public string? Header(string name) => After(Headers, name + ":")?.Trim();

    /// <summary>Finds a parameter of the query; null if it is missing.</summary>
    public string? Parameter(string name) => After(_parameters, name + "=") is { } value ? Uri.UnescapeDataString(value.Replace('+', ' ')) : null;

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
            : throw new FormatException($"{name} must be a whole number from {least} to {most}");
    }

    private static string? After(string[] items, string prefix) =>
        Array.Find(items, item => item.StartsWith(prefix, StringComparison.OrdinalIgnoreCase))?[prefix.Length..];
}
