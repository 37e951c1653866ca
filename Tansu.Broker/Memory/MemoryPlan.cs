using Tansu.Adapters.Stores;
using Tansu.Broker.Quotas;
using Tansu.Codec;
using Tansu.CommandLine;
using Tansu.Domain.Clients;
using Tansu.Engine;
using Tansu.Engine.Compaction;

namespace Tansu.Broker.Memory;

/// <summary>
/// Divides the heap among its uses. Each part has the size that serves a large machine well, or a share of a small
/// heap. See docs/internals/memory.md.
/// </summary>
internal sealed record MemoryPlan
{
    /// <summary>The largest request, unless a flag or a small heap says otherwise. 100 MiB.</summary>
    public const int UsualRequestBytes = 100 * 1024 * 1024;

    /// <summary>The most open connections, unless a flag or a small heap says otherwise.</summary>
    public const int UsualConnections = 20_000;

    /// <summary>The memory for records that are being compacted, without <c>--compaction-memory</c>.</summary>
    public const long UsualCompactionBytes = 32 * MiB;

    private const long MiB = 1024 * 1024;

    /// <summary>The memory of an idle connection: its loops, its socket and their buffers. 32 KiB.</summary>
    private const long ConnectionBytes = 32 * 1024;

    /// <summary>The part of <see cref="ConnectionBytes"/> that stays in the heap. 10 KiB.</summary>
    private const long ConnectionHeapBytes = 10 * 1024;

    /// <summary>The heap for each connection of the HTTP listener, of which a waiting post takes a tenth.</summary>
    private const long HeapBytesPerPost = 192 * 1024;

    /// <summary>The memory of a client's use of one quota, with a long client id.</summary>
    private const long QuotaUseBytes = 1280;

    /// <summary>
    /// The memory that OpenSSL adds to a connection with TLS, outside of the heap. 40 KiB.
    /// </summary>
    private const long TlsConnectionBytes = 40 * 1024;

    /// <summary>The memory of one partition in a fetch session.</summary>
    private const long SessionPartitionBytes = 256;

    /// <summary>The heap and the cores for each multiple of the usual cache, merge jobs and table memory.</summary>
    private const long HeapBytesPerScale = 2048 * MiB;
    private const int CoresPerScale = 4;
    private const int MaxScale = 8;

    /// <summary>The heap for each multiple of the usual merge jobs on an object store, where they wait.</summary>
    private const long HeapBytesPerMergeScale = 768 * MiB;

    /// <summary>A smaller heap would retain too few records to pay for the further garbage collections.</summary>
    private const long LeastRetainingHeapBytes = 256 * MiB;

    /// <summary>The states of all logs.</summary>
    public required long StateBytes { get; init; }

    /// <summary>The record batches of one entry, each counted with 1 KiB for its event and its new state.</summary>
    public required int EntryBatches { get; init; }

    /// <summary>The record cache (<c>--cache-bytes</c>).</summary>
    public required long CacheBytes { get; init; }

    /// <summary>Records that wait for merging beyond the cache, together with the states, which come first.</summary>
    public required long UnmergedBytes { get; init; }

    /// <summary>Records that are read ahead for consumers that are behind.</summary>
    public required long ReadAheadBytes { get; init; }

    /// <summary>Compaction (<c>--compaction-memory</c>). The records that it merges are outside of the heap.</summary>
    public required long CompactionBytes { get; init; }

    /// <summary>The most merge jobs at a time.</summary>
    public required int MergeJobs { get; init; }

    /// <summary>The most jobs of compaction by key at a time.</summary>
    public required int CleaningJobs { get; init; }

    /// <summary>
    /// Records on their way to the standby (<c>--standby-store</c>), in place of some that are read ahead.
    /// </summary>
    public long StandbyBytes { get; init; }

    /// <summary>The capacity of a <c>memory://</c> store.</summary>
    public required long MemoryStoreBytes { get; init; }

    /// <summary>Rows and files of tables (<c>--lake-url</c>).</summary>
    public required long LakeBytes { get; init; }

    /// <summary>Requests of up to 64 KiB in progress.</summary>
    public required long SmallRequestBytes { get; init; }

    /// <summary>The beginnings of larger requests.</summary>
    public required long BeginningBytes { get; init; }

    /// <summary>Larger requests in progress.</summary>
    public required long LargeRequestBytes { get; init; }

    /// <summary>The largest request (<c>--max-request-bytes</c>).</summary>
    public required int MaxRequestBytes { get; init; }

    /// <summary>Records on their way to consumers.</summary>
    public required long FetchBytes { get; init; }

    /// <summary>Recompressed batches until they are stored. The codecs' buffers have a limit of equal size.</summary>
    public required long RecompressionBytes { get; init; }

    /// <summary>The heap that is left free for <see cref="MaxConnections"/> and the places above it.</summary>
    public required long ConnectionsBytes { get; init; }

