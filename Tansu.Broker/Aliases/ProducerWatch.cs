using Tansu.Broker.Advice;
using Tansu.Broker.Network;
using Tansu.Broker.Requests;
using Tansu.Codec.Records;
using Tansu.Domain;
using Tansu.Domain.Clients;
using Tansu.Engine.Nodes;

namespace Tansu.Broker.Aliases;

/// <summary>
/// Turns the requests of one connection into observations for <see cref="AliasRules"/>, and starts the redirections
/// that they return. Safe for any thread.
/// </summary>
internal sealed class ProducerWatch(ProducerWatches watches, ConnectionInfo connection, ProducerAdvice advice)
{
    /// <summary>Longer than the pause of 100 ms after which librdkafka sends a failed batch again.</summary>
    private static readonly TimeSpan FirstBatchWithin = TimeSpan.FromMilliseconds(250);

    private readonly Lock _lock = new();
    private readonly ProduceMeter _meter = new(watches.Grants.Now);

    /// <summary>The partition counts of the topics that the client asked for before its producer was known.</summary>
    private readonly Dictionary<string, int> _earlyTopics = [];
    private bool _takesAliases = connection.Has(Quirk.NeedsAliases);
    private AliasGrants.Producer? _producer;
    private Redirection? _redirection;
    private TimeSpan _redirectedAt = watches.Grants.Now;
    private Streak _streak;
    private Task? _pause;
    private bool _hasOverlapped;
    private bool _hasBurst;

    /// <summary>The callback that closes the watch with its connection.</summary>
    public CancellationTokenRegistration Closing { get; set; }

    /// <summary>Notes a valid batch. True if the batch is to be refused with NOT_LEADER_OR_FOLLOWER.</summary>
    public bool Redirects(RequestContext context, Topic topic, int partition, in RecordBatchHeader header)
    {
        lock (_lock)
        {
            _meter.NoteBatch(header);
            if (!_takesAliases || header.ProducerId < 0)
            {
                return false;
            }

            _meter.NotePartition(watches.Grants.Now, topic.Name, partition, header);
            if (_producer?.Key.Id != header.ProducerId)
            {
                Identify(header.ProducerId);
            }
            else if (!_hasOverlapped && _producer.NewestConnectionId != connection.Id)
            {
                _hasOverlapped = true;
                Observe(AliasObservation.NewOverlapped(watches.OfferFor(context)));
            }

            NoteTopic(topic.Name, topic.PartitionCount);
            if (!_hasBurst && header.LastOffsetDelta + 1L >= Pace.Window && watches.IsSlowFor(connection))
            {
                _hasBurst = true;
                Observe(AliasObservation.NewBurst(watches.OfferFor(context), _meter.Period));
            }

            return _redirection?.Refuses(topic.Id, partition, header) ?? false;
        }
    }

    /// <summary>Counts a request that begins.</summary>
    /// <returns>The request's number, for <see cref="Leave"/>.</returns>
    public long Enter(RequestContext context)
    {
        lock (_lock)
        {
            var request = _meter.Enter(watches.Grants.Now);
            if (Pace.isOver(_meter.Period))
            {
                EndPeriod(context, _meter.EndPeriod());
            }

            return request;
        }
    }

    /// <summary>Counts a request whose response is ready. True if the response should wait for an instant.</summary>
    public bool Leave(long request)
    {
        lock (_lock)
        {
            _meter.Leave(watches.Grants.Now, request);
            return _streak.Strain == Strain.Queueing && Pace.breaksRhythm(request);
        }
    }

    /// <summary>
    /// Delays Metadata once, on a new connection that may be to an alias. The batches after the request then identify
    /// the producer. A response without its aliases would make it close all of them.
    /// </summary>
    public Task UntilProducerKnownAsync()
    {
        lock (_lock)
        {
            return _pause ??= _meter.IsUnused && watches.Grants.Expects(connection)
                ? connection.YieldToFollowingAsync(FirstBatchWithin)
                : Task.CompletedTask;
        }
    }

    /// <summary>Notes the topics that a producer asks for, since their first batches may queue for seconds.</summary>
    public void NoteTopics(IEnumerable<Topic> topics)
    {
        lock (_lock)
        {
            foreach (var topic in topics)
            {
                NoteTopic(topic.Name, topic.PartitionCount);
            }
        }
    }

    /// <inheritdoc cref="ProducerWatches.LayoutFor"/>
    public ProducerLayout? LayoutFor(RequestContext context, LiveNodes nodes)
    {
        lock (_lock)
        {
            if (_producer is null)
            {
                return null;
            }

            var offer = watches.OfferFor(context, nodes);
            Observe(AliasObservation.NewAskedForMetadata(offer));
            return watches.Grants.LayoutOf(_producer, offer);
        }
    }

    /// <summary>Notes that the connection has ended.</summary>
    public void Close()
    {
        lock (_lock)
        {
            Observe(AliasObservation.Disconnected);
            _producer = null;
            _takesAliases = false;
        }
    }

    private void Identify(long producerId)
    {
        Observe(AliasObservation.Disconnected);
        _producer = watches.Grants.Join(connection, producerId);
        _hasOverlapped = false;
        foreach (var topic in _earlyTopics)
        {
            NoteTopic(topic.Key, topic.Value);
        }

        _earlyTopics.Clear();
    }

    private void NoteTopic(string name, int partitions)
    {
        if (_producer is null && _earlyTopics.Count < AliasRules.MaxTopics)
        {
            _earlyTopics[name] = partitions;
        }
        else if (_producer is not null && AliasRules.lacksTopic(name, partitions, _producer.State))
        {
            Observe(AliasObservation.NewUsedTopic(name, partitions));
        }
    }

    private void EndPeriod(RequestContext context, ProducePeriod period)
    {
        _redirection = _redirection?.TryContinue() == true ? _redirection : null;
        _streak = Pace.extend(_streak, period);
        if (connection.WasHeldBackLately || !watches.IsSlowFor(connection))
        {
            return;
        }

        var outcome = _streak.Strain switch
        {
            Strain.Queueing => Observe(AliasObservation.NewQueued(watches.OfferFor(context), period, _streak.Periods)),
            Strain.Spinning =>
                Observe(AliasObservation.NewSpun(watches.OfferFor(context), period, _streak.Periods, _redirectedAt)),
            _ => AliasOutcome.Unaffected,
        };
        advice.Note(context, period, _streak, outcome);
    }

    private AliasOutcome Observe(AliasObservation observation)
    {
        var outcome = _producer is null ? AliasOutcome.Unaffected : watches.Grants.Observe(_producer, observation);
        if (outcome == AliasOutcome.Redirect && _redirection is null)
        {
            _redirection = new Redirection(_producer!.State.TopicCount);
            _redirectedAt = watches.Grants.Now;
        }

        return outcome;
    }
}
