using System.Buffers.Binary;
using System.Security.Cryptography;
using Tansu.Domain;

namespace Tansu.Broker.Login;

/// <summary>The users in the catalog, with their keys. Any thread may use it.</summary>
/// <param name="catalog">Gets the newest catalog that this broker knows.</param>
internal sealed class UserDirectory(Func<CatalogState> catalog)
{
    /// <summary>The most users whose salts made-up ones are like.</summary>
    private const int MaxModels = 1000;

    /// <summary>The form of made-up keys while no user has any.</summary>
    private static readonly ScramKeys Nobodys = new(new byte[24], new byte[32], new byte[32], ScramUserModule.LeastIterations);

    /// <summary>The secret of made-up salts until the cluster has one.</summary>
    private readonly byte[] _ownSecret = RandomNumberGenerator.GetBytes(32);

    private volatile Models? _models;
    private volatile Dictionary<string, ScramUser> _rejected = [];

    /// <summary>Whether no user has keys.</summary>
    public bool IsEmpty => catalog().Security.Users.IsEmpty;

    /// <summary>All users, in the order of their names, each with the keys for one mechanism or both.</summary>
    public IEnumerable<(string Name, (ScramMechanism Mechanism, ScramKeys Keys)[] Keys)> All =>
        catalog().Security.Users.Keys.Select(name => (name, KeysOf(name))).Where(static user => user.Item2.Length > 0);

    /// <summary>The keys of a user, by mechanism; none if there is no such user.</summary>
    public (ScramMechanism Mechanism, ScramKeys Keys)[] KeysOf(string user) =>
    [
        .. from mechanism in ScramMechanism.All
           let keys = FindStored(user, mechanism)
           where keys is not null
           select (mechanism, keys),
    ];

    /// <summary>A user as the catalog has it.</summary>
    public ScramUser StoredUser(string user) => Security.user(user, catalog().Security);

    /// <summary>Rejects the logins of these users on this broker, until they get a new password.</summary>
    public void Reject(IEnumerable<string> users) =>
        _rejected = users.ToDictionary(static user => user, StoredUser);

    /// <summary>Finds the keys of a user's newest password; null if no such user may log in.</summary>
    public (ScramMechanism Mechanism, ScramKeys Keys)? FindNewest(string user)
    {
        var keys = KeysOf(user);
        var newest = StoredUser(user).NewestVariant;
        return keys.Length == 0 || IsRejected(user)
            ? null
            : keys.FirstOrDefault(one => newest.IsSome && one.Mechanism.Variant == newest.Value, keys[0]);
    }

    /// <summary>Finds the secret that signs a user's logins over HTTP; null if there is no such user.</summary>
    /// <remarks>
    /// A new password has new keys, and so ends these logins. Without the cluster's part, a client could sign logins
    /// with guessed passwords, and avoid the delay.
    /// </remarks>
    public byte[]? FindSigningSecret(string user) =>
        FindNewest(user) is var (_, keys) ? [.. keys.ServerKey, .. SecretOf(catalog().Security)] : null;

    /// <summary>Finds a user's keys; null if the user cannot log in with this mechanism.</summary>
    public ScramKeys? Find(string user, ScramMechanism mechanism) =>
        IsRejected(user) ? null : FindStored(user, mechanism);

    /// <summary>
    /// Creates keys for a user who has none, which no password matches. They have the form of another user's, since
    /// each tool makes salts of its own form.
    /// </summary>
    public ScramKeys Decoy(string user, ScramMechanism mechanism)
    {
        var security = catalog().Security;
        var models = _models;
        if (models is null || !ReferenceEquals(models.Source, security))
        {
            var secret = SecretOf(security);
            _models = models = new Models(security, secret, [.. All.Take(MaxModels).Select(one => (Number(secret, one.Name), one.Keys))]);
        }

        // Take the user with the next number, so that most names keep their form when others come and go.
        var number = Number(models.Secret, user);
        var like = models.Users.Where(one => one.Keys.Any(key => key.Mechanism == mechanism)).DefaultIfEmpty().MinBy(one => unchecked(one.Number - number)).Keys;
        var hasOneSalt = like is [var first, var second] && first.Keys.Salt.AsSpan().SequenceEqual(second.Keys.Salt);
        return ScramKeys.Decoy(
            hasOneSalt ? ScramMechanism.Sha256 : mechanism,
            user,
            models.Secret,
            like is null ? Nobodys : like.First(key => key.Mechanism == mechanism).Keys);
    }

    private ScramKeys? FindStored(string user, ScramMechanism mechanism) =>
        StoredUser(user).Credentials.TryGetValue(mechanism.Variant, out var stored)
            ? ScramKeys.OfStored(stored)
            : null;

    /// <summary>A user stays rejected while any of the old credentials is left.</summary>
    private bool IsRejected(string user) => _rejected.TryGetValue(user, out var rejected)
        && StoredUser(user).Credentials.Values.Any(rejected.Credentials.Values.Contains);

    private byte[] SecretOf(SecurityState security) => security.DecoySecret.Length > 0 ? security.DecoySecret : _ownSecret;

    private static ulong Number(byte[] secret, string user) =>
        BinaryPrimitives.ReadUInt64LittleEndian(ScramMechanism.Sha256.Expand(secret, user, sizeof(ulong)));

    /// <summary>Users whose keys made-up ones are like.</summary>
    /// <param name="Source">The part of the catalog from which the others were read.</param>
    /// <param name="Secret">The secret of made-up salts.</param>
    /// <param name="Users">Keys of some users, each with a number that depends on the user's name.</param>
    private sealed record Models(SecurityState Source, byte[] Secret, (ulong Number, (ScramMechanism Mechanism, ScramKeys Keys)[] Keys)[] Users);
}
