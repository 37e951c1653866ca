using Tansu.Codec.Records;
using Tansu.Domain;
using Tansu.Domain.Clients;

namespace Tansu.Broker.Aliases;

/// <summary>
/// Estimates how long the thread behind a connection of an idempotent librdkafka producer spins. The thread holds a
/// partition back while five of its records are in flight, and does not sleep meanwhile, unless a request is queued.
/// The caller holds a lock.
/// </summary>
internal sealed class SpinMeter(TimeProvider clock)
{
    /// <summary>The last requests, by their numbers. librdkafka sends one batch in each.</summary>
    private readonly Sent[] _sent = new Sent[2 * Pace.Window];
    private Sent _next;
    private TimeSpan _spun;

    /// <summary>The number of the last periods in each of which the thread has spun.</summary>
    public int SpinningPeriods { get; private set; }

    /// <summary>The length of these periods.</summary>
    public TimeSpan SpinningFor { get; private set; }

    /// <summary>Notes the batch of the next request.</summary>
    public void Note(TopicId topic, int partition, in RecordBatchHeader header)
    {
        var now = clock.GetTimestamp();
        _next = new Sent
        {
            Partition = (topic, partition),
            Records = header.LastOffsetDelta + 1L,
            MaxTimestampMs = header.MaxTimestamp,
            ArrivedAt = now,
        };

        var (newest, records, isReleased) = (default(Sent), 0L, false);
        foreach (var sent in _sent)
        {
            if (sent.Records == 0 || !sent.Partition.Equals(_next.Partition))
            {
                continue;
            }

            var wasJustAnswered = sent.AnsweredAt is { } at
                && Pace.isPrompt(clock.GetElapsedTime(at, now), clock.GetElapsedTime(sent.ArrivedAt, at));
            records += wasJustAnswered || sent.AnsweredAt is null ? sent.Records : 0;
            isReleased |= wasJustAnswered;
            newest = newest.Records == 0 || sent.ArrivedAt >= newest.ArrivedAt ? sent : newest;
        }

        if (isReleased && records >= Pace.Window && header.MaxTimestamp > newest.MaxTimestampMs)
        {
            // The thread has spun since the batch's first record was made. Only differences of timestamps count, since
            // the client has a clock of its own.
            var idleMs = Math.Max(0, (double)header.BaseTimestamp - newest.MaxTimestampMs);
            var sinceMs = clock.GetElapsedTime(newest.ArrivedAt, now).TotalMilliseconds;
            _spun += TimeSpan.FromMilliseconds(Math.Max(0, sinceMs - idleMs));
        }
    }

    /// <summary>Notes that a request begins.</summary>
    public void Enter(long request)
    {
        _sent[request % _sent.Length] = _next with { Request = request };
        _next = default;
    }

    /// <summary>Notes that a request's response is ready.</summary>
    public void Leave(long request)
    {
        ref var sent = ref _sent[request % _sent.Length];
        if (sent.Request == request)
        {
            sent = sent with { AnsweredAt = clock.GetTimestamp() };
        }
    }

    /// <summary>Judges a period and begins the next one.</summary>
    /// <param name="length">The period's length.</param>
    /// <param name="hasQueue">Whether partitions have queued for the window, so that the thread has slept.</param>
    public void EndPeriod(TimeSpan length, bool hasQueue)
    {
        var isSpinning = !hasQueue && Pace.isSpinning(_spun, length);
        (SpinningPeriods, SpinningFor) = isSpinning ? (SpinningPeriods + 1, SpinningFor + length) : (0, TimeSpan.Zero);
        _spun = TimeSpan.Zero;
    }

    private readonly record struct Sent(
        long Request,
        (TopicId Topic, int Index) Partition,
        long Records,
        long MaxTimestampMs,
        long ArrivedAt,
        long? AnsweredAt);
}
