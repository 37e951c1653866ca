using Tansu.Broker.Core;
using Tansu.Broker.Requests;
using Tansu.Domain;
using Tansu.Engine;

namespace Tansu.Broker.Access;

/// <summary>Reads the end of the catalog and submits commands to it, for APIs about topics and the cluster.</summary>
internal abstract class CatalogAccess(BrokerAccess common) : BrokerAccess(common)
{
    /// <summary>
    /// The greatest age of the catalog for requests about nodes and topics. Clients send them seldom, and rely on the
    /// reply for minutes.
    /// </summary>
    private static readonly TimeSpan CatalogAgeToTell = TimeSpan.FromSeconds(1);

    /// <inheritdoc cref="TopicDirectory.CatchUpCatalogAsync"/>
    public Task<bool> CatchUpCatalogAsync() => TopicDirectory.CatchUpCatalogAsync();

    /// <inheritdoc cref="TopicDirectory.CatchUpCatalogWithinAsync"/>
    public Task<bool> CatchUpCatalogWithinAsync(TimeSpan timeout) => TopicDirectory.CatchUpCatalogWithinAsync(timeout);

    /// <summary>Reads the catalog's end if this broker does not know one of these partitions.</summary>
    public async ValueTask CatchUpCatalogForAsync(IEnumerable<(string Topic, int Partition)> partitions)
    {
        if (partitions.Any(wanted => !TopicDirectory.HasPartition(wanted.Topic, wanted.Partition)))
        {
            await TopicDirectory.CatchUpCatalogAsync();
        }
    }

    /// <summary>
    /// Completes once the known nodes, topics and configurations are at most a second old, for requests that ask for
    /// them. They stay as they were if the store does not answer.
    /// </summary>
    public Task RenewCatalogAsync() => Cluster.CatalogNotOlderThanAsync(CatalogAgeToTell);

    /// <summary>Completes once the known configurations and ACLs are new enough to judge requests by.</summary>
    public Task RenewConfigsAndAclsAsync() => Cluster.CatalogNotOlderThanAsync(Cluster.MaxCatalogAge);

    /// <summary>
    /// Submits a command to the catalog. The handler has called <see cref="BrokerAccess.Check"/> for each resource in
    /// the command.
    /// </summary>
    /// <exception cref="InvalidOperationException">The request has no permission to change anything.</exception>
    public Task<CatalogReply> SubmitAsync(RequestContext context, CatalogCommand command, TimeSpan timeout)
    {
        RequireChange(context);
        return Auditor.SubmitAsAsync(ActorOf(context), command, timeout);
    }

    /// <summary>Returns <see cref="SubmitAsync"/> for work that outlasts its request.</summary>
    public Func<CatalogCommand, TimeSpan, Task<CatalogReply>> SubmitterFor(RequestContext context)
    {
        RequireChange(context);
        var actor = ActorOf(context);
        return (command, timeout) => Auditor.SubmitAsAsync(actor, command, timeout);
    }
}
