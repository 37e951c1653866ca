namespace Tansu.Engine.Work;

/// <summary>A step needs more than <see cref="WorkBudget.StepBytes"/>. The message is for the client.</summary>
public sealed class WorkTooLargeException(string subject, long limitBytes)
    : Exception($"{subject} needs more than {limitBytes >> 20} MiB of the broker's memory. "
        + "Make it smaller, or raise --memory-limit.");

/// <summary>Work has waited for its turn for too long. The message is for the client.</summary>
public sealed class WorkBusyException()
    : TimeoutException("The broker's memory is in use by other large requests. Try again.");

/// <summary>Ends the first run of work that needs a turn. Only <see cref="WorkBudget"/> may catch it.</summary>
public sealed class TurnNeededException(long bytes) : Exception("The work needs a turn.")
{
    /// <summary>The memory that the work has asked for so far.</summary>
    public long Bytes => bytes;
}
