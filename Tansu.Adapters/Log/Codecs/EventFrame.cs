using Tansu.Codec;

namespace Tansu.Adapters.Log;

/// <summary>
/// Writes and reads a stored message: one byte for its version, then the message. An event has one more byte before
/// that, for its type. The version is the newest one that the log's format level allows.
/// </summary>
internal static class EventFrame
{
    public static void Write<T>(KafkaWriter writer, int level, sbyte type, T message)
        where T : IStoredMessage<T>
    {
        writer.WriteInt8(type);
        WriteVersioned(writer, level, message);
    }

    /// <exception cref="InvalidOperationException">
    /// The level has no such message. A rule has forgotten to refuse its command.
    /// </exception>
    public static void WriteVersioned<T>(KafkaWriter writer, int level, T message)
        where T : IStoredMessage<T>
    {
        var version = T.HighestVersion;
        while (T.FormatLevels[version] > level)
        {
            if (--version < 0)
            {
                throw new InvalidOperationException($"{typeof(T).Name} cannot be stored at format level {level}");
            }
        }

        writer.WriteInt8((sbyte)version);
        message.Write(writer, version);
    }

    /// <exception cref="KafkaFormatException">The version is unknown or the bytes are damaged.</exception>
    public static T Read<T>(ref KafkaReader reader)
        where T : IMessage<T> => T.Read(ref reader, reader.ReadInt8());
}
