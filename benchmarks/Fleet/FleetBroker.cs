using System.Diagnostics;
using System.Globalization;
using System.Net;

namespace Tansu.Benchmarks;

/// <summary>A listener with a self-signed certificate, whose directory the brokers share.</summary>
internal sealed record TlsListener(IPEndPoint Address, IPEndPoint Advertised, string Certificates);

/// <summary>A broker of a <see cref="Fleet"/>, in a process of its own.</summary>
internal sealed class FleetBroker : IDisposable
{
    private static readonly HttpClient Http = new(new SocketsHttpHandler { UseProxy = false });

    private readonly OtherProcess _process;
    private readonly IPEndPoint _metrics;

    /// <param name="program">The path of the native program, or of <c>tansu.dll</c>.</param>
    /// <param name="variables">Settings as <c>NAME=value</c>. A program ignores unknown names.</param>
    /// <param name="advertised">The address that clients are told; the broker's own if null.</param>
    /// <param name="port">The port for clients; a free one if null.</param>
    /// <param name="tls">A second listener; null for none.</param>
    public FleetBroker(
        string program, string[] variables, IPEndPoint? advertised, int? port = null, TlsListener? tls = null)
    {
        Address = new IPEndPoint(IPAddress.Loopback, port ?? Scratch.FreePort());
        Tls = tls;
        Successor = () =>
            new(OtherProcess.BrokerProgram, variables, advertised, Address.Port, tls) { Rack = Rack };
        _metrics = new IPEndPoint(Address.Address, Scratch.FreePort());
        string[] runtime = program.EndsWith(".dll", StringComparison.Ordinal) ? ["dotnet"] : [];
        string Urls(IPEndPoint plain, IPEndPoint? secure) =>
            secure is null ? $"tcp://{plain}" : $"plain=tcp://{plain},secure=tls://{secure}";
        string[] certificates = tls is null ? [] : ["--tls-self-signed", tls.Certificates];
        _process = OtherProcess.Begin(
            "env",
            [
                .. variables, .. runtime, Path.GetFullPath(program), "broker",
                "--listener-url", Urls(Address, tls?.Address), .. certificates,
                "--advertised-listener-url", Urls(advertised ?? Address, tls?.Advertised),
                "--metrics-listener-url", $"tcp://{_metrics}",
            ],
            Address.Port);
    }

    public IPEndPoint Address { get; }

    public TlsListener? Tls { get; }

    /// <summary>Starts today's program in the place of this broker, which has ended.</summary>
    public Func<FleetBroker> Successor { get; }

    public string? Rack { get; init; }

    public double ProcessorSeconds => _process.ProcessorSeconds;

    public bool HasEnded => _process.EndsWithin(TimeSpan.Zero);

    /// <inheritdoc cref="OtherProcess.ExitCode"/>
    public int? ExitCode => _process.ExitCode;

    /// <inheritdoc cref="OtherProcess.PeakResidentBytes"/>
    public long PeakResidentBytes => _process.PeakResidentBytes;

    /// <summary>The log, once the broker has exited.</summary>
    public Task<string> Log => _process.Output;

    public Task CreateTopicAsync(int partitions, string name = RecordFrames.TopicName) =>
        _process.CreateTopicAsync(partitions, name: name);

    public async Task UntilReadyAsync()
    {
        for (var clock = Stopwatch.StartNew(); !HasEnded;)
        {
            try
            {
                await Http.GetStringAsync(new Uri($"http://{_metrics}/health/ready"));
                return;
            }
            catch (HttpRequestException) when (clock.Elapsed < Fleet.Patience)
            {
                await Task.Delay(50);
            }
        }

        throw new InvalidOperationException(await _process.Output is { Length: > 0 } said
            ? $"a broker has ended at its start: {said}"
            : "a broker has ended at its start: run ./publish, or set TANSU_PROGRAM");
    }

    /// <summary>Returns the sum of the samples that begin with this text; null if there are none.</summary>
    public async Task<double?> MetricAsync(string beginning)
    {
        var text = await Http.GetStringAsync(new Uri($"http://{_metrics}/metrics"));
        var samples = Array.FindAll(text.Split('\n'), line => line.StartsWith(beginning, StringComparison.Ordinal));
        return samples.Length == 0
            ? null
            : samples.Sum(static line => double.Parse(line[(line.LastIndexOf(' ') + 1)..], CultureInfo.InvariantCulture));
    }

    /// <summary>Sends the signal with this name.</summary>
    public void Signal(string name) =>
        OtherProcess.Run(new ProcessStartInfo("sh", ["-c", $"kill -{name} {_process.Id}"]), "the broker had ended by itself");

    public void Dispose() => _process.Dispose();
}
