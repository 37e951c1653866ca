using Tansu.Broker.Network;

namespace Tansu.Broker.Requests;

/// <summary>A handler that answers versions that it does not serve. Only ApiVersions does.</summary>
internal interface IVersionRefuser
{
    /// <summary>Makes the reply to a version that is not served.</summary>
    Reply? RefuseVersion(int correlationId);
}
