using System.Globalization;
using Tansu.Adapters.Links;
using Tansu.Adapters.Stores;
using Tansu.Broker.Core;
using Tansu.Broker.Login;
using Tansu.Broker.Network;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Domain;
using Tansu.Engine;
using Tansu.Engine.Background;
using Tansu.Engine.Compaction;
using Tansu.Engine.Housekeeping;
using Tansu.Engine.Reading;
using Tansu.Log;

namespace Tansu.Web.Http;

/// <summary>
/// The metrics of this broker, and whether it is ready. Values are read when a client asks for them; none of them is
/// secret. Safe for any thread, even after the broker was disposed.
/// </summary>
/// <param name="version">The program's version.</param>
/// <param name="startedAt">The time at which the program started.</param>
/// <param name="listeners">The Kafka listeners.</param>
internal sealed class BrokerMetrics(string version, DateTimeOffset startedAt, IReadOnlyList<KafkaListener> listeners)
{
    private volatile Opened? _opened;
    private volatile bool _isStopping;

    /// <summary>The longest time for the store to answer a readiness check.</summary>
    private static readonly TimeSpan ProbeTimeout = TimeSpan.FromSeconds(3);

    private static readonly TimeSpan BackupCheckAge = TimeSpan.FromMinutes(10);

    /// <summary>The memory that the process may use; null for a broker without a process of its own.</summary>
    public long? MemoryLimitBytes { get; init; }

    /// <summary>The broker; null before the store is open.</summary>
    public BrokerCore? Broker => _opened?.Broker;

    /// <summary>The number of Kafka requests since the store was opened.</summary>
    public long RequestCount => _opened?.Apis.All.Sum(static handler => handler.RequestCount) ?? 0;

    /// <summary>
    /// Returns the reason why the broker is not ready, in a few words; null if it is. A ready broker has opened the
    /// store, which answers and takes writes. It is neither unwell nor stopping.
    /// </summary>
    public Task<string?> ProblemAsync() => ProblemWithinAsync(ProbeTimeout);

    /// <summary>Like <see cref="ProblemAsync"/>, with another timeout for the store.</summary>
    public async Task<string?> ProblemWithinAsync(TimeSpan timeout)
    {
        if (_isStopping)
        {
            return "stopping";
        }

        if (_opened is not { } opened)
        {
            return "starting";
        }

        var cluster = opened.Broker.Cluster;
        if (cluster.Health?.Problem is { } problem)
        {
            return problem;
        }

        try
        {
            // A linked broker would learn the catalog's end from the writer, which says nothing of its own store.
            await (cluster is { Peers.Linked.Count: > 0, Health: { } health }
                ? health.ReachStoreAsync(timeout)
                : cluster.CatchUpCatalogAsync(timeout));
        }
        catch (Exception failure) when (failure is TimeoutException or StoreRefusedException)
        {
            return "the store is unavailable";
        }

        try
        {
            return await cluster.FindWriteFailureAsync(timeout) switch
            {
                { IsFull: true } => "the store is full and is rejecting writes",
                { } => "the store is not accepting writes",
                null => _isStopping ? "stopping" : null,
            };
        }
        catch (Exception failure) when (failure is TimeoutException or StoreRefusedException or ObjectDisposedException)
        {
            return _isStopping ? "stopping" : "the store is not accepting writes";
        }
    }

    /// <summary>Renews the observations that are too old for a scrape. Never fails.</summary>
    public Task RefreshAsync() => Task.WhenAll(
        _opened?.Lags.RefreshAsync() ?? Task.CompletedTask,
        Broker?.Cluster.Standby?.RefreshAsync(Engine.Standby.Freshness.Scrape) ?? Task.CompletedTask,
        Broker?.Cluster.LastBackup.RefreshAsync(BackupCheckAge) ?? Task.CompletedTask);

    /// <summary>Notes that the store is open and requests are served.</summary>
    public void Open(BrokerCore broker, ApiTable apis) => _opened = new Opened(broker, apis);

    /// <summary>Notes that the broker has left its store, and opens another one.</summary>
    public void Close() => _opened = null;

    /// <summary>Notes that the broker has begun to stop.</summary>
    public void Stop() => _isStopping = true;