    /// <summary>The heap that is left free for batches that exceed a budget, and for the codecs' buffers.</summary>
    public required long OversizedBytes { get; init; }

    /// <summary>The objects of one request or response, and of all wide requests together.</summary>
    public required long MessageBytes { get; init; }

    /// <summary>Parsed schemas and records, and the answers of HTTP. Bodies and answers get shares beside it.</summary>
    public required long WorkBytes { get; init; }

    /// <summary>The <see cref="HttpMemory"/> of <c>--http-listener-url</c>; 0 without that listener.</summary>
    public long PostBytes { get; init; }

    /// <summary>The most connections of that listener; 0 without it.</summary>
    public int PostConnections { get; init; }

    /// <summary>Remembered verdicts about permissions.</summary>
    public required long VerdictBytes { get; init; }

    /// <summary>The number of client ids and addresses whose use of a quota is measured across connections.</summary>
    public required int QuotaUses { get; init; }

    /// <summary>The number of partitions in all fetch sessions together.</summary>
    public required long FetchSessionPartitions { get; init; }

    /// <summary>The size of one entry or data object, which is written, cached and read as a whole.</summary>
    public required int EntryBytes { get; init; }

    /// <summary>The same in an object store, where fewer and larger writes cost less.</summary>
    public required int PutBytes { get; init; }

    /// <summary>The most open connections (<c>--max-connections</c>).</summary>
    public required int MaxConnections { get; init; }

