using System.Globalization;
using Tansu.Broker.Network;
using Tansu.Domain;
using Tansu.Domain.Schemas;
using Tansu.Engine.Schemas;

namespace Tansu.Web.SchemaApi;

/// <summary>A request to the schema registry, without the server that has received it.</summary>
/// <param name="Method">The method, such as <c>GET</c>.</param>
/// <param name="Path">The path as it was sent.</param>
/// <param name="Query">The query as it was sent, without the question mark.</param>
/// <param name="Body">The body.</param>
/// <param name="Sender">The principal and the address that ACLs judge.</param>
internal sealed record RegistryCall(string Method, string Path, string Query, byte[] Body, Requester Sender)
{
    /// <summary>The groups in the sender's token.</summary>
    public UserGroups Groups { get; init; } = UserGroups.None;

    /// <summary>Finds all values of a parameter.</summary>
    public IEnumerable<string> Values(string name) => Query.Split('&')
        .Where(pair => pair.StartsWith($"{name}=", StringComparison.Ordinal))
        .Select(pair => Uri.UnescapeDataString(pair[(name.Length + 1)..].Replace('+', ' ')));

    /// <summary>Finds a parameter; null if it is missing.</summary>
    public string? Value(string name) => Values(name).FirstOrDefault();

    /// <summary>Whether a parameter is true. Clients in .NET and Python write that with a capital.</summary>
    public bool Is(string name) => "true".Equals(Value(name), StringComparison.OrdinalIgnoreCase);

    /// <summary>Applies the parameters <c>offset</c> and <c>limit</c> to a list.</summary>
    public IEnumerable<T> Page<T>(IEnumerable<T> items, int usualLimit = int.MaxValue) =>
        items.Skip(Number(Value("offset")) ?? 0).Take(Number(Value("limit")) is > 0 and var limit ? limit : usualLimit);

    /// <summary>Reads a number that is not negative; null for any other text.</summary>
    public static int? Number(string? text) =>
        int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var number) ? number : null;

    /// <summary>Reads the version in a path.</summary>
    /// <exception cref="RegistryException">The text is no version.</exception>
    public static int Version(string text) => text.Trim().ToLowerInvariant() is "latest" or "-1" ? Registry.Latest
        : Number(text) is > 0 and var number ? number
        : throw new RegistryException(
            RegistryError.InvalidVersion,
            $"The specified version '{text}' is not a valid version id. "
            + "Allowed values are between [1, 2^31-1] and the string \"latest\"");
}
