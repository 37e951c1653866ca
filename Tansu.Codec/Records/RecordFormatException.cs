namespace Tansu.Codec.Records;

/// <summary>
/// An error in the bytes of a record batch: truncated, inconsistent, wrongly compressed, or too large when
/// decompressed. Reading records raises no other exception about its input.
/// </summary>
/// <param name="message">The fault and its position.</param>
/// <param name="innerException">The exception of a compression library.</param>
public sealed class RecordFormatException(string message, Exception? innerException = null)
    : Exception(message, innerException);
