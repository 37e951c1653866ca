using System.Globalization;
using System.Net;
using System.Numerics;
using Tansu.Domain;
using Tansu.Engine.Nodes;

namespace Tansu.Broker.Aliases;

/// <summary>
/// The further ids under which one producer is told each node, so that it opens more connections. All brokers compute
/// the same aliases, and none is stored (decision 0042).
/// </summary>
/// <param name="Count">The number of aliases of each node; 0 for none.</param>
/// <param name="NeedsOwnHosts">Whether each alias must spell its node's host differently.</param>
internal readonly record struct NodeAliases(int Count, bool NeedsOwnHosts)
{
    private const int FirstId = 1_000_000;
    private const int IdsOfNode = 1000;

    /// <summary>The number of aliases that a node keeps in a large cluster.</summary>
    private const int LeastCount = 8;

    private const int LeastLetters = 3;

    /// <summary>Chooses the aliases that a client can use.</summary>
    /// <param name="library">The client's library.</param>
    /// <param name="nodes">The nodes that the client is told.</param>
    /// <param name="hasTls">Whether the listener has a certificate, with which the client compares hosts.</param>
    /// <param name="most">The number for a lone node (<c>--node-aliases</c>).</param>
    public static NodeAliases For(ClientLibrary library, LiveNodes nodes, bool hasTls, int most)
    {
        // Each alias costs the client a thread, so nodes share the number. Few changes of the nodes change their share.
        var count = Math.Max(Math.Min(most, LeastCount), most >> BitOperations.Log2((uint)nodes.Candidates.Length));
        return library switch
        {
            ClientLibrary.Librdkafka => new(count, NeedsOwnHosts: false),
            ClientLibrary.OldLibrdkafka =>
                new(Math.Min(count, nodes.All.Min(node => SpellingsOf(node.Host, hasTls))), NeedsOwnHosts: true),
            _ => default,
        };
    }

    /// <summary>The id of a node's alias. Number 0 is the node itself.</summary>
    public static int IdOf(int nodeId, int number) =>
        number == 0 ? nodeId : FirstId + (nodeId * IdsOfNode) + number - 1;

    /// <summary>Lists the aliases of a node.</summary>
    public IEnumerable<(int Id, string Host)> Of(Node node)
    {
        for (var number = 1; number <= Count; number++)
        {
            yield return (IdOf(node.Id, number), NeedsOwnHosts ? Spell(node.Host, number) : node.Host);
        }
    }

    private static int LettersOf(string host) => IPAddress.TryParse(host, out _) ? 0 : host.Count(char.IsAsciiLetter);

    private static int SpellingsOf(string host, bool hasTls) =>
        LettersOf(host) is var letters and >= LeastLetters ? (int)Math.Min(IdsOfNode, Math.Pow(2, letters) - 1)
        : hasTls ? 0
        : IdsOfNode;

    private static string Spell(string host, int variant)
    {
        if (LettersOf(host) < LeastLetters)
        {
            // librdkafka resolves only the text in brackets. But it looks for the whole text in a certificate.
            return string.Create(CultureInfo.InvariantCulture, $"[{host.Trim('[', ']')}]{variant}");
        }

        // DNS and certificates ignore the case of letters, so each bit of the variant changes the case of one.
        var spelled = host.ToCharArray();
        foreach (ref var character in spelled.AsSpan())
        {
            if (char.IsAsciiLetter(character))
            {
                character ^= (char)((variant & 1) * ('a' - 'A'));
                variant >>= 1;
            }
        }

        return new string(spelled);
    }
}
