using System.Runtime.CompilerServices;

namespace Tansu.Adapters.Threads;

/// <summary>
/// Fails many tasks for one reason. Each await adds its frames to an exception, and each task keeps a copy of the
/// frames so far. N tasks that share one exception therefore take memory in proportion to the square of N.
/// </summary>
internal static class SharedFailure
{
    /// <summary>Returns an exception for one task, with the same type, properties and stack trace.</summary>
    public static Exception Copy(Exception reason) => (Exception)Clone(reason);

    [UnsafeAccessor(UnsafeAccessorKind.Method, Name = nameof(MemberwiseClone))]
    private static extern object Clone(object original);
}
