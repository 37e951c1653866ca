using Tansu.Codec;
using Tansu.Domain;

namespace Tansu.Broker.Handlers;

/// <summary>Writes parts of transactions as Kafka does.</summary>
internal static class Transactions
{
    /// <summary>Replaces PRODUCER_FENCED for older versions, which only know INVALID_PRODUCER_EPOCH.</summary>
    public static ErrorCode ForVersion(ErrorCode error, short version, short firstVersionWithFencing) =>
        error == ErrorCode.ProducerFenced && version < firstVersionWithFencing ? ErrorCode.InvalidProducerEpoch : error;

    /// <summary>A transaction's state in Kafka's words.</summary>
    public static string StateOf(Transaction transaction) => transaction.State.Tag switch
    {
        TransactionState.Tags.Ongoing => "Ongoing",
        TransactionState.Tags.PrepareCommit => "PrepareCommit",
        TransactionState.Tags.PrepareAbort => "PrepareAbort",
        TransactionState.Tags.CompleteCommit => "CompleteCommit",
        TransactionState.Tags.CompleteAbort => "CompleteAbort",
        _ => "Empty",
    };
}
