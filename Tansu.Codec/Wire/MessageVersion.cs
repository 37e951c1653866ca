using System.Diagnostics.CodeAnalysis;

namespace Tansu.Codec;

/// <summary>Checks that all generated messages share.</summary>
internal static class MessageVersion
{
    /// <summary>Throws if the message does not have the version to read.</summary>
    public static void RequireReadable(string message, short version, short lowest, short highest)
    {
        if (version < lowest || version > highest)
        {
            throw new KafkaFormatException($"{message} has versions {lowest} to {highest}, not {version}.");
        }
    }

    /// <summary>Throws if the message does not have the version to write.</summary>
    public static void RequireWritable(string message, short version, short lowest, short highest)
    {
        if (version < lowest || version > highest)
        {
            throw new ArgumentOutOfRangeException(
                nameof(version),
                version,
                $"{message} has versions {lowest} to {highest}.");
        }
    }

    /// <summary>Throws because a field is null in a version that does not allow null.</summary>
    [DoesNotReturn]
    public static void ThrowNull(string field, short version) =>
        throw new InvalidOperationException($"{field} is null, which version {version} does not allow.");
}
