using System.Numerics;
using System.Runtime.CompilerServices;

namespace Tansu.Adapters.Stores;

/// <summary>
/// Sends a late request again, and takes the first answer (decision 0044). Safe to use from any thread.
/// </summary>
/// <param name="clock">The clock.</param>
/// <param name="requests">Counts the twins.</param>
/// <param name="retries">Tells an overloaded store from one with an isolated error.</param>
internal sealed class Hedger(TimeProvider clock, S3Requests requests, StoreRetries retries)
{
    /// <summary>Requests are compared with those of their size: below 512 KiB, below 2 MiB, and so on.</summary>
    private const int Sizes = 5;

    /// <summary>If one request in a hundred is late, both it and one twin are late every few minutes.</summary>
    private const int MostTwins = 2;

    /// <summary>The rate that is expected of a size of reads without recent times.</summary>
    private const double AssumedBytesPerSecond = 16 * 1024 * 1024;

    /// <summary>The patience with small requests before any times are known, as in a start.</summary>
    private static readonly TimeSpan FirstPatience = TimeSpan.FromMilliseconds(400);

    private readonly HedgeBudget[] _reads = [.. Enumerable.Range(0, Sizes).Select(static _ => new HedgeBudget())];
    private readonly HedgeBudget[] _writes = [.. Enumerable.Range(0, Sizes).Select(static _ => new HedgeBudget())];

    /// <summary>Sends a read. A result that comes second is disposed.</summary>
    public Task<T> ReadAsync<T>(long bytes, Func<CancellationToken, Task<T>> send, CancellationToken cancellationToken)
    {
        var budget = _reads[SizeOf(bytes)];
        var patience = budget.Patience
            ?? (_reads[0].Patience ?? FirstPatience) + TimeSpan.FromSeconds(bytes / AssumedBytesPerSecond);
        return SendAsync(budget, patience, send, cancellationToken);
    }

    /// <summary>
    /// Sends a write that may arrive twice, and late. With a twin, 412 and 409 become <see cref="S3Fault.Unsure"/>,
    /// since either request may have met the other.
    /// </summary>
    public Task<T> WriteAsync<T>(long bytes, Func<CancellationToken, Task<T>> send, CancellationToken cancellationToken)
    {
        var budget = _writes[SizeOf(bytes)];
        var patience = budget.Patience ?? (budget == _writes[0] ? FirstPatience : null);
        return SendAsync(budget, patience, send, cancellationToken);
    }

    private static int SizeOf(long bytes) => Math.Min(BitOperations.Log2((ulong)bytes >> 17) / 2, Sizes - 1);

    private static ConfiguredTaskAwaitable Ended(Task task) =>
        task.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

    /// <summary>The fault of a request that has ended; null after a success.</summary>
    private static S3Fault? FaultOf(Task request) => request.IsCompletedSuccessfully ? null
        : request.Exception?.InnerException is { } error ? S3Errors.Classify(error)
        : S3Fault.Unsure;

    /// <summary>Whether a twin could tell no more about the object.</summary>
    private static bool IsAnswer(Task request) =>
        FaultOf(request) is null or S3Fault.NoKey or S3Fault.NoRange or S3Fault.ConditionFailed;

    /// <summary>Whether a request's result holds, whatever its twins have done to the object.</summary>
    private bool IsCertain(HedgeBudget budget, Task taken, List<Task> sent) => sent.Count == 1 || FaultOf(taken) switch
    {
        S3Fault.ConditionFailed or S3Fault.AskAgain => false,
        S3Fault.NoKey => !_writes.Contains(budget),
        S3Fault.Denied or S3Fault.NotSent or S3Fault.NotImplemented =>
            sent.TrueForAll(other => FaultOf(other) == FaultOf(taken)),
        _ => true,
    };

    private async Task<T> SendAsync<T>(
        HedgeBudget budget, TimeSpan? patience, Func<CancellationToken, Task<T>> send, CancellationToken token)
    {
        var sent = await RaceAsync(budget, patience, send, token).ConfigureAwait(false);
        var taken = sent.Find(static one => one.IsCompletedSuccessfully) ?? sent.Find(IsAnswer) ?? sent[0];
        foreach (var left in sent)
        {
            if (left != taken && left.IsCompletedSuccessfully)
            {
                (await ((Task<T>)left).ConfigureAwait(false) as IDisposable)?.Dispose();
            }
        }

        return IsCertain(budget, taken, sent)
            ? await ((Task<T>)taken).ConfigureAwait(false)
            : throw new ObjectServerException(
                0,
                S3Fault.Unsure,
                "the store confirmed neither the original request nor the hedged request.",
                new TimeoutException())
            {
                IsOwnConflict = FaultOf(taken) == S3Fault.ConditionFailed,
            };
    }

    /// <summary>Sends a request and its twins, and returns them in the order in which they have ended.</summary>
    private async Task<List<Task>> RaceAsync(
        HedgeBudget budget, TimeSpan? patience, Func<CancellationToken, Task> send, CancellationToken token)
    {
        var begun = clock.GetTimestamp();
        var (running, ended) = (new Dictionary<Task, CancellationTokenSource>(), new List<Task>());
        Send();

        // A twin can be late too, and an empty budget fills again. So ask again whenever the wait has doubled.
        for (var round = 0; patience is { } first && running.Count <= MostTwins; round++)
        {
            var wait = first * Math.Pow(2, Math.Max(0, round - 1));
            await Ended(Task.WhenAny(running.Keys).WaitAsync(wait, clock, CancellationToken.None));
            if (token.IsCancellationRequested || running.Keys.Any(static one => one.IsCompleted))
            {
                break;
            }

            if (Transfer.Current?.IsInTransit() != true && budget.TrySpend(mayTakeReserve: round > 0))
            {
                requests.CountTwin();
                Send();
            }
        }

        // Wait for cancelled requests too, since they may still read the caller's memory.
        while (running.Count > 0)
        {
            var next = await Task.WhenAny(running.Keys).ConfigureAwait(false);
            running.Remove(next, out var own);
            own!.Dispose();
            if (!ended.Exists(IsAnswer))
            {
                Note(budget, next, begun);
            }

            ended.Add(next);
            if (IsAnswer(next))
            {
                await Task.WhenAll(running.Values.Select(static other => other.CancelAsync())).ConfigureAwait(false);
            }
        }

        return ended;

        void Send()
        {
            var own = CancellationTokenSource.CreateLinkedTokenSource(token);
            running.Add(send(own.Token), own);
        }
    }

    private void Note(HedgeBudget budget, Task request, long begun)
    {
        if (IsAnswer(request))
        {
            budget.Note(clock.GetElapsedTime(begun));
        }
        else if (retries.IsStrained
            && request.Exception?.InnerException is { } error
            && (S3Errors.Classify(error) == S3Fault.TooMany || S3Errors.IsServersFault(error)))
        {
            // An overloaded store gets no twins until it has answered many requests again.
            Array.ForEach([.. _reads, .. _writes], static any => any.Clear());
        }
    }
}
