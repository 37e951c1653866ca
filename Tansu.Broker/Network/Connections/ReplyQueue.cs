using System.Threading.Channels;
using Tansu.Adapters.Threads;
using Tansu.Codec;

namespace Tansu.Broker.Network;

/// <summary>
/// The unanswered requests of one connection. The loop that reads adds them. <see cref="SendAllAsync"/> sends their
/// replies in the same order, and then releases their memory.
/// </summary>
internal sealed class ReplyQueue(Wire wire, ConnectionOptions options, ConnectionLog log)
{
    private readonly InFlightLimit _inFlight = new(options.MaxInFlightBytes);
    private readonly AnswerOrder _answers = new();
    private readonly List<PendingRequest> _gathered = [];

    // Continue synchronously: the thread that starts a request then also sends its reply, if that is ready.
    private readonly Channel<PendingRequest> _pending = Channel.CreateUnbounded<PendingRequest>(
        new UnboundedChannelOptions { SingleReader = true, SingleWriter = true, AllowSynchronousContinuations = true });

    /// <summary>Whether the loop that reads has seen a failed request and ends by itself.</summary>
    private volatile bool _isReadingOver;

    /// <summary>Whether no request is being read, handled or answered.</summary>
    public bool IsEmpty => _inFlight.Requests == 0;

    /// <summary>Waits until there is room for a request of this length, and takes it.</summary>
    public ValueTask ReserveAsync(int bytes, bool followsProduce) => _inFlight.EnterAsync(
        bytes, followsProduce ? options.MaxInFlightProduces : options.MaxInFlightRequests, wire.Closed);

    /// <summary>Waits until every request in the queue has its reply.</summary>
    public ValueTask UntilAllAnsweredAsync() => _answers.UntilAllAnsweredAsync(wire.Closed);

    /// <summary>Adds a started request, for which room was reserved.</summary>
    /// <returns>False if the request has failed already. The caller then reads no more.</returns>
    public bool Add(FrameBuffer frame, ValueTask<Reply?> reply)
    {
        Invariant.Require(!_isReadingOver, "no request follows a failed one");
        var isRefused = _isReadingOver = reply.IsFaulted;
        _answers.Start();
        var isAdded = _pending.Writer.TryWrite(new PendingRequest(frame, reply));
        Invariant.Require(isAdded, "no request is added to a complete queue");
        return !isRefused;
    }

    /// <summary>Notes that no more requests come.</summary>
    public void Complete() => _pending.Writer.Complete();

    /// <summary>Sends replies until the queue is complete and empty.</summary>
    public async Task SendAllAsync()
    {
        var requests = _pending.Reader;
        var isBroken = false;
        while (await requests.WaitToReadAsync().ConfigureAwait(false))
        {
            while (requests.TryRead(out var request))
            {
                // Take every request, even if the connection is broken: only this loop releases their memory.
                _gathered.Add(request);
                try
                {
                    request.Taken = await request.Replying.ConfigureAwait(false);
                    isBroken |= !Gather(request.Taken, isBroken);
                }
#pragma warning disable CA1031 // The connection is the boundary: a bug in one request must not end the others.
                catch (Exception error)
#pragma warning restore CA1031
                {
                    Report(error);
                    isBroken = true;
                }

                // Send ready replies together: one commit answers several requests, the first of them last.
                if (!isBroken && wire.Sender.GatheredBytes < ReplySender.GatherBytes
                    && requests.TryPeek(out var next) && next.Replying.IsCompleted)
                {
                    continue;
                }

                isBroken |= !await FlushAsync().ConfigureAwait(false);
                // With TLS let the loop that reads end the connection in order. Otherwise librdkafka shows an error of
                // OpenSSL instead of its own explanation.
                if (isBroken && (wire.Tls is null || !_isReadingOver))
                {
                    wire.Abort();
                }
            }
        }

        Invariant.Require(_gathered.Count == 0, "the queue of a connection ends with all its requests released");
    }

    /// <summary>Adds a reply to those to be sent. False if the connection must end.</summary>
    private bool Gather(Reply? reply, bool isBroken)
    {
        if (reply is not null && !isBroken)
        {
            wire.Sender.Gather(reply);
        }

        // Count no reply that ends the connection, and none for a failed request: later requests of the client must not
        // take effect.
        if (reply is { EndsConnection: true })
        {
            return false;
        }

        _answers.Answer();
        return true;
    }

    /// <summary>Logs the failure of a request, unless it is an ordinary end of the connection.</summary>
    private void Report(Exception error)
    {
        if (error is CloseConnectionException reason)
        {
            log.ClosingFor(reason);
        }
        else if (error is not RequestDroppedException
            && !(error is OperationCanceledException && wire.Closed.IsCancellationRequested))
        {
            log.IsEndedByRequest = true;
            log.Error(error, "Closing the connection from {RemoteAddress}: a request failed");
        }
    }

    /// <summary>Sends the gathered replies and releases their requests. False if the connection is broken.</summary>
    private async ValueTask<bool> FlushAsync()
    {
        try
        {
            var begunAt = options.TimeProvider.GetTimestamp();
            await wire.Sender.SendAsync().ConfigureAwait(false);
            var sentAt = options.TimeProvider.GetTimestamp();
            foreach (var request in _gathered)
            {
                request.Tell(begunAt, sentAt);
            }

            return true;
        }
        catch (Exception error) when (wire.IsEnd(error))
        {
            return false;
        }
#pragma warning disable CA1031 // The connection is the boundary, and its requests must be released after any exception.
        catch (Exception error)
#pragma warning restore CA1031
        {
            log.Error(error, "Closing the connection from {RemoteAddress}: failed to send a response");
            return false;
        }
        finally
        {
            wire.Touch();
            foreach (var request in _gathered)
            {
                request.Dispose();
                _inFlight.Leave(request.Length);
            }

            _gathered.Clear();
        }
    }
}
