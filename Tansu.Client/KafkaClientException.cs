using System.Net.Sockets;
using Tansu.Codec;

namespace Tansu.Client;

/// <summary>A failed request to a broker. The message tells people what failed, where, and why.</summary>
internal sealed class KafkaClientException : Exception
{
    /// <summary>
    /// Creates an exception for a failure without a valid response: no connection, a timeout, or malformed bytes.
    /// </summary>
    /// <param name="message">The failure and its reason, without a full stop.</param>
    /// <param name="isRetriable">Whether a retry may succeed.</param>
    /// <param name="innerException">The cause, if there is one.</param>
    public KafkaClientException(string message, bool isRetriable, Exception? innerException = null)
        : base(message, innerException)
    {
        Code = ErrorCode.NetworkException;
        IsRetriable = isRetriable;
    }

    /// <summary>Creates an exception for an error from a broker.</summary>
    public KafkaClientException(KafkaError error)
        : base(error.ToString())
    {
        Code = error.Code;
        Error = error;
        IsRetriable = KafkaError.IsRetriable(error.Code);
    }

    private KafkaClientException(KafkaClientException cause)
        : base(cause.Message, cause)
    {
        Code = cause.Code;
        Error = cause.Error;
        IsRetriable = cause.IsRetriable;
    }

    /// <summary>The error code from the broker; <see cref="ErrorCode.NetworkException"/> without a response.</summary>
    public ErrorCode Code { get; }

    /// <summary>The error from the broker; null without a response.</summary>
    public KafkaError? Error { get; }

    /// <summary>Whether a retry may succeed, after looking up the right broker again.</summary>
    public bool IsRetriable { get; }

    /// <summary>Whether a server accepted the connection, and then closed it without giving a reason.</summary>
    public bool IsDisconnect => IsRetriable && (GetBaseException() is SocketException socket
        ? socket.SocketErrorCode is SocketError.ConnectionReset or SocketError.ConnectionAborted or SocketError.Shutdown
        : GetBaseException() is IOException);

    /// <summary>The only topic that the failure is about; null if it may be about others too.</summary>
    public string? Topic { get; init; }

    /// <summary>Creates an exception for a later request that fails for the same reason.</summary>
    public KafkaClientException Again() => new(this);
}
