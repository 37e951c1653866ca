using Tansu.Broker.Advice;
using Tansu.Broker.Network;
using Tansu.Broker.Requests;
using Tansu.Codec.Records;
using Tansu.Domain;
using Tansu.Domain.Clients;
using Tansu.Engine.Nodes;

namespace Tansu.Broker.Aliases;

/// <summary>
/// Watches the Produce requests of one connection. An idempotent librdkafka producer with too many or too few busy
/// partitions on it gets a <see cref="ProducerLayout"/>. Otherwise the log gets advice. Safe to use from any thread.
/// </summary>
internal sealed class ProducerWatch(ProducerWatches watches, ConnectionInfo connection)
{
    /// <summary>A late commit makes any producer spin, so only this many periods in a row count.</summary>
    private const int SpinningPeriods = 3;

    /// <summary>Another broker may answer Metadata without aliases, so a redirection is repeated this often.</summary>
    private const int RedirectionPeriods = 3;

    private const int MaxEarlyTopics = 256;

    private static readonly TimeSpan AdviceAfter = TimeSpan.FromSeconds(5);

    private readonly Lock _lock = new();
    private readonly ClientLibrary _library = ClientLibraries.Of(connection.Software);
    private readonly ProduceWindow _window = new(connection.TimeProvider);
    private readonly SpinMeter _spin = new(connection.TimeProvider);

    /// <summary>The first partitions of this period.</summary>
    private readonly HashSet<(string Topic, int Partition)> _partitions = [];

    /// <summary>The partition counts of the topics that the client asked for before its producer was known.</summary>
    private readonly Dictionary<string, int> _earlyTopics = [];
    private AliasGrants.Producer? _producer;
    private Redirection? _redirection;
    private ClientFamily? _family;
    private bool _isClosed;
    private bool _takesTurns;
    private Topic? _lastTopic;

    /// <summary>Whether the connection has never had two records in flight.</summary>
    private bool _isOneByOne = true;

    /// <summary>Whether a batch has had enough records to make librdkafka spin.</summary>
    private bool _maySpin;

    /// <summary>The largest batch of the request that is being judged.</summary>
    private int _batchBytes;

    /// <summary>The range of the requests' largest batches in this period.</summary>
    private (int Least, int Most) _sizes = (int.MaxValue, 0);
    private int _batches;
    private long _records;

    /// <summary>The last lowering of the producer's aliases that this connection has passed on.</summary>
    private int _lowering;

    /// <summary>The callback that closes the watch with its connection.</summary>
    public CancellationTokenRegistration Closing { get; set; }

    /// <summary>Notes a valid batch. True if the batch is to be refused with NOT_LEADER_OR_FOLLOWER.</summary>
    public bool Redirects(RequestContext context, Topic topic, int partition, in RecordBatchHeader header)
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
            if (!ReferenceEquals(topic, _lastTopic))
            {
                _producer?.Topics.Note(topic.Name, topic.PartitionCount);
                _lastTopic = topic;
            }

            if (_partitions.Count < Pace.CrowdedPartitions)
            {
                _partitions.Add((topic.Name, partition));
            }

            if (!_maySpin && _producer is not null && header.LastOffsetDelta + 1L >= Pace.Window)
            {
                // Spinning threads can starve a machine so badly that no period ends, so this waits for none.
                _maySpin = true;
                if (_producer.Topics.Partitions > 1 && TryUseFewerNodes(context, _producer))
                {
                    _redirection ??= NewRedirection(_producer);
                }
            }

