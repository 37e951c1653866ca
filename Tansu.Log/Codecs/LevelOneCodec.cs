using System.Globalization;
using Microsoft.FSharp.Collections;
using Microsoft.FSharp.Core;
using Tansu.Codec;
using Tansu.Domain;

namespace Tansu.Log;

using Texts = IEnumerable<(string Name, string Value)>;

/// <summary>
/// Reads the forms in which format level 1 stores the facts that have events of their own from level 2 on.
/// </summary>
/// <remarks>
/// ACLs, users, quotas, listeners and the configurations of a single broker are text among the configurations of
/// groups. Their names begin with a zero byte, which no group's id contains.
/// </remarks>
internal static class LevelOneCodec
{
    /// <summary>Types of owners of configurations, numbered as in Kafka's config APIs.</summary>
    public const sbyte AllBrokers = 4, Group = 32;

    private const string BrokerPrefix = "\0broker ";
    private const string AclPrefix = "\0acl ";
    private const string UserPrefix = "\0user ";
    private const string QuotaPrefix = "\0quota ";
    private const string ListenersPrefix = "\0listeners ";

    /// <summary>The name of a user's text with the mechanism that got the newest password.</summary>
    private const string Newest = "newest";

    /// <summary>
    /// The name of the text with the decoy secret. Its user has an empty name, which no real one has.
    /// </summary>
    private const string Secret = "secret";

    /// <summary>The default name in a quota's entity. No escaped name contains these brackets.</summary>
    private const string DefaultName = "<default>";

    private static readonly CultureInfo Plain = CultureInfo.InvariantCulture;

    private static readonly (string Type, string Folder)[] EntityFolders =
        [(ClientQuota.User, "users"), (ClientQuota.ClientId, "clients"), (ClientQuota.Ip, "ips")];

    /// <summary>
    /// Splits a topic's stored first shard, which has the replication factor as multiples of the number of shards.
    /// </summary>
    public static (int FirstShard, int ReplicationFactor) FromStoredShard(int stored, int shardCount) =>
        (stored % shardCount, 1 + (stored / shardCount));

    /// <summary>Whether an owner's texts are keys of a user, or the decoy secret.</summary>
    public static bool IsSecret(string ownerName) => ownerName.StartsWith(UserPrefix, StringComparison.Ordinal);

    /// <summary>Turns the configurations of an owner into their event.</summary>
    /// <exception cref="KafkaFormatException">The owner is of an unknown type, or the texts are damaged.</exception>
    public static CatalogEvent FromOwner(sbyte type, string name, Texts texts)
    {
        try
        {
            return type switch
            {
                AllBrokers => CatalogEvent.NewOwnerConfigsChanged(ConfigOwner.AllBrokers, Maps.Of(texts)),
                not Group => throw new KafkaFormatException($"it holds configurations of unknown type {type}"),
                _ when After(BrokerPrefix, name) is { } id =>
                    CatalogEvent.NewOwnerConfigsChanged(ConfigOwner.NewOneBroker(int.Parse(id, Plain)), Maps.Of(texts)),
                _ when After(ListenersPrefix, name) is { } id =>
                    CatalogEvent.NewListenersChanged(int.Parse(id, Plain), Maps.Of(texts.Select(static one => (one.Name, AddressOf(one.Value))))),
                _ when SecurityOf(name, texts) is { } security => CatalogEvent.NewSecurityChanged(security),
                _ => CatalogEvent.NewOwnerConfigsChanged(ConfigOwner.NewOneGroup(name), Maps.Of(texts)),
            };
        }
        catch (Exception malformed) when (malformed is FormatException or OverflowException)
        {
            // The exception's own message might quote a key.
            throw new KafkaFormatException("it holds an ACL, a user, a quota or a listener in an unknown format");
        }
    }

