using System.Net;
using Tansu.Adapters.Memory;
using Tansu.Codec;

namespace Tansu.Broker.Network;

/// <summary>Answers requests, without knowledge of sockets.</summary>
public interface IRequestProcessor
{
    /// <summary>Whether requests wait for memory that is held by replies, which clients have not taken yet.</summary>
    bool IsShortOfMemory => false;

    /// <summary>The memory that replies hold until their clients have taken them; null if it has no limit.</summary>
    ByteBudget? ReplyBudget => null;

    /// <summary>
    /// Whether produce requests above the limit arrive without their records, to be refused
    /// (<see cref="FrameBuffer.OutlinedLength"/>). Otherwise they close the connection, as other such requests do.
    /// </summary>
    bool TakesOutlines => false;

    /// <summary>Counts a new connection of an address.</summary>
    /// <returns>
    /// The time after which to close the connection, because the address opens too many; zero to serve it.
    /// </returns>
    TimeSpan Admit(IPAddress address) => TimeSpan.Zero;

    /// <summary>Takes over a connection that another processor has served.</summary>
    void Adopt(ConnectionInfo connection)
    {
    }

    /// <summary>
    /// Checks the first four bytes of a connection's first request. Until then the broker keeps nothing else that the
    /// connection sends.
    /// </summary>
    /// <exception cref="KafkaFormatException">The broker serves no such request, and closes the connection.</exception>
    void Recognize(short apiKey, short version)
    {
    }

    /// <summary>
    /// Whether a request may start while earlier requests of the same API on its connection have no reply yet. Every
    /// other request starts when all earlier ones have their reply. So it sees what they did, as in Kafka.
    /// </summary>
    bool IsPipelined(short apiKey) => true;

    /// <summary>
    /// Starts to answer a request. The requests of a connection start in the order in which they arrived. A pipelined
    /// request (<see cref="IsPipelined"/>) starts as soon as this method has returned for the one before. Work that
    /// must happen in order therefore comes before the first await.
    /// </summary>
    /// <param name="connection">The connection of the request.</param>
    /// <param name="frame">
    /// The request without its length. Its memory is valid until the task has completed and the reply has been sent.
    /// Code that needs the memory longer calls <see cref="FrameBuffer.Abandon"/>.
    /// </param>
    /// <param name="cancellationToken">
    /// Cancelled when the client no longer waits for the reply. Work that has begun may be finished.
    /// </param>
    /// <returns>The reply, which the caller disposes; null if the request gets none.</returns>
    /// <exception cref="CloseConnectionException">
    /// The request is malformed or rejected, and the broker closes the connection.
    /// </exception>
    ValueTask<Reply?> ProcessAsync(ConnectionInfo connection, FrameBuffer frame, CancellationToken cancellationToken);
}
