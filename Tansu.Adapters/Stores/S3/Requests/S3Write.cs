namespace Tansu.Adapters.Stores;

/// <summary>
/// Follows the attempts of one PUT. An attempt without a final response may take effect at any time, so no later
/// response proves that the write had none.
/// </summary>
/// <param name="condition">The write's condition.</param>
/// <param name="isLimited">Whether the server allows only one write per second to an object.</param>
internal sealed class S3Write(ObjectCondition condition, bool isLimited)
{
    /// <summary>The error of the latest attempt that may have taken effect.</summary>
    private Exception? _unsure;

    /// <summary>Notes a failed attempt, and decides whether to repeat it.</summary>
    public RetryVerdict Judge(Exception error)
    {
        var fault = S3Errors.Classify(error);
        if (fault is S3Fault.Unsure or S3Fault.TooMany)
        {
            _unsure = error;
        }

        // The caller of a compare-and-swap reads the object again, and decides anew.
        var verdict = S3Errors.Judge(error);
        var isCallers = condition.ETag is not null || (isLimited && fault == S3Fault.TooMany);
        return isCallers && verdict != RetryVerdict.Response ? RetryVerdict.Final : verdict;
    }

    /// <summary>Returns the result of all attempts, given the error of the last.</summary>
    public S3PutResult ResultOf(Exception error)
    {
        var fault = S3Errors.Classify(error);
        if (_unsure is null || condition == default || fault is S3Fault.Unsure or S3Fault.TooMany)
        {
            return new(error, fault, string.Empty);
        }

        var unconfirmed = fault == S3Fault.ConditionFailed
            ? new ObjectServerException(0, S3Fault.Unsure, "the store did not confirm the write.", _unsure)
            {
                IsOwnConflict = true,
            }
            : _unsure;
        return new(unconfirmed, S3Fault.Unsure, string.Empty);
    }
}
