namespace Tansu.Engine.Background;

/// <summary>The time between two runs of a job.</summary>
/// <param name="Rest">The first part, which lasts even if the job is woken.</param>
/// <param name="Idle">The second part, which <see cref="Job.Wake"/> ends; null for none.</param>
internal readonly record struct Pause(TimeSpan Rest, TimeSpan? Idle)
{
    public static Pause None => default;

    public static Pause UntilWoken => AtMost(Timeout.InfiniteTimeSpan);

    public static Pause Of(TimeSpan time) => new(time, null);

    public static Pause AtMost(TimeSpan time) => new(TimeSpan.Zero, time);
}
