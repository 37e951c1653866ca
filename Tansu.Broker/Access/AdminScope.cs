using Tansu.Broker.Core;
using Tansu.Engine;

namespace Tansu.Broker.Access;

/// <summary>The view of a request that has passed an ACL check on the cluster, and needs no further one.</summary>
/// <param name="Cluster">The cluster.</param>
/// <param name="Topics">All topics.</param>
/// <param name="StoreDescription">A description of the store, without secrets.</param>
internal sealed record AdminScope(Cluster Cluster, TopicDirectory Topics, string StoreDescription);
