using System.Text;
using Tansu.Adapters.Memory;
using Tansu.Codec;

namespace Tansu.Broker.Requests;

/// <summary>
/// Limits the memory of the objects that the broker makes of requests, and of responses that list its state. Both can
/// be a hundred times as large as the request's bytes. See docs/internals/memory.md.
/// </summary>
/// <param name="limitBytes">The most memory for one request or response. The budgets are shares of it.</param>
/// <param name="recompressionBytes">The limit of <see cref="Recompressed"/>, and of the codecs' buffers.</param>
internal sealed class MessageBudget(long limitBytes, long recompressionBytes)
{
    /// <summary>Requests and responses up to this cost need no budget, so they never wait. 16 KiB.</summary>
    public const int FreeBytes = 16 * 1024;

    /// <summary>A request above this cost is wide: it has more than about 2,000 array elements. 1 MiB.</summary>
    public const int NarrowBytes = 1024 * 1024;

    /// <summary>The memory that an item of a response is counted with: its object and its bytes in the reply.</summary>
    public const int ItemBytes = 128;

    /// <summary>A member's data is in its request, the state, an entry, a snapshot, and several replies.</summary>
    private const int GroupDataCopies = 8;

    /// <summary>Counting a response leaves its thread to other clients after this many parts.</summary>
    private const int PartsAtOnce = 2048;

    private readonly ByteBudget _wide = new(limitBytes);
    private readonly ByteBudget _narrow = new(limitBytes / 4);

    // Fetches wait on purpose, and the members of a group join all at once. Producers must not wait behind them.
    private readonly ByteBudget _narrowFetches = new(limitBytes / 2);
    private readonly ByteBudget _rebalances = new(limitBytes / 8);

    // A request holds its own memory while it waits for that of its response, so the two need separate budgets.
    private readonly ByteBudget _responses = new(limitBytes / 2);

    /// <summary>The most memory for one request or response.</summary>
    public long LimitBytes => limitBytes;

    /// <summary>The budget of batches that have got their topic's codec, until they are stored.</summary>
    public ByteBudget Recompressed { get; } = new(Math.Min(limitBytes, recompressionBytes));

    /// <summary>
    /// The buffers for recompression and schema validation. A request that exceeds this budget runs alone. It is apart
    /// from <see cref="Recompressed"/>, so that such a request waits for no commit.
    /// </summary>
    public ByteBudget CodecBuffers { get; } = new(Math.Min(limitBytes, recompressionBytes));

    /// <summary>Lets one wide request at a time be read to find its cost.</summary>
    public Lock Measuring { get; } = new();

    /// <summary>Whether a request waits for memory.</summary>
    public bool HasWaiters => All.Any(static budget => budget.HasWaiters);

    /// <summary>The bytes in use now.</summary>
    public long HeldBytes => All.Sum(static budget => budget.HeldBytes);

    private ByteBudget[] All => [_wide, _narrow, _narrowFetches, _rebalances, _responses, Recompressed, CodecBuffers];

    /// <summary>The bytes of a string in a reply.</summary>
    public static long BytesOf(string? text) => Encoding.UTF8.GetByteCount(text ?? "");

    /// <summary>The memory of an item of a response that has a name.</summary>
    public static long ItemOf(string? name) => ItemBytes + BytesOf(name);

    /// <summary>The bytes that a request's command copies, which <see cref="KafkaReader.CostBytes"/> omits.</summary>
    public static int CopiedBytesOf(short apiKey, int length) =>
        apiKey is ApiKeys.JoinGroup or ApiKeys.SyncGroup ? length : 0;

    /// <summary>The budget for a request with this <see cref="KafkaReader.CostBytes"/>.</summary>
    public ByteBudget For(short apiKey, long costBytes) => apiKey switch
    {
        ApiKeys.JoinGroup or ApiKeys.SyncGroup => _rebalances,
        _ when costBytes > NarrowBytes => _wide,
        ApiKeys.Fetch or ApiKeys.ShareFetch => _narrowFetches,
        _ => _narrow,
    };

    /// <summary>Waits for the memory of a response.</summary>
    /// <exception cref="CloseConnectionException">The response is above the limit.</exception>
    public ValueTask<HeldMemory> HoldResponseAsync(long bytes, CancellationToken cancellationToken) => bytes > limitBytes
        ? throw Refusal("the response to its request")
        : HeldMemory.TakeAsync(_responses, bytes, cancellationToken);

    /// <summary>
    /// Waits for the memory of a response that grows with the state, and holds it until the reply has been sent. A
    /// handler calls this once, before it makes the response.
    /// </summary>
    /// <param name="context">The request.</param>
    /// <param name="partBytes">The memory of each part. Counting ends at the limit, and so takes bounded time.</param>
    /// <exception cref="CloseConnectionException">The response is above the limit.</exception>
    public async ValueTask HoldResponseAsync(RequestContext context, IEnumerable<long> partBytes)
    {
        long bytes = 0;
        var parts = 0;
        foreach (var part in partBytes.TakeWhile(_ => bytes <= limitBytes))
        {
            bytes += part;
            if (++parts % PartsAtOnce == 0)
            {
                await Task.Yield();
            }
        }

        if (bytes > FreeBytes)
        {
            context.ResponseMemory = await HoldResponseAsync(bytes, context.ClientGone);
            context.DisposeAfterReply(context.ResponseMemory);
        }
    }

    /// <summary>Holds memory for items that a response can do without; false if the memory is not free now.</summary>
    public bool TryHoldItems(RequestContext context, int items)
    {
        var bytes = (long)items * ItemBytes;
        if (!_responses.TryHold(bytes))
        {
            return false;
        }

        context.DisposeAfterReply(new HeldMemory(_responses, bytes));
        return true;
    }

    /// <summary>Refuses a response whose archived parts have grown to this size.</summary>
    /// <exception cref="CloseConnectionException">The response is above the limit.</exception>
    public void CheckResponse(long bytes)
    {
        if (bytes > limitBytes)
        {
            throw Refusal("the response to its request");
        }
    }

    /// <summary>Refuses a member's metadata or assignments if their copies would take too much memory.</summary>
    /// <exception cref="CloseConnectionException">The request is too long.</exception>
    public void CheckGroupData(RequestContext context)
    {
        if ((long)context.Length * GroupDataCopies > limitBytes)
        {
            throw Refusal("the data for its group");
        }
    }

    /// <summary>The exception that closes the connection of a message above the limit.</summary>
    public CloseConnectionException Refusal(string subject) => new(
        $"{subject} needs more than {limitBytes >> 20} MiB of memory; ask for less at a time, or start the broker with a larger --memory-limit");
}
