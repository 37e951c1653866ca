namespace Tansu.Broker.Network;

/// <summary>Is told when a reply has been sent.</summary>
public interface IReplyObserver
{
    /// <summary>Called when the kernel has taken the whole reply.</summary>
    /// <param name="begunAt">
    /// The connection's timestamp at which sending the reply began.
    /// </param>
    /// <param name="sentAt">The timestamp at which the kernel had taken the reply.</param>
    void OnSent(long begunAt, long sentAt);
}
