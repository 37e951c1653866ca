using Tansu.Codec.Platform;

namespace Tansu.Host.Health;

/// <summary>Reports to `tansu health` whether the broker of its container is ready.</summary>
internal static class HealthCheck
{
    private const string Purpose = "health";
    private const string Ready = "ready";

    /// <summary>Starts to respond; null if another broker does so, or the system has no such sockets.</summary>
    /// <param name="problemAsync">Returns the reason why the broker is not ready; null if it is.</param>
    public static ContainerSocket? TryServe(Func<Task<string?>> problemAsync) =>
        ContainerSocket.TryOpen(Purpose, async () => await problemAsync().ConfigureAwait(false) ?? Ready);

    /// <summary>Runs `tansu health`.</summary>
    /// <returns>The exit code: 0 if the broker is ready, otherwise 1.</returns>
    public static int Run(TextWriter output)
    {
        var response = ContainerSocket.Ask(Purpose, out var isLate) switch
        {
            "" => "the broker has exited",
            { } text => text,
            null when isLate => $"the broker did not respond within {ContainerSocket.Timeout.TotalSeconds} s",
            null when ContainerSocket.IsSupported => "no broker runs in this container or on this machine",
            null => "this command needs Linux; request /health/ready on the metrics port instead",
        };
        output.WriteLine(response == Ready ? Ready : $"not ready: {response}");
        return response == Ready ? 0 : 1;
    }
}
