using System.Text;
using Tansu.Codec;
using Tansu.Domain;
using Tansu.Domain.Schemas;

namespace Tansu.Log;

/// <summary>Reads a value of a message.</summary>
/// <exception cref="KafkaFormatException">The bytes are malformed.</exception>
internal delegate T WireReader<T>(ref KafkaReader reader);

/// <summary>Encodes the commands and replies of one kind of log for the links between brokers.</summary>
internal sealed record CommandCodec<TCommand, TReply>(
    Action<KafkaWriter, TCommand> WriteCommand,
    WireReader<TCommand> ReadCommand,
    Action<KafkaWriter, TReply> WriteReply,
    WireReader<TReply> ReadReply);

/// <summary>
/// The codecs of commands and replies. The build writes the methods for the domain's types, in
/// <c>obj/…/CommandWire.g.cs</c>, by <c>Tansu.Codec/Generator/CommandWire.cs</c>.
/// </summary>
internal static partial class CommandWire
{
    private static readonly object[] Codecs =
    [
        new CommandCodec<ShardCommand, ShardReply>(Write, ReadShardCommand, Write, ReadShardReply),
        new CommandCodec<CatalogCommand, CatalogReply>(Write, ReadCatalogCommand, Write, ReadCatalogReply),
        new CommandCodec<RegistryCommand, RegistryReply>(Write, ReadRegistryCommand, Write, ReadRegistryReply),
    ];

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
