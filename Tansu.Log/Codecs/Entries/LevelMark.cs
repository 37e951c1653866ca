using System.Text;
using Tansu.Codec;
using Tansu.Domain;

namespace Tansu.Log;

/// <summary>
/// The beginning of each entry's head and each snapshot: the format level in 16 bits, and from level 2 on the first
/// version of Tansu that reads it. The mark keeps this form at all later levels, so that old brokers can say which
/// version they need.
/// </summary>
internal static class LevelMark
{
    private const int MaxVersionLength = 20;

    /// <summary>Writes the mark of the highest level, and then a header.</summary>
    public static void WriteHeader<T>(KafkaWriter writer, T header)
        where T : IStoredMessage<T>
    {
        writer.WriteInt16(FormatLevel.Highest);
        writer.WriteString(FormatLevel.firstVersion(FormatLevel.Highest), compact: true);
        header.Write(writer, T.HighestVersion);
    }

    /// <summary>The version of a message at a format level that has it.</summary>
    public static short VersionAt<T>(int level)
        where T : IStoredMessage<T>
    {
        var version = T.HighestVersion;
        while (T.FormatLevels[version] > level)
        {
            version--;
        }

        return version;
    }

    /// <summary>Reads the mark, and returns the header after it.</summary>
    /// <exception cref="KafkaFormatException">The level is too high, or the bytes are corrupt.</exception>
    public static T ReadHeader<T>(ref KafkaReader reader)
        where T : IStoredMessage<T>
    {
        var version = VersionAt<T>(Read(ref reader));
        return T.Read(ref reader, version);
    }

    /// <returns>The level.</returns>
    /// <exception cref="KafkaFormatException">
    /// The level is too high for this program, or the bytes are damaged.
    /// </exception>
    public static int Read(ref KafkaReader reader)
    {
        var level = reader.ReadInt16();
        return Require(level, level > FormatLevel.Lowest ? reader.ReadBytes(compact: true).Span : []);
    }

    /// <summary>Checks that this program reads a level that it has found in the store.</summary>
    /// <returns>The level.</returns>
    /// <exception cref="KafkaFormatException">
    /// The level is too high for this program, or the bytes are damaged.
    /// </exception>
    public static int Require(int level, ReadOnlySpan<byte> firstVersion)
    {
        if (level is >= FormatLevel.Lowest and <= FormatLevel.Highest)
        {
            return level;
        }

        var text = firstVersion.Length <= MaxVersionLength ? Encoding.ASCII.GetString(firstVersion) : "";
        throw new KafkaFormatException(level > FormatLevel.Highest && Version.TryParse(text, out var version)
            ? $"it has format level {level}, which needs Tansu {version} or later"
            : $"its format version is {level} and this version of Tansu supports {FormatLevel.Lowest} "
                + $"to {FormatLevel.Highest}");
    }
}
