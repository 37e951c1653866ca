using Tansu.Adapters.Memory;
using Tansu.Broker.Http;
using Tansu.Broker.Memory;
using Tansu.Broker.Requests;
using Tansu.Engine.Work;
using Tansu.Web.Http;

namespace Tansu.Host.Http;

/// <summary>Keeps the body, the work and the answer of one request within the <see cref="HttpMemory"/>.</summary>
/// <param name="memory">The budgets; null while the broker starts, when sites read and answer little.</param>
/// <param name="connection">The request's connection.</param>
/// <param name="limits">The port's limits.</param>
internal sealed class HttpExchange(HttpMemory? memory, HttpConnection connection, HttpLimits limits) : IDisposable
{
    /// <summary>The largest body or answer that needs no budget. The number of requests bounds these.</summary>
    public const int FreeBytes = 64 * 1024;

    /// <summary>The least speed of a client whose memory others wait for, after the port's grace period.</summary>
    private const double LeastBytesPerSecond = 4 * 1024 * 1024;

    private static readonly TimeSpan LookInterval = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan BodyPatience = TimeSpan.FromSeconds(10);

    private HeldMemory? _bodyMemory;
    private HeldMemory? _answerMemory;

    /// <summary>Reads a body; null if it has more than the limit.</summary>
    /// <param name="body">The body.</param>
    /// <param name="length">The announced length; null for a body in chunks.</param>
    /// <param name="maxBytes">The limit.</param>
    /// <exception cref="WorkBusyException">The body has got no memory in time.</exception>
    public async Task<byte[]?> ReadAsync(Stream body, long? length, int maxBytes)
    {
        if (length > maxBytes)
        {
            return null;
        }

        // A further byte shows that a body in chunks is too long. A client gets no budget before it has sent a part.
        var mostBytes = (int)(length ?? (maxBytes + 1));
        var bytes = new byte[Math.Min(mostBytes, limits.FreeBodyBytes + 1)];
        connection.Slot.Begin(HttpWait.Client);
        var count = await body.ReadAtLeastAsync(bytes, bytes.Length, false, connection.ConnectionClosed);
        if (count == bytes.Length && count < mostBytes)
        {
            _bodyMemory = memory is null ? null : await WaitForBodyAsync(memory.Bodies, mostBytes);
            using var watch = Watch(_bodyMemory, mostBytes);
            Array.Resize(ref bytes, mostBytes);
            var rest = bytes.AsMemory(count);
            count += await body.ReadAtLeastAsync(rest, rest.Length, false, connection.ConnectionClosed);
        }

        // A body in chunks has reserved the limit, which it must not hold while it waits for its commit.
        var whole = count > maxBytes ? null : count == bytes.Length ? bytes : bytes[..count];
        _bodyMemory?.ShrinkTo(count);
        connection.Slot.Begin(HttpWait.None);
        return whole;
    }

    /// <summary>Lets a site answer, and holds the answer's memory until this object is disposed.</summary>
    public async Task<HttpAnswer> AnswerAsync(IHttpSite site, HttpRequest request)
    {
        var closed = connection.ConnectionClosed;
        async ValueTask<HttpAnswer> MakeAsync()
        {
            var answer = await site.AnswerAsync(request, closed);
            if (memory is not null && answer.Body.Length is > FreeBytes and var bytes)
            {
                // The workspace covers the answer while it waits. The smallest answer goes first.
                await memory.Answers.HoldAsync(bytes, rank: -bytes, closed);
                _answerMemory = new HeldMemory(memory.Answers, bytes);
            }

            return answer;
        }

        try
        {
            return await (memory is null ? MakeAsync() : memory.Work.RunAsync(MakeAsync, closed));
        }
        catch (Exception refusal) when (refusal is WorkBusyException or WorkTooLargeException)
        {
            return site.Refuse(isBusy: refusal is WorkBusyException, refusal.Message);
        }
        finally
        {
            request.DropBody();
            _bodyMemory?.Dispose();
        }
    }

    /// <summary>Watches the sending of the answer, until the result is disposed.</summary>
    public IDisposable? WatchSending(HttpAnswer answer) => Watch(_answerMemory, answer.Body.Length);

    public void Dispose()
    {
        _bodyMemory?.Dispose();
        _answerMemory?.Dispose();
        connection.Slot.EndRequest();
    }

    private async Task<HeldMemory> WaitForBodyAsync(ByteBudget budget, int bytes)
    {
        using var late = new CancellationTokenSource(BodyPatience, connection.TimeProvider);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(late.Token, connection.ConnectionClosed);
        try
        {
            // The smallest body goes first, and among equals the newest. So a stalled crowd delays others little.
            await budget.HoldAsync(bytes, rank: -bytes, either.Token);
            return new HeldMemory(budget, bytes);
        }
        catch (OperationCanceledException) when (!connection.ConnectionClosed.IsCancellationRequested)
        {
            throw new WorkBusyException();
        }
    }

    /// <summary>
    /// Closes the connection if its client is slow with these bytes while others wait for their memory.
    /// </summary>
    private ITimer? Watch(HeldMemory? held, int bytes) => held is null ? null : connection.TimeProvider.CreateTimer(
        _ =>
        {
            if (held.IsWanted)
            {
                connection.Abort();
            }
        },
        null,
        limits.Grace + TimeSpan.FromSeconds(bytes / LeastBytesPerSecond),
        LookInterval);
}