    /// <summary>
    /// Writes all metrics in Prometheus' format. Before the store is open, only those that do not need it.
    /// </summary>
    public string Write()
    {
        var text = new PrometheusText();
        if (_opened is { } opened)
        {
            WriteRequests(text, opened.Apis);
            text.Counter("tansu_throttled_total", "Requests and connections throttled by a client quota, by quota.");
            for (var kind = 0; kind < ClientQuota.Names.Length; kind++)
            {
                text.Sample(opened.Broker.Quotas.Throttled[(QuotaKind)kind], ("quota", ClientQuota.Names[kind]));
            }

            text.Gauge("tansu_aliased_producers", "Producers to which node aliases are advertised (--node-aliases).")
                .Sample(opened.Broker.AliasGrants.Count);
            WriteLogs(text, [.. opened.Broker.Cluster.Logs]);
            WriteStore(text, opened.Broker.StoreMeasures, opened.Broker.Bucket?.Requests);
            WriteDataStore(text, opened.Broker.Cluster.DataStore);
            WriteLinks(text, opened.Broker.Cluster.Peers);
            text.Gauge("tansu_unwell",
                "1 while this broker is unhealthy and has handed its roles and clients to other brokers.")
                .Sample(opened.Broker.Cluster.Health?.Problem is null ? 0 : 1);
            WriteCache(text, opened.Broker.Cluster.Cache);
            WriteState(text, opened.Broker.Cluster.StateBudget);
            ProblemMetrics.Write(text, opened.Broker.Problems);
            ProblemMetrics.WriteFailures(text, opened.Broker.StoreMeasures, opened.Broker.Cluster.DataStore?.Measures);
            ProblemMetrics.WriteRetries(text, opened.Broker.StoreRetries);
            UsageMetrics.Write(text, opened.Broker.Usage);
            UsageMetrics.WriteCreators(text, opened.Broker.Usage, opened.Broker.Cluster.StateBudget.IsLastingLarge);
            ContentMetrics.Write(text, opened.Broker.Cluster);
            opened.Lags.Write(text);
            TableMetrics.Write(text, opened.Broker.Cluster, opened.Broker.TimeProvider.NowMs());
            StandbyMetrics.Write(text, opened.Broker.Cluster.Standby);
            text.Gauge("tansu_backup_timestamp_seconds", "Recovery point of the last backup, in Unix time.");
            if (opened.Broker.Cluster.LastBackup.MomentMs is > 0 and long backupMs)
            {
                text.Sample(backupMs / 1000);
            }

            WriteCompaction(text, opened.Broker.Cluster);
            WriteBackground(text, [.. opened.Broker.Cluster.Background]);
            WriteLogins(text, opened.Broker.Logins);
        }

        text.Counter("tansu_request_errors_total", "Requests that closed their connection: malformed, unsupported API or version, or failed.")
            .Sample(listeners.Sum(static listener => listener.RequestErrorCount));
        text.Counter("tansu_malformed_requests_total", "Malformed requests, a subset of tansu_request_errors_total. Client addresses are logged, with a rate limit.")
            .Sample(listeners.Sum(static listener => listener.MalformedRequestCount));
        text.Counter("tansu_slow_clients_total", "Connections closed because the client read responses too slowly (--slow-client-ms).")
            .Sample(listeners.Sum(static listener => listener.SlowClientCount));
        text.Counter("tansu_connections_refused_total", "Connections rejected by a limit: in total, per user or per IP.")
            .Sample(listeners.Sum(static listener => listener.RefusedConnectionCount));
        text.Gauge("tansu_connections", "Open client connections.").Sample(listeners.Sum(static listener => listener.ConnectionCount));
        WriteProcess(text);
        return text.ToString();
    }

    private static void WriteRequests(PrometheusText text, ApiTable apis)
    {
        var used = apis.All.Where(static handler => handler.RequestCount > 0).ToArray();
        text.Counter("tansu_requests_total", "Requests received, by API.");
        foreach (var handler in apis.All)
        {
            text.Sample(handler.RequestCount, ("api", handler.Name));
        }

        text.Counter("tansu_request_bytes_total", "Request bytes, by API.");
        foreach (var handler in used)
        {
            text.Sample(handler.RequestBytes, ("api", handler.Name));
        }

        text.Counter("tansu_response_bytes_total", "Response bytes, by API.");
        foreach (var handler in used)
        {
            text.Sample(handler.ResponseBytes, ("api", handler.Name));
        }

        text.Counter("tansu_response_errors_total", "Error codes in responses, by API: one per failed partition or other resource.");
        foreach (var handler in used)
        {
            foreach (var (error, count) in handler.ErrorCounts)
            {
                text.Sample(count, ("api", handler.Name), ("error", error.KafkaName()));
            }
        }

        text.Histogram("tansu_request_seconds", "Time from reading a request until its response is ready, by API. Includes Fetch and JoinGroup wait time.");
        foreach (var handler in used)
        {
            text.Sample(handler.Latency, PrometheusText.MicrosecondsPerSecond, ("api", handler.Name));
        }

        text.Histogram("tansu_request_part_seconds", "Latency of completed requests, by API, broken down as in Kafka's request metrics.");
        foreach (var handler in used)
        {
            Part("request_queue", handler.Parts.RequestQueue);
            Part("local", handler.Parts.Local);
            Part("remote", handler.Parts.Remote);
            Part("response_queue", handler.Parts.ResponseQueue);
            Part("response_send", handler.Parts.ResponseSend);

            void Part(string name, Histogram times) =>
                text.Sample(times, PrometheusText.MicrosecondsPerSecond, ("api", handler.Name), ("part", name));
        }
    }

