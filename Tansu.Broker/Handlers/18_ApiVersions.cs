using System.Text.RegularExpressions;
using Tansu.Broker.Network;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;

namespace Tansu.Broker.Handlers;

/// <summary>
/// ApiVersions (API key 18) names the APIs and versions that are served. Version 3 is flexible and brought the client's
/// software (KIP-511), 4 features with a lowest level of 0, 5 the cluster and node that the client expects (KIP-1242).
/// A request in an unknown version gets UNSUPPORTED_VERSION in version 0, with the versions of this API, so that the
/// client can ask again.
/// </summary>
/// <param name="answersFor">Whether this broker serves a cluster's node; null if clients cannot expect others.</param>
internal sealed partial class ApiVersionsHandler(Func<string, int, bool>? answersFor = null)
    : Handler<ApiVersionsRequest, ApiVersionsResponse>, IVersionRefuser
{
    private const short FirstVersionWithSoftware = 3;
    private const short FirstVersionWithLevelZero = 4;
    private const int MaxSoftwareLength = 100;

    private ApiVersionsResponse.ApiVersion[] _served = [];

    /// <summary>Gets the cluster's format level.</summary>
    public Func<int> Level { get; init; } = static () => FormatLevel.Highest;

    /// <summary>Gets the cluster's number of shards.</summary>
    public Func<int> ShardCount { get; init; } = static () => 1;

    /// <summary>Sets the served APIs. The caller does so once, when all handlers exist.</summary>
    public void Describe(ApiTable apis)
    {
        _served = [.. apis.All.Select(Describe)];
    }

    public override ValueTask<ApiVersionsResponse?> HandleAsync(RequestContext context, ApiVersionsRequest request)
    {
        var error = Check(context.Version, request);
        if (error == ErrorCode.None
            && context.Version >= FirstVersionWithSoftware
            && request.ClientSoftwareName.Length + request.ClientSoftwareVersion.Length < MaxSoftwareLength)
        {
            context.Connection.Software = $"{request.ClientSoftwareName} {request.ClientSoftwareVersion}";

            // A new client begins with 1, and may have to ask a second time in a lower version.
            context.Connection.IsReconnected = context.CorrelationId > 2;
        }

        var (level, shards) = (Level(), ShardCount());
        var response = error == ErrorCode.None
            ? new ApiVersionsResponse
            {
                ApiKeys = _served,
                SupportedFeatures =
                [
                    .. Features.All
                        .Where(feature => feature.LowestLevel > 0 || context.Version >= FirstVersionWithLevelZero)
                        .Select(static feature => new ApiVersionsResponse.SupportedFeatureKey
                        {
                            Name = feature.Name,
                            MinVersion = feature.LowestLevel,
                            MaxVersion = feature.HighestLevel,
                        }),
                ],
                FinalizedFeaturesEpoch = level - FormatLevel.Lowest + shards - 1,
                FinalizedFeatures =
                [
                    .. Features.All.Select(feature => new ApiVersionsResponse.FinalizedFeatureKey
                    {
                        Name = feature.Name,
                        MinVersionLevel = feature.LevelAt(level, shards),
                        MaxVersionLevel = feature.LevelAt(level, shards),
                    }),
                ],
            }
            : new ApiVersionsResponse { ErrorCode = error };
        return new ValueTask<ApiVersionsResponse?>(response);
    }

    public Reply? RefuseVersion(int correlationId)
    {
        var refusal = new ApiVersionsResponse { ErrorCode = ErrorCode.UnsupportedVersion, ApiKeys = [Describe(this)] };
        return Write(refusal, version: 0, correlationId, borrowed: null);
    }

    private ErrorCode Check(short version, ApiVersionsRequest request) => request switch
    {
        _ when version >= FirstVersionWithSoftware && !(IsName(request.ClientSoftwareName) && IsName(request.ClientSoftwareVersion)) =>
            ErrorCode.InvalidRequest,
        { ClusterId: null, NodeId: -1 } => ErrorCode.None,
        { ClusterId: null } or { NodeId: -1 } => ErrorCode.InvalidRequest,

        // The client knows this address from another cluster or node, so it must start again with its bootstrap
        // servers.
        _ when answersFor?.Invoke(request.ClusterId, request.NodeId) == false => ErrorCode.RebootstrapRequired,
        _ => ErrorCode.None,
    };

    private static ApiVersionsResponse.ApiVersion Describe(Handler handler) => new()
    {
        ApiKey = handler.ApiKey,
        MinVersion = handler.LowestAdvertisedVersion,
        MaxVersion = handler.HighestVersion,
    };

    private static bool IsName(string text) => SoftwareName().IsMatch(text);

    // Kafka's rule: letters, digits, '-' and '.', with a letter or digit at both ends.
    [GeneratedRegex(@"^[A-Za-z0-9](?:[A-Za-z0-9.\-]*[A-Za-z0-9])?\z")]
    private static partial Regex SoftwareName();
}
