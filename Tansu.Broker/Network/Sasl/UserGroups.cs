using System.Security.Cryptography;
using System.Text;

namespace Tansu.Broker.Network;

/// <summary>The groups that a user's token names.</summary>
internal sealed class UserGroups
{
    public UserGroups(IEnumerable<string> names)
    {
        Principals = [.. names.Distinct().Order(StringComparer.Ordinal).Select(static name => $"Group:{name}")];
        var all = string.Concat(Principals.Select(static principal => $"{principal.Length}:{principal}"));
        Digest = all.Length == 0 ? default : new Guid(SHA256.HashData(Encoding.UTF8.GetBytes(all)).AsSpan(0, 16));
    }

    public static UserGroups None { get; } = new([]);

    /// <summary>The groups as ACLs name them, such as <c>Group:ops</c>.</summary>
    public string[] Principals { get; }

    /// <summary>Stands for the set of groups, so that a request need not compare their names.</summary>
    public Guid Digest { get; }
}

/// <summary>The sender of an HTTP request, as ACLs see it.</summary>
internal sealed record HttpUser(string Principal, UserGroups Groups)
{
    /// <summary>Returns a user without groups; null without a principal.</summary>
    public static HttpUser? Of(string? principal) => principal is null ? null : new(principal, UserGroups.None);
}
