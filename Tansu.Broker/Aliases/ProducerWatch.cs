using Tansu.Broker.Advice;
using Tansu.Broker.Network;
using Tansu.Broker.Requests;
using Tansu.Codec.Records;
using Tansu.Domain;
using Tansu.Domain.Clients;
using Tansu.Engine.Nodes;

namespace Tansu.Broker.Aliases;

/// <summary>
/// Watches the Produce requests of one connection. A producer that its window holds up is sent to aliases if it gains
/// from them, and loses them if its threads spin. Otherwise the log gets advice. Safe to use from any thread.
/// </summary>
internal sealed class ProducerWatch(ProducerWatches watches, ConnectionInfo connection)
{
    /// <summary>A late commit makes any producer spin, so only this many periods in a row count.</summary>
    private const int SpinningPeriods = 3;

    /// <summary>Another broker may answer Metadata without aliases, so a redirection is repeated this often.</summary>
    private const int RedirectionPeriods = 3;

    private static readonly TimeSpan AdviceAfter = TimeSpan.FromSeconds(5);

    private readonly Lock _lock = new();
    private readonly ClientLibrary _library = ClientLibraries.Of(connection.Software);
    private readonly ProduceWindow _window = new(connection.TimeProvider);
    private readonly SpinMeter _spin = new(connection.TimeProvider);

    /// <summary>The first partitions of this period, each with the number of its topic's partitions.</summary>
    private readonly Dictionary<(string Topic, int Partition), int> _partitions = [];
    private AliasGrants.Producer? _producer;
    private Redirection? _redirection;
    private ClientFamily? _family;
    private bool _isClosed;

    /// <summary>The largest batch of the request that is being judged.</summary>
    private int _batchBytes;

    /// <summary>The range of the requests' largest batches in this period.</summary>
    private (int Least, int Most) _sizes = (int.MaxValue, 0);
    private int _batches;
    private long _records;

    /// <summary>The last lowering of the producer's aliases that this connection has passed on.</summary>
    private int _lowering;

