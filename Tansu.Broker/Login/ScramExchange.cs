using System.Diagnostics.CodeAnalysis;
using System.Security.Cryptography;
using System.Text;
using Tansu.Broker.Network;

namespace Tansu.Broker.Login;

/// <summary>The broker's side of one login by SCRAM (RFC 5802), without channel binding.</summary>
/// <param name="mechanism">The variant of SCRAM.</param>
/// <param name="users">The users.</param>
/// <param name="nonce">The broker's part of the nonce; null for a random one.</param>
internal sealed class ScramExchange(ScramMechanism mechanism, UserDirectory users, string? nonce = null) : ILoginExchange
{
    /// <summary>The longest message: the broker keeps the first one until the second has come.</summary>
    private const int MaxMessageBytes = 4096;

    private const int NonceBytes = 24;

    private First? _first;

    public string Mechanism => mechanism.Name;

    /// <summary>Whether the client's first message, which names the user, is still to come.</summary>
    public bool IsAtStart => _first is null;

    public ValueTask<LoginStep> AnswerAsync(ReadOnlyMemory<byte> message, CancellationToken cancellationToken)
    {
        if (message.Length > MaxMessageBytes)
        {
            return new ValueTask<LoginStep>(LoginStep.Fail($"SCRAM message too large ({message.Length} bytes)"));
        }

        var text = Encoding.UTF8.GetString(message.Span);
        return new ValueTask<LoginStep>(_first is null ? Begin(text) : Finish(_first, text));
    }

    // Example: n,,n=anna,r=clientnonce
    private LoginStep Begin(string message)
    {
        var parts = message.Split(',');
        if (parts.Length < 4 || parts[0] is not ("n" or "y") || !IsName(parts[1], "a=", mayBeMissing: true, out var asked)
            || !IsName(parts[2], "n=", mayBeMissing: false, out var user) || !parts[3].StartsWith("r=", StringComparison.Ordinal) || parts[3].Length == 2)
        {
            return LoginStep.Fail("malformed SCRAM client-first message");
        }

        var keys = users.Find(user, mechanism);
        var whole = parts[3][2..] + (nonce ?? Convert.ToBase64String(RandomNumberGenerator.GetBytes(NonceBytes)));

        // Go on with an unknown user, so that the client cannot tell it from a wrong password.
        var shown = keys ?? users.Decoy(user, mechanism);
        var answer = $"r={whole},s={Convert.ToBase64String(shown.Salt)},i={shown.Iterations}";
        _first = new First(
            user,
            asked,
            shown,
            keys is not null,
            whole,
            "c=" + Convert.ToBase64String(Encoding.UTF8.GetBytes($"{parts[0]},{parts[1]},")),
            $"{string.Join(',', parts[2..])},{answer},");
        return LoginStep.Continue(Encoding.UTF8.GetBytes(answer));
    }

    // Example: c=biws,r=clientnonceservernonce,p=proof
    private LoginStep Finish(First first, string message)
    {
        var proofAt = message.LastIndexOf(",p=", StringComparison.Ordinal);
        var parts = message.Split(',');

        // librdkafka before 2.6.1 sends its own nonce twice, so compare the end, as Kafka does.
        if (proofAt < 0 || parts[0] != first.Binding || !parts[1].StartsWith("r=", StringComparison.Ordinal)
            || !parts[1].EndsWith(first.Nonce, StringComparison.Ordinal))
        {
            return LoginStep.Fail("malformed SCRAM client-final message");
        }

        var signed = Encoding.UTF8.GetBytes(first.Transcript + message[..proofAt]);
        var proof = new byte[first.Keys.StoredKey.Length];
        var isProof = Convert.TryFromBase64String(message[(proofAt + 3)..], proof, out var length) && length == proof.Length;
        var signature = mechanism.Sign(first.Keys.StoredKey, signed);
        for (var index = 0; index < proof.Length; index++)
        {
            proof[index] ^= signature[index % signature.Length];
        }

        var isRight = CryptographicOperations.FixedTimeEquals(mechanism.Hash(proof), first.Keys.StoredKey);
        if (!isProof || !isRight || !first.IsKnown)
        {
            return first.IsKnown
                ? LoginStep.Fail($"wrong password for user {Names.Printable(first.User)}") with
                {
                    FailedUser = first.User,
                }
                : LoginStep.Fail($"unknown user, or no {Mechanism} credentials for the user");
        }

        return first.Asked.Length > 0 && first.Asked != first.User
            ? LoginStep.Fail(
                $"user {Names.Printable(first.User)} requested a different authorization id",
                "Authentication failed: Client requested an authorization id that is different from username")
            : LoginStep.Succeed(first.User, Encoding.UTF8.GetBytes("v=" + Convert.ToBase64String(mechanism.Sign(first.Keys.ServerKey, signed))));
    }

    /// <summary>Reads a name, in which <c>=2C</c> is a comma and <c>=3D</c> an equals sign.</summary>
    private static bool IsName(string part, string prefix, bool mayBeMissing, [NotNullWhen(true)] out string? name)
    {
        name = "";
        if (part.Length == 0 && mayBeMissing)
        {
            return true;
        }

        var escaped = part.StartsWith(prefix, StringComparison.Ordinal) ? part[prefix.Length..] : "";
        name = escaped.Replace("=2C", ",", StringComparison.Ordinal).Replace("=3D", "=", StringComparison.Ordinal);
        return escaped.Length > 0 && !escaped.Replace("=2C", "", StringComparison.Ordinal).Replace("=3D", "", StringComparison.Ordinal).Contains('=', StringComparison.Ordinal);
    }

    /// <summary>The state between the client's two messages.</summary>
    /// <param name="User">The user's name.</param>
    /// <param name="Asked">The user that the client wants to be; empty for the same.</param>
    /// <param name="Keys">The user's keys, or made-up ones.</param>
    /// <param name="IsKnown">Whether the keys are the user's.</param>
    /// <param name="Nonce">The client's nonce and the broker's.</param>
    /// <param name="Binding">The beginning of the client's last message.</param>
    /// <param name="Transcript">The text that both sides sign, up to the client's last message.</param>
    private sealed record First(string User, string Asked, ScramKeys Keys, bool IsKnown, string Nonce, string Binding, string Transcript);
}
