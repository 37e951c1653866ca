namespace Tansu.Codec.Records;

/// <summary>The result of validating the records that a client sent for one partition.</summary>
/// <param name="Outcome">Valid, or the first fault found.</param>
/// <param name="Header">The header of the batch; empty when there is none to read.</param>
/// <param name="Faults">
/// The refused records in their order, up to <see cref="MostFaults"/>. Empty if the whole batch is at fault, or valid.
/// </param>
/// <param name="MaxTimestampMs">
/// The largest timestamp of the records if the validator read them, else that of the header. The two may differ;
/// <see cref="RecordBatchEditor.SetMaxTimestamp"/> corrects the header.
/// </param>
public readonly record struct RecordBatchValidation(
    RecordBatchOutcome Outcome,
    RecordBatchHeader Header,
    IReadOnlyList<RecordFault> Faults,
    long MaxTimestampMs)
{
    /// <summary>The most faults that are listed. A small compressed batch may hold millions of records.</summary>
    public const int MostFaults = 10_000;

    /// <summary>The length of the records without compression; 0 if the validator has not read them.</summary>
    public long RecordsBytes { get; init; }

    /// <summary>Whether the batch may be stored.</summary>
    public bool IsValid => Outcome == RecordBatchOutcome.Valid;
}
