namespace Tansu.Codec;

/// <summary>A generated message that brokers write to the store.</summary>
/// <typeparam name="TSelf">The message's own type.</typeparam>
public interface IStoredMessage<TSelf> : IMessage<TSelf>
    where TSelf : IStoredMessage<TSelf>
{
    /// <summary>The format level that each version needs, from version 0 on.</summary>
    static abstract ReadOnlySpan<byte> FormatLevels { get; }
}
