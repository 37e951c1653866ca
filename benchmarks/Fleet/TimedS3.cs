using System.Buffers;
using System.Globalization;
using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using System.Text;
using System.Text.RegularExpressions;
using System.Web;
using Tansu.Adapters.Stores;

namespace Tansu.Benchmarks;

/// <summary>
/// An S3 server in memory that answers as late as a cloud's store does, and counts the requests of a bill. A real
/// server would take the processor from the brokers. Signatures are not checked.
/// </summary>
internal sealed partial class TimedS3 : IDisposable
{
    /// <summary>The median time of a write, in milliseconds. A read takes half of it.</summary>
    public const double PutMs = 50;

    /// <summary>The standard deviation of the logarithm of a request's time.</summary>
    private const double Spread = 0.3;

    /// <summary>The share of the requests in the tail, and the most that such a request takes longer.</summary>
    private const double TailShare = 0.01;
    private const double TailMs = 2000;

    private static readonly ArrayPool<byte> Bodies = ArrayPool<byte>.Create(32 << 20, 64);

    private readonly TcpListener _listener;
    private readonly SortedDictionary<string, Stored> _objects = new(StringComparer.Ordinal);
    private readonly Lock _gate = new();
    private long _version;
    private long _writtenBytes;
    private int _connections;
    private int _requests;
    private S3Counts _counts;
    private double _dollars;

    public TimedS3(IPAddress host)
    {
        _listener = new TcpListener(host, 0);
        _listener.Start();
        _ = AcceptAsync();
    }

    /// <summary>The variables with which a broker uses this server.</summary>
    public string[] Variables =>
    [
        "STORAGE_ENGINE=s3://test/fleet", $"AWS_ENDPOINT_URL_S3=http://{_listener.LocalEndpoint}", "AWS_ALLOW_HTTP=true",
        "AWS_ACCESS_KEY_ID=bench", "AWS_SECRET_ACCESS_KEY=bench", "AWS_REGION=auto", "AWS_EC2_METADATA_DISABLED=true",
    ];

    /// <summary>The variables with which a broker uses this server as its data store.</summary>
    public string[] DataStoreVariables => ["DATA_STORE=s3://test/fleet", .. Variables.Skip(1)];

    public int Port => ((IPEndPoint)_listener.LocalEndpoint).Port;

    /// <summary>The bandwidth of each connection.</summary>
    public double BytesPerMs { get; init; } = 80_000;

    /// <summary>The round trip that the distance adds to each request.</summary>
    public double DistanceMs { get; init; }

    /// <summary>Whether a few requests take much longer than the others, as in a cloud.</summary>
    public bool HasTail { get; set; } = true;

    /// <summary>A directory for the bytes of large objects, which goes with the server; null to use memory.</summary>
    public DirectoryInfo? Folder { get; set; }

    /// <summary>Bytes that many objects repeat, and that are stored only once; null for none.</summary>
    public byte[]? Repeated { get; init; }

    /// <summary>The certificate for HTTPS; null for plain HTTP.</summary>
    public SslStreamCertificateContext? Certificate { get; init; }

    /// <summary>The connections and the requests of all kinds so far.</summary>
    public (int Connections, int Requests) Traffic => (Volatile.Read(ref _connections), Volatile.Read(ref _requests));

    /// <summary>The bytes of all PUTs so far.</summary>
    public long WrittenBytes => Interlocked.Read(ref _writtenBytes);

    /// <summary>The requests so far.</summary>
    public S3Counts Counts
    {
        get
        {
            lock (_gate)
            {
                return _counts;
            }
        }
    }

    /// <summary>The price of the requests so far at AWS.</summary>
    public double Dollars => Volatile.Read(ref _dollars);

    /// <summary>Lets this process, and those that it starts later, use this server with this access key.</summary>
    public void UseAs(string accessKey)
    {
        foreach (var variable in Variables.Skip(1).Select(static text => text.Split('=', 2)))
        {
            Environment.SetEnvironmentVariable(variable[0], variable[1]);
        }

        Environment.SetEnvironmentVariable("AWS_ENDPOINT_URL", $"http://{_listener.LocalEndpoint}");
        Environment.SetEnvironmentVariable("AWS_ACCESS_KEY_ID", accessKey);
    }

    /// <summary>Adds an object without a request. Many objects may share their bytes.</summary>
    public void Pretend(string key, byte[] bytes)
    {
        lock (_gate)
        {
            _objects[key] = new Stored(new ObjectBytes(bytes, null), $"{++_version:D32}-1", DateTime.UtcNow);
        }
    }

    public void Dispose()
    {
        _listener.Dispose();
        lock (_gate)
        {
            Folder?.Delete(recursive: true);
            Folder = null;
        }
    }

