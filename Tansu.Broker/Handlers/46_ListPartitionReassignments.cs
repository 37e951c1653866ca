using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Codec.Messages;

namespace Tansu.Broker.Handlers;

/// <summary>ListPartitionReassignments (API key 46, KIP-455). No partition is ever being moved.</summary>
internal sealed class ListPartitionReassignmentsHandler(BrokerAccess access)
    : Handler<ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse>
{
    public override ValueTask<ListPartitionReassignmentsResponse?> HandleAsync(
        RequestContext context,
        ListPartitionReassignmentsRequest request) => new(new ListPartitionReassignmentsResponse
        {
            ErrorCode = access.Check(context, Operation.Describe, ResourceType.Cluster, name: null),
        });
}
