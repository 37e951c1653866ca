using Tansu.Adapters.Stores;
using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Engine.Standby;

/// <summary>Follows the catalog, without the facts that hold only for the source's store.</summary>
internal sealed class CatalogFollower(FollowScope scope)
    : LogFollower<CatalogState, CatalogEvent>(scope.Source.Catalog, scope.Target.Catalog, scope)
{
    protected override IEnumerable<CatalogEvent> Translate(
        EntryHead head, IReadOnlyList<CatalogEvent> events, PayloadPlan payload) =>
        events.Select(happened => StandbyRules.catalogEvent(Planned.State, happened)).OfType<CatalogEvent>();

    protected override Task<CatalogState> CarryAsync(
        Published<CatalogState> known, CancellationToken cancellationToken) =>
        Task.FromResult(StandbyRules.catalogOfStandby(Target.Latest.State, known.State));

    protected override long OldestEntry(CatalogState state) => long.MaxValue;
}
