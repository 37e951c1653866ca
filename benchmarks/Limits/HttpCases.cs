using System.Collections.Concurrent;
using System.Diagnostics;
using System.Text;

namespace Tansu.Benchmarks;

/// <summary>Sends the requests of each route of HTTP at its limits, from many clients at once.</summary>
internal static class HttpCases
{
    /// <summary>The flags of a broker with all its sites.</summary>
    public static readonly string[] Flags =
        ["--schema-registry-listener-url", "tcp://127.0.0.1:0", "--lake-url", $"file://{LimitCase.Directory}/lake"];

    private static readonly HttpClient Http = new(new SocketsHttpHandler { UseProxy = false });

    public static IEnumerable<LimitCase> All => RequestLines.ByCase
        .Where(static lines => RequestLines.IsHttp(lines.First()))
        .Select(static lines => new LimitCase(lines.Key, 3, "clients", run => SendAllAsync(run, lines))
        {
            PrepareAsync = run => PrepareAsync(run, lines.Key),
            Flags = lines.Key is "posts" ? ["--http-listener-url", "tcp://127.0.0.1:0"] : Flags,
        })
        .Append(new("http-stalls", 3, "clients", StallAsync)
        {
            PrepareAsync = static run => PrepareAsync(run, "registry-answers"),
            Flags = Flags,
        });

    /// <summary>Sends a request that must succeed, and again while the broker is busy. Returns the answer.</summary>
    public static async Task<byte[]> RequireAsync(int port, string method, string target, byte[] body)
    {
        for (var attempt = 1; ; attempt++)
        {
            var (status, answer) = await SendAsync(port, method, target, body);
            if (status != 429 || attempt == 5)
            {
                return status == 200 ? answer : throw Failure(method, target, status, answer);
            }
        }
    }

    /// <summary>Registers a schema, and returns the answer.</summary>
    public static Task<byte[]> RegisterAsync(LimitRun run, string subject, byte[] body) =>
        RequireAsync(run.Broker.RegistryPort, "POST", $"/subjects/{subject}/versions", body);

    /// <summary>Sends a request. The status is 0 if the broker has closed the connection within a long body.</summary>
    public static async Task<(int Status, byte[] Body)> SendAsync(
        int port, string method, string target, byte[] body, string token = "")
    {
        using var request = new HttpRequestMessage(new HttpMethod(method), $"http://127.0.0.1:{port}{target}");
        request.Content = body.Length > 0 ? new ByteArrayContent(body) : null;
        request.Content?.Headers.ContentType = new("application/vnd.kafka.json.v2+json");
        request.Headers.ConnectionClose = true;
        request.Headers.Add("X-Tansu-Token", token);
        try
        {
            using var response = await Http.SendAsync(request);
            var answer = (Status: (int)response.StatusCode, Body: await response.Content.ReadAsByteArrayAsync());
            return answer.Status == 500 ? throw Failure(method, target, answer.Status, answer.Body) : answer;
        }
        catch (HttpRequestException closed)
            when (body.Length > 0 && closed.HttpRequestError != HttpRequestError.ConnectionError)
        {
            return (0, []);
        }
    }

    private static InvalidOperationException Failure(string method, string target, int status, byte[] answer) =>
        new($"{method} {target}: {status} {Encoding.UTF8.GetString(answer, 0, Math.Min(answer.Length, 200))}");

