/// The time of batches in topics with LogAppendTime, which the shard assigns with the offset (docs/decisions/0065).
[<RequireQualifiedAccess>]
module Tansu.Domain.AppendTime

/// The `MaxTimestampMs` of a batch that gets its time from the shard.
[<Literal>]
let Unassigned = System.Int64.MinValue

/// The append time of a batch at a position of the payload: the entry's time, which never goes backwards. A chunk has
/// only one append time, so a batch that extends the chunk of an earlier entry gets the time of that chunk.
let assign (context: DecideContext) (position: int) (partition: Partition) =
    match context.DataObject with
    | NonNull name when not partition.Chunks.IsEmpty ->
        let last = partition.Chunks.Last

        if last.Source = DataObject name && last.Position + last.Length = position then
            last.MaxTimestampMs
        else
            context.NowMs
    | _ -> context.NowMs
