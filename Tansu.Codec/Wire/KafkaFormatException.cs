namespace Tansu.Codec;

/// <summary>
/// An error in bytes that should follow the Kafka protocol: a truncated frame, a length beyond the frame, a null that
/// is not allowed. The message tells the fault and its byte position. The connection that sent the bytes has to be
/// closed.
/// </summary>
/// <param name="message">The fault and its position.</param>
/// <param name="innerException">The cause.</param>
public sealed class KafkaFormatException(string message, Exception? innerException = null)
    : CloseConnectionException(message, innerException);
