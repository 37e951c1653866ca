namespace Tansu.Host.Network;

/// <summary>The broker cannot listen at the configured address. The message is one line with the reason.</summary>
/// <param name="message">The address and the reason, in one line.</param>
/// <param name="innerException">The operating system's error.</param>
public sealed class ListenException(string message, Exception? innerException = null)
    : Exception(message, innerException);
