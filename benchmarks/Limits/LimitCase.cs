namespace Tansu.Benchmarks;

/// <summary>A load that the broker has to survive within its memory limit.</summary>
/// <param name="Name">The name on the command line.</param>
/// <param name="UsualSize">The size of the smaller run. The larger run has ten times this size.</param>
/// <param name="Unit">The things that the size counts, such as "partitions".</param>
/// <param name="RunAsync">Makes the measured load, and may block its thread. An exception fails the run.</param>
internal sealed record LimitCase(string Name, int UsualSize, string Unit, Func<LimitRun, Task> RunAsync)
{
    /// <summary>Stands in a flag for the directory of the run.</summary>
    public const string Directory = "DIRECTORY";

    /// <summary>Fills the broker before the clock and the innocent client start.</summary>
    public Func<LimitRun, Task> PrepareAsync { get; init; } = static _ => Task.CompletedTask;

    /// <summary>
    /// Checks the restarted broker, after the innocent client was served. An exception fails the run.
    /// </summary>
    public Func<LimitRun, Task> AfterRestartAsync { get; init; } = static _ => Task.CompletedTask;

    /// <summary>The size of the record that the innocent client writes and reads.</summary>
    public int InnocentBytes { get; init; } = 1000;

    /// <summary>Further flags of the broker.</summary>
    public string[] Flags { get; init; } = [];
}
