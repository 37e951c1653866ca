namespace Tansu.Web.WebConsole;

/// <summary>A request of the console's API that fails. The client gets the status and the message.</summary>
internal sealed class ConsoleException(string status, string message) : Exception(message)
{
    /// <summary>The request lacks the right password or token.</summary>
    public const string Unauthorized = "401 Unauthorized";

    /// <summary>The console is shut for this request.</summary>
    public const string Forbidden = "403 Forbidden";

    /// <summary>The request is ambiguous and needs a further parameter, or its preview is outdated.</summary>
    public const string Conflict = "409 Conflict";

    /// <summary>The cluster refuses the request, or the answer would be too large.</summary>
    public const string Refused = "422 Unprocessable Content";

    /// <summary>The request has not begun, and the client may repeat it.</summary>
    public const string TooMany = "429 Too Many Requests";

    /// <summary>The broker has no answer in time.</summary>
    public const string Unavailable = "503 Service Unavailable";

    /// <summary>The code and text of the status line.</summary>
    public string Status => status;

    /// <summary>Further header lines of the answer, each with its line end.</summary>
    public string Header { get; init; } = "";

    /// <summary>Refuses a request of no route.</summary>
    public static ConsoleException NotFound() =>
        new("404 Not Found", "the API has no such method and path: see docs/reference/console-api.md");

    /// <summary>Refuses a request that needs more than the console's share of the memory.</summary>
    public static ConsoleException TooLarge() =>
        new(Refused, "this is too large for the console's share of the broker's memory: use the command line, or raise --memory-limit");
}