    /// <summary>Divides a heap of this size. Options of the operator come first.</summary>
    public static MemoryPlan For(BrokerOptions options, long heapBytes, int cores = 1)
    {
        var scale = (int)Math.Clamp(Math.Min(heapBytes / HeapBytesPerScale, cores / CoresPerScale), 1, MaxScale);
        var kind = StoreKinds.Of(options.Get(BrokerFlags.StorageEngine));

        var connectionBytes = ConnectionBytes + (options.HasCertificate ? TlsConnectionBytes : 0);
        var usualConnections = (int)Math.Min(UsualConnections, heapBytes / 4 / connectionBytes);
        var maxConnections = options.Get(BrokerFlags.MaxConnections) ?? usualConnections;

        // The broker that follows has each state twice: as its store has it, and as the standby has it.
        var copies = options.Has(BrokerFlags.StandbyStore) ? 2 : 1;

        // A distant bucket needs large entries beside the objects in flight. A switchover swaps the two stores.
        var isObjectStore = kind.IsObjectStore();
        var hasBucket = isObjectStore || StoreKinds.Of(options.Get(BrokerFlags.StandbyStore)).IsObjectStore();
        var standbyBytes = !hasBucket || heapBytes < 128 * MiB ? heapBytes / 16
            : heapBytes < 768 * MiB ? (heapBytes / 16) + (24 * MiB)
            : 128 * MiB;
        standbyBytes = Math.Min(128 * MiB, standbyBytes) * (copies - 1);
        var stateBytes = heapBytes / 8 * 3 / copies;
        var lakeBytes = Math.Min(Math.Clamp(heapBytes / 8, 64 * MiB, 128 * MiB * scale), heapBytes / 4);
        var smallRequestBytes = Math.Min(128 * MiB, heapBytes / 16);
        var beginningBytes = Math.Min(32 * MiB, heapBytes / 32);

        // Bodies take a quarter of their memory, and as much again while they become batches.
        var takesPosts = options.Get(BrokerFlags.HttpListenerUrl) is not null;
        var postBytes = takesPosts ? Math.Min(256 * MiB, heapBytes / 8) : 0;
        var postConnections = takesPosts ? (int)Math.Min(4096, heapBytes / HeapBytesPerPost) : 0;

        // A store in memory is often full. Beside it, the state has only its spare share to itself.
        var storeBytes = kind == StoreKind.Memory ? heapBytes / 2 : 0;
        var fixedBytes = storeBytes
            + (storeBytes > 0 ? MemoryStore.SpareStateBytesOf(storeBytes) : stateBytes * copies)
            + standbyBytes
            + (options.Has(BrokerFlags.LakeUrl) ? lakeBytes : 0)
            + (postBytes / 2)
            + (postConnections * HeapBytesPerPost / 10)
            + smallRequestBytes
            + beginningBytes;

        // A flag above the usual limit does not slow a broker that may never have those connections.
        var plannedConnections = Math.Min(maxConnections, usualConnections) + Admission.ExtraPlaces;
        var connectionsBytes = plannedConnections * ConnectionHeapBytes;
        var oversizedBytes = Math.Min(16 * MiB, heapBytes / 8);
        var leftBytes = heapBytes + CertainReserveBytes(heapBytes) - fixedBytes;

        // A full store in memory still takes snapshots, which together have about half the size of the state.
        var snapshotBytes = storeBytes > 0 ? Math.Clamp(leftBytes - (heapBytes / 8), 0, stateBytes / 2) : 0;
        leftBytes -= Math.Max(snapshotBytes, connectionsBytes + oversizedBytes);
        leftBytes -= storeBytes > 0 ? 0 : RecentBatches.BytesBeside(stateBytes);

        // Records in transit get what the others leave. Clients then wait, but nothing is rejected. The shares are the
        // cache, read-ahead, large requests, fetches with the reserve of live consumers, and recompression.
        var cacheDivisor = isObjectStore ? 8 : 20;
        var transitShare = (1.0 / cacheDivisor) + (1.0 / 8 / copies) + (1.0 / 4) + (1.25 / 8) + (1.0 / 16);
        var transitBytes = Math.Clamp((long)(leftBytes / transitShare), heapBytes / 5, heapBytes - storeBytes);
        var cacheBytes = Math.Min(64 * MiB * scale, transitBytes / cacheDivisor);
        var readAheadBytes = Math.Min(256 * MiB, transitBytes / 8 / copies);
        var largeRequestBytes = Math.Min(512 * MiB, transitBytes / 4);
        var fetchBytes = Math.Min(256 * MiB, transitBytes / 8);
        var recompressionBytes = Math.Min(1024 * MiB, transitBytes / 16);

        // Merging gets the rest, unless the operator has set its memory. Half of the heap stays for unusual requests.
        var restBytes = Math.Max(
            0, heapBytes - fixedBytes - cacheBytes - readAheadBytes - largeRequestBytes - fetchBytes);
        var mergeScale = scale;
        if (isObjectStore && !options.Has(BrokerFlags.CompactionMemory) && !options.Has(BrokerFlags.CacheBytes))
        {
            // Unlike unmerged records, the buffers of jobs do not give way to other uses.
            var freeBytes = restBytes - connectionsBytes - oversizedBytes - recompressionBytes - (fetchBytes / 4);
            var fitting = Math.Min(heapBytes / HeapBytesPerMergeScale, 1 + (freeBytes / (2 * UsualCompactionBytes)));
            mergeScale = (int)Math.Clamp(fitting, scale, MaxScale);
        }

        restBytes -= Math.Min(restBytes, (mergeScale - 1) * 2 * UsualCompactionBytes);
        var retains = isObjectStore && heapBytes >= LeastRetainingHeapBytes && !options.Has(BrokerFlags.CacheBytes);
        return new MemoryPlan
        {
            StateBytes = stateBytes,
            EntryBatches = (int)Math.Min(65_536, heapBytes / 32 / 1024),
            CacheBytes = options.Get(BrokerFlags.CacheBytes) ?? cacheBytes,
            UnmergedBytes = retains ? Math.Min(heapBytes / 2, stateBytes + restBytes) : 0,
            ReadAheadBytes = readAheadBytes,
            StandbyBytes = standbyBytes,
            CompactionBytes = options.Get(BrokerFlags.CompactionMemory)
                ?? Math.Min(UsualCompactionBytes, (heapBytes - storeBytes) / 8),
            MergeJobs = CompactorOptions.UsualMergeJobs * mergeScale,
            CleaningJobs = CompactorOptions.UsualMergeJobs * scale,
            MemoryStoreBytes = heapBytes / 2,
            LakeBytes = lakeBytes,
            SmallRequestBytes = smallRequestBytes,
            BeginningBytes = beginningBytes,
            LargeRequestBytes = largeRequestBytes,
            MaxRequestBytes = options.Get(BrokerFlags.MaxRequestBytes)
                ?? (int)Math.Min(UsualRequestBytes, heapBytes / 4),
            FetchBytes = fetchBytes,
            RecompressionBytes = recompressionBytes,
            ConnectionsBytes = connectionsBytes,
            OversizedBytes = oversizedBytes,
            MessageBytes = Math.Min(1024 * MiB, heapBytes / 4),
            WorkBytes = Math.Min(1024 * MiB, heapBytes / 4),
            PostBytes = postBytes,
            PostConnections = postConnections,
            VerdictBytes = Math.Min(16 * MiB, heapBytes / 32),
            QuotaUses = (int)Math.Min(QuotaSettings.UsualUses, heapBytes / 32 / QuotaUseBytes),
            FetchSessionPartitions = Math.Min(1_000_000, heapBytes / 64 / SessionPartitionBytes),
            EntryBytes = (int)Math.Min(8 * MiB, heapBytes / 64),

            // Consumers must find the last two commits in the cache.
            PutBytes = (int)Math.Min(8 * MiB, cacheBytes / 2),
            MaxConnections = maxConnections,
        };
    }

    /// <summary>
    /// The memory above the heap that the garbage collector may use. .NET takes at most three quarters of a container,
    /// which leaves none from a heap of 384 MiB.
    /// </summary>
    private static long CertainReserveBytes(long heapBytes) =>
        Math.Clamp(Math.Min(heapBytes / 4, (96 * MiB) - (heapBytes / 4)), 0, 32 * MiB);
}