    private static void WriteLinks(PrometheusText text, Peers? peers)
    {
        text.Gauge("tansu_link_peers",
            "Other brokers that this broker is connected to.").Sample(peers?.Linked.Count ?? 0);
        text.Counter("tansu_link_sent_bytes_total", "Bytes sent to other brokers, by their rack.");
        foreach (var (rack, traffic) in peers?.Traffic.ToArray() ?? [])
        {
            text.Sample(traffic.SentBytes, ("rack", rack));
        }
    }

    private static void WriteLogs(PrometheusText text, LogStatus[] logs)
    {
        Each(text.Gauge("tansu_log_entry", "The latest entry known to this broker, by log."), static log => log.EntryNumber);
        Each(
            text.Gauge("tansu_log_age_seconds", "Time since this broker last confirmed that it was caught up with a log. Unused logs are not read."),
            static log => log.Age.TotalSeconds);
        Each(
            text.Gauge("tansu_log_writer", "1 if this broker wrote the latest known entry, by log."),
            static log => log.IsWriter ? 1 : 0);
        Each(
            text.Counter("tansu_forwarded_commands_total",
                "Commands that this broker forwarded to the writer, by log."),
            static log => log.Commits.Forwarded);
        Each(text.Counter("tansu_commit_commands_total", "Commands in the entries that this broker committed, by log."), static log => log.Commits.Commands);
        Each(text.Counter("tansu_commit_conflicts_total", "Commits retried because another broker wrote the entry first, by log."), static log => log.Commits.Conflicts);
        Each(
            text.Counter("tansu_commit_retries_total", "Commits retried after a storage failure or an unknown outcome, by log."),
            static log => log.Commits.Retries);
        Each(
            text.Counter("tansu_commit_undecidable_total", "Commits whose outcome can no longer be determined, by log."),
            static log => log.Commits.Undecidable);
        Sizes(text.Histogram("tansu_commit_seconds", "Storage latency of this broker's commits, including retries."), static log => log.Commits.Latency, PrometheusText.MicrosecondsPerSecond);
        Sizes(text.Histogram("tansu_commit_wait_seconds", "Time from a command's arrival until it is committed."), static log => log.Commits.Wait, PrometheusText.MicrosecondsPerSecond);
        Sizes(text.Histogram("tansu_commit_bytes", "Size of this broker's commits, including data objects."), static log => log.Commits.Bytes, 1);

        void Each(PrometheusText metric, Func<LogStatus, double> value) => Array.ForEach(logs, log => metric.Sample(value(log), ("log", log.Name)));

        void Sizes(PrometheusText metric, Func<LogStatus, Histogram> value, double divisor) =>
            Array.ForEach(logs, log => metric.Sample(value(log), divisor, ("log", log.Name)));
    }

    private static void WriteStore(PrometheusText text, StoreMeasures? measures, S3Requests? requests)
    {
        if (measures is not null)
        {
            text.Histogram("tansu_store_seconds", "Latency of successful storage requests, by operation.");
            foreach (var kind in StoreMeasures.Kinds)
            {
                text.Sample(measures.Of(kind).Latency, PrometheusText.MicrosecondsPerSecond, ("operation", NameOf(kind)));
            }

            text.Counter("tansu_store_bytes_total", "Bytes written to and read from the store, by operation.");
            foreach (var kind in StoreMeasures.Kinds)
            {
                text.Sample(measures.Of(kind).Bytes, ("operation", NameOf(kind)));
            }

            text.Counter("tansu_store_errors_total", "Storage requests that failed despite retries, by operation.");
            foreach (var kind in StoreMeasures.Kinds)
            {
                text.Sample(measures.Of(kind).Errors, ("operation", NameOf(kind)));
            }
        }

        if (requests?.Snapshot() is { } counts)
        {
            text.Counter("tansu_store_requests_total", "Requests sent to S3 or Azure, by kind, including retries.")
                .Sample(counts.Put, ("kind", "put"))
                .Sample(counts.Get, ("kind", "get"))
                .Sample(counts.Head, ("kind", "head"))
                .Sample(counts.List, ("kind", "list"))
                .Sample(counts.Delete, ("kind", "delete"));
            text.Counter("tansu_store_hedged_requests_total",
                "Hedged requests sent to S3 or Azure because the first request was slow.")
                .Sample(requests.Twins);
        }
    }

