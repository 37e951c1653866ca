using Tansu.Broker.Http;
using Tansu.Broker.Quotas;
using Tansu.Broker.Usage;

namespace Tansu.Web.Http;

/// <summary>Counts a site's requests for <c>tansu top</c>, and against their user's request quota.</summary>
/// <param name="clientId">The name under which the requests appear, since HTTP has no client id.</param>
/// <param name="quotas">The quotas.</param>
/// <param name="usage">The counts by client and user.</param>
/// <param name="clock">The clock of the delays.</param>
internal sealed class HttpUsage(string clientId, QuotaManager quotas, BrokerUsage usage, TimeProvider clock)
{
    /// <summary>The longest delay of a request. The shortest default timeouts of HTTP clients are 5 s.</summary>
    private static readonly TimeSpan MaxDelay = TimeSpan.FromSeconds(3);

    /// <summary>Answers a request after the quota's delay. The request takes its place in the given work.</summary>
    public async Task<HttpAnswer> ServeAsync(
        HttpRequest request, string principal, Func<Task<HttpAnswer>> answer, CancellationToken cancellationToken)
    {
        var quota = quotas.RequestTimeOfUser(principal, clientId);

        // Large work runs a second time, with memory that others wait for.
        if (request.OnEnd is null)
        {
            var delay = quota?.Excess is { } excess ? (excess < MaxDelay ? excess : MaxDelay) : TimeSpan.Zero;
            request.OnEnd = sent => Count(request, principal, sent, delay);
            request.Identify(principal);
            if (delay > TimeSpan.Zero)
            {
                await request.Slot.DelayAsync(
                    HttpWait.Quota, Task.Delay(delay, clock, cancellationToken), cancellationToken);
            }
        }

        if (quota is null)
        {
            return await answer();
        }

        var timer = new ThreadTimer();
        try
        {
            return await timer.MeasureAsync(answer);
        }
        finally
        {
            quota.Record(timer.Elapsed.TotalSeconds * 100);
        }
    }

    private void Count(HttpRequest request, string principal, HttpAnswer? sent, TimeSpan delay)
    {
        var sender = usage.SenderOf(principal, clientId, request.Client.Address, last: null);
        sender.AddRequest(request.BodyBytes, sent?.Body.Length ?? 0, (int)delay.TotalMilliseconds);
        sender.Add(Counted.Errors, sent?.Status[0] is '4' or '5' ? 1 : 0);
    }
}
