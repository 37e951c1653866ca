namespace Tansu.Broker.Requests;

/// <summary>A permission that an API asks for, with the permissions that serve as well.</summary>
/// <param name="Operation">The operation.</param>
/// <param name="Type">The kind of the resource.</param>
internal sealed record Need(Operation Operation, ResourceType Type)
{
    /// <summary>The operation that gives the same right for all resources, if it is allowed on the cluster.</summary>
    public Operation? OrOnCluster { get; init; }

    /// <summary>The operation that gives the same right, if it is allowed on any topic.</summary>
    public Operation? OrOnSomeTopic { get; init; }
}
