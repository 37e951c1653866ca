namespace Tansu.Codec.Records;

/// <summary>The parts of a record that validation needs.</summary>
internal readonly record struct RecordOutline(int OffsetDelta, long TimestampDelta, bool HasKey);

/// <summary>Goes through the records of a batch, compressed or not.</summary>
internal interface IRecordOutlines
{
    /// <summary>Whether no byte is left.</summary>
    bool IsAtEnd { get; }

    /// <summary>Moves past the next record. False if the bytes are not a record.</summary>
    bool TryNextOutline(out RecordOutline outline);
}
