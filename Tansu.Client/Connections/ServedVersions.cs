using Tansu.Codec;
using Tansu.Codec.Messages;

namespace Tansu.Client;

/// <summary>The APIs and versions that a broker serves.</summary>
internal sealed class ServedVersions
{
    private readonly Dictionary<short, (short Lowest, short Highest)> _byKey = [];

    /// <summary>The versions of a broker that has not told them yet.</summary>
    public static readonly ServedVersions None = new(new ApiVersionsResponse());

    /// <summary>Reads a broker's response.</summary>
    public ServedVersions(ApiVersionsResponse response)
    {
        foreach (var api in response.ApiKeys)
        {
            _byKey[api.ApiKey] = (api.MinVersion, api.MaxVersion);
        }
    }

    /// <summary>
    /// Returns the highest version that the broker, the codec and the caller have; null if there is none.
    /// </summary>
    /// <param name="highest">The highest version that the caller can use.</param>
    public short? Find<TRequest>(short highest = short.MaxValue)
        where TRequest : IMessage<TRequest>
    {
        if (!_byKey.TryGetValue(TRequest.ApiKey, out var served))
        {
            return null;
        }

        var version = Math.Min(Math.Min(served.Highest, TRequest.HighestVersion), highest);
        return version >= served.Lowest && version >= TRequest.LowestVersion ? version : null;
    }
}
