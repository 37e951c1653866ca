using System.Text;
using Tansu.Adapters.Links;
using Tansu.Codec;
using Tansu.Domain;

namespace Tansu.Log;

/// <summary>Reads a value of a message.</summary>
/// <exception cref="KafkaFormatException">The bytes are malformed.</exception>
internal delegate T WireReader<T>(ref KafkaReader reader);

/// <summary>Writes and reads the commands and replies of one kind of log, in one dialect.</summary>
internal class CommandForms<TCommand, TReply>(
    Action<KafkaWriter, TCommand> writeCommand,
    WireReader<TCommand> readCommand,
    Action<KafkaWriter, TReply> writeReply,
    WireReader<TReply> readReply)
{
    public Action<KafkaWriter, TCommand> WriteCommand => writeCommand;

    public WireReader<TCommand> ReadCommand => readCommand;

    public Action<KafkaWriter, TReply> WriteReply => writeReply;

    public WireReader<TReply> ReadReply => readReply;
}

/// <summary>Encodes the commands and replies of one kind of log for the links between brokers.</summary>
/// <param name="own">The forms of this version.</param>
/// <param name="released">The forms of the last release, whose writers throw for values that it lacks.</param>
internal sealed class CommandCodec<TCommand, TReply>(
    CommandForms<TCommand, TReply> own, CommandForms<TCommand, TReply> released)
    : CommandForms<TCommand, TReply>(own.WriteCommand, own.ReadCommand, own.WriteReply, own.ReadReply)
{
    /// <summary>The forms of a link.</summary>
    public CommandForms<TCommand, TReply> For(Peer peer) => peer.Card.IsOlder ? released : this;

    /// <summary>
    /// Encodes a command for a writer of the last release; null if that writer must not decide it. It would judge
    /// settings and schemas by its own rules, so it gets only the commands of shards.
    /// </summary>
    public byte[]? EncodeForOlderWriter(TCommand command) =>
        command is ShardCommand ? TryEncode(released.WriteCommand, command) : null;

    /// <summary>Writes a command's number and its reply. False, with nothing written, if a broker lacks it.</summary>
    public bool TryWriteReply(KafkaWriter message, Peer peer, long number, TReply reply)
    {
        if (!peer.Card.IsOlder)
        {
            message.WriteVarlong(number);
            WriteReply(message, reply);
            return true;
        }

        if (TryEncode(released.WriteReply, reply) is not { } bytes)
        {
            return false;
        }

        message.WriteVarlong(number);
        message.WriteRaw(bytes.AsMemory());
        return true;
    }

    private static byte[]? TryEncode<T>(Action<KafkaWriter, T> write, T value)
    {
        using var writer = new KafkaWriter();
        try
        {
            write(writer, value);
            return writer.ToArray();
        }
        catch (NotSupportedException)
        {
            return null;
        }
    }
}

/// <summary>
/// The codecs of commands and replies. The build writes the methods for the domain's types, in
/// <c>obj/…/CommandWire.g.cs</c>, by <c>Tansu.Codec/Generator/CommandWire.cs</c>.
/// </summary>
internal static partial class CommandWire
{
    /// <summary>The forms in which this broker can exchange commands and replies.</summary>
    public static Dialects Dialects { get; } = new(OwnDialect, ReleasedDialect);

    /// <summary>The codec of a log's commands.</summary>
    public static CommandCodec<TCommand, TReply> Of<TCommand, TReply>() =>
        Codecs.OfType<CommandCodec<TCommand, TReply>>().Single();

    /// <summary>Writes a text, which unlike Kafka's strings may be longer than 32 KiB.</summary>
    public static void Write(KafkaWriter writer, string? value) =>
        Write(writer, value is null ? null : Encoding.UTF8.GetBytes(value));

    public static string? ReadText(ref KafkaReader reader) =>
        reader.ReadNullableBytes(compact: true) is { } bytes ? Encoding.UTF8.GetString(bytes.Span) : null;

    /// <summary>Reads the length of an array and makes the array; null for none.</summary>
    public static T[]? NewArray<T>(ref KafkaReader reader) => reader.ReadVarint() switch
    {
        -1 => null,
        >= 0 and var count when count <= reader.Remaining => count == 0 ? [] : new T[count],
        _ => throw new KafkaFormatException("an array is longer than its message"),
    };

    private static void Write(KafkaWriter writer, byte[]? value) =>
        writer.WriteNullableBytes(value is null ? default(ReadOnlyMemory<byte>?) : value, compact: true);

    private static void Write(KafkaWriter writer, ReadOnlyMemory<byte> value) =>
        writer.WriteBytes(value, compact: true);

    /// <summary>Copies the bytes, since a state may keep them, and must not keep the whole message.</summary>
    private static byte[]? ReadBytes(ref KafkaReader reader) => reader.ReadNullableBytes(compact: true)?.ToArray();

    private static void Write(KafkaWriter writer, TimeSpan value) => writer.WriteVarlong(value.Ticks);

    private static TimeSpan ReadTime(ref KafkaReader reader) => new(reader.ReadVarlong());
}
