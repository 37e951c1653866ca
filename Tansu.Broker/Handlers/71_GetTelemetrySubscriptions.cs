using Tansu.Adapters.Threads;
using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Codec.Messages;
using Tansu.Codec.Records;

namespace Tansu.Broker.Handlers;

/// <summary>GetTelemetrySubscriptions (API key 71, KIP-714). This broker asks for no client metrics.</summary>
internal sealed class GetTelemetrySubscriptionsHandler(BrokerAccess broker)
    : Handler<GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse>
{
    public override ValueTask<GetTelemetrySubscriptionsResponse?> HandleAsync(
        RequestContext context,
        GetTelemetrySubscriptionsRequest request) => new(new GetTelemetrySubscriptionsResponse
        {
            ClientInstanceId = request.ClientInstanceId == Guid.Empty ? RandomGuid.Next() : request.ClientInstanceId,
            AcceptedCompressionTypes =
            [
                (sbyte)CompressionCodec.Zstd,
                (sbyte)CompressionCodec.Lz4,
                (sbyte)CompressionCodec.Gzip,
                (sbyte)CompressionCodec.Snappy,
            ],
            PushIntervalMs = broker.Settings.TelemetryPushIntervalMs,
            TelemetryMaxBytes = broker.Settings.TelemetryMaxBytes,
            DeltaTemporality = true,
        });
}
