using System.Diagnostics;
using Tansu.Adapters.Stores;
using Tansu.Host.Network;

namespace Tansu.Host.Requests;

/// <summary>
/// Measures the parts of one request's time. Only <see cref="OnSent"/> may be called from any thread; all else belongs
/// to the request's thread.
/// </summary>
/// <param name="handler">The handler that counts the parts.</param>
/// <param name="context">The request.</param>
internal sealed class RequestClock(Handler handler, RequestContext context) : IReplyObserver
{
    private readonly long _begunAt = Stopwatch.GetTimestamp();
    private readonly long _storeBefore = StoreMeasures.SpentOnThisThread;
    private TimeSpan _local;
    private TimeSpan _intended;
    private long _readyAt;

    /// <summary>
    /// Notes that the handler has returned its task, so that waiting begins. A small append to a directory runs on the
    /// handler's thread, but still counts as the store's time.
    /// </summary>
    public void Wait() => _local = Stopwatch.GetElapsedTime(_begunAt + StoreMeasures.SpentOnThisThread - _storeBefore);

    /// <summary>The time in which the handler has computed.</summary>
    public TimeSpan Local => _local;

    /// <summary>Notes that the response is ready.</summary>
    public void Ready() => _readyAt = Stopwatch.GetTimestamp();

    /// <summary>Leaves out a wait that the client asked for: it does not make a request slow.</summary>
    /// <param name="begunAt">The timestamp at which the wait began.</param>
    public void AddIntendedWait(long begunAt) => _intended += Stopwatch.GetElapsedTime(begunAt);

    /// <summary>Ends the measurement of a request without a reply.</summary>
    public void EndWithoutReply() => OnSent(_readyAt, _readyAt);

    public void OnSent(long begunAt, long sentAt)
    {
        var times = new RequestTimes(
            Stopwatch.GetElapsedTime(context.ArrivedAt ?? _begunAt, _begunAt),
            _local,
            Stopwatch.GetElapsedTime(_begunAt, _readyAt) - _local,
            Stopwatch.GetElapsedTime(_readyAt, begunAt),
            Stopwatch.GetElapsedTime(begunAt, sentAt));
        handler.Parts.RequestQueue.Record(times.RequestQueue);
        handler.Parts.Local.Record(times.Local);
        handler.Parts.Remote.Record(times.Remote);
        handler.Parts.ResponseQueue.Record(times.ResponseQueue);
        handler.Parts.ResponseSend.Record(times.ResponseSend);
        context.SlowRequests?.Judge(handler, context, times, _intended);
    }
}
