using Tansu.CommandLine;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Resending;

/// <summary>Runs `tansu cat resend` in this process, whose terminal may close at any time.</summary>
internal static class ResendProcess
{
    /// <summary>Runs the task until a signal stops it. After SIGHUP, a file also gets the resume point.</summary>
    public static async Task<int> RunAsync(
        ClientSettings settings, ResendTask task, string version, TextReader? terminal)
    {
        var output = new CommandOutput(Console.Out, Console.Error, settings.Json);
        var hangUp = new TaskCompletionSource();
        void SaveAfterHangUp(string advice)
        {
            if (hangUp.Task.IsCompleted && Save($"tansu cat resend {task.Selection.Topics[0]}: {advice}\n") is { } path)
            {
                output.Notice($"the resume point is also in {path}");
            }
        }

        try
        {
            var exitCode = await Interruption.RunUntilStoppedAsync(
                stop => ResendCommand.RunAsync(settings, task, version, output, SaveAfterHangUp, stop),
                () => hangUp.TrySetResult());
            new Confirmation(settings.Consent, terminal, output, Console.Error).FailIfPending();
            return output.HasFailed ? 1 : exitCode;
        }
        catch (IOException) when (hangUp.Task.IsCompleted)
        {
            // The terminal is gone.
            return 1;
        }
    }

    private static string? Save(string text)
    {
        var name = $"tansu-resend-{TimeProvider.System.GetUtcNow().ToUnixTimeMilliseconds()}.txt";
        foreach (var folder in (string[])[".", Path.GetTempPath()])
        {
            try
            {
                var path = Path.GetFullPath(Path.Combine(folder, name));
                using var file = new StreamWriter(path, new FileStreamOptions
                {
                    Mode = FileMode.CreateNew,
                    Access = FileAccess.Write,
                });
                file.Write(text);
                return path;
            }
            catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
            {
                // The working directory may be read-only.
            }
        }

        return null;
    }
}
