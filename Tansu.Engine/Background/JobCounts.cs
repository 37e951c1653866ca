namespace Tansu.Engine.Background;

/// <summary>The runs that the background jobs of one name have begun, and those of them that have failed.</summary>
public readonly record struct JobCounts(string Name, long Runs, long Failures);
