using Tansu.Adapters.Links;
using Tansu.Adapters.Threads;
using Tansu.Codec;
using Tansu.Domain;

namespace Tansu.Engine.Transactions;

/// <summary>
/// Remembers producers whose request to begin a transaction is in flight or has failed. Such a request proves that the
/// producer has finished its previous transaction, so that its next abort does not mean that one. Safe to use from any
/// thread.
/// </summary>
internal sealed class FailedAdditions
{
    /// <summary>A producer is remembered until at least this many others have failed after it.</summary>
    internal const int Capacity = 4096;

    private const string Service = "failed-additions";

    private static readonly TimeSpan PeerTimeout = TimeSpan.FromSeconds(2);

    private readonly Lock _lock = new();
    private readonly Peers? _peers;
    private Dictionary<Key, Attempt> _newer = [];
    private Dictionary<Key, Attempt> _older = [];

    /// <summary>Also answers other brokers, since a failure often makes a producer change its coordinator.</summary>
    public FailedAdditions(Peers? peers)
    {
        _peers = peers;
        peers?.Serve(Service, (_, request) => Task.FromResult<ReadOnlyMemory<byte>>(new[] { Answer(request) }));
    }

    /// <summary>Notes the arrival of AddPartitionsToTxn or AddOffsetsToTxn.</summary>
    /// <param name="producer">The producer that the request names.</param>
    /// <param name="known">The state of its transactional id; null if that is archived or unknown.</param>
    /// <param name="entryMs">The time of the newest entry that was known before that state was read.</param>
    public void Note(TransactionalProducer producer, Transaction? known, long entryMs)
    {
        if (known is not null && TransactionModule.isOngoing(known))
        {
            return;
        }

        lock (_lock)
        {
            if (_newer.Count >= Capacity)
            {
                _older = _newer;
                _newer = [];
            }

            _newer[Key.Of(producer)] = known is null ? new Attempt(-1, entryMs) : new Attempt(known.Number, 0);
        }
    }

    /// <summary>Forgets a producer whose request has succeeded.</summary>
    public void Forget(TransactionalProducer producer)
    {
        lock (_lock)
        {
            _newer.Remove(Key.Of(producer));
            _older.Remove(Key.Of(producer));
        }
    }

    /// <summary>Whether this broker or a peer has seen the producer try to begin a later transaction.</summary>
    public async Task<bool> HasAfterAsync(TransactionalProducer producer, Transaction ended)
    {
        if (HasAfter(producer, ended.Number, ended.StartTimeMs))
        {
            return true;
        }

        var request = Encode(producer, ended);
        var calls = _peers?.Linked.Select(peer => _peers.CallAsync(peer, Service, request, PeerTimeout)).ToArray()
            ?? [];
        await Task.WhenAll(calls).Settled();
        return Array.Exists(calls, static call => call.IsCompletedSuccessfully && call.Result.Span is [1]);
    }

    internal static byte[] Encode(TransactionalProducer producer, Transaction ended)
    {
        using var writer = new KafkaWriter();
        writer.WriteString(producer.TransactionalId, compact: true);
        writer.WriteInt64(producer.ProducerId);
        writer.WriteInt16(producer.Epoch);
        writer.WriteInt64(ended.Number);
        writer.WriteInt64(ended.StartTimeMs);
        return writer.ToArray();
    }

    internal byte Answer(ReadOnlyMemory<byte> request)
    {
        var reader = new KafkaReader(request);
        var producer = new TransactionalProducer(
            reader.ReadString(compact: true), reader.ReadInt64(), reader.ReadInt16(), BumpsEpoch: false);
        return HasAfter(producer, reader.ReadInt64(), reader.ReadInt64()) ? (byte)1 : (byte)0;
    }

    private bool HasAfter(TransactionalProducer producer, long number, long startTimeMs)
    {
        lock (_lock)
        {
            var key = Key.Of(producer);
            return (_newer.TryGetValue(key, out var attempt) || _older.TryGetValue(key, out attempt))
                && (attempt.EndedNumber == number || startTimeMs < attempt.ArchivedBeforeMs);
        }
    }

    /// <summary>A producer. The hash stands for a transactional id, which can have 32 kB.</summary>
    private readonly record struct Key(int IdHash, long ProducerId, short Epoch)
    {
        public static Key Of(TransactionalProducer producer) => new(
            StringComparer.Ordinal.GetHashCode(producer.TransactionalId), producer.ProducerId, producer.Epoch);
    }

    /// <summary>The transactions that had ended when a request arrived.</summary>
    /// <param name="EndedNumber">The number of the last one; -1 if the transactional id was not in memory.</param>
    /// <param name="ArchivedBeforeMs">In that case, a time before which all of them began; otherwise 0.</param>
    private readonly record struct Attempt(long EndedNumber, long ArchivedBeforeMs);
}
