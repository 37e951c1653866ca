using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;

namespace Tansu.Broker.Handlers;

/// <summary>
/// UpdateFeatures (API key 57, KIP-584). Version 1 brought kinds of changes (KIP-778), 2 one outcome for all
/// (KIP-1022). Only the number of shards can change, and only upwards. Setting a feature to its current level succeeds.
/// </summary>
internal sealed class UpdateFeaturesHandler(ClusterAccess access) : Handler<UpdateFeaturesRequest, UpdateFeaturesResponse>
{
    private const short FirstVersionWithOneOutcome = 2;

    public override async ValueTask<UpdateFeaturesResponse?> HandleAsync(
        RequestContext context,
        UpdateFeaturesRequest request)
    {
        var (admin, denied) = access.EnterCluster(context, Operation.Alter);
        var result = admin is null ? new AlteredResult(denied, null) : await UpdateAsync(context, request);
        var response = new UpdateFeaturesResponse { ErrorCode = result.Error, ErrorMessage = result.Message };
        if (context.Version < FirstVersionWithOneOutcome && result.Error == ErrorCode.None)
        {
            response.Results = Array.ConvertAll(request.FeatureUpdates, static update => new UpdateFeaturesResponse.UpdatableFeatureResult
            {
                Feature = update.Feature,
            });
        }

        return response;
    }

    private async Task<AlteredResult> UpdateAsync(RequestContext context, UpdateFeaturesRequest request)
    {
        var updates = request.FeatureUpdates.ToLookup(static update => update.Feature is FormatLevel.Feature or Catalog.ShardCountFeature);
        if (updates[false].FirstOrDefault(update => update.MaxVersionLevel != Features.LevelOf(update.Feature)) is { } changed)
        {
            return new AlteredResult(
                ErrorCode.InvalidUpdateVersion,
                $"Invalid update version {changed.MaxVersionLevel} for feature {changed.Feature}. Its level is "
                + $"{Features.LevelOf(changed.Feature)}; it is determined by the Tansu version, "
                + "and cannot be changed.");
        }

        var result = new AlteredResult(ErrorCode.None, null);
        if (updates[true].LastOrDefault(static update => update.Feature == FormatLevel.Feature) is { } format)
        {
            result = await access.AlterAsync(
                context, CatalogCommand.NewRaiseClusterLevel(format.MaxVersionLevel, request.ValidateOnly));
        }

        return result.Error == ErrorCode.None
            && updates[true].LastOrDefault(static update => update.Feature == Catalog.ShardCountFeature) is { } shards
            ? await access.AlterAsync(context, CatalogCommand.NewRaiseShardCount(shards.MaxVersionLevel, request.ValidateOnly))
            : result;
    }
}
