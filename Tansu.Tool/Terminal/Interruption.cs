using Tansu.Codec.Platform;

namespace Tansu.Tool.Terminal;

/// <summary>Lets a command finish its output after the user has stopped it.</summary>
internal static class Interruption
{
    /// <summary>Runs a command. SIGINT and SIGTERM cancel its token instead of ending the process.</summary>
    /// <param name="run">The command.</param>
    /// <param name="onHangUp">If given, SIGHUP also cancels the token, after this has run.</param>
    public static async Task<int> RunUntilStoppedAsync(Func<CancellationToken, Task<int>> run, Action? onHangUp = null)
    {
        using var stop = new CancellationTokenSource();
        using var signals = new StopSignals(Stop, onHangUp);
        return await run(stop.Token).ConfigureAwait(false);

        bool Stop()
        {
            stop.Cancel();
            return true;
        }
    }
}
