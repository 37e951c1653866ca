using Tansu.Broker.Login;

namespace Tansu.Host.KafkaConfig;

/// <summary>A user's password for each variant of SCRAM. Not a record, whose text would show them.</summary>
internal sealed class UserPasswords(string sha256, string sha512)
{
    /// <summary>Whether the user comes from <c>--add-scram</c> or its like, which Kafka stores for good.</summary>
    public bool IsFormatted { get; init; }

    /// <summary>Whether the operator has set a different password for each variant.</summary>
    public bool AreSeparate => sha256 != sha512;

    /// <summary>A text that changes with either password. A single password is its own text.</summary>
    public string Joined => AreSeparate ? $"{sha256}\n{sha512}" : sha256;

    /// <summary>The password for one variant.</summary>
    public string Of(ScramMechanism mechanism) => mechanism == ScramMechanism.Sha256 ? sha256 : sha512;
}
