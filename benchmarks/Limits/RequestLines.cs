namespace Tansu.Benchmarks;

/// <summary>The lines of requests.txt, by their case.</summary>
internal static class RequestLines
{
    /// <summary>The words of each line, without the name of the case.</summary>
    public static ILookup<string, string[]> ByCase { get; } = Read();

    /// <summary>Whether a line has a request of HTTP.</summary>
    public static bool IsHttp(string[] words) => words is [_, ['/', ..], ..];

    private static ILookup<string, string[]> Read()
    {
        using var reader = new StreamReader(typeof(RequestLines).Assembly.GetManifestResourceStream("requests.txt")!);
        return reader.ReadToEnd().Split('\n').Where(static line => line is [not '#', ..])
            .Select(static line => line.Split(' '))
            .ToLookup(static words => words[0], static words => words[1..]);
    }
}
