namespace Tansu.Codec;

/// <summary>
/// Makes the broker close a client's connection without a response, such as after a failed login. The broker logs the
/// message, and counts a malformed request. An HTTP port sends the message in an error response instead.
/// </summary>
/// <param name="message">The reason.</param>
/// <param name="innerException">The cause.</param>
public class CloseConnectionException(string message, Exception? innerException = null)
    : Exception(message, innerException);
