namespace Tansu.Broker.Network;

/// <summary>
/// A request gets no response, because its connection is half-closed or draining. The connection must close, or a
/// client that still reads would match the next response to this request.
/// </summary>
internal sealed class RequestDroppedException() : IOException("The request was dropped.");
