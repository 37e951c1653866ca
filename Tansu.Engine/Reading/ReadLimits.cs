namespace Tansu.Engine.Reading;

/// <summary>Limits of one read of a partition.</summary>
/// <param name="MaxBytes">The most bytes to return.</param>
/// <param name="AtLeastOneBatch">Whether to return the first batch even if it is larger.</param>
public readonly record struct ReadLimits(int MaxBytes, bool AtLeastOneBatch)
{
    /// <summary>Whether the client has more to read than one response takes, so that its records are old.</summary>
    public bool IsBehind { get; init; }
}
