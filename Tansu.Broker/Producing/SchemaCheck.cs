using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using Tansu.Adapters.Stores;
using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Codec.Records;
using Tansu.Domain.Schemas;
using Tansu.Engine.Work;
using Tansu.Schemas;

namespace Tansu.Broker.Producing;

/// <summary>A valid batch whose records must keep the schema rules of its topic (docs/guides/schemas.md).</summary>
/// <param name="Topic">The name of the topic.</param>
/// <param name="Batch">The batch as the producer sent it.</param>
/// <param name="Validation">The result of validating the batch, with its records.</param>
/// <param name="Rules">The topic's rules.</param>
/// <param name="LogStartOffset">The partition's first offset, for the answer.</param>
/// <param name="Answer">The place for a refusal.</param>
internal sealed record SchemaCheck(
    string Topic,
    ReadOnlyMemory<byte> Batch,
    RecordBatchValidation Validation,
    SchemaRule[] Rules,
    long LogStartOffset,
    ProduceResponse.PartitionProduceResponse Answer)
{
    /// <summary>The buffer for decompressed records doubles as it grows, and the old one is copied.</summary>
    private const int BufferCopies = 3;

    /// <summary>The longest time for one request, whatever its client allows.</summary>
    private static readonly TimeSpan MaxTime = TimeSpan.FromSeconds(15);

    /// <summary>For the rules of each topic, the ids of the schemas whose skipped pattern the log has named.</summary>
    private static readonly ConditionalWeakTable<SchemaRule[], ConcurrentDictionary<int, bool>> Warned = [];

    /// <summary>Checks the batches of one request, and fills in the answers of those that are refused.</summary>
    public static async ValueTask RunAsync(
        List<SchemaCheck> all, RecordAccess recordAccess, RequestContext context, TimeSpan timeout)
    {
        // Leave the thread that receives for other clients.
        await Task.Yield();
        using var deadline = new CancellationTokenSource(timeout < MaxTime ? timeout : MaxTime, recordAccess.TimeProvider);
        var validator = new SchemaValidator(recordAccess.Schemas, name => recordAccess.MayReadSubject(context, name));
        var done = 0;
        try
        {
            for (; done < all.Count; done++)
            {
                await all[done].RunAsync(validator, recordAccess, context, deadline.Token);
            }
        }
        catch (Exception failure) when (failure is OperationCanceledException or TimeoutException
            or StoreException or SchemaException)
        {
            var isLate = failure is OperationCanceledException or TimeoutException;
            all[done].Answer.ErrorMessage = isLate
                ? "Schema validation timed out."
                : "The topic's schemas are temporarily unavailable.";
            if (!isLate && recordAccess.MayLog("schemas that cannot be read"))
            {
                recordAccess.Log.Warning("Rejecting records because their schemas cannot be read: {Reason}", failure.Message);
            }

            foreach (var check in all.Skip(done))
            {
                check.Answer.ErrorCode = isLate ? ErrorCode.RequestTimedOut : ErrorCode.KafkaStorageError;
            }
        }
    }

    private void WarnOnce(Dictionary<int, string> skipped, RecordAccess access)
    {
        var warned = Warned.GetValue(Rules, static _ => new());
        foreach (var (id, pattern) in skipped)
        {
            if (!warned.ContainsKey(id) && access.MayLogRefusal() && warned.TryAdd(id, true))
            {
                access.Log.Warning(
                    "Validation of topic {Topic} ignores the unsupported pattern {Pattern} in schema {Id}.",
                    Topic, pattern, id);
            }
        }
    }

    private async ValueTask RunAsync(
        SchemaValidator validator, RecordAccess access, RequestContext context, CancellationToken cancellationToken)
    {
        var messages = access.Messages;
        var budget = messages.CodecBuffers;
        var bytes = Validation.Header.Codec == CompressionCodec.None ? 0 : BufferCopies * Validation.RecordsBytes;
        if (bytes > messages.LimitBytes)
        {
            Answer.ErrorCode = ErrorCode.MessageTooLarge;
            Answer.ErrorMessage =
                $"With schema validation a batch may decompress to at most {messages.LimitBytes / BufferCopies} "
                + "bytes: send smaller batches, or raise --memory-limit.";
            return;
        }

        async ValueTask<List<(int Index, string Reason)>> FindAsync()
        {
            using var memory = bytes > 0 ? await HeldMemory.TakeAsync(budget, bytes, cancellationToken) : null;
            return await validator.FaultsAsync(Batch, Rules, cancellationToken);
        }

        List<(int Index, string Reason)> faults;
        try
        {
            faults = await access.Work.RunAsync(FindAsync, cancellationToken);
        }
        catch (WorkTooLargeException tooLarge)
        {
            (Answer.ErrorCode, Answer.ErrorMessage) = (ErrorCode.MessageTooLarge, tooLarge.Message);
            return;
        }

        if (validator.Skipped is { } skipped)
        {
            WarnOnce(skipped, access);
        }

        // Most clients show no reason, and only the operator can remove this one.
        if (validator.Unchecked is { } gap && access.MayLogRefusal())
        {
            access.Log.Warning("Schema validation rejected a record: {Reason}", gap);
        }

        if (faults is [var first, ..])
        {
            // A reason is in memory as a string, and again in the reply.
            var items = faults.Count + (faults.Sum(static fault => 3 * fault.Reason.Length) / MessageBudget.ItemBytes);
            Answer.ErrorCode = ErrorCode.InvalidRecord;
            Answer.ErrorMessage = $"Record {first.Index} of the batch: {first.Reason}";
            Answer.LogStartOffset = LogStartOffset;
            Answer.RecordErrors = [.. faults.Take(messages.TryHoldItems(context, items) ? faults.Count : 1).Select(
                static fault => new ProduceResponse.BatchIndexAndErrorMessage
                {
                    BatchIndex = fault.Index,
                    BatchIndexErrorMessage = fault.Reason,
                })];
        }
    }
}
