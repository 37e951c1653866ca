using System.Text;
using Tansu.Adapters.Stores;
using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Client.Operations;
using Tansu.Codec;
using Tansu.Engine;
using Tansu.Log;

namespace Tansu.Broker.Operations;

/// <summary>Makes a page of a dump.</summary>
internal sealed class DumpWork
{
    /// <summary>A page ends with the event that brings it to this length.</summary>
    private const int FullCharacters = 256 * 1024;

    /// <summary>Few entries keep the memory small, and a page is quick also on a slow store.</summary>
    private const int MaxEntries = 32;

    /// <summary>A snapshot counts as its state three times: its bytes, a store's copy, and its objects.</summary>
    private const int SnapshotFactor = 3;

    private readonly StringBuilder _text = new();
    private readonly List<string?> _problems = [];
    private ReadDump? _next;

    /// <summary>Reads a page, within the memory for responses.</summary>
    public static async Task<DumpPage> ReadAsync(
        Cluster cluster, BrokerAccess access, RequestContext context, ReadDump dump)
    {
        if (dump is { From: < 0 } or { Count: < 0 } or { Part: < 0 })
        {
            throw OperationRefusal.Of(ErrorCode.InvalidRequest, "dump parameters must not be negative");
        }

        // The budget for responses is half of the limit, so at most two pages are made at a time.
        var limitBytes = access.Messages.LimitBytes;
        var state = cluster.StateBudget.Size;
        var snapshotBytes = dump.Snapshots ? SnapshotFactor * state.TotalBytes : 0;
        if (snapshotBytes > limitBytes)
        {
            throw OperationRefusal.Of(
                "the broker does not have enough memory to read its snapshots: dump the store directly with "
                + "--storage-engine");
        }

        try
        {
            var log = await cluster.FindLogAsync(dump.Log, access.Settings.CatchUpTimeout) ?? throw OperationRefusal.Of(
                ErrorCode.ResourceNotFound,
                $"there is no such log: try catalog,{(cluster.Catalog.HasSchemaLog ? " schemas," : "")} "
                + $"or shard-0 to shard-{cluster.Shards.Count - 1}");
            await access.Messages.HoldResponseAsync(context, [Math.Max(limitBytes / 4, snapshotBytes)]);
            using var deadline = new CancellationTokenSource(access.Settings.AdminTimeout, access.TimeProvider);
            using var either = CancellationTokenSource.CreateLinkedTokenSource(deadline.Token, context.ClientGone);
            var newest = cluster.Logs.First(status => status.Name == dump.Log).EntryNumber;
            var page = new DumpWork();
            await (dump.Snapshots
                ? page.AddSnapshotsAsync(log, dump, either.Token)
                : page.AddEntriesAsync(log, newest, dump, either.Token));
            return new(page._text.ToString(), [.. page._problems.OfType<string>()], page._next);
        }
        catch (EntryMissingException missing)
        {
            throw OperationRefusal.Of(ErrorCode.OffsetOutOfRange, missing.Message);
        }
        catch (Exception failure) when (!context.ClientGone.IsCancellationRequested && failure
            is StoreException or TimeoutException or OperationCanceledException)
        {
            // A store's own words may name its user or access key, so only the log gets them.
            access.Log.Warning("Cannot read the store for a dump: {Reason:l}", failure.Message);
            throw OperationRefusal.Of(
                ErrorCode.KafkaStorageError, "the broker cannot read its store: see the broker log for the cause");
        }
    }

    /// <summary>Adds the snapshots of a log, of which stores keep only a few.</summary>
    private async Task AddSnapshotsAsync(StoredLog log, ReadDump dump, CancellationToken cancellationToken)
    {
        await foreach (var snapshot in log.SnapshotsAsync(cancellationToken))
        {
            _text.Append(DumpText.Of(snapshot, dump.Json));
            _problems.Add(snapshot.Problem);
        }
    }

    /// <summary>Adds entries until the page is full, up to the newest entry that the broker knows.</summary>
    private async Task AddEntriesAsync(StoredLog log, long newest, ReadDump dump, CancellationToken cancellationToken)
    {
        var from = dump.From > 0 ? dump.From : await log.OldestAsync(newest, cancellationToken);

        // Never read behind the end: the replica uses the same log, and a store learns its end from empty reads.
        var next = dump with { From = from, Count = Math.Min(dump.Count, newest - from + 1) };
        if (next.Count <= 0)
        {
            return;
        }

        foreach (var entry in await log.ReadAsync(from, (int)Math.Min(next.Count, MaxEntries), cancellationToken))
        {
            var part = next.Part;
            for (; part < DumpText.PartCount(entry) && _text.Length < FullCharacters; part++)
            {
                _text.Append(DumpText.Of(entry, part, dump.Json));
            }

            if (part < DumpText.PartCount(entry))
            {
                next = next with { Part = part };
                break;
            }

            _problems.Add(entry.Problem);
            next = next with { From = next.From + 1, Count = next.Count - 1, Part = 0 };
        }

        _next = next.Count > 0 ? next : null;
    }
}