    private static SecurityEvent? SecurityOf(string name, Texts texts) => name switch
    {
        UserPrefix => SecurityEvent.NewDecoySecretCreated(Convert.FromBase64String(Find(texts, Secret) ?? "")),
        _ when After(UserPrefix, name) is { } user => SecurityEvent.NewUserChanged(user, UserOf(texts)),
        _ when After(AclPrefix, name) is { } pattern =>
            SecurityEvent.NewAclsChanged(PatternOf(pattern), SetModule.OfSeq(texts.Select(static line => EntryOf(line.Name)))),
        _ when After(QuotaPrefix, name) is { } entity =>
            SecurityEvent.NewQuotasChanged(EntityOf(entity), SecurityCodec.QuotasOf(texts.Select(static one => (one.Name, double.Parse(one.Value, Plain))))),
        _ => null,
    };

    private static string? After(string prefix, string name) => name.StartsWith(prefix, StringComparison.Ordinal) ? name[prefix.Length..] : null;

    private static string? Find(Texts texts, string name) => texts.FirstOrDefault(text => text.Name == name).Value;

    private static (string, int) AddressOf(string text) =>
        text.LastIndexOf(':') is >= 0 and var colon ? (text[..colon], int.Parse(text[(colon + 1)..], Plain)) : throw new FormatException();

    /// <summary>Reads a pattern such as <c>2 3 orders</c>: a type of resource, a type of pattern, a name.</summary>
    private static ResourcePattern PatternOf(string text) => text.Split(' ', 3) is [var type, var pattern, var name]
        ? new ResourcePattern((ResourceType)sbyte.Parse(type, Plain), name, (PatternType)sbyte.Parse(pattern, Plain))
        : throw new FormatException();

    /// <summary>Reads an ACL such as <c>3 4 * User:alice</c>. Blanks in the host are escaped.</summary>
    private static AclEntry EntryOf(string line) => line.Split(' ', 4) is [var permission, var operation, var host, var principal]
        ? new AclEntry(
            principal,
            host.Replace("%20", " ").Replace("%25", "%"),
            (Operation)sbyte.Parse(operation, Plain),
            (PermissionType)sbyte.Parse(permission, Plain))
        : throw new FormatException();

    private static string NameOf(ScramVariant variant) => variant == ScramVariant.Sha256 ? "SCRAM-SHA-256" : "SCRAM-SHA-512";

    /// <summary>Reads a user's keys in the form that Kafka once used in ZooKeeper.</summary>
    private static ScramUser UserOf(Texts texts)
    {
        var (credentials, newest) = (ScramUserModule.nobody.Credentials, FSharpValueOption<ScramVariant>.ValueNone);
        foreach (var variant in (ReadOnlySpan<ScramVariant>)[ScramVariant.Sha256, ScramVariant.Sha512])
        {
            credentials = Find(texts, NameOf(variant)) is { } text ? credentials.Add(variant, CredentialOf(text)) : credentials;
            newest = Find(texts, Newest) == NameOf(variant) ? FSharpValueOption<ScramVariant>.NewValueSome(variant) : newest;
        }

        return new ScramUser(credentials, newest);
    }

    private static ScramCredential CredentialOf(string text) =>
        Array.ConvertAll(text.Split(','), static part => part.Split('=', 2))
            is [["salt", var salt], ["stored_key", var stored], ["server_key", var server], ["iterations", var iterations]]
            ? new ScramCredential(
                Convert.FromBase64String(salt), Convert.FromBase64String(stored), Convert.FromBase64String(server), int.Parse(iterations, Plain))
            : throw new FormatException();

    /// <summary>Reads an entity such as <c>users/bob/clients/&lt;default&gt;</c>.</summary>
    private static QuotaEntity EntityOf(string text) => SecurityCodec.EntityOf(text.Split('/').Chunk(2).Select(static part =>
        part is [var folder, var name]
            ? (Array.Find(EntityFolders, one => one.Folder == folder).Type ?? folder, name == DefaultName ? null : Uri.UnescapeDataString(name))
            : throw new FormatException()));
}
