namespace Tansu.Engine.Standby;

/// <summary>Lets a follower begin further rounds while an earlier one is still being written.</summary>
/// <param name="Period">The minimum time between the starts of two rounds.</param>
/// <param name="MayContinue">Whether another round may begin.</param>
/// <param name="OnCut">Receives the time of each cut that the standby has reached. Any thread may call it.</param>
internal sealed record RoundOverlap(TimeSpan Period, Func<bool> MayContinue, Action<long> OnCut);
