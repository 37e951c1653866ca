using Tansu.Domain.Schemas;

namespace Tansu.Engine.Schemas;

/// <summary>The registry refuses a request. The message is for the person who sent it.</summary>
public sealed class RegistryException(RegistryError code, string message) : Exception(message)
{
    /// <summary>Makes the exception of a refusal by the rules.</summary>
    public RegistryException(RegistryRefusal refusal)
        : this(refusal.Code, refusal.Message)
    {
    }

    /// <summary>The reason, by its number in Confluent's API.</summary>
    public RegistryError Code { get; } = code;
}
