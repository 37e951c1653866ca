using System.Text;

namespace Tansu.Web.Http;

/// <summary>The response to an HTTP request.</summary>
/// <param name="Status">The code and text of the status line.</param>
/// <param name="Body">The body.</param>
internal sealed record HttpAnswer(string Status, byte[] Body)
{
    /// <summary>Creates a response with a text.</summary>
    public HttpAnswer(string status, string text)
        : this(status, Encoding.UTF8.GetBytes(text))
    {
    }

    /// <summary>The body's media type.</summary>
    public string ContentType { get; init; } = "text/plain; charset=utf-8";

    /// <summary>Further header lines; usually empty.</summary>
    public string Header { get; init; } = "";
}
