using Tansu.Adapters.Stores;
using Tansu.Broker.Access;
using Tansu.Broker.Aliases;
using Tansu.Broker.Leaders;
using Tansu.Broker.Producing;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Codec.Records;

namespace Tansu.Broker.Handlers;

/// <summary>
/// Produce (API key 0). Version 3 brought record batches (magic 2, the only accepted format), 7 zstd, 8 error messages
/// for each batch, 9 flexible encoding. Version 10 brought the current leader in the response, 12 transactions v2
/// (KIP-890), 13 topic ids.
/// </summary>
/// <remarks>
/// A request becomes one command for each shard, or several if it has thousands of batches. The handler submits them
/// before it returns, so that batches of one connection stay in order without waiting for each other. Records are
/// durable with acks=1 as well as with acks=all.
/// </remarks>
internal sealed class ProduceHandler(
    RecordAccess recordAccess,
    TransactionAccess transactionAccess,
    ProducerWatches watches,
    LeaderWatch leaders,
    LeaderHints hints) : Handler<ProduceRequest, ProduceResponse>
{
    /// <summary>The first version that names topics by id (KIP-516).</summary>
    private const short FirstVersionWithTopicIds = 13;

    /// <summary>The timeout for a producer that sends none.</summary>
    private static readonly TimeSpan DefaultTimeout = TimeSpan.FromSeconds(30);

    /// <summary>
    /// librdkafka compresses only for brokers that name version 0, although it sends newer ones (KAFKA-18659). Kafka 4
    /// also names it.
    /// </summary>
    public override short LowestAdvertisedVersion => 0;

    public override bool IsPipelined => true;

    public override ValueTask<ProduceResponse?> HandleAsync(
        RequestContext context,
        ProduceRequest request)
    {
        // The client is held back from here on, so that its next requests do not take up memory.
        context.Use(context.Quotas?.Produced, context.Length);
        if (context.IsOutline)
        {
            return new(Answer(context, request, RefuseAsTooLarge(context, request)));
        }

        return recordAccess.ProduceWindow?.Enter(context.Length, context.Connection.WaitsForDataStore) is { } slot
            ? ProduceWithinAsync(slot, context, request)
            : ProduceAsync(context, request, Task.CompletedTask);
    }

    /// <summary>Applies backpressure, so that a slow link carries only records that can commit in time.</summary>
    private async ValueTask<ProduceResponse?> ProduceWithinAsync(
        TransferWindow.Slot entered, RequestContext context, ProduceRequest request)
    {
        using var slot = entered;
        var response = await ProduceAsync(context, request, slot.Admitted);
        var error = response is null ? null : ProduceResponses.FirstError(response);
        if (error is null)
        {
            slot.Complete();
        }
        else if (error == ErrorCode.RequestTimedOut)
        {
            slot.TimeOut();
        }

        return response;
    }

    private ValueTask<ProduceResponse?> ProduceAsync(RequestContext context, ProduceRequest request, Task admitted)
    {
        if (request.Acks == CopiedBatches.Acks)
        {
            return AppendCopiesAsync(context, request, admitted);
        }

        var plan = !admitted.IsCompleted || WaitsOf(context, request).MustWait() ? null : Judge(context, request);
        return plan is { MustEnterTransaction: false, MustRecompress: false, MustCheckSchemas: false }
            ? AppendAsync(context, request, plan, submitted: null)
            : AskAndAppendAsync(context, request, plan, admitted);
    }

    /// <summary>
    /// Appends after asking the store about the topic, its partitions or settings, or the transaction: another broker
    /// may have changed them. Also waits for room in the index, checks schemas, and recompresses. Later requests of the
    /// connection must not overtake this one. The second batch of an idempotent producer would otherwise count as its
    /// first.
    /// </summary>
    private ValueTask<ProduceResponse?> AskAndAppendAsync(
        RequestContext context, ProduceRequest request, ProducePlan? plan, Task admitted) =>
        context.HoldFollowingAsync(async submitted =>
        {
            if (plan is null)
            {
                var waits = WaitsOf(context, request);
                if (!await waits.WaitForCapacityAsync(admitted))
                {
                    return RejectAsOverloaded(context, request);
                }

                await waits.RefreshMetadataAsync();
                plan = Judge(context, request, isClockInDoubt: !await waits.TryCheckClockAsync());
            }

            await plan.CheckSchemasAsync(TimeoutOf(request) / 2);

            // With acks=0 a client may leave at once, and its records still count.
            var gone = request.Acks == 0 ? CancellationToken.None : context.ClientGone;
            using var recompressed = plan.MustRecompress ? await plan.RecompressAsync(gone) : null;
            await plan.EnterTransactionAsync(TimeoutOf(request));

            // Answer only a client that still waits. If this broker was paused, the client may have gone on with
            // another transaction at another broker.
            var hasWaited = plan.MustEnterTransaction
                || ((plan.MustRecompress || plan.MustCheckSchemas) && request.TransactionalId is not null);
            if (hasWaited && context.Connection.IsClientGone())
            {
                return null;
            }

            return await AppendAsync(context, request, plan, submitted);
        });

    /// <summary>Appends the batches of `tansu mirror`. Later requests wait until this one is submitted.</summary>
    private ValueTask<ProduceResponse?> AppendCopiesAsync(
        RequestContext context, ProduceRequest request, Task admitted) =>
        context.HoldFollowingAsync<ProduceResponse?>(async submitted =>
        {
            var waits = WaitsOf(context, request);
            await waits.WaitForCapacityAsync(admitted);
            await waits.RefreshMetadataAsync();
            var appending = new CopyPlan(recordAccess, context, context.Version >= FirstVersionWithTopicIds, TimeoutOf(request)).AppendAsync(request);
            submitted.TrySetResult();
            return Answer(context, request, await appending);
        });

    /// <summary>Times a request out unsent. Later batches of its connection must not take its place.</summary>
    private ProduceResponse? RejectAsOverloaded(RequestContext context, ProduceRequest request)
    {
        var reason = recordAccess.ProduceWindow!.DescribeOverload();
        context.Connection.Commands.Break();
        if (recordAccess.MayLog("produce requests that timed out before their upload"))
        {
            recordAccess.Log.Warning("A produce request timed out before its upload. {Reason:l}", reason);
        }

        return Answer(context, request, ProduceResponses.RejectAll(request, ErrorCode.RequestTimedOut, reason));
    }

    private ProduceWaits WaitsOf(RequestContext context, ProduceRequest request) =>
        new(recordAccess, context, request, context.Version >= FirstVersionWithTopicIds, TimeoutOf(request));

    private static TimeSpan TimeoutOf(ProduceRequest request) =>
        request.TimeoutMs > 0 ? TimeSpan.FromMilliseconds(request.TimeoutMs) : DefaultTimeout;

    private ProducePlan Judge(RequestContext context, ProduceRequest request, bool isClockInDoubt = false)
    {
        if (context.Connection.Commands.IsBroken)
        {
            // The broker gave up an earlier command of this connection, so a later idempotent batch could count as its
            // producer's first. On a new connection the client sends both again, in order.
            throw new CloseConnectionException(
                "an earlier produce request was abandoned, so the client must reconnect and retry",
                context.Connection.Commands.Reason);
        }

        var plan = new ProducePlan(recordAccess, transactionAccess, context, context.Version >= FirstVersionWithTopicIds)
        {
            Watch = watches.Of(context),
            ForcesRefresh = request.TransactionalId is not null && leaders.MustAnnounceDeparture(context),
            MayMove = leaders.MovesOf(context) is not null,
            IsClockInDoubt = isClockInDoubt,
        };
        plan.Judge(request);
        return plan;
    }

    private async ValueTask<ProduceResponse?> AppendAsync(
        RequestContext context,
        ProduceRequest request,
        ProducePlan plan,
        TaskCompletionSource? submitted)
    {
        var (isKnown, breaksRhythm) = (false, false);
        var number = plan.Watch?.Enter(context) ?? 0;
        try
        {
            var committing = plan.CommitAsync(TimeoutOf(request), context.Connection.Commands);
            submitted?.TrySetResult();
            isKnown = await committing;
        }
        finally
        {
            breaksRhythm = plan.Watch?.Leave(number) ?? false;
            if (!isKnown)
            {
                // The outcome is unknown, so the store may still read the batches in this request's frame.
                context.AbandonFrame();
            }
        }

        if (breaksRhythm)
        {
            await Task.Delay(TimeSpan.FromMilliseconds(1), recordAccess.TimeProvider);
        }

        return Answer(context, request, plan.Response);
    }

    /// <summary>Refuses every partition of a request whose records the broker has not kept.</summary>
    private ProduceResponse RefuseAsTooLarge(RequestContext context, ProduceRequest request)
    {
        var message =
            $"The request is {context.Length} bytes, but this broker accepts at most "
            + $"{recordAccess.Settings.MaxRequestBytes}: send smaller requests, or raise --memory-limit or "
            + "--max-request-bytes.";
        return ProduceResponses.RejectAll(request, ErrorCode.MessageTooLarge, message);
    }

    private ProduceResponse? Answer(RequestContext context, ProduceRequest request, ProduceResponse response)
    {
        recordAccess.CountProduce(context, request, response, context.Version >= FirstVersionWithTopicIds);
        if (request.Acks != 0)
        {
            hints.AddTo(context, response, context.Version >= FirstVersionWithTopicIds);
            return response;
        }

        // With acks=0 no reply can carry the error. A closed connection makes the client look for the change, as with
        // Kafka.
        return ProduceResponses.FirstError(response) is { } error
            ? throw new CloseConnectionException($"a produce request with acks=0 failed with {error}")
            : null;
    }
}
