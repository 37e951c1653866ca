using System.Text.Json;

namespace Tansu.Adapters.Stores;

/// <summary>Reads a bucket's location type from the response to <c>GET /?metadata</c>, as Tigris's SDK does.</summary>
internal static class TigrisLocation
{
    private const string Unknown = "the response is not Tigris's JSON";

    /// <summary>Returns the type if it is not consistent in all regions; null if it is.</summary>
    /// <exception cref="InvalidDataException">The response does not show the type.</exception>
    public static string? FindUnsafe(string? metadata, string bucket)
    {
        try
        {
            using var document = JsonDocument.Parse(metadata ?? "");
            var root = document.RootElement;
            if (!root.TryGetProperty("object_regions", out var regions))
            {
                // Global buckets may lack the field, but so does any response of another server.
                return root.TryGetProperty("name", out var name) && name.ValueEquals(bucket)
                    ? "Global"
                    : throw new InvalidDataException(Unknown);
            }

            // A Multi-region bucket has one value too, such as "eur".
            return (regions.GetString() ?? "").Split(',', StringSplitOptions.RemoveEmptyEntries).Length switch
            {
                0 => "Global",
                1 => null,
                _ => "Dual-region",
            };
        }
        catch (Exception error) when (error is JsonException or InvalidOperationException)
        {
            throw new InvalidDataException(Unknown, error);
        }
    }
}
