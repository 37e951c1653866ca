namespace Tansu.Broker.Quotas;

/// <summary>
/// The time over which the use of quotas is measured. The names in brackets are Kafka's configurations.
/// </summary>
/// <param name="Samples">
/// The number of samples (<c>quota.window.num</c>, <c>controller.quota.window.num</c>).
/// </param>
/// <param name="SampleSeconds">
/// The length of a sample (<c>quota.window.size.seconds</c>, <c>controller.quota.window.size.seconds</c>).
/// </param>
internal sealed record QuotaSettings(int Samples = 11, int SampleSeconds = 1)
{
    /// <summary>The most uses that are shared between connections, on a large broker.</summary>
    public const int UsualUses = 100_000;

    /// <summary>
    /// Above this number of shared uses, a further client id or address is measured on its connection alone. Clients
    /// can invent any number of ids.
    /// </summary>
    public int MaxUses { get; init; } = UsualUses;

    /// <summary>The length of a sample, in milliseconds.</summary>
    public long SampleMs => SampleSeconds * 1000L;

    /// <summary>The length of all samples, in seconds.</summary>
    public int WindowSeconds => Samples * SampleSeconds;
}
