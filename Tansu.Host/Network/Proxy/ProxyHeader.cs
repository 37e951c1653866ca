using System.Buffers.Binary;
using System.Globalization;
using System.Net;
using System.Net.Sockets;
using System.Text;

namespace Tansu.Host.Network;

/// <summary>
/// Reads the header by which a proxy names its client: HAProxy's PROXY protocol, version 1 (text) or 2 (binary).
/// </summary>
internal static class ProxyHeader
{
    /// <summary>The number of bytes that tell a header from Kafka's protocol, TLS and HTTP.</summary>
    private const int BeginningBytes = 4;

    /// <summary>The longest header of version 1, by its specification.</summary>
    private const int MaxLineBytes = 107;

    /// <summary>The bytes of version 2 before the addresses: signature, command, family and length.</summary>
    private const int FixedBytes = 16;

    /// <summary>The most bytes of addresses and extensions in version 2. Load balancers send about a hundred.</summary>
    private const int MaxBodyBytes = 4096;

    private const byte Local = 0x20;
    private const byte Proxied = 0x21;
    private const byte TcpOverIPv4 = 0x11;
    private const byte TcpOverIPv6 = 0x21;

    private static ReadOnlySpan<byte> Signature => "\r\n\r\n\0\r\nQUIT\n"u8;

    /// <summary>Whether the first bytes of a connection are those of a header.</summary>
    public static bool Begins(ReadOnlySpan<byte> first) =>
        first.StartsWith("PROX"u8) || first.StartsWith(Signature[..BeginningBytes]);

    /// <summary>Reads a header, and leaves every byte after it in the socket.</summary>
    /// <returns>The client; null if the proxy names none, as in its own health checks.</returns>
    /// <exception cref="FormatException">The header is missing or malformed.</exception>
    /// <exception cref="EndOfStreamException">The proxy has closed the connection.</exception>
    public static async Task<IPEndPoint?> ReadAsync(Socket socket, CancellationToken cancellationToken)
    {
        var header = new byte[MaxLineBytes];
        await FillAsync(socket, header.AsMemory(0, BeginningBytes), cancellationToken).ConfigureAwait(false);
        if (!Begins(header))
        {
            throw new FormatException(
                "it does not begin with a PROXY header, which proxy-from in --listener-url requires of this address; "
                + "enable the PROXY protocol in the proxy");
        }

        return header[0] == 'P'
            ? ParseLine(await ReadLineAsync(socket, header, cancellationToken).ConfigureAwait(false))
            : await ReadBinaryAsync(socket, header, cancellationToken).ConfigureAwait(false);
    }

    private static async Task<string> ReadLineAsync(Socket socket, byte[] line, CancellationToken cancellationToken)
    {
        var length = BeginningBytes;
        while (line[length - 1] != '\n' && length < line.Length)
        {
            // Look before taking bytes, since the client's first request may follow the line at once.
            var rest = line.AsMemory(length);
            var seen = await socket.ReceiveAsync(rest, SocketFlags.Peek, cancellationToken).ConfigureAwait(false);
            var end = rest.Span[..seen].IndexOf((byte)'\n');
            var count = end >= 0 ? end + 1 : Math.Max(seen, 1);
            await FillAsync(socket, rest[..count], cancellationToken).ConfigureAwait(false);
            length += count;
        }

        return line.AsSpan(0, length).EndsWith("\r\n"u8)
            ? Encoding.Latin1.GetString(line, 0, length - 2)
            : throw Malformed($"no CRLF within {MaxLineBytes} bytes");
    }

    // Example: PROXY TCP4 192.0.2.7 10.0.0.1 40000 9092
    private static IPEndPoint? ParseLine(string line) => line.Split(' ') switch
    {
        ["PROXY", "UNKNOWN", ..] => null,
        ["PROXY", "TCP4" or "TCP6", var source, _, var port, _] => new IPEndPoint(AddressOf(source), PortOf(port)),
        _ => throw Malformed("the line is not PROXY TCP4 or TCP6 with two addresses and two ports"),
    };

    // .NET also reads "1" and "010.0.0.1" as IPv4 addresses, and an IPv6 address with brackets or a scope.
    private static IPAddress AddressOf(string text) =>
        IPAddress.TryParse(text, out var address) && (address.AddressFamily == AddressFamily.InterNetwork
            ? address.ToString() == text
            : !text.AsSpan().ContainsAny('[', '%'))
            ? address
            : throw Malformed("the client's IP address is invalid");

    private static ushort PortOf(string text) =>
        ushort.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var port)
            ? port
            : throw Malformed("the client's port is invalid");

    private static async Task<IPEndPoint?> ReadBinaryAsync(
        Socket socket, byte[] header, CancellationToken cancellationToken)
    {
        await FillAsync(socket, header.AsMemory(BeginningBytes..FixedBytes), cancellationToken).ConfigureAwait(false);
        var (command, family) = (header[Signature.Length], header[Signature.Length + 1]);
        if (!header.AsSpan().StartsWith(Signature) || command is not (Local or Proxied))
        {
            throw Malformed("an unknown signature, version or command");
        }

        var length = BinaryPrimitives.ReadUInt16BigEndian(header.AsSpan(FixedBytes - sizeof(ushort)));
        var body = length <= MaxBodyBytes
            ? new byte[length]
            : throw Malformed($"{length} bytes exceed the limit of {MaxBodyBytes}");
        await FillAsync(socket, body, cancellationToken).ConfigureAwait(false);
        return (command, family) switch
        {
            (Proxied, TcpOverIPv4) => SourceOf(body, addressBytes: 4),
            (Proxied, TcpOverIPv6) => SourceOf(body, addressBytes: 16),
            _ => null,
        };
    }

    // The body has both addresses, both ports, and then extensions, which the broker does not need.
    private static IPEndPoint SourceOf(ReadOnlySpan<byte> body, int addressBytes) =>
        body.Length >= 2 * (addressBytes + sizeof(ushort))
            ? new(new IPAddress(body[..addressBytes]), BinaryPrimitives.ReadUInt16BigEndian(body[(2 * addressBytes)..]))
            : throw Malformed("too short for its addresses");

    private static async Task FillAsync(Socket socket, Memory<byte> rest, CancellationToken cancellationToken)
    {
        while (!rest.IsEmpty)
        {
            var count = await socket.ReceiveAsync(rest, SocketFlags.None, cancellationToken).ConfigureAwait(false);
            rest = count > 0 ? rest[count..] : throw new EndOfStreamException();
        }
    }

    private static FormatException Malformed(string why) => new($"its PROXY header is malformed: {why}");
}