            return _redirection?.Refuses(topic.Id, partition, header) ?? false;
        }
    }

    /// <inheritdoc cref="ProducerWatches.NoteTopics"/>
    public void NoteTopics(IEnumerable<Topic> topics)
    {
        lock (_lock)
        {
            foreach (var topic in topics)
            {
                _producer?.Topics.Note(topic.Name, topic.PartitionCount);
                if (_producer is null && _earlyTopics.Count < MaxEarlyTopics)
                {
                    _earlyTopics[topic.Name] = topic.PartitionCount;
                }
            }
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
            _isOneByOne &= !_window.IsBusy && _records <= _window.Requests + 1;
            var request = _window.Enter(hasQueued: _family == ClientFamily.KafkaPython && !_isOneByOne);
            _spin.Enter(request);
            (_sizes, _batchBytes) = ((Math.Min(_sizes.Least, _batchBytes), Math.Max(_sizes.Most, _batchBytes)), 0);
            var hasLoneBatches = _batches <= _window.Requests;
            if (_window.IsPeriodOver)
            {
                _window.EndPeriod(_isOneByOne ? Math.Max(1, watches.NodesFor(context).Candidates.Length) : 1);
                EndPeriod(context, hasLoneBatches);
            }

            return request;
        }
    }

    /// <summary>Counts a request whose response is ready. True if the response should wait for an instant.</summary>
    public bool Leave(long request)
    {
        lock (_lock)
        {
            _window.Leave(request);
            _spin.Leave(request);
            return _takesTurns && Pace.breaksRhythm(request);
        }
    }

    /// <summary>The layout for a Metadata response on this connection; null for the usual leaders.</summary>
    public ProducerLayout? Tell(RequestContext context, LiveNodes nodes)
    {
        lock (_lock)
        {
            // Aliases may come from another broker. The producer would drop them after a response without them.
            if (_producer is not { } producer || watches.MostAliases == 0 || !watches.Grants.HasAliases(producer))
            {
                return null;
            }

            var layout = LayOut(context, producer, nodes);
            if (!watches.Grants.TryGrant(producer, connection, layout.Aliases.Count)
                || !watches.Grants.TryTell(producer))
            {
                return null;
            }

            // Another broker may know more of the topics, and librdkafka closes every alias that a response omits.
            return producer.Topics.Count > 1 && layout.Aliases.Count > 0
                ? layout with { Aliases = watches.Usable(context, _library, nodes) }
                : layout;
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

    private static Redirection NewRedirection(AliasGrants.Producer producer) =>
        new(isByPartition: producer.Topics.Count > 1);

    private void Identify(long producerId)
    {
        if (_producer?.Key.Id != producerId)
        {
            Forget();
            _producer = _isClosed ? null : watches.Grants.Join(connection, producerId);
            foreach (var (name, partitionCount) in _earlyTopics)
            {
                _producer?.Topics.Note(name, partitionCount);
            }

            _earlyTopics.Clear();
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
            _lastTopic = null;
            _lowering = 0;
        }
    }

    private void EndPeriod(RequestContext context, bool hasLoneBatches)
    {
        _redirection = _redirection?.TryContinue() == true ? _redirection : null;
        var sample = new BatchSample(_batches, _records, _partitions.Count, _sizes.Least, _sizes.Most);
        _takesTurns = _window.HeldPeriods > 0 && hasLoneBatches && sample.Partitions > Pace.Window;
        _spin.EndPeriod(_window.Length, hasQueue: _takesTurns);
        if (!connection.WasHeldBackLately && watches.IsStoreSlow())
        {
            Help(context, sample);
        }

        (_sizes, _batches, _records) = ((int.MaxValue, 0), 0, 0);
        _partitions.Clear();
    }

    private void Help(RequestContext context, BatchSample sample)
    {
        if (_takesTurns && _producer is not null)
        {
            if (Spread(context, _producer, sample) is { } cure && _window.HeldFor >= AdviceAfter)
            {
                AdviseOnWindow(context, cure);
            }

            return;
        }

        if (_spin.SpinningPeriods > 0 && _producer is not null && watches.MostAliases > 0 && Gather(context, _producer))
        {
            return;
        }

        var isWaiting = _window.WaitingFor >= AdviceAfter && _family != ClientFamily.Tansu;
        if (isWaiting && _window.Depth == 1 && Pace.areSingle(sample))
        {
            watches.Advice.Give(
                context,
                "producer",
                "waits for each record before it sends the next, so each record takes a whole commit.",
                Cures.SendWithoutWaiting);
        }
        else if (isWaiting && _family is { } family && AreFull(sample, family))
        {
            AdviseOnWindow(context, Cures.LargerBatches(family));
        }
        else if (_spin.SpinningPeriods >= SpinningPeriods && _spin.SpinningFor >= AdviceAfter)
        {
            // The broker cannot see linger.ms, during which the thread sleeps.
            watches.Advice.Give(
                context,
                "producer",
                "may be wasting CPU, because librdkafka busy-waits while five records of a partition are in flight.",
                Pace.areSmall(sample) ? Cures.LongerLinger(Pace.lingerMs(_window.Latency)) : Cures.MorePartitions);
        }
    }

    /// <summary>An application may itself wait after each send, so a small window needs stronger evidence.</summary>
    private bool AreFull(BatchSample sample, ClientFamily family) => family switch
    {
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

    private ProducerLayout LayOut(RequestContext context, AliasGrants.Producer producer, LiveNodes nodes)
    {
        var usable = watches.Usable(context, _library, nodes);
        usable = usable with { Count = Math.Min(usable.Count, watches.Grants.ShareOf(producer, connection)) };
        return producer.Topics.LayOut(usable, nodes, producer.Key.Id);
    }

    /// <summary>Grants a layout if the partitions are too few for all nodes. True if any must move.</summary>
    private bool TryUseFewerNodes(RequestContext context, AliasGrants.Producer producer)
    {
        var layout = LayOut(context, producer, watches.NodesFor(context));
        var isNew = !watches.Grants.HasAliases(producer);
        return watches.MostAliases > 0
            && watches.IsStoreSlow()
            && layout.Connections < layout.Nodes.Length
            && watches.Grants.TryGrant(producer, connection, layout.Aliases.Count)
            && (isNew || !SharesConnection(layout));
    }

    /// <summary>Moves a spinning producer to fewer connections. False if it has none to lose.</summary>
    private bool Gather(RequestContext context, AliasGrants.Producer producer)
    {
        // Another broker may answer Metadata with the usual leaders, so the redirection is repeated.
        if (_spin.SpinningPeriods % RedirectionPeriods == 1 && TryUseFewerNodes(context, producer))
        {
            _redirection ??= NewRedirection(producer);
            return true;
        }

        var layout = LayOut(context, producer, watches.NodesFor(context));
        if (_spin.SpinningPeriods < SpinningPeriods || !watches.Grants.HasAliases(producer)
            || producer.Topics.Lower(layout.Connections) is not { } lowering)
        {
            return false;
        }

        // Each spinning connection redirects once, since the producer asks only for the topics that are refused.
        if (lowering != _lowering && _redirection is null)
        {
            _lowering = lowering;
            _redirection = NewRedirection(producer);
        }

        return layout.Connections > 1;
    }

    /// <summary>Whether the partitions of this period share one connection in a layout.</summary>
    private bool SharesConnection(ProducerLayout layout) =>
        !_partitions.DistinctBy(one => layout.ConnectionOf(one.Topic, one.Partition)).Skip(1).Any();

    /// <summary>Moves a producer whose partitions take turns to more connections.</summary>
    /// <returns>The cure for a producer that cannot be moved, and whose partitions wait long for their turn.</returns>
    private string? Spread(RequestContext context, AliasGrants.Producer producer, BatchSample sample)
    {
        // The move delays some records, which pays only if the partitions would get more connections.
        var nodes = watches.NodesFor(context);
        if (!Pace.gainsFromAliases(sample, producer.Topics.Partitions / nodes.Candidates.Length)
            || !producer.Topics.TryLift(isCrowded: sample.Partitions >= Pace.CrowdedPartitions))
        {
            return null;
        }

        var layout = LayOut(context, producer, nodes);
        var wouldSpread = watches.MostAliases > 0 && !SharesConnection(layout);
        if (wouldSpread && watches.Grants.TryGrant(producer, connection, layout.Aliases.Count))
        {
            _redirection ??= _window.HeldPeriods % RedirectionPeriods == 1 ? NewRedirection(producer) : null;
            return null;
        }

        var usable = watches.Usable(context, _library, nodes);
        return _partitions.Count < Pace.CrowdedPartitions ? null
            : producer.IsUnable ? (usable.NeedsOwnHosts ? Cures.NewerLibrary : Cures.OpenNetwork)
            : wouldSpread ? Cures.MoreConnections
            : usable.Count < watches.Usable(context, ClientLibrary.Librdkafka, nodes).Count ? Cures.NewerLibrary
            : Cures.MoreAliases;
    }
}
