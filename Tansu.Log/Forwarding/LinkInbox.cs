namespace Tansu.Log;

/// <summary>The writer's messages that wait for a replica's loop. Any thread adds them; the loop takes them.</summary>
internal sealed class LinkInbox
{
    /// <summary>
    /// Beyond this many bytes, entries without replies are dropped. The loop reads them from the store.
    /// </summary>
    private const int MaxBytes = 4 * 1024 * 1024;

    /// <summary>The memory of a message besides its bytes.</summary>
    private const int OverheadBytes = 128;

    private readonly Queue<LogMessage> _waiting = new();
    private long _bytes;

    public void Add(LogMessage message)
    {
        lock (_waiting)
        {
            if (_bytes < MaxBytes || message is not { Kind: LogMessageKind.Committed, Number: 0 })
            {
                _waiting.Enqueue(message);
                _bytes += message.Rest.Length + (message.Preview?.Length ?? 0) + OverheadBytes;
            }
        }
    }

    /// <summary>Takes all waiting messages, in their order.</summary>
    public LogMessage[] Take()
    {
        lock (_waiting)
        {
            var taken = _waiting.ToArray();
            _waiting.Clear();
            _bytes = 0;
            return taken;
        }
    }
}
