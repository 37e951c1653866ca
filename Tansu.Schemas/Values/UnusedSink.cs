namespace Tansu.Schemas.Values;

/// <summary>Drops values without checking their types and ranges.</summary>
internal class UnusedSink : IgnoringSink
{
    /// <summary>The sink for a value that a walker may skip entirely.</summary>
    public static UnusedSink Instance { get; } = new();

    public override ValueSink Part(int index) => Instance;

    internal override void Time(DataKind kind, Int128 value) { }

    internal override void Digits(ReadOnlySpan<byte> unscaled, int scale, DataType type) { }

    internal override void Unfit(ReadOnlySpan<byte> json, string reason) { }
}
