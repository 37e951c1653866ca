using System.Text;
using Tansu.Codec;

namespace Tansu.Client;

/// <summary>A user's login: a SASL mechanism, and the secret for it. It is never printed.</summary>
internal sealed class SaslLogin
{
    /// <summary>The mechanism with a password that the broker reads.</summary>
    public const string Plain = "PLAIN";

    /// <summary>The mechanism with a hash of 256 bits.</summary>
    public const string Scram256 = "SCRAM-SHA-256";

    /// <summary>The mechanism with a hash of 512 bits.</summary>
    public const string Scram512 = "SCRAM-SHA-512";

    /// <summary>The mechanism with a token.</summary>
    public const string OAuthBearer = "OAUTHBEARER";

    /// <summary>The mechanism of Amazon MSK, with a signature by AWS credentials.</summary>
    public const string MskIam = "AWS_MSK_IAM";

    /// <summary>The mechanisms that the client knows.</summary>
    public const string Mechanisms = $"{Plain}, {Scram256}, {Scram512}, {MskIam} or {OAuthBearer}";

    /// <summary>The mechanism, by its name in SASL.</summary>
    public required string Mechanism { get; init; }

    /// <summary>The name of the user; empty with a token.</summary>
    public string User { get; init; } = "";

    /// <summary>The password.</summary>
    public string Password { get; init; } = "";

    /// <summary>Whether user and password are a delegation token (KIP-48).</summary>
    public bool IsDelegationToken { get; init; }

    /// <summary>
    /// Returns the token for OAUTHBEARER. A file is read for each login, because tokens are replaced.
    /// </summary>
    public Func<string> Token { get; init; } = () => "";

    /// <summary>Makes the message of AWS_MSK_IAM for a broker's host; null for other mechanisms.</summary>
    public Func<string, CancellationToken, Task<byte[]>>? SignAsync { get; init; }

    /// <summary>The user, for messages.</summary>
    public string UserInWords =>
        Mechanism == MskIam ? "the AWS identity" : User.Length == 0 ? "the token" : $"user {User}";

    /// <summary>Starts a login at a host.</summary>
    public async Task<SaslExchange> BeginAsync(string host, CancellationToken cancellationToken) => Mechanism switch
    {
        Plain => new SingleMessage(Encoding.UTF8.GetBytes($"\0{User}\0{Password}")),
        MskIam => new SingleMessage(await SignAsync!(host, cancellationToken)),
        OAuthBearer => new TokenExchange(Token()),
        _ => new ScramExchange(this),
    };
}

/// <summary>The client's side of one login.</summary>
internal abstract class SaslExchange
{
    /// <summary>Returns the first message to the broker.</summary>
    public abstract byte[] First();

    /// <summary>Returns the answer to a message of the broker; null when the login is done.</summary>
    /// <exception cref="KafkaClientException">The broker's message is wrong, or refuses the login.</exception>
    public abstract byte[]? Next(ReadOnlySpan<byte> message);
}

/// <summary>PLAIN (RFC 4616) and AWS_MSK_IAM: the first message has the whole proof.</summary>
internal sealed class SingleMessage(byte[] proof) : SaslExchange
{
    public override byte[] First() => proof;

    public override byte[]? Next(ReadOnlySpan<byte> message) => null;
}

/// <summary>OAUTHBEARER (RFC 7628): the broker gets a token.</summary>
internal sealed class TokenExchange(string token) : SaslExchange
{
    private const char Separator = '\u0001';

    public override byte[] First() => Encoding.UTF8.GetBytes($"n,,{Separator}auth=Bearer {token}{Separator}{Separator}");

    // A broker that refuses the token first says why, and sends the error when the client has confirmed that.
    public override byte[]? Next(ReadOnlySpan<byte> message) => message.IsEmpty ? null : [(byte)Separator];
}

/// <summary>A broker's refusal of a login.</summary>
internal static class SaslRefusal
{
    /// <summary>Creates an exception for a failed login, which no retry mends.</summary>
    public static KafkaClientException Of(string reason) =>
        new(new KafkaError(ErrorCode.SaslAuthenticationFailed, reason));
}
