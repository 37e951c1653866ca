namespace Tansu.Web.Http;

/// <summary>
/// The routes of a site, such as <c>GET /subjects/*/versions</c>, in which a star is any segment. A site serves no
/// other route, and a test asks for a case in <c>benchmarks -- limits</c> for each.
/// </summary>
internal sealed class HttpRoutes
{
    private readonly (string Method, string[] Segments)[] _routes;

    /// <summary>Reads lines that each have some methods, and then some paths that take all these methods.</summary>
    public HttpRoutes(params string[] lines) => _routes =
    [
        .. from line in lines
           let words = line.Split(' ').ToLookup(static word => word.StartsWith('/'))
           from path in words[true]
           from method in words[false]
           select (method, path.Split('/', StringSplitOptions.RemoveEmptyEntries)),
    ];

    /// <summary>Each route, as a method and a path.</summary>
    public IEnumerable<string> All => _routes.Select(static one => $"{one.Method} /{string.Join('/', one.Segments)}");

    /// <summary>Whether the site has a route.</summary>
    public bool Has(string method, string path) => Has(method, path.Split('/', StringSplitOptions.RemoveEmptyEntries));

    /// <summary>Whether the site has a route with these segments. HEAD counts as GET.</summary>
    public bool Has(string method, string[] segments) => Array.Exists(_routes, route =>
        route.Method == (method is "HEAD" ? "GET" : method) && route.Segments.Length == segments.Length
        && route.Segments.Zip(segments).All(static pair => pair.First is "*" || pair.First == pair.Second));
}
