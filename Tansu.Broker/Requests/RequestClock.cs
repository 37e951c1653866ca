using Tansu.Adapters.Stores;
using Tansu.Broker.Network;

namespace Tansu.Broker.Requests;

/// <summary>
/// Measures the parts of one request's time. Only <see cref="OnSent"/> may be called from any thread; all else belongs
/// to the request's thread.
/// </summary>
/// <param name="handler">The handler that counts the parts.</param>
/// <param name="context">The request.</param>
internal sealed class RequestClock(Handler handler, RequestContext context) : IReplyObserver
{
    private readonly TimeProvider _time = context.Connection.TimeProvider;
    private readonly long _begunAt = context.Connection.TimeProvider.GetTimestamp();
    private readonly long _storeBefore = StoreMeasures.SpentOnThisThread;
    private TimeSpan _local;
    private TimeSpan _intended;
    private long _readyAt;

    /// <summary>
    /// Notes that the handler has returned its task, so that waiting begins. A small append to a directory runs on the
    /// handler's thread, but still counts as the store's time.
    /// </summary>
    public void Wait() => _local = _time.GetElapsedTime(_begunAt + StoreMeasures.SpentOnThisThread - _storeBefore);

    /// <summary>The time in which the handler has computed.</summary>
    public TimeSpan Local => _local;

    /// <summary>The time from the start of the handler until <see cref="Ready"/>.</summary>
    public TimeSpan Latency => _time.GetElapsedTime(_begunAt, _readyAt);

    /// <summary>Notes that the response is ready.</summary>
    public void Ready() => _readyAt = _time.GetTimestamp();

    /// <summary>Leaves out a wait that the client asked for: it does not make a request slow.</summary>
    /// <param name="begunAt">The timestamp at which the wait began.</param>
    public void AddIntendedWait(long begunAt) => _intended += _time.GetElapsedTime(begunAt);

    /// <summary>Ends the measurement of a request without a reply.</summary>
    public void EndWithoutReply() => OnSent(_readyAt, _readyAt);

    public void OnSent(long begunAt, long sentAt)
    {
        var times = new RequestTimes(
            _time.GetElapsedTime(context.ArrivedAt ?? _begunAt, _begunAt),
            _local,
            Latency - _local,
            _time.GetElapsedTime(_readyAt, begunAt),
            _time.GetElapsedTime(begunAt, sentAt));
        handler.Parts.RequestQueue.Record(times.RequestQueue);
        handler.Parts.Local.Record(times.Local);
        handler.Parts.Remote.Record(times.Remote);
        handler.Parts.ResponseQueue.Record(times.ResponseQueue);
        handler.Parts.ResponseSend.Record(times.ResponseSend);
        context.SlowRequests?.Judge(handler, context, times, _intended);
    }
}
