using Tansu.Codec;
using Tansu.Codec.Storage;

namespace Tansu.Log;

/// <summary>
/// Writes and reads a stored message: one byte for its version, then the message. An event has one more byte before
/// that, for its type. Only the newest version is written.
/// </summary>
internal static class EventFrame
{
    /// <summary>The type of the event that replaces the whole state. It is the same in all logs.</summary>
    private const sbyte StateRestored = 96;

    /// <summary>The type of the event with the log's role. It is the same in all logs.</summary>
    private const sbyte StandbyNoted = 97;

    public static void WriteNote(KafkaWriter writer, StandbyNotedEvent note) =>
        Write(writer, StandbyNoted, note);

    /// <summary>Reads the next event if it has the log's role; otherwise null.</summary>
    public static StandbyNotedEvent? ReadNote(ref KafkaReader reader) =>
        TrySkip(ref reader, StandbyNoted) ? Read<StandbyNotedEvent>(ref reader) : null;

    public static void WriteRestored(KafkaWriter writer, ReadOnlyMemory<byte> state) =>
        Write(writer, StateRestored, new StateRestoredEvent { State = state });

    /// <summary>Reads the next event if it replaces the whole state; otherwise null.</summary>
    public static StateRestoredEvent? ReadRestored(ref KafkaReader reader) =>
        TrySkip(ref reader, StateRestored) ? Read<StateRestoredEvent>(ref reader) : null;

    public static void Write<T>(KafkaWriter writer, sbyte type, T message)
        where T : IStoredMessage<T>
    {
        writer.WriteInt8(type);
        WriteVersioned(writer, message);
    }

    public static void WriteVersioned<T>(KafkaWriter writer, T message)
        where T : IStoredMessage<T>
    {
        writer.WriteInt8((sbyte)T.HighestVersion);
        message.Write(writer, T.HighestVersion);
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
