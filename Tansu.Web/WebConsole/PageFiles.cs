using Tansu.Web.Http;

namespace Tansu.Web.WebConsole;

/// <summary>Serves the files of the folder Page, which are in the program. They say nothing of the cluster.</summary>
internal static class PageFiles
{
    /// <summary>
    /// The headers of every answer. With trusted types the browser refuses to turn any text into HTML or script.
    /// </summary>
    public const string Protection =
        "Content-Security-Policy: default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
        + "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'\r\n"
        + "X-Content-Type-Options: nosniff\r\nReferrer-Policy: same-origin\r\nCross-Origin-Resource-Policy: same-origin\r\n";

    /// <summary>Answers a request for <c>/</c> or a path below <c>/console/</c>.</summary>
    public static HttpAnswer Answer(HttpRequest request)
    {
        var name = request.Path == "/" ? "console/index.html" : request.Path[1..];
        using var file = typeof(PageFiles).Assembly.GetManifestResourceStream(name);
        if (file is null || request.Method is not ("GET" or "HEAD"))
        {
            return new HttpAnswer("404 Not Found", "the console is at GET /\n");
        }

        var bytes = new byte[file.Length];
        file.ReadExactly(bytes);
        var type = Path.GetExtension(name) switch
        {
            ".html" => "text/html",
            ".css" => "text/css",
            ".svg" => "image/svg+xml",
            _ => "text/javascript",
        };
        return new HttpAnswer("200 OK", bytes) { ContentType = $"{type}; charset=utf-8", Header = Protection };
    }
}
