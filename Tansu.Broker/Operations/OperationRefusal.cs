using Tansu.Client;
using Tansu.Codec;

namespace Tansu.Broker.Operations;

/// <summary>Makes the exceptions that end an operation. The tool gets the same ones from the response.</summary>
internal static class OperationRefusal
{
    /// <summary>Refuses with an error code and a reason.</summary>
    public static KafkaClientException Of(ErrorCode code, string reason) => new(KafkaError.Of(code, reason)!);

    /// <summary>Refuses with POLICY_VIOLATION, which no client retries.</summary>
    public static KafkaClientException Of(string reason) => Of(ErrorCode.PolicyViolation, reason);
}
