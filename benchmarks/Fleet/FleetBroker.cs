using System.Diagnostics;
using System.Globalization;
using System.Net;

namespace Tansu.Benchmarks;

/// <summary>A broker of a <see cref="Fleet"/>, in a process of its own.</summary>
internal sealed class FleetBroker : IDisposable
{
    private static readonly HttpClient Http = new(new SocketsHttpHandler { UseProxy = false });

    private readonly OtherProcess _process;
    private readonly IPEndPoint _metrics;

    /// <param name="program">The path of the native program, or of <c>tansu.dll</c>.</param>
    /// <param name="variables">Settings as <c>NAME=value</c>. A program ignores unknown names.</param>
    /// <param name="advertised">The address that clients are told; the broker's own if null.</param>
    /// <param name="machine">The broker's place in the network; loopback if null.</param>
    public FleetBroker(string program, string[] variables, IPEndPoint? advertised, SlowMachine? machine)
    {
        Address = new IPEndPoint(machine?.Address ?? IPAddress.Loopback, SlowS3.FreePort());
        _metrics = new IPEndPoint(Address.Address, SlowS3.FreePort());
        string[] runtime = program.EndsWith(".dll", StringComparison.Ordinal) ? ["dotnet"] : [];
        _process = OtherProcess.Begin(
            "env",
            [
                .. variables, .. machine?.Enter ?? [], .. runtime, Path.GetFullPath(program), "broker",
                "--listener-url", $"tcp://{Address}", "--advertised-listener-url", $"tcp://{advertised ?? Address}",
                "--metrics-listener-url", $"tcp://{_metrics}",
            ],
            Address.Port);
    }

    public IPEndPoint Address { get; }

    public string? Rack { get; init; }

    public double ProcessorSeconds => _process.ProcessorSeconds;

    public bool HasEnded => _process.EndsWithin(TimeSpan.Zero);

    public async Task UntilReadyAsync()
    {
        while (!HasEnded)
        {
            try
            {
                await Http.GetStringAsync(new Uri($"http://{_metrics}/health/ready"));
                return;
            }
            catch (HttpRequestException)
            {
                await Task.Delay(50);
            }
        }

        throw new InvalidOperationException("a broker has ended at its start: run ./publish, or set TANSU_PROGRAM");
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
