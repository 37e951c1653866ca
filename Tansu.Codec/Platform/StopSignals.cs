using System.Runtime.InteropServices;

namespace Tansu.Codec.Platform;

/// <summary>
/// Handles SIGINT and SIGTERM until it is disposed. On Windows it handles Ctrl+C, the system's shutdown, and the
/// closing of the console's window.
/// </summary>
public sealed class StopSignals : IDisposable
{
    /// <summary>The longest that a program may hold up a shutdown. Windows may allow as little as 5 seconds.</summary>
    private static readonly TimeSpan LongestStop = TimeSpan.FromSeconds(30);

    private readonly PosixSignalRegistration[] _registrations;
    private volatile bool _holdsProcess;

    /// <summary>Begins to handle the signals.</summary>
    /// <param name="onSignal">Runs for each signal, and returns whether the process goes on.</param>
    /// <param name="onHangUp">If given, SIGHUP is handled too, unless `nohup` ignores it. This runs first.</param>
    public StopSignals(Func<bool> onSignal, Action? onHangUp = null)
    {
        PosixSignal[] signals = OperatingSystem.IsWindows() || onHangUp is not null
            ? [PosixSignal.SIGINT, PosixSignal.SIGTERM, PosixSignal.SIGHUP]
            : [PosixSignal.SIGINT, PosixSignal.SIGTERM];
        _registrations = Array.ConvertAll(signals, signal => PosixSignalRegistration.Create(signal, Handle));

        void Handle(PosixSignalContext context)
        {
            if (context.Signal == PosixSignal.SIGHUP)
            {
                onHangUp?.Invoke();
            }

            // Except after Ctrl+C, Windows ends the process when the handler returns. So wait for the program's exit.
            _holdsProcess |= OperatingSystem.IsWindows() && context.Signal != PosixSignal.SIGINT;
            context.Cancel = onSignal();
            if (context.Cancel && _holdsProcess)
            {
                Thread.Sleep(LongestStop);
            }
        }
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        // On Windows, removing a handler waits until that handler has returned.
        if (!_holdsProcess)
        {
            Array.ForEach(_registrations, static registration => registration.Dispose());
        }
    }
}
