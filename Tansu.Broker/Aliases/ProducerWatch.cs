using Tansu.Broker.Network;
using Tansu.Broker.Requests;
using Tansu.Codec.Records;
using Tansu.Domain;
using Tansu.Engine.Nodes;

namespace Tansu.Broker.Aliases;

/// <summary>
/// Watches the Produce requests of one connection. A producer that its window holds up is sent to aliases if it gains
/// from them. Otherwise the log gets advice. Safe to use from any thread.
/// </summary>
internal sealed class ProducerWatch(ProducerWatches watches, ConnectionInfo connection)
{
    /// <summary>Batches of about the same size between these limits are taken to be cut by <c>batch.size</c>.</summary>
    private const int LeastFullBytes = 4 * 1024, MostFullBytes = 256 * 1024;

    /// <summary>The most partitions of a period that are remembered.</summary>
    private const int MaxPartitions = 3 * ProduceWindow.Size;

    /// <summary>Another broker may answer Metadata without aliases, so a redirection is repeated this often.</summary>
    private const int RedirectionPeriods = 3;

    private static readonly TimeSpan AdviceAfter = TimeSpan.FromSeconds(5);

    private readonly Lock _lock = new();
    private readonly ClientLibrary _library = ClientLibraries.Of(connection.Software);
    private readonly ProduceWindow _window = new(connection.TimeProvider);
    private readonly HashSet<(string Topic, int Partition)> _partitions = [];
    private AliasGrants.Producer? _producer;
    private Redirection? _redirection;
    private bool _isClosed;

    /// <summary>The largest batch of the request that is being judged.</summary>
    private int _batchBytes;

    /// <summary>The range of the requests' largest batches in this period.</summary>
    private (int Least, int Most) _sizes = (int.MaxValue, 0);
    private int _batches;

    /// <summary>Notes a valid batch. True if the batch is to be refused with NOT_LEADER_OR_FOLLOWER.</summary>
    public bool Redirects(Topic topic, int partition, in RecordBatchHeader header)
    {
        lock (_lock)
        {
            _batches++;
            _batchBytes = Math.Max(_batchBytes, header.TotalLength);
            if (_library == ClientLibrary.Other || header.ProducerId < 0)
            {
                return false;
            }

            Identify(header.ProducerId);
            if (_partitions.Count < MaxPartitions)
            {
                _partitions.Add((topic.Name, partition));
            }

            return _redirection?.Refuses(topic.Id, partition, header) ?? false;
        }
    }

    /// <inheritdoc cref="ProduceWindow.Enter"/>
    public long Enter(RequestContext context)
    {
        lock (_lock)
        {
            var request = _window.Enter();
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
        }
    }

    /// <summary>The aliases for a Metadata response on this connection.</summary>
    public NodeAliases Tell(RequestContext context, LiveNodes nodes)
    {
        lock (_lock)
        {
            if (_producer is null || watches.Usable(context, _library, nodes) is not { Count: > 0 } aliases)
            {
                return default;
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
        }
    }

    private void EndPeriod(RequestContext context, bool hasLoneBatches)
    {
        // A redirection stays for a second period, in which the batches behind its last refusals arrive.
        _redirection = _redirection is { TakesTopics: true } ? _redirection : null;
        _redirection?.TakesTopics = false;
        if (_window.HeldPeriods > 0 && !connection.WasHeldBackLately && watches.IsStoreSlow())
        {
            // The move to aliases delays some records, which pays only if partitions must take turns in the window.
            var takesTurns = hasLoneBatches && _partitions.Count > ProduceWindow.Size;
            var isFull = _sizes is { Least: >= LeastFullBytes, Most: <= MostFullBytes }
                && _sizes.Least >= _sizes.Most / 2;
            var cure = takesTurns && _producer is not null ? Spread(context, _producer)
                : isFull ? WindowAdvice.LargerBatches
                : null;
            if (cure is not null && _window.HeldFor >= AdviceAfter)
            {
                watches.Advice.Give(context, cure);
            }
        }

        (_sizes, _batches) = ((int.MaxValue, 0), 0);
        _partitions.Clear();
    }

    /// <summary>Sends a producer to aliases.</summary>
    /// <returns>The cure for a producer that cannot be sent, and whose partitions wait long for their turn.</returns>
    private string? Spread(RequestContext context, AliasGrants.Producer producer)
    {
        var aliases = watches.Usable(context, _library);
        var wouldSpread = aliases.Count > 0
            && _partitions.DistinctBy(one => aliases.NumberOf(one.Topic, one.Partition)).Skip(1).Any();
        if (wouldSpread && watches.Grants.TryGrant(producer, connection, aliases.Count))
        {
            _redirection ??= _window.HeldPeriods % RedirectionPeriods == 1 ? new Redirection() : null;
            return null;
        }

        return _partitions.Count < MaxPartitions ? null
            : producer.IsUnable ? (aliases.NeedsOwnHosts ? WindowAdvice.NewerLibrary : WindowAdvice.OpenNetwork)
            : wouldSpread ? WindowAdvice.MoreConnections
            : aliases.Count < watches.Usable(context, ClientLibrary.Librdkafka).Count ? WindowAdvice.NewerLibrary
            : WindowAdvice.MoreAliases;
    }
}
