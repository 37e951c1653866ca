using Tansu.Adapters.Links;
using Tansu.Adapters.Stores;
using Tansu.Codec;

namespace Tansu.Log;

/// <summary>The messages about one log. Each begins with its kind, a number, and the number of an entry.</summary>
/// <remarks>
/// A <em>session</em> is the commands that one broker hands to the writer over one link, from a certain entry on. The
/// writer appends them only while all entries after that one are its own.
/// </remarks>
internal enum LogMessageKind : sbyte
{
    /// <summary>To the writer: the session's number, the entry at which it began, and commands.</summary>
    Commands,

    /// <summary>
    /// To the writer: the number of the question, and the age that the known end of the log may have.
    /// </summary>
    AskEnd,

    /// <summary>To the writer: the sender has consumers that wait, and wants the records of new entries.</summary>
    WantRecords,

    /// <summary>
    /// From the writer's loop: the receiver's session, an entry that is durable, perhaps its content, and the replies
    /// to the session's commands in it. All replies up to this entry have then been sent.
    /// </summary>
    Committed,

    /// <summary>From the writer: the session, the writer's newest entry, and a command that has no reply.</summary>
    Failed,

    /// <summary>From the writer: the number of the question, the log's last entry, and the age of that fact.</summary>
    End,

    /// <summary>From the writer, during an append: the payload's length and the head, or 0 and a piece of it.</summary>
    Preview,
}

/// <summary>The reasons for which a forwarded command has no reply.</summary>
internal enum ForwardFailure : sbyte
{
    /// <summary>
    /// The session is over. The command has not taken effect and never will, so it can be sent again.
    /// </summary>
    Returned,

    /// <summary>The outcome is not known.</summary>
    Unknown,

    /// <summary>The store has refused the entry.</summary>
    StoreUnavailable,

    /// <summary>The store has no room.</summary>
    StoreFull,

    /// <summary>The writer's memory for states is full.</summary>
    StateFull,

    /// <summary>The events are too large for an entry.</summary>
    TooLarge,
}

/// <summary>A received message about a log.</summary>
/// <param name="From">The link over which the message came.</param>
/// <param name="Kind">The kind, which says what the numbers mean.</param>
/// <param name="Number">The number of a session or a question; 0 for none.</param>
/// <param name="EntryNumber">The number of an entry.</param>
/// <param name="Rest">The bytes after the numbers.</param>
internal readonly record struct LogMessage(
    Peer From, LogMessageKind Kind, long Number, long EntryNumber, ReadOnlyMemory<byte> Rest)
{
    /// <summary>The records that have arrived ahead of the report of a commit; otherwise null.</summary>
    public RecordPreview? Preview { get; init; }

    /// <summary>The service of a log's messages.</summary>
    public static string ServiceOf(string logName) => $"log/{logName}";

    /// <summary>Begins a message. The caller disposes the writer.</summary>
    public static KafkaWriter Begin(LogMessageKind kind, long number, long entryNumber)
    {
        var writer = new KafkaWriter();
        writer.WriteInt8((sbyte)kind);
        writer.WriteVarlong(number);
        writer.WriteVarlong(entryNumber);
        return writer;
    }

    /// <exception cref="KafkaFormatException">The message is malformed.</exception>
    public static LogMessage Read(Peer from, ReadOnlyMemory<byte> body)
    {
        var reader = new KafkaReader(body);
        return new(from, (LogMessageKind)reader.ReadInt8(), reader.ReadVarlong(), reader.ReadVarlong(), reader.Rest);
    }

    /// <summary>The kind of a failure, for the broker that has forwarded the command.</summary>
    public static ForwardFailure KindOf(Exception failure) => failure switch
    {
        StateFullException => ForwardFailure.StateFull,
        StoreUnavailableException { IsFull: true } => ForwardFailure.StoreFull,
        StoreUnavailableException => ForwardFailure.StoreUnavailable,
        EntryTooLargeException => ForwardFailure.TooLarge,
        _ => ForwardFailure.Unknown,
    };

    /// <summary>The exception that the command would have met at the writer itself.</summary>
    public static Exception ExceptionOf(ForwardFailure kind, string text) => kind switch
    {
        ForwardFailure.StateFull => new StateFullException(text),
        ForwardFailure.StoreFull => new StoreUnavailableException(text) { IsFull = true },
        ForwardFailure.StoreUnavailable => new StoreUnavailableException(text),
        ForwardFailure.TooLarge => new EntryTooLargeException(text),
        _ => new TimeoutException(text),
    };
}
