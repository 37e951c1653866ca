namespace Tansu.Broker.Network;

/// <summary>A TLS handshake has failed.</summary>
/// <param name="message">The cause, as the end of a log line; empty if the client has just gone.</param>
/// <param name="innerException">The error of SslStream.</param>
internal sealed class TlsRefusedException(string message, Exception? innerException = null) : Exception(message, innerException);
