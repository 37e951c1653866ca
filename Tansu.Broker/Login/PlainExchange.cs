using System.Text;
using Tansu.Broker.Network;

namespace Tansu.Broker.Login;

/// <summary>The broker's side of one login by PLAIN (RFC 4616), which checks against the keys for SCRAM.</summary>
/// <param name="users">The users.</param>
/// <param name="checks">Checks passwords.</param>
internal sealed class PlainExchange(UserDirectory users, PasswordChecks checks) : ILoginExchange
{
    /// <summary>The name of the SASL mechanism.</summary>
    public const string Name = "PLAIN";

    private const int MaxMessageBytes = 4096;

    public string Mechanism => Name;

    public async ValueTask<LoginStep> AnswerAsync(ReadOnlyMemory<byte> message, CancellationToken cancellationToken)
    {
        if (message.Length > MaxMessageBytes)
        {
            return LoginStep.Fail($"PLAIN message too large ({message.Length} bytes)");
        }

        // The message has the user to become, the user and the password, with zero bytes between.
        if (Encoding.UTF8.GetString(message.Span).Split('\0') is not [var asked, var user, var password])
        {
            return LoginStep.Fail("malformed PLAIN message", "Invalid SASL/PLAIN response: expected 3 tokens");
        }

        if (user.Length == 0)
        {
            return LoginStep.Fail("missing username", "Authentication failed: username not specified");
        }

        if (password.Length == 0)
        {
            return LoginStep.Fail("missing password", "Authentication failed: password not specified");
        }

        var known = users.FindNewest(user);
        var (mechanism, keys) = known ?? (ScramMechanism.Sha256, users.Decoy(user, ScramMechanism.Sha256));
        var verdict = await checks.CheckAsync(user, mechanism, keys, password, cancellationToken).ConfigureAwait(false);
        if (verdict != PasswordVerdict.Right || known is null)
        {
            var failure = LoginStep.Fail(
                known is null ? "unknown user" : $"wrong password for user {Names.Printable(user)}",
                "Authentication failed: Invalid username or password");
            var isGuess = verdict == PasswordVerdict.Wrong;
            return failure with { FailedUser = known is null ? null : user, IsGuess = isGuess };
        }

        return asked.Length > 0 && asked != user
            ? LoginStep.Fail(
                $"user {Names.Printable(user)} requested a different authorization id",
                "Authentication failed: Client requested an authorization id that is different from username")
            : LoginStep.Succeed(user, []);
    }
}
