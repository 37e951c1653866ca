using System.Collections.Concurrent;
using System.Security.Cryptography;
using System.Text;
using Tansu.Codec;

namespace Tansu.Broker.Login;

/// <summary>
/// Checks passwords that clients send as they are. A check keeps a processor busy for a millisecond or more, so only a
/// few run at once. Any thread may use it.
/// </summary>
/// <param name="places">How many checks run at once.</param>
/// <param name="maxWaiting">How many checks may run or wait.</param>
internal sealed class PasswordChecks(int places, int maxWaiting = PasswordChecks.MaxWaiting) : IDisposable
{
    private const int MaxWaiting = 1000;
    private const int MaxRemembered = 100_000;

    private readonly SemaphoreSlim _places = new(places);
    private readonly byte[] _secret = RandomNumberGenerator.GetBytes(32);

    /// <summary>
    /// The newest right password of each user, as a hash that only this process can compute. Clients that log in again
    /// need no other check, so they never wait behind somebody who tries passwords.
    /// </summary>
    private readonly ConcurrentDictionary<string, byte[]> _remembered = new(StringComparer.Ordinal);

    private int _waiting;

    /// <summary>Whether keys were derived from this password.</summary>
    /// <exception cref="KafkaFormatException">Too many checks are waiting. The client then loses its connection and
    /// tries again, whereas it would take a refusal for final.</exception>
    public async ValueTask<bool> MatchAsync(
        string user, ScramMechanism mechanism, ScramKeys keys, string password, CancellationToken cancellationToken)
    {
        // The stored key is part of the hash, so that a changed password is not taken for the remembered one.
        var hash = HMACSHA256.HashData(_secret, (byte[])[.. keys.StoredKey, .. Encoding.UTF8.GetBytes(password)]);
        if (_remembered.TryGetValue(user, out var known) && CryptographicOperations.FixedTimeEquals(known, hash))
        {
            return true;
        }

        try
        {
            if (Interlocked.Increment(ref _waiting) > maxWaiting)
            {
                throw new KafkaFormatException("too many concurrent PLAIN authentications");
            }

            await _places.WaitAsync(cancellationToken).ConfigureAwait(false);
            try
            {
                if (!keys.Match(mechanism, password))
                {
                    return false;
                }
            }
            finally
            {
                _places.Release();
            }
        }
        finally
        {
            Interlocked.Decrement(ref _waiting);
        }

        if (_remembered.Count >= MaxRemembered)
        {
            _remembered.Clear();
        }

        _remembered[user] = hash;
        return true;
    }

    public void Dispose() => _places.Dispose();
}
