using System.Text.Json;
using Tansu.Broker.Network;

namespace Tansu.Broker.Login;

/// <summary>Reads a user's groups from the claims of a token.</summary>
internal static class GroupsClaim
{
    /// <summary>Bounds the memory of a connection. Microsoft Entra sends at most 200.</summary>
    private const int MaxGroups = 256;

    /// <summary>
    /// Returns the problem of a token whose groups are not all known, or null. Such a token must be refused, since an
    /// ACL may deny one of its groups.
    /// </summary>
    public static string? Read(JsonElement claims, string? name, out UserGroups groups)
    {
        groups = UserGroups.None;
        if (name is null)
        {
            return null;
        }

        if (Find(claims, name) is not { ValueKind: not JsonValueKind.Null } claim)
        {
            // Microsoft Entra replaces too many groups by one of these claims.
            var isLeftOut = Find(claims, $"_claim_names.{name}") is not null
                || (name == "groups" && Find(claims, "hasgroups") is not null);
            return isLeftOut ? "the issuer omitted the groups from the token; configure it to send fewer groups" : null;
        }

        var names = new List<string>();
        foreach (var item in claim.ValueKind == JsonValueKind.Array ? [.. claim.EnumerateArray()] : new[] { claim })
        {
            if (item.ValueKind != JsonValueKind.String || names.Count == MaxGroups)
            {
                return $"the token's claim {name} is neither a string nor a list of at most {MaxGroups} strings";
            }

            names.Add(item.GetString()!);
        }

        groups = new UserGroups(names);
        return null;
    }

    // The name of a claim may have dots itself, as Auth0's URLs do. Keycloak nests its roles.
    private static JsonElement? Find(JsonElement parent, string path) =>
        parent.ValueKind != JsonValueKind.Object ? null
        : parent.TryGetProperty(path, out var whole) ? whole
        : path.Split('.', 2) is [var first, var rest] && parent.TryGetProperty(first, out var inner) ? Find(inner, rest)
        : null;
}