    private static void WriteDataStore(PrometheusText text, DataStoreKeeper? keeper)
    {
        if (keeper is null)
        {
            return;
        }

        StoreRequestKind[] kinds = [StoreRequestKind.PutObject, StoreRequestKind.ReadObject, StoreRequestKind.DeleteObjects];
        text.Gauge("tansu_data_store_backlog_bytes", "Record bytes in the log store waiting to move to the data store.").Sample(keeper.BacklogBytes);
        text.Histogram("tansu_data_store_seconds", "Latency of data store requests, by operation.");
        Array.ForEach(kinds, kind => text.Sample(keeper.Measures.Of(kind).Latency, PrometheusText.MicrosecondsPerSecond, ("operation", NameOf(kind))));
        text.Counter("tansu_data_store_bytes_total", "Bytes written to and read from the data store.");
        Array.ForEach(kinds, kind => text.Sample(keeper.Measures.Of(kind).Bytes, ("operation", NameOf(kind))));
        text.Counter("tansu_data_store_errors_total", "Failed data store requests.");
        Array.ForEach(kinds, kind => text.Sample(keeper.Measures.Of(kind).Errors, ("operation", NameOf(kind))));
    }

    private static void WriteBackground(PrometheusText text, JobCounts[] jobs)
    {
        text.Counter("tansu_background_runs_total", "Runs of background jobs, such as maintenance.");
        Array.ForEach(jobs, job => text.Sample(job.Runs, ("name", job.Name)));
        text.Counter("tansu_background_failures_total", "Failed runs of background jobs. They are retried.");
        Array.ForEach(jobs, job => text.Sample(job.Failures, ("name", job.Name)));
    }

    private static void WriteState(PrometheusText text, StateBudget budget)
    {
        text.Gauge("tansu_state_bytes", "Memory used by cluster state: the index, which compaction shrinks, and long-lived state.")
            .Sample(budget.Size.IndexBytes, ("part", "index"))
            .Sample(budget.Size.LastingBytes, ("part", "lasting"));
        text.Gauge("tansu_state_limit_bytes", "Memory limit for cluster state.").Sample(budget.CapacityBytes);
        text.Counter("tansu_state_waits_total", "Produce requests that waited for compaction to shrink the index.").Sample(budget.WaitCount);
        text.Counter("tansu_state_refusals_total", "Commands rejected because cluster state reached its memory limit.").Sample(budget.RefusalCount);
    }

    private static void WriteCache(PrometheusText text, RecordCache cache)
    {
        text.Counter("tansu_cache_hits_total", "Record blocks served from the cache.").Sample(cache.Hits);
        text.Counter("tansu_cache_misses_total", "Record blocks read from the store after a cache miss.").Sample(cache.Misses);
        text.Gauge("tansu_cache_bytes", "Size of the record cache.").Sample(cache.Bytes);
        text.Gauge("tansu_cache_unmerged_bytes", "Memory beyond the record cache for records that await merging.")
            .Sample(cache.RetainedBytes);
        text.Gauge("tansu_read_ahead_bytes", "Record bytes prefetched for lagging consumers.").Sample(cache.Ahead.Bytes);
    }

    private static void WriteLogins(PrometheusText text, Authenticator logins)
    {
        text.Counter("tansu_logins_total", "Successful client authentications.").Sample(logins.SuccessCount);
        text.Counter("tansu_login_failures_total", "Failed client authentications. Client addresses are logged, with a rate limit.").Sample(logins.FailureCount);
        text.Counter("tansu_sessions_expired_total", "Connections closed because their clients did not re-authenticate in time (--connections-max-reauth-ms).")
            .Sample(logins.ExpiredCount);
    }

    private static string NameOf(StoreRequestKind kind) => kind switch
    {
        StoreRequestKind.Append => "append",
        StoreRequestKind.ReadEntries => "read_entries",
        StoreRequestKind.ReadRecords => "read_records",
        StoreRequestKind.SaveSnapshot => "save_snapshot",
        StoreRequestKind.LoadSnapshot => "load_snapshot",
        StoreRequestKind.Trim => "trim",
        StoreRequestKind.PutObject => "put_object",
        StoreRequestKind.ReadObject => "read_object",
        StoreRequestKind.DeleteObjects => "delete_objects",
        StoreRequestKind.ListObjects => "list_objects",
        _ => "other",
    };