    private async Task AcceptAsync()
    {
        try
        {
            while (true)
            {
                _ = ServeAsync(await _listener.AcceptSocketAsync());
            }
        }
        catch (Exception ended) when (ended is SocketException or ObjectDisposedException)
        {
            // The server was disposed.
        }
    }

    private async Task ServeAsync(Socket socket)
    {
        socket.NoDelay = true;
        Interlocked.Increment(ref _connections);
        await using var plain = new NetworkStream(socket, ownsSocket: true);
        await using Stream stream = Certificate is null ? plain : new SslStream(plain);
        var buffer = new byte[16 * 1024];
        try
        {
            if (stream is SslStream secure)
            {
                var tls = new SslServerAuthenticationOptions { ServerCertificateContext = Certificate };
                await secure.AuthenticateAsServerAsync(tls);
            }

            while (true)
            {
                var request = await ReadAsync(stream, buffer);
                Interlocked.Increment(ref _requests);
                var normal = Math.Sqrt(-2 * Math.Log(1 - Random.Shared.NextDouble())) * Math.Cos(Math.Tau * Random.Shared.NextDouble());
                var halfMs = (request.Method is "GET" or "HEAD" ? PutMs / 4 : PutMs / 2) * Math.Exp(Spread * normal);
                halfMs += HasTail && Random.Shared.NextDouble() < TailShare ? Random.Shared.NextDouble() * TailMs / 2 : 0;
                halfMs += DistanceMs / 2;

                // A request takes effect in the middle of its time.
                await Task.Delay(TimeSpan.FromMilliseconds(halfMs + (request.Length / BytesPerMs)));
                Interlocked.Add(ref _writtenBytes, request.Length);
                var reply = Answer(request);
                var body = request.Method == "HEAD" ? default : reply.Body;
                await Task.Delay(TimeSpan.FromMilliseconds(halfMs + (body.Length / BytesPerMs)));
                await stream.WriteAsync(Encoding.ASCII.GetBytes(
                    $"HTTP/1.1 {reply.Status} S3\r\nDate: {DateTime.UtcNow:R}\r\n{reply.Headers}"
                    + $"Content-Length: {reply.Body.Length}\r\n\r\n"));
                await stream.WriteAsync(body);
            }
        }
        catch (Exception closed) when (closed is IOException or AuthenticationException)
        {
            // The broker has closed its connection.
        }
    }

    private async Task<Request> ReadAsync(Stream stream, byte[] buffer)
    {
        int end, filled = 0;
        while ((end = buffer.AsSpan(0, filled).IndexOf("\r\n\r\n"u8)) < 0)
        {
            filled += await stream.ReadAtLeastAsync(buffer.AsMemory(filled), 1);
        }

        var lines = Encoding.ASCII.GetString(buffer, 0, end).Split("\r\n");
        var headers = lines.Skip(1).Select(static line => line.Split(':', 2, StringSplitOptions.TrimEntries))
            .ToDictionary(static header => header[0], static header => header[1], StringComparer.OrdinalIgnoreCase);
        var length = Number(headers.GetValueOrDefault("Content-Length", "0"));
        var words = lines[0].Split(' ');
        var repeated = words[0] == "PUT" ? Repeated : null;
        var body = repeated is null ? GC.AllocateUninitializedArray<byte>(length) : Bodies.Rent(length);
        buffer.AsSpan((end + 4)..filled).CopyTo(body);
        await stream.ReadExactlyAsync(body.AsMemory((filled - end - 4)..length));
        var request = new Request(words[0], new Uri("http://127.0.0.1" + words[1]), headers, body);
        if (repeated is not null)
        {
            request = request with { Body = [], Content = new RepeatingBytes(body.AsSpan(0, length), repeated) };
            Bodies.Return(body);
        }

        return request;
    }

    private Reply Answer(Request request)
    {
        var key = Uri.UnescapeDataString(request.Url.AbsolutePath)["/test".Length..].TrimStart('/');
        var isList = request.Url.Query.Contains("list-type", StringComparison.Ordinal);
        lock (_gate)
        {
            if (request.Method is "DELETE" or "POST")
            {
                Remove(key);
                foreach (Match named in DeletedKey().Matches(Encoding.UTF8.GetString(request.Body)))
                {
                    Remove(named.Groups[1].Value);
                }

                return request.Method == "POST" ? Xml(200, "<DeleteResult></DeleteResult>") : new Reply(204, "", default);
            }

            // A list has the price of a write.
            _dollars += (request.Method == "PUT" || isList ? StorePrices.S3.Put : StorePrices.S3.Get) / 1000;
            _counts = key.Contains("/catalog/", StringComparison.Ordinal) ? _counts with { OfCatalog = _counts.OfCatalog + 1 }
                : request.Method == "PUT" || isList ? _counts with { Puts = _counts.Puts + 1 }
                : _counts with { Gets = _counts.Gets + 1 };
            return isList ? List(request.Url) : request.Method == "PUT" ? Put(key, request) : Get(key, request);
        }
    }

