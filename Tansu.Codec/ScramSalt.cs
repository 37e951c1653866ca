using System.Security.Cryptography;

namespace Tansu.Codec;

/// <summary>Makes the salts of SCRAM credentials (RFC 5802), in the broker and in the tool.</summary>
public static class ScramSalt
{
    private const int RandomBytes = 24;
    private const int KafkaDigits = 26;

    private static ReadOnlySpan<byte> Digits => "0123456789abcdefghijklmnopqrstuvwxyz"u8;

    /// <summary>Makes a salt. A password for just one mechanism gets the form of Kafka's own tools.</summary>
    public static byte[] Create(bool isForOneMechanism) => isForOneMechanism
        ? RandomNumberGenerator.GetItems(Digits, KafkaDigits)
        : RandomNumberGenerator.GetBytes(RandomBytes);

    /// <summary>Whether a salt has the form that all versions of Tansu give a password for both mechanisms.</summary>
    public static bool IsForBothMechanisms(byte[] salt) =>
        salt.Length == RandomBytes && salt.AsSpan().ContainsAnyExceptInRange((byte)' ', (byte)'~');
}
