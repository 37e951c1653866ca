namespace Tansu.Client;

/// <summary>Settings of a producer.</summary>
internal sealed class ProducerOptions
{
    /// <summary>The acknowledgement of all in-sync replicas, which an idempotent producer needs.</summary>
    public const short AllReplicas = -1;

    /// <summary>
    /// The most requests that an idempotent producer may have in flight. Brokers remember no more batches than that.
    /// </summary>
    public const int MostInFlight = 5;

    /// <summary>The topic to write to.</summary>
    public required string Topic { get; init; }

    /// <summary>The acknowledgement to wait for: 0 none, 1 the leader's, -1 that of all in-sync replicas.</summary>
    public short Acks { get; init; } = AllReplicas;

    /// <summary>The number of batches that may be in flight at once.</summary>
    public int InFlight { get; init; } = MostInFlight;

    /// <summary>The transactional id; null for no transactions.</summary>
    public string? TransactionalId { get; init; }

    /// <summary>Whether the producer is idempotent, so that a retry never duplicates records (KIP-98).</summary>
    public bool IsIdempotent => Acks == AllReplicas;
}
