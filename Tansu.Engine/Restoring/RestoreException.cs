namespace Tansu.Engine.Restoring;

/// <summary>The past cannot be read or restored as it was asked for. The message says why, and what to do.</summary>
/// <param name="message">A line for the operator. It never contains secrets.</param>
/// <param name="innerException">The failure that has shown it, if any.</param>
public sealed class RestoreException(string message, Exception? innerException = null)
    : Exception(message, innerException);
