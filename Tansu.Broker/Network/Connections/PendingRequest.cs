namespace Tansu.Broker.Network;

/// <summary>
/// A started request whose reply has not been sent yet. It owns the request's memory until <see cref="Dispose"/>, which
/// comes after the reply was sent. If no reply is sent, it comes after the task has completed.
/// </summary>
internal sealed class PendingRequest(FrameBuffer frame, ValueTask<Reply?> reply) : IDisposable
{
    private Reply? _taken;

    /// <summary>The length of the request in bytes.</summary>
    public int Length { get; } = frame.Length;

    /// <summary>Whether <see cref="TakeReplyAsync"/> completes at once.</summary>
    public bool IsCompleted => reply.IsCompleted;

    /// <summary>Waits for the reply, which this object disposes. To be called once.</summary>
    public async ValueTask<Reply?> TakeReplyAsync() => _taken = await reply.ConfigureAwait(false);

    /// <summary>Tells the reply's observer that it was sent.</summary>
    /// <param name="begunAt">The timestamp at which sending began.</param>
    /// <param name="sentAt">The timestamp at which the kernel had taken the reply.</param>
    public void Tell(long begunAt, long sentAt) => _taken?.Observer?.OnSent(begunAt, sentAt);

    public void Dispose()
    {
        _taken?.Dispose();
        _taken = null;
        frame.Dispose();
    }
}
