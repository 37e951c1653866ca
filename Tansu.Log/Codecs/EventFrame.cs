using Tansu.Codec;
using Tansu.Codec.Storage;

namespace Tansu.Log;

/// <summary>
/// Writes and reads a stored message: one byte for its version, then the message. An event has one more byte before
/// that, for its type. The version is the newest one that the log's format level allows.
/// </summary>
internal static class EventFrame
{
    /// <summary>The type of the event that replaces the whole state. It is the same in all logs.</summary>
    private const sbyte StateRestored = 96;

    /// <summary>The type of the event with the log's role. It is the same in all logs.</summary>
    private const sbyte StandbyNoted = 97;

    public static void WriteNote(KafkaWriter writer, int level, StandbyNotedEvent note) =>
        Write(writer, level, StandbyNoted, note);

    /// <summary>Reads the next event if it has the log's role; otherwise null.</summary>
    public static StandbyNotedEvent? ReadNote(ref KafkaReader reader) =>
        TrySkip(ref reader, StandbyNoted) ? Read<StandbyNotedEvent>(ref reader) : null;

    public static void WriteRestored(KafkaWriter writer, int level, ReadOnlyMemory<byte> state) =>
        Write(writer, level, StateRestored, new StateRestoredEvent { State = state });

    /// <summary>Reads the next event if it replaces the whole state; otherwise null.</summary>
    public static StateRestoredEvent? ReadRestored(ref KafkaReader reader) =>
        TrySkip(ref reader, StateRestored) ? Read<StateRestoredEvent>(ref reader) : null;

    public static void Write<T>(KafkaWriter writer, int level, sbyte type, T message)
        where T : IStoredMessage<T>
    {
        writer.WriteInt8(type);
        WriteVersioned(writer, level, message);
    }

    public static void WriteVersioned<T>(KafkaWriter writer, int level, T message)
        where T : IStoredMessage<T>
    {
        var version = VersionAt<T>(level);
        writer.WriteInt8((sbyte)version);
        message.Write(writer, version);
    }

    /// <summary>The newest version of a message that a format level allows.</summary>
    /// <exception cref="InvalidOperationException">
    /// The level has no such message. A rule has forgotten to refuse its command.
    /// </exception>
    public static short VersionAt<T>(int level)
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

        return version;
    }

    /// <exception cref="KafkaFormatException">The version is unknown or the bytes are damaged.</exception>
    public static T Read<T>(ref KafkaReader reader)
        where T : IMessage<T> => T.Read(ref reader, reader.ReadInt8());

    private static bool TrySkip(ref KafkaReader reader, sbyte type)
    {
        var ahead = reader;
        if (ahead.Remaining == 0 || ahead.ReadInt8() != type)
        {
            return false;
        }

        reader = ahead;
        return true;
    }
}
