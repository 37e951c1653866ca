using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Codec.Records;

namespace Tansu.Broker.Handlers;

/// <summary>
/// PushTelemetry (API key 72, KIP-714). This broker asks for no metrics. Metrics that come anyway are checked as in
/// Kafka and dropped.
/// </summary>
internal sealed class PushTelemetryHandler(BrokerAccess broker) : Handler<PushTelemetryRequest, PushTelemetryResponse>
{
    /// <summary>The id of the empty subscription that GetTelemetrySubscriptions names.</summary>
    private const int SubscriptionId = 0;

    public override ValueTask<PushTelemetryResponse?> HandleAsync(
        RequestContext context,
        PushTelemetryRequest request) => new(new PushTelemetryResponse { ErrorCode = Judge(request) });

    private ErrorCode Judge(PushTelemetryRequest request)
    {
        if (request.ClientInstanceId == Guid.Empty)
        {
            return ErrorCode.InvalidRequest;
        }

        if (request.SubscriptionId != SubscriptionId)
        {
            return ErrorCode.UnknownSubscriptionId;
        }

        if (request.CompressionType is < (sbyte)CompressionCodec.None or > (sbyte)CompressionCodec.Zstd)
        {
            return ErrorCode.UnsupportedCompressionType;
        }

        return request.Metrics.Length > broker.Settings.TelemetryMaxBytes ? ErrorCode.TelemetryTooLarge : ErrorCode.None;
    }
}
