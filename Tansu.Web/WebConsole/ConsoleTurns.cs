using Tansu.Broker.Network;
using Tansu.Broker.Quotas;
using Tansu.Client;

namespace Tansu.Web.WebConsole;

/// <summary>
/// Lets the console's calls to the cluster take turns, with rests between them, so that clients keep the processor and
/// the memory. Safe for any thread.
/// </summary>
internal sealed class ConsoleTurns(TimeProvider timeProvider)
{
    /// <summary>A rest is nine times as long as the work before it: the console gets a tenth of a processor.</summary>
    private const int RestFactor = 9;

    private static readonly TimeSpan LongestRest = TimeSpan.FromSeconds(1);

    /// <summary>Rests are put off until they add up to this time, so that a person's few clicks do not wait.</summary>
    private static readonly TimeSpan Credit = TimeSpan.FromSeconds(3);

    private static readonly TimeSpan LongestWait = TimeSpan.FromSeconds(3);

    private readonly FairPlaces _places = new(2, spare: 2);
    private readonly Lock _lock = new();
    private readonly long _startedAt = timeProvider.GetTimestamp();

    /// <summary>The connections that a quota holds back. Each lasts for one call, but its delay must go on.</summary>
    private readonly List<ConnectionInfo> _heldBack = [];

    private TimeSpan _restEnd;

    private TimeSpan Now => timeProvider.GetElapsedTime(_startedAt);

    /// <summary>Runs a call as a user, when it has its turn.</summary>
    /// <exception cref="ConsoleException">The call gets no turn, or fails.</exception>
    public async Task RunAsync(LocalConnection connection, ClusterCall call, CancellationToken cancellationToken)
    {
        using var place = await EnterAsync(connection.User.Principal, cancellationToken);
        try
        {
            await Task.Delay(RestBefore(connection.User), timeProvider, cancellationToken);
            var begun = Now;
            try
            {
                await using var client = connection.Client;
                await call(client, cancellationToken);
            }
            finally
            {
                Charge(connection.User, Now - begun - connection.Waited);
            }
        }
        catch (KafkaClientException failure)
        {
            throw new ConsoleException(failure.Error is null || failure.IsRetriable ? ConsoleException.Unavailable : ConsoleException.Refused, failure.Message);
        }
    }

    private async Task<IDisposable> EnterAsync(string principal, CancellationToken cancellationToken)
    {
        using var late = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        late.CancelAfter(LongestWait);
        try
        {
            return await _places.EnterAsync(principal, late.Token);
        }
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
            throw new ConsoleException(
                ConsoleException.TooMany, "the console is busy or waiting for the store: try again");
        }
    }

    private TimeSpan RestBefore(ConnectionInfo user)
    {
        lock (_lock)
        {
            _heldBack.RemoveAll(static earlier => earlier.HeldBackMs == 0);
            return _heldBack.Find(earlier => earlier.Principal == user.Principal) is { } held
                ? throw new ConsoleException(ConsoleException.TooMany, $"{user.Principal} is throttled by a quota for {held.HeldBackMs} ms")
                : TimeSpan.FromTicks(Math.Max(0, (_restEnd - Now - Credit).Ticks));
        }
    }

    private void Charge(ConnectionInfo user, TimeSpan work)
    {
        lock (_lock)
        {
            _restEnd = TimeSpan.FromTicks(Math.Max(_restEnd.Ticks, Now.Ticks) + Math.Min(work.Ticks * RestFactor, LongestRest.Ticks));
            if (user.HeldBackMs > 0)
            {
                _heldBack.Add(user);
            }
        }
    }
}
