using System.Collections.Concurrent;
using System.Security.Cryptography;
using System.Text;
using Tansu.Broker.Quotas;
using Tansu.Codec;

namespace Tansu.Broker.Login;

/// <summary>The result of checking a password.</summary>
internal enum PasswordVerdict
{
    Right,
    Wrong,

    /// <summary>The same password was rejected before, so the client is retrying and not guessing.</summary>
    WrongAgain,
}

/// <summary>
/// Checks passwords that clients send as they are. A check keeps a processor busy for a millisecond or more, so only a
/// few run at once, and users take turns. Any thread may use it.
/// </summary>
/// <param name="places">How many checks run at once.</param>
/// <param name="maxWaiting">How many checks may run or wait. As many again are for users who have none.</param>
internal sealed class PasswordChecks(int places, int maxWaiting = PasswordChecks.MaxWaiting)
{
    private const int MaxWaiting = 1000;
    private const int MaxRemembered = 100_000;
    private const int MaxRejected = 10_000;

    private readonly FairPlaces _places = new(places);
    private readonly byte[] _secret = RandomNumberGenerator.GetBytes(32);

    /// <summary>
    /// The newest right password of each user, as a hash that only this process can compute. Clients that log in again
    /// need no other check, so they never wait behind somebody who tries passwords.
    /// </summary>
    private readonly ConcurrentDictionary<string, byte[]> _remembered = new(StringComparer.Ordinal);

    /// <summary>The hashes of wrong passwords, so that a retry loop with an old password costs one check.</summary>
    private readonly ConcurrentDictionary<Guid, bool> _rejected = [];

    private int _waiting;

    /// <summary>Checks whether keys were derived from this password.</summary>
    /// <exception cref="CloseConnectionException">Too many checks are waiting. The client then loses its connection and
    /// tries again, whereas it would take a refusal for final.</exception>
    public async ValueTask<PasswordVerdict> CheckAsync(
        string user, ScramMechanism mechanism, ScramKeys keys, string password, CancellationToken cancellationToken)
    {
        // The server key changes with the password. Unlike the stored key, it is stable for an unknown user too.
        var hash = HMACSHA256.HashData(
            _secret, (byte[])[.. keys.ServerKey, .. Encoding.UTF8.GetBytes($"{user}\0{password}")]);
        if (Recall(user, hash) is { } known)
        {
            return known;
        }

        try
        {
            if (Interlocked.Increment(ref _waiting) > (_places.Has(user) ? maxWaiting : 2 * maxWaiting))
            {
                throw new CloseConnectionException("too many concurrent PLAIN authentications");
            }

            using var place = await _places.EnterAsync(user, cancellationToken).ConfigureAwait(false);
            return Recall(user, hash) ?? Remember(user, hash, keys.Match(mechanism, password));
        }
        finally
        {
            Interlocked.Decrement(ref _waiting);
        }
    }

    private static Guid KeyOf(byte[] hash) => new(hash.AsSpan(0, 16));

    private PasswordVerdict? Recall(string user, byte[] hash) =>
        _remembered.TryGetValue(user, out var known) && CryptographicOperations.FixedTimeEquals(known, hash)
            ? PasswordVerdict.Right
            : _rejected.ContainsKey(KeyOf(hash)) ? PasswordVerdict.WrongAgain : null;

    private PasswordVerdict Remember(string user, byte[] hash, bool isRight)
    {
        if (_remembered.Count >= MaxRemembered)
        {
            _remembered.Clear();
        }

        if (_rejected.Count >= MaxRejected)
        {
            _rejected.Clear();
        }

        if (!isRight)
        {
            return _rejected.TryAdd(KeyOf(hash), true) ? PasswordVerdict.Wrong : PasswordVerdict.WrongAgain;
        }

        _remembered[user] = hash;
        return PasswordVerdict.Right;
    }
}
