namespace Tansu.Tool.Consistency;

/// <summary>The operations of all clients of a cluster, in real-time order. Not thread-safe.</summary>
public sealed class ClientHistory
{
    private readonly List<ClientOperation> _operations = [];
    private readonly List<(long From, long To)> _rollbacks = [];

    /// <summary>The logical time, which counts invocations and completions.</summary>
    public long Now { get; private set; }

    /// <summary>The number of acknowledged records.</summary>
    public int Acknowledged { get; private set; }

    /// <summary>The operations, in the order of their invocation.</summary>
    public IReadOnlyList<ClientOperation> Operations => _operations;

    /// <summary>Records the start of an operation, and returns the operation.</summary>
    public T Invoke<T>(T operation)
        where T : ClientOperation
    {
        operation.InvokedAt = ++Now;
        _operations.Add(operation);
        return operation;
    }

    /// <summary>Records the end of an operation.</summary>
    public void Complete(ClientOperation operation, OperationResult result)
    {
        operation.CompletedAt = ++Now;
        operation.Result = result;
        if (operation is RecordSend && result == OperationResult.Succeeded)
        {
            Acknowledged++;
        }
    }

    /// <summary>Records that the store has just lost its writes since an earlier value of <see cref="Now"/>.</summary>
    public void NoteRollback(long point) => _rollbacks.Add((point, Now));

    /// <summary>Whether the store may have lost the operation, or a part of its transaction.</summary>
    internal bool MayBeRolledBack(ClientOperation operation)
    {
        var whole = (operation as ClientWrite)?.Transaction ?? operation;
        return _rollbacks.Exists(lost => whole.InvokedAt <= lost.To && whole.SucceededAt > lost.From);
    }

    /// <summary>
    /// Whether the store may have lost an observed record. An abandoned attempt can store a duplicate long after its
    /// retry was acknowledged, so only the read shows when that was.
    /// </summary>
    internal bool MayBeRolledBack(Observation seen) =>
        seen.Send is { } send
        && (MayBeRolledBack(send)
            || (send is { MayRepeat: true, Offset: >= 0 } && seen.Offset > send.Offset
                && _rollbacks.Exists(lost => send.InvokedAt <= lost.To)
                && seen.Observer is RecordPoll poll && MaySeeLostWrites(poll)));

    /// <summary>Whether the poll may have passed offsets that were reused after a rollback.</summary>
    internal bool MaySeeLostWrites(RecordPoll poll) =>
        !poll.IsFinal && _rollbacks.Exists(lost => poll.CompletedAt > lost.From);

    internal IEnumerable<T> Successful<T>()
        where T : ClientOperation =>
        _operations.OfType<T>().Where(static operation => operation.Result == OperationResult.Succeeded);
}
