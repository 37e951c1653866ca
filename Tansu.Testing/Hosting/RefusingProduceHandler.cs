using Tansu.Broker.Producing;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;

namespace Tansu.Testing.Hosting;

/// <summary>Answers Produce with the test's error while there is one, and otherwise by the broker's handler.</summary>
internal sealed class RefusingProduceHandler(Handler<ProduceRequest, ProduceResponse> real, Faults faults)
    : Handler<ProduceRequest, ProduceResponse>
{
    private const string Reason = "the test called RefuseWrites";

    /// <inheritdoc/>
    public override bool IsPipelined => real.IsPipelined;

    /// <summary>Returns the APIs with this handler in front of the one for Produce.</summary>
    public static ApiTable Into(ApiTable apis, Faults faults) =>
        new(apis.All.Select(handler => handler is Handler<ProduceRequest, ProduceResponse> produce ? new RefusingProduceHandler(produce, faults) : handler))
        {
            Messages = apis.Messages,
            RenewPermissions = apis.RenewPermissions,
        };

    /// <inheritdoc/>
    public override ValueTask<ProduceResponse?> HandleAsync(RequestContext context, ProduceRequest request)
    {
        var error = faults.WriteError;
        if (error == ErrorCode.None || context.Connection.Listener == BrokerSetup.ControlListener)
        {
            return real.HandleAsync(context, request);
        }

        if (request.Acks == 0)
        {
            // No reply can carry the error, so close the connection, as Kafka does.
            throw new CloseConnectionException(Reason);
        }

        return new(ProduceResponses.RejectAll(request, error, Reason));
    }
}
