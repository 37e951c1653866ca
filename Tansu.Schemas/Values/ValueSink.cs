namespace Tansu.Schemas.Values;

/// <summary>Takes the values of one <see cref="DataType"/>. It refuses by <see cref="SchemaException"/>.</summary>
public abstract class ValueSink
{
    /// <summary>Takes null, for any kind.</summary>
    public abstract void Null();

    /// <summary>Takes a boolean, a whole number, a date or a time.</summary>
    public abstract void Number(long value);

    /// <summary>Takes a whole number that may exceed a long. Returns false, and takes nothing, if it cannot.</summary>
    public virtual bool TryInteger(Int128 value)
    {
        var fits = value == (long)value;
        if (fits)
        {
            Number((long)value);
        }

        return fits;
    }

    /// <summary>Takes a float or a double.</summary>
    public abstract void Real(double value);

    /// <summary>Takes a decimal without its scale.</summary>
    public abstract void Unscaled(Int128 value);

    /// <summary>Takes text or bytes.</summary>
    public abstract void Bytes(ReadOnlySpan<byte> value);

    /// <summary>Begins a struct, a list or a map.</summary>
    public abstract void Begin();

    /// <summary>
    /// Returns the sink of a part. Each part of a struct gets one value, in any order. Part 0 of a list or a map begins
    /// the next element or entry.
    /// </summary>
    public abstract ValueSink Part(int index);

    /// <summary>Ends a struct, a list or a map.</summary>
    public abstract void End();

    /// <summary>Takes a date or a time that may be out of range.</summary>
    internal virtual void Time(DataKind kind, Int128 value) => Number(DatumWalker.Checked(kind, value));

    /// <summary>Takes a big-endian decimal that may have more digits than its type.</summary>
    internal virtual void Digits(ReadOnlySpan<byte> unscaled, int scale, DataType type) =>
        Unscaled(Decimals.Shift(Decimals.OfBytes(unscaled), (long)type.Scale - scale, type.Precision));

    /// <summary>Takes the JSON of a value that does not fit its type.</summary>
    internal virtual void Unfit(ReadOnlySpan<byte> json, string reason) => throw new SchemaException(reason);
}
