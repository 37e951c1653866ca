namespace Tansu.Broker.Network;

/// <summary>
/// A started request whose reply has not been sent yet. It owns the request's memory until <see cref="Dispose"/>, which
/// comes after the reply was sent. If no reply is sent, it comes after the task has completed.
/// </summary>
internal sealed class PendingRequest(FrameBuffer frame, ValueTask<Reply?> reply) : IDisposable
{
    /// <summary>The length of the request in bytes.</summary>
    public int Length { get; } = frame.Length;

    /// <summary>The reply, to be awaited once and then stored in <see cref="Taken"/>.</summary>
    public ValueTask<Reply?> Replying => reply;

    /// <summary>The reply once it is there, which this object disposes.</summary>
    public Reply? Taken { get; set; }

    /// <summary>Tells the reply's observer that it was sent.</summary>
    /// <param name="begunAt">The timestamp at which sending began.</param>
    /// <param name="sentAt">The timestamp at which the kernel had taken the reply.</param>
    public void Tell(long begunAt, long sentAt) => Taken?.Observer?.OnSent(begunAt, sentAt);

    public void Dispose()
    {
        Taken?.Dispose();
        Taken = null;
        frame.Dispose();
    }
}