    private static async Task PrepareAsync(LimitRun run, string name)
    {
        if (name is "posts")
        {
            return;
        }

        foreach (var subject in name is "registry-bodies" ? [] : (string[])["avro", "json", "protobuf"])
        {
            await RegisterAsync(run, subject, LargeInputs.Body(subject));
        }

        if (name is "registry-answers")
        {
            // Each of these subjects has the schema with the id 4.
            await Parallel.ForAsync(
                0,
                100 * run.Size,
                new ParallelOptions { MaxDegreeOfParallelism = 30 },
                async (at, _) =>
                    await RegisterAsync(run, $"{at}".PadRight(500, 's'), LargeInputs.Schema("AVRO", "'int'")));
        }
        else if (name is not "registry-bodies")
        {
            await RegisterAsync(run, "defaults", LargeInputs.Body("defaults"));
            ApiCases.Prepare(run);
            string[] topics = [.. Enumerable.Range(0, 200).Select(static at => $"{at}".PadRight(240, 't'))];
            run.CreateTopics(topics, partitions: 1);
            for (var group = 0; group < 10; group++)
            {
                ApiCases.Commit(run, $"{group}".PadRight(32_000, 'g'), topics, partitions: 1);
            }

            // The record has the first schema, and makes a table with the most columns.
            run.CreateTopics(
                ["avro"], 1, ("tansu.lake", "iceberg"), ("tansu.lake.schema", "id"), ("tansu.lake.commit.ms", "1000"));
            RecordCases.Produce(run, "avro", RecordCases.BatchOf([0, 0, 0, 0, 1, .. new byte[24_000]]));
            await RecordCases.UntilTablesAsync(run);
        }
    }

    private static async Task SendAllAsync(LimitRun run, IGrouping<string, string[]> lines)
    {
        var isRegistry = lines.Key.StartsWith("registry", StringComparison.Ordinal);
        var port = isRegistry ? run.Broker.RegistryPort
            : lines.Key is "posts" ? run.Broker.HttpPort
            : run.Broker.MetricsPort;
        var token = LargeInputs.TextOf(await RequireAsync(run.Broker.MetricsPort, "GET", "/api/session", []), "token");
        var statuses = new SortedDictionary<int, int>();
        foreach (var line in lines)
        {
            var (method, target) = (line[0], line[1]);
            if (target.Contains("GUID", StringComparison.Ordinal))
            {
                var guid = LargeInputs.TextOf(await RequireAsync(port, "GET", "/schemas/ids/4", []), "guid");
                target = target.Replace("GUID", guid, StringComparison.Ordinal);
            }

            foreach (var name in line[2..].DefaultIfEmpty("none"))
            {
                var body = LargeInputs.Body(name.TrimEnd('!'));
                var answers = await Task.WhenAll(
                    Enumerable.Range(0, run.Size).Select(_ => SendAsync(port, method, target, body, token)));
                Array.ForEach(
                    answers, answer => statuses[answer.Status] = statuses.GetValueOrDefault(answer.Status) + 1);
                if (name.EndsWith('!') && !Array.Exists(answers, static answer => answer.Status == 200))
                {
                    throw Failure(method, $"{target} {name}", answers[0].Status, answers[0].Body);
                }
            }
        }

        run.Note = string.Join(", ", statuses.Select(static pair => $"{pair.Value} × {pair.Key}"));
    }

    /// <summary>Lets some clients send half a body, and as many read no answer. Another client needs both.</summary>
    private static async Task StallAsync(LimitRun run)
    {
        const int BodyBytes = 3 << 20;
        var port = run.Broker.RegistryPort;
        var head = $"POST /subjects/avro HTTP/1.1\r\nHost: localhost\r\nContent-Length: {BodyBytes}\r\n\r\n";
        byte[][] requests =
        [
            [.. Encoding.ASCII.GetBytes(head), .. new byte[100_000]],
            [.. "GET /schemas HTTP/1.1\r\nHost: localhost\r\n\r\n"u8],
        ];
        var stalled = new ConcurrentBag<SerialClient>();
        try
        {
            await LimitRun.SideBySideAsync(2 * run.Size, index =>
            {
                var client = new SerialClient(port);
                stalled.Add(client);
                client.Send(requests[index % 2]);
            });
            await Task.Delay(TimeSpan.FromSeconds(1));
            var clock = Stopwatch.StartNew();
            await RequireAsync(port, "GET", "/schemas/ids/4", []);
            var small = clock.ElapsedMilliseconds;
            await RequireAsync(port, "POST", "/subjects/avro", LargeInputs.Body("avro"));
            run.Note = $"a small request took {small:N0} ms, a large one {clock.ElapsedMilliseconds - small:N0} ms";
        }
        finally
        {
            stalled.ToList().ForEach(static client => client.Dispose());
        }
    }
}
