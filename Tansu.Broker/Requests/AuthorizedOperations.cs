namespace Tansu.Broker.Requests;

/// <summary>The operations that each kind of resource has, for responses that list those a client may do.</summary>
internal static class AuthorizedOperations
{
    /// <summary>The value in a response to a client that did not ask for operations.</summary>
    public const int NotAsked = int.MinValue;

    private static readonly Operation[] OnTopic =
    [
        Operation.Read,
        Operation.Write,
        Operation.Create,
        Operation.Delete,
        Operation.Alter,
        Operation.Describe,
        Operation.DescribeConfigs,
        Operation.AlterConfigs,
    ];

    private static readonly Operation[] OnGroup =
        [Operation.Read, Operation.Delete, Operation.Describe, Operation.DescribeConfigs, Operation.AlterConfigs];

    private static readonly Operation[] OnCluster =
    [
        Operation.Create,
        Operation.Alter,
        Operation.Describe,
        Operation.ClusterAction,
        Operation.DescribeConfigs,
        Operation.AlterConfigs,
        Operation.IdempotentWrite,
    ];

    private static readonly Operation[] OnTransactionalId = [Operation.Write, Operation.Describe];

    /// <summary>The operations that a kind of resource has.</summary>
    public static ReadOnlySpan<Operation> On(ResourceType type) => type switch
    {
        ResourceType.Topic => OnTopic,
        ResourceType.Group => OnGroup,
        ResourceType.Cluster => OnCluster,
        _ => OnTransactionalId,
    };
}
