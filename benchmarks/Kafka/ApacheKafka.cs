using System.Diagnostics;

namespace Tansu.Benchmarks;

/// <summary>A single node of Apache Kafka, from the folder <c>libs</c> of its release.</summary>
internal static class ApacheKafka
{
    /// <summary>The options that Kafka's own start script gives Java, but the heap starts small.</summary>
    private static readonly string[] JavaOptions =
        ["-Xmx1G", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35", "-XX:MaxInlineLevel=15"];

    /// <summary>Finds the folder of the release. Without one, says what is needed and returns null.</summary>
    public static string? FindHome()
    {
        if (Environment.GetEnvironmentVariable("KAFKA_HOME") is { } home && Directory.Exists(Path.Combine(home, "libs")))
        {
            return home;
        }

        Console.Error.WriteLine("Set KAFKA_HOME to an unpacked release of Apache Kafka 4: the folder that holds libs. Kafka needs Java 17.");
        return null;
    }

    /// <summary>Formats a directory, which is not part of a start. Returns the function that starts the node.</summary>
    /// <param name="home">The folder of the release.</param>
    /// <param name="directory">An empty directory.</param>
    /// <param name="setting">A further line for the node's settings.</param>
    /// <param name="options">Further options for Java.</param>
    public static Func<Task<OtherProcess>> Prepare(
        string home, string directory, string setting, params string[] options)
    {
        var (port, controller) = (Scratch.FreePort(), Scratch.FreePort());
        var settings = Path.Combine(directory, "server.properties");
        File.WriteAllText(settings, $"""
            process.roles=broker,controller
            node.id=1
            controller.quorum.voters=1@127.0.0.1:{controller}
            controller.listener.names=CONTROLLER
            listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller}
            log.dirs={directory}/data
            offsets.topic.replication.factor=1
            {setting}
            """);
        string[] java = [.. JavaOptions, .. options, "-cp", Path.Combine(home, "libs", "*")];
        string[] format = [.. java, "kafka.tools.StorageTool", "format", "-t", "TansuBenchmarkClusterA", "-c", settings];
        using var formatting = Process.Start(new ProcessStartInfo("java", format) { RedirectStandardOutput = true })!;
        var said = formatting.StandardOutput.ReadToEnd();
        formatting.WaitForExit();
        return formatting.ExitCode == 0
            ? () => Task.FromResult(OtherProcess.Begin("java", [.. java, "kafka.Kafka", settings], port))
            : throw new InvalidOperationException($"Kafka cannot format {directory}: {said}");
    }
}
