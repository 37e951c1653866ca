namespace Tansu.Client.Operations;

/// <summary>An operation, with the id by which a repeated call finds the job that the first has started.</summary>
internal sealed record OperationCall(ClusterOperation Operation, Guid Id);

/// <summary>A broker's answer to a call.</summary>
/// <param name="Report">The result, or the part of it that a running job has; null if there is none yet.</param>
/// <param name="Step">The present step of a running job, as words for the operator; null at the end.</param>
internal sealed record OperationAnswer(object? Report, string? Step = null);

/// <summary>Runs Tansu's own operations, for the tool and for the console.</summary>
/// <param name="ask">Brings a call to a broker's service.</param>
internal sealed class OperationClient(Func<OperationCall, CancellationToken, Task<OperationAnswer>> ask)
{
    /// <summary>Creates a client that reaches the service by Kafka's protocol.</summary>
    public OperationClient(KafkaClient client)
        : this(new RemoteOperations(client).AskAsync)
    {
    }

    /// <summary>Receives the present step a few times a second, while the broker works.</summary>
    public Action<string>? OnStep { get; init; }

    /// <summary>The id with which an operation finds the job that it has started earlier; null for a new job.</summary>
    public Guid? JobId { get; init; }

    /// <summary>Asks once, and starts the operation's job if the broker does not know it.</summary>
    /// <exception cref="KafkaClientException">The broker refuses, has failed, or lacks the operation.</exception>
    public async Task<(TReport? Report, string? Step)> AskAsync<TReport>(
        ClusterOperation<TReport> operation, Guid id, CancellationToken cancellationToken)
        where TReport : class
    {
        var answer = await ask(new(operation, id), cancellationToken);
        return ((TReport?)answer.Report, answer.Step);
    }

    /// <summary>Waits for the result, which may take minutes. The client's timeout applies to each request.</summary>
    /// <exception cref="KafkaClientException">The broker refuses, has failed, or lacks the operation.</exception>
    public async Task<TReport> RunAsync<TReport>(
        ClusterOperation<TReport> operation, CancellationToken cancellationToken)
        where TReport : class
    {
        var id = JobId ?? Guid.NewGuid();
        while (true)
        {
            var (report, step) = await AskAsync(operation, id, cancellationToken);
            if (step is null)
            {
                return report!;
            }

            OnStep?.Invoke(step);
        }
    }
}
