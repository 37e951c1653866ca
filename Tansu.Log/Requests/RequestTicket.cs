namespace Tansu.Log;

/// <summary>
/// The permission of one request to write, which ends when the request becomes stale. The ticket flows with the
/// request's asynchronous calls, and a replica attaches it to every command. So no handler can forget it.
/// </summary>
public sealed class RequestTicket : IDisposable
{
    /// <summary>The error message for a stale request.</summary>
    public const string Reason = "The request was queued for too long on this broker and was dropped.";

    private static readonly AsyncLocal<RequestTicket?> Ambient = new();

    private readonly RequestSource _source;
    private readonly long _sentAtMs;
    private volatile bool _isEnded;

    internal RequestTicket(RequestSource source, long sentAtMs) => (_source, _sentAtMs) = (source, sentAtMs);

    /// <summary>The caller's ticket; null outside of a request, and in work that has outlasted its request.</summary>
    public static RequestTicket? Current => Ambient.Value is { _isEnded: false } ticket ? ticket : null;

    /// <summary>Whether the request is stale if another broker has written meanwhile.</summary>
    public bool IsDelayed => _source.IsDelayed(_sentAtMs);

    /// <summary>The <see cref="ReadOrder"/> at the arrival of a request that only reads; null for others.</summary>
    public long? ReadArrival { get; set; }

    /// <summary>
    /// Exempts the rest of the calling method, which must be async. For work that completes a committed change, or that
    /// other requests share.
    /// </summary>
    public static void Exempt() => Ambient.Value = null;

    /// <summary>Makes this the ticket for the rest of the calling method, which must be async.</summary>
    public RequestTicket Enter() => Ambient.Value = this;

    /// <summary>Whether the request must write nothing more. Its connection is then closed.</summary>
    /// <param name="hasOtherWriter">Whether the write would go to another broker, whose entries may be unknown.</param>
    public bool MustDrop(bool hasOtherWriter) => _source.MustDrop(_sentAtMs, hasOtherWriter);

    /// <summary>Ends the request. Commands that it has submitted keep the ticket.</summary>
    public void Dispose() => _isEnded = true;
}
