using System.Buffers;
using Tansu.Adapters.Links;
using Tansu.Codec;

namespace Tansu.Log;

/// <summary>The payload of an entry that its writer has sent while the append was in flight.</summary>
/// <param name="From">The writer's connection.</param>
/// <param name="Head">The entry's head. The payload counts only for a committed entry with exactly this head.</param>
/// <param name="Length">The bytes of the whole payload.</param>
internal sealed record RecordPreview(Peer From, ReadOnlyMemory<byte> Head, int Length)
{
    public List<ReadOnlyMemory<byte>> Pieces { get; } = [];

    public int ReceivedBytes { get; set; }
}

/// <summary>
/// Carries large payloads to the writer's peers during the PUT, so that they delay neither the replies nor the next
/// commit. A receiver keeps the newest one until the entry is reported. Safe to use from any thread.
/// </summary>
internal sealed class RecordPreviews
{
    /// <summary>Larger messages would go to the large object heap, and cause full garbage collections.</summary>
    private const int PieceBytes = 60 * 1024;

    private readonly Lock _lock = new();
    private RecordPreview? _arriving;

    /// <summary>Sends a head with the payload's length, and then the payload in pieces.</summary>
    public static void Send(Peer peer, string service, ReadOnlyMemory<byte> head, WrittenPayload payload)
    {
        SendOne(payload.Length, new(head));
        for (var rest = Sequences.Of(payload.Slices); !rest.IsEmpty;)
        {
            var piece = rest.Slice(0, Math.Min(PieceBytes, rest.Length));
            SendOne(0, piece);
            rest = rest.Slice(piece.End);
        }

        void SendOne(int length, ReadOnlySequence<byte> bytes)
        {
            using var message = LogMessage.Begin(LogMessageKind.Preview, length, 0);
            foreach (var slice in bytes)
            {
                message.WriteRaw(slice);
            }

            peer.Send(service, message);
        }
    }

    /// <summary>Keeps a message of kind <see cref="LogMessageKind.Preview"/>.</summary>
    public void Add(LogMessage message)
    {
        lock (_lock)
        {
            if (message.Number > 0)
            {
                _arriving = new(message.From, message.Rest, (int)message.Number);
            }
            else if (_arriving is { } preview && preview.From == message.From && preview.ReceivedBytes < preview.Length)
            {
                preview.Pieces.Add(message.Rest);
                preview.ReceivedBytes += message.Rest.Length;
            }
        }
    }

    /// <summary>Takes the payload that a connection has sent; null if there is none, or it is incomplete.</summary>
    public RecordPreview? Take(Peer from)
    {
        lock (_lock)
        {
            if (_arriving is not { } preview || preview.From != from)
            {
                return null;
            }

            _arriving = null;
            return preview.ReceivedBytes == preview.Length ? preview : null;
        }
    }
}
