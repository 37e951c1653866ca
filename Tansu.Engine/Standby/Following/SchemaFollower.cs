using Tansu.Adapters.Stores;
using Tansu.Domain;
using Tansu.Domain.Schemas;
using Tansu.Engine.Schemas;
using Tansu.Log;

namespace Tansu.Engine.Standby;

/// <summary>Follows the log of schemas, whose state names the entry with each schema's text.</summary>
internal sealed class SchemaFollower(FollowScope scope)
    : LogFollower<RegistryState, RegistryEvent>(scope.Source.Schemas!, scope.Target.Schemas!, scope)
{
    protected override IEnumerable<RegistryEvent> Translate(
        EntryHead head, IReadOnlyList<RegistryEvent> events, PayloadPlan payload) => events;

    protected override async Task<RegistryState> CarryAsync(
        Published<RegistryState> known, CancellationToken cancellationToken)
    {
        var entries = SchemaTexts.Shared(Target.Latest.State, known.State).ToDictionary();
        await foreach (var texts in SchemaTexts.ReadLackingAsync(known.State, Source.Log, entries, cancellationToken))
        {
            var after = Target.After([.. texts], known.TimeMs) with { Note = CarrierNote };
            await Target.AppendAsync(after, [.. texts], default, cancellationToken);
            texts.ForEach(one => entries[one.schemaGuid] = after.EntryNumber);
        }

        return Restoration.registryOfCopy(entries, known.State);
    }

    protected override long OldestEntry(RegistryState state) => SchemaTexts.OldestEntry(state);
}
