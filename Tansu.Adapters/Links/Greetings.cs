using Tansu.Codec;

namespace Tansu.Adapters.Links;

/// <summary>Encodes and decodes the first messages on a link.</summary>
internal static class Greetings
{
    public static byte[] Hello(Dialects dialects, PeerCard card)
    {
        using var writer = new KafkaWriter();
        writer.WriteString(dialects.Released, compact: true);
        writer.WriteUuid(card.Id);
        writer.WriteString(card.Address, compact: true);
        writer.WriteInt32(card.NodeId);
        writer.WriteNullableString(card.Rack, compact: true);
        writer.WriteString(dialects.Own, compact: true);
        return writer.ToArray();
    }

    /// <summary>Reads the sender's card; null if the sender speaks neither dialect.</summary>
    public static PeerCard? ReadHello(ReadOnlyMemory<byte> body, Dialects dialects)
    {
        var reader = new KafkaReader(body);
        var older = reader.ReadString(compact: true);
        var card = new PeerCard(
            reader.ReadUuid(),
            reader.ReadString(compact: true),
            reader.ReadInt32(),
            reader.ReadNullableString(compact: true));
        string[] spoken = [older, reader.ReadString(compact: true)];
        return spoken.Contains(dialects.Own) ? card
            : spoken.Contains(dialects.Released) ? card with { IsOlder = true }
            : null;
    }

    public static byte[] Others(Peer[] linked)
    {
        using var writer = new KafkaWriter();
        foreach (var peer in linked)
        {
            writer.WriteUuid(peer.Card.Id);
            writer.WriteString(peer.Card.Address, compact: true);
        }

        return writer.ToArray();
    }

    public static List<LinkAddress> ReadOthers(ReadOnlyMemory<byte> body)
    {
        var reader = new KafkaReader(body);
        var others = new List<LinkAddress>();
        while (reader.Remaining > 0)
        {
            others.Add(new LinkAddress(reader.ReadUuid(), reader.ReadString(compact: true)));
        }

        return others;
    }
}