    private static void WriteCompaction(PrometheusText text, Cluster cluster)
    {
        var done = default(CompactionCounts);
        long objects = 0;
        long garbage = 0;
        foreach (var shard in cluster.Shards)
        {
            done += shard.Compactor.Counts;
            var (needed, waiting) = ShelvingPlan.objectCounts(shard.Replica.Current.State);
            (objects, garbage) = (objects + needed, garbage + waiting);
        }

        text.Counter("tansu_compaction_passes_total", "Maintenance runs on this broker that had work to do.").Sample(done.Passes);
        text.Counter("tansu_compaction_read_requests_total", "Record read requests that compaction sent to the store.").Sample(done.Reads);
        text.Counter("tansu_compaction_read_bytes_total", "Bytes that compaction read from the store.").Sample(done.ReadBytes);
        text.Counter("tansu_compaction_objects_written_total", "Segments and index pages that compaction wrote.").Sample(done.ObjectsWritten);
        text.Counter("tansu_compaction_written_bytes_total",
            "Bytes of segments and index pages that compaction wrote.").Sample(done.WrittenBytes);
        text.Counter("tansu_compaction_jobs_for_others_total", "Merge jobs that this broker ran for other brokers.").Sample(done.JobsForOthers);
        text.Gauge("tansu_compaction_backlog_bytes", "Record bytes waiting to be merged into segments.")
            .Sample(cluster.Shards.Sum(static shard => shard.Compactor.FreshBytes));
        text.Counter("tansu_compaction_chunks_replaced_total", "Chunks whose records were rewritten.").Sample(done.ChunksReplaced);
        text.Counter("tansu_compaction_records_removed_total", "Records removed by log compaction.").Sample(done.RecordsRemoved);
        text.Counter("tansu_retention_partitions_cut_total", "Times that retention.ms or retention.bytes deleted records from a partition.").Sample(done.PartitionsCut);
        text.Counter("tansu_objects_deleted_total", "Unreferenced objects deleted.").Sample(done.ObjectsDeleted);
        text.Counter(
            "tansu_damaged_reads_total", "Reads that found corrupt or missing records; run tansu check.")
            .Sample(cluster.Shards.Sum(static shard => shard.Reader.DamagedReads));
        text.Gauge("tansu_objects", "Data objects, segments and index pages in use.").Sample(objects);
        text.Gauge("tansu_objects_garbage", "Unreferenced objects awaiting deletion.").Sample(garbage);
    }

    private void WriteProcess(PrometheusText text)
    {
        text.Gauge("tansu_build_info", "The Tansu version.").Sample(1, ("version", version));
        text.Gauge("process_resident_memory_bytes", "Physical memory that the process uses.").Sample(Environment.WorkingSet);
        if (MemoryLimitBytes is { } limitBytes)
        {
            text.Gauge("tansu_memory_limit_bytes", "The lower of --memory-limit and the container or machine memory.")
                .Sample(limitBytes);
        }

        text.Gauge("process_start_time_seconds", "Process start time, in seconds since the Unix epoch.")
            .Sample(startedAt.ToUnixTimeMilliseconds() / 1000.0);
        text.Gauge("dotnet_gc_heap_bytes", "Managed heap size, including uncollected garbage.").Sample(GC.GetTotalMemory(forceFullCollection: false));
        text.Counter("dotnet_gc_collections_total", "Garbage collections, by generation. Includes collections of older generations.");
        for (var generation = 0; generation <= GC.MaxGeneration; generation++)
        {
            text.Sample(GC.CollectionCount(generation), ("generation", generation.ToString(CultureInfo.InvariantCulture)));
        }

        text.Counter("dotnet_gc_allocated_bytes_total", "Bytes allocated on the managed heap.").Sample(GC.GetTotalAllocatedBytes());
        text.Counter("dotnet_gc_pause_seconds_total", "Total garbage collection pause time.").Sample(GC.GetTotalPauseDuration().TotalSeconds);
        text.Counter("process_cpu_seconds_total", "Total user and system CPU time.").Sample(Environment.CpuUsage.TotalTime.TotalSeconds);
    }

    private sealed record Opened(BrokerCore Broker, ApiTable Apis)
    {
        public LagMetrics Lags { get; } = new(Broker.Cluster, Broker.Topics, Broker.Lags, Broker.TimeProvider);
    }
}
