using System.Buffers;
using Tansu.Broker.Network;
using Tansu.Client;
using Tansu.Codec;

namespace Tansu.Web.Http;

/// <summary>Carries Kafka requests and replies between a site and the broker's handlers, without a socket.</summary>
internal static class LocalFrames
{
    /// <summary>Copies a request into memory of the broker's budget. The caller disposes the frame.</summary>
    public static async ValueTask<FrameBuffer> CopyAsync(
        KafkaWriter request, RequestBudget budget, bool followsProduce, CancellationToken cancellationToken)
    {
        var frame = await FrameBuffer.RentAsync(budget, request.Length, rank: 0, followsProduce, cancellationToken);
        try
        {
            if (frame.Free.Length < request.Length)
            {
                await frame.GrowAsync(cancellationToken);
            }
        }
        catch
        {
            frame.Dispose();
            throw;
        }

        request.Payload().CopyTo(frame.Free.Span);
        frame.Advance(request.Length);
        return frame;
    }

    /// <summary>Copies a reply without its length.</summary>
    public static ReplyFrame Copy(Reply reply)
    {
        var copy = new ReplyFrame(reply.Length);
        var free = copy.Bytes;
        var lengthBytes = sizeof(int);
        foreach (var piece in reply.Frame)
        {
            piece[lengthBytes..].CopyTo(free);
            free = free[(piece.Length - lengthBytes)..];
            lengthBytes = 0;
        }

        return copy;
    }
}
