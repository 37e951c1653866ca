using Microsoft.FSharp.Core;
using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;

namespace Tansu.Broker.Handlers;

/// <summary>
/// AlterClientQuotas (API key 49, KIP-546). Version 1 is flexible. The changes of one entity are made together or not
/// at all.
/// </summary>
internal sealed class AlterClientQuotasHandler(ClusterAccess broker) : Handler<AlterClientQuotasRequest, AlterClientQuotasResponse>
{
    public override async ValueTask<AlterClientQuotasResponse?> HandleAsync(
        RequestContext context,
        AlterClientQuotasRequest request)
    {
        var denied = broker.Check(context, Operation.AlterConfigs, ResourceType.Cluster, null);
        var entities = request.Entries.GroupBy(
            static entry => string.Join(", ", entry.Entity.Select(static part => $"{part.EntityType}={part.EntityName ?? "null"}")),
            StringComparer.Ordinal);
        var answers = await SideBySide.RunAsync(entities, async entries =>
        {
            var entry = entries.First();
            var result = denied != ErrorCode.None ? new AlteredResult(denied, null) : await AlterAsync(context, entry, entries.Key, request.ValidateOnly);
            if (entries.Count() > 1)
            {
                // As in Kafka, the first of them has taken effect.
                result = new AlteredResult(ErrorCode.InvalidRequest, Duplicate(entries.Key));
            }

            return new AlterClientQuotasResponse.EntryData
            {
                ErrorCode = result.Error,
                ErrorMessage = result.Message,
                Entity = Array.ConvertAll(entry.Entity, static part => new AlterClientQuotasResponse.EntityData
                {
                    EntityType = part.EntityType,
                    EntityName = part.EntityName,
                }),
            };
        });

        return new AlterClientQuotasResponse { Entries = answers };
    }

    private async ValueTask<AlteredResult> AlterAsync(RequestContext context, AlterClientQuotasRequest.EntryData entry, string name, bool validateOnly)
    {
        if (entry.Ops.DistinctBy(static change => change.Key).Count() < entry.Ops.Length)
        {
            return new AlteredResult(ErrorCode.InvalidRequest, Duplicate(name));
        }

        var judged = ClientQuota.entityOf(Array.ConvertAll(entry.Entity, static part => KeyValuePair.Create(
            part.EntityType, part.EntityName is null ? QuotaName.DefaultName : QuotaName.NewOneName(part.EntityName))));
        if (judged.IsError)
        {
            return new AlteredResult(ErrorCode.InvalidRequest, judged.ErrorValue);
        }

        var changes = Array.ConvertAll(entry.Ops, static change =>
            (change.Key, change.Remove ? default : FSharpValueOption<double>.NewValueSome(change.Value)));
        return await broker.AlterAsync(context, CatalogCommand.NewAlterSecurity(SecurityCommand.NewAlterQuotas(judged.ResultValue, changes), validateOnly));
    }

    private static string Duplicate(string entity) => $"Ignoring duplicate entity ClientQuotaEntity(entries={{{entity}}})";
}