    /// <summary>Notes a valid batch. True if the batch is to be refused with NOT_LEADER_OR_FOLLOWER.</summary>
    public bool Redirects(Topic topic, int partition, in RecordBatchHeader header)
    {
        lock (_lock)
        {
            _batches++;
            _records += header.LastOffsetDelta + 1L;
            _batchBytes = Math.Max(_batchBytes, header.TotalLength);
            if (_library == ClientLibrary.Other || header.ProducerId < 0)
            {
                return false;
            }

            Identify(header.ProducerId);
            _spin.Note(topic.Id, partition, header);
            if (_partitions.Count < Pace.CrowdedPartitions)
            {
                _partitions[(topic.Name, partition)] = topic.PartitionCount;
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
            // kafka-python is slow to send. But it does not linger, so its batches are full only if records queue.
            _family ??= ClientFamilies.Of(context);
            var request = _window.Enter(hasQueued: _family == ClientFamily.KafkaPython);
            _spin.Enter(request);
            (_sizes, _batchBytes) = ((Math.Min(_sizes.Least, _batchBytes), Math.Max(_sizes.Most, _batchBytes)), 0);
            var hasLoneBatches = _batches <= _window.Requests;
            if (_window.TryEndPeriod())
            {
                EndPeriod(context, hasLoneBatches);
            }

            return request;
        }
    }

    /// <inheritdoc cref="ProduceWindow.Leave"/>
    public void Leave(long request)
    {
        lock (_lock)
        {
            _window.Leave(request);
            _spin.Leave(request);
        }
    }

    /// <summary>The aliases for a Metadata response on this connection.</summary>
    public NodeAliases Tell(RequestContext context, LiveNodes nodes)
    {
        lock (_lock)
        {
            if (_producer is null || watches.Usable(context, _library, nodes) is not { Count: > 0 } usable)
            {
                return default;
            }

            var aliases = _producer.Limit.Apply(usable);
            if (aliases.Count == 0)
            {
                return aliases;
            }

            // Another broker has told the aliases. The producer would drop them after a response without them.
            if (_producer.UsesAliases)
            {
                watches.Grants.TryGrant(_producer, connection, aliases.Count);
            }

            return watches.Grants.TryTell(_producer) ? aliases : default;
        }
    }

    /// <summary>Notes that the connection has ended.</summary>
    public void Close()
    {
        lock (_lock)
        {
            _isClosed = true;
            Forget();
        }
    }

    private void Identify(long producerId)
    {
        if (_producer?.Key.Id != producerId)
        {
            Forget();
            _producer = _isClosed ? null : watches.Grants.Join(connection, producerId);
        }
        else if (_producer.NewestConnectionId != connection.Id)
        {
            // A producer that has only replaced a connection sends nothing more on the old one.
            _producer.UsesAliases = true;
        }
    }

    private void Forget()
    {
        if (_producer is not null)
        {
            watches.Grants.Leave(_producer);
            _producer = null;
            _lowering = 0;
        }
    }

    private void EndPeriod(RequestContext context, bool hasLoneBatches)
    {
        // A redirection stays for a second period, in which the batches behind its last refusals arrive.
        _redirection = _redirection is { TakesTopics: true } ? _redirection : null;
        _redirection?.TakesTopics = false;
        var sample = new BatchSample(_batches, _records, _partitions.Count, _sizes.Least, _sizes.Most);
        var takesTurns = _window.HeldPeriods > 0 && hasLoneBatches && sample.Partitions > Pace.Window;
        _spin.EndPeriod(_window.Length, hasQueue: takesTurns);
        foreach (var ((topic, _), partitionCount) in _partitions)
        {
            _producer?.Limit.NoteTopic(topic, partitionCount);
        }

        if (!connection.WasHeldBackLately && watches.IsStoreSlow())
        {
            Help(context, sample, takesTurns);
        }

        (_sizes, _batches, _records) = ((int.MaxValue, 0), 0, 0);
        _partitions.Clear();
    }

    private void Help(RequestContext context, BatchSample sample, bool takesTurns)
    {
        if (takesTurns && _producer is not null)
        {
            // The move to aliases delays some records, which pays only if partitions must take turns in the window.
            var mayMove = Pace.gainsFromAliases(sample) && _producer.Limit.TryLift();
            if (mayMove && Spread(context, _producer) is { } cure && _window.HeldFor >= AdviceAfter)
            {
                AdviseOnWindow(context, cure);
            }

            return;
        }

        if (_spin.SpinningPeriods >= SpinningPeriods && _producer is not null && TryTakeBack(context, _producer))
        {
            return;
        }

        if (_window.WaitingFor >= AdviceAfter && _family is { } family && AreFull(sample, family))
        {
            AdviseOnWindow(context, Cures.LargerBatches(family));
        }
        else if (_spin.SpinningPeriods >= SpinningPeriods && _spin.SpinningFor >= AdviceAfter && Pace.areSmall(sample))
        {
            watches.Advice.Give(
                context,
                "producer",
                "is wasting CPU, because librdkafka busy-waits while five records of a partition are in flight.",
                Cures.LongerLinger(Pace.lingerMs(_window.Latency)));
        }
    }

    /// <summary>An application may itself wait after each send, so a small window needs stronger evidence.</summary>
    private bool AreFull(BatchSample sample, ClientFamily family) => family switch
    {
        ClientFamily.Tansu => false,
        _ when _window.HeldPeriods > 0 || ClientFamilies.HasWindowOfOne(family) => Pace.areFull(sample),

        // A steady load gives librdkafka batches of one size, far below its default batch.size.
        ClientFamily.Librdkafka => false,
        _ => Pace.areFullByDefault(sample),
    };

    private void AdviseOnWindow(RequestContext context, string cure)
    {
        var requests = _window.Depth == 1 ? "1 request" : $"{_window.Depth} requests";
        watches.Advice.Give(context, "producer", $"is limited by max.in.flight ({requests}).", cure);
    }

    /// <summary>Moves a spinning producer to fewer aliases. False if it has none to lose.</summary>
    private bool TryTakeBack(RequestContext context, AliasGrants.Producer producer)
    {
        if (!watches.Grants.HasAliases(producer))
        {
            return false;
        }

        var usable = watches.Usable(context, _library);
        var lowering = producer.Limit.Lower(usable, watches.LeaderCount(context));
        var left = producer.Limit.Apply(usable);
        if (left.Count == 0)
        {
            watches.Grants.Revoke(producer);
        }

        // Each spinning connection redirects once, since the producer asks only for the topics that are refused.
        if (lowering != _lowering && _redirection is null)
        {
            _lowering = lowering;
            _redirection = new Redirection();
        }

        return left.Count + left.Spare > 0;
    }

    /// <summary>Sends a producer to aliases.</summary>
    /// <returns>The cure for a producer that cannot be sent, and whose partitions wait long for their turn.</returns>
    private string? Spread(RequestContext context, AliasGrants.Producer producer)
    {
        var aliases = watches.Usable(context, _library);
        var wouldSpread = aliases.Count > 0
            && _partitions.Keys.DistinctBy(one => aliases.NumberOf(one.Topic, one.Partition)).Skip(1).Any();
        if (wouldSpread && watches.Grants.TryGrant(producer, connection, aliases.Count))
        {
            _redirection ??= _window.HeldPeriods % RedirectionPeriods == 1 ? new Redirection() : null;
            return null;
        }

        return _partitions.Count < Pace.CrowdedPartitions ? null
            : producer.IsUnable ? (aliases.NeedsOwnHosts ? Cures.NewerLibrary : Cures.OpenNetwork)
            : wouldSpread ? Cures.MoreConnections
            : aliases.Count < watches.Usable(context, ClientLibrary.Librdkafka).Count ? Cures.NewerLibrary
            : Cures.MoreAliases;
    }
}
