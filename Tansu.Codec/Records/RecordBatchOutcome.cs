namespace Tansu.Codec.Records;

/// <summary>
/// The result of validating the records that a client sent for one partition. Each refusal names its Kafka error code.
/// Where Kafka answers differently, the comment gives the reason.
/// </summary>
/// <remarks>
/// Checked against Kafka's own broker (produce request validation, log append and its validator). The checks run in the
/// order of this list, so a batch with two faults gets the same answer as from Kafka.
/// </remarks>
public enum RecordBatchOutcome
{
    /// <summary>NONE: a single batch that may be stored as it is.</summary>
    Valid = 0,

    /// <summary>INVALID_RECORD: null or no bytes, instead of a batch.</summary>
    Empty,

    /// <summary>
    /// INVALID_RECORD: fewer bytes than the batch's length says. (Kafka treats this as a request without a batch.)
    /// </summary>
    Truncated,

    /// <summary>CORRUPT_MESSAGE: the batch's length is negative, or less than a header.</summary>
    BadLength,

    /// <summary>INVALID_RECORD: message format 0 or 1, which Produce version 3 and later do not allow.</summary>
    OldMagic,

    /// <summary>CORRUPT_MESSAGE: a magic that no message format has.</summary>
    UnknownMagic,

    /// <summary>UNSUPPORTED_COMPRESSION_TYPE: zstd in a Produce version before 7 (KIP-110).</summary>
    CodecNotAllowed,

    /// <summary>
    /// INVALID_RECORD: bytes after the first batch. (Kafka drops such bytes if they are not a batch; no client sends
    /// them.)
    /// </summary>
    MoreThanOneBatch,

    /// <summary>INVALID_RECORD: a base offset other than 0.</summary>
    BadBaseOffset,

    /// <summary>MESSAGE_TOO_LARGE: the batch is larger than the topic's <c>max.message.bytes</c>.</summary>
    TooLarge,

    /// <summary>CORRUPT_MESSAGE: the CRC is not that of the bytes.</summary>
    BadCrc,

    /// <summary>
    /// UNSUPPORTED_COMPRESSION_TYPE: codec 5, 6 or 7. (Kafka answers UNKNOWN_SERVER_ERROR, which clients would retry.)
    /// </summary>
    UnknownCodec,

    /// <summary>
    /// INVALID_RECORD: the record count is not positive, or differs from the last offset delta + 1, or from the number
    /// of records.
    /// </summary>
    BadCount,

    /// <summary>INVALID_RECORD: only the broker writes control batches (transaction markers).</summary>
    ControlBatchFromClient,

    /// <summary>
    /// INVALID_RECORD: a producer id with a negative base sequence or epoch, or a transactional batch without a
    /// producer id. (Kafka would store the last two, which no client can mean.)
    /// </summary>
    BadSequence,

    /// <summary>
    /// INVALID_TIMESTAMP: a record's timestamp is outside the topic's range, or the batch says LogAppendTime. Only
    /// the broker may say that. (Kafka misses it in some cases, because it rewrites the attribute.)
    /// </summary>
    BadTimestamp,

    /// <summary>
    /// CORRUPT_MESSAGE: the records cannot be decompressed. Found only where the validator decompresses them. (Kafka
    /// answers UNKNOWN_SERVER_ERROR.)
    /// </summary>
    BadCompression,

    /// <summary>
    /// MESSAGE_TOO_LARGE: the decompressed records are larger than allowed; the client then splits the batch. Found
    /// only where the validator decompresses them. (Kafka has no such limit.)
    /// </summary>
    DecompressedTooLarge,

    /// <summary>
    /// INVALID_RECORD: a record is malformed, or its offset delta is not its position in the batch. (Kafka checks
    /// the deltas only in compressed batches.)
    /// </summary>
    BadRecord,

    /// <summary>INVALID_RECORD: a record without a key in a compacted topic.</summary>
    MissingKey,
}