    private void Remove(string key)
    {
        if (_objects.Remove(key, out var stored))
        {
            stored.Bytes.Delete();
        }
    }

    private Reply Put(string key, Request request)
    {
        var old = _objects.GetValueOrDefault(key);
        var expected = request.Headers.GetValueOrDefault("If-Match")?.Trim('"');
        if (expected is not null && old is null)
        {
            return Error(404, "NoSuchKey");
        }

        if (old is not null && (request.Headers.ContainsKey("If-None-Match") || (expected ?? old.Tag) != old.Tag))
        {
            return Error(412, "PreconditionFailed");
        }

        // The tag looks like that of an upload in parts. The SDK would take any other for the MD5 of the content.
        Remove(key);
        var content = (IObjectBytes?)request.Content ?? new ObjectBytes(request.Body, Folder?.FullName);
        var stored = _objects[key] = new Stored(content, $"{++_version:D32}-1", DateTime.UtcNow);
        return new Reply(200, $"ETag: \"{stored.Tag}\"\r\n", default);
    }

    private Reply Get(string key, Request request)
    {
        if (!_objects.TryGetValue(key, out var stored))
        {
            return Error(404, "NoSuchKey");
        }

        var headers = $"ETag: \"{stored.Tag}\"\r\nLast-Modified: {stored.Written:R}\r\n";
        if (request.Headers.GetValueOrDefault("Range")?["bytes=".Length..].Split('-') is not [var from, var to])
        {
            return new Reply(200, headers, stored.Bytes.Read(0, stored.Bytes.Length));
        }

        var (first, last) = (Number(from), Math.Min(to == "" ? int.MaxValue : Number(to), stored.Bytes.Length - 1));
        return first > last
            ? Error(416, "InvalidRange")
            : new Reply(206, $"{headers}Content-Range: bytes {first}-{last}/{stored.Bytes.Length}\r\n", stored.Bytes.Read(first, last + 1 - first));
    }

    private Reply List(Uri url)
    {
        var query = HttpUtility.ParseQueryString(url.Query);
        var (prefix, after) = (query["prefix"] ?? "", query["continuation-token"] ?? query["start-after"] ?? "");
        var found = _objects.Where(one => one.Key.StartsWith(prefix, StringComparison.Ordinal) && string.CompareOrdinal(one.Key, after) > 0).ToList();
        var page = found.Take(Number(query["max-keys"] ?? "1000")).ToList();
        var next = found.Count > page.Count
            ? $"<IsTruncated>true</IsTruncated><NextContinuationToken>{page[^1].Key}</NextContinuationToken>"
            : "<IsTruncated>false</IsTruncated>";
        var contents = page.Select(static one =>
            $"<Contents><Key>{one.Key}</Key><LastModified>{one.Value.Written:O}</LastModified><Size>{one.Value.Bytes.Length}</Size></Contents>");
        return Xml(200, $"<ListBucketResult>{next}{string.Concat(contents)}</ListBucketResult>");
    }

    private static int Number(string digits) => (int)Math.Min(int.MaxValue, long.Parse(digits, CultureInfo.InvariantCulture));

    private static Reply Error(int status, string code) => Xml(status, $"<Error><Code>{code}</Code><Message>{code}</Message></Error>");

    private static Reply Xml(int status, string text) => new(status, "", Encoding.UTF8.GetBytes("<?xml version=\"1.0\"?>" + text));

    [GeneratedRegex("<Key>([^<]*)</Key>")]
    private static partial Regex DeletedKey();

    private sealed record Request(string Method, Uri Url, Dictionary<string, string> Headers, byte[] Body)
    {
        /// <summary>Replaces the body of a PUT if bytes are repeated.</summary>
        public RepeatingBytes? Content { get; init; }

        public int Length => Content?.Length ?? Body.Length;
    }

    private sealed record Reply(int Status, string Headers, ReadOnlyMemory<byte> Body);

    private sealed record Stored(IObjectBytes Bytes, string Tag, DateTime Written);
}

/// <summary>Requests to S3. Those for the catalog, which has the leases, are counted apart.</summary>
internal readonly record struct S3Counts(long Puts, long Gets, long OfCatalog)
{
    public S3Counts Since(S3Counts earlier) => new(Puts - earlier.Puts, Gets - earlier.Gets, OfCatalog - earlier.OfCatalog);
}
