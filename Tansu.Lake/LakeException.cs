using System.Text.Json;

namespace Tansu.Lake;

/// <summary>A table cannot be read or written. The message says why and what to do, and has no secret.</summary>
public sealed class LakeException(string message, Exception? cause = null) : Exception(message, cause)
{
    /// <summary>Whether an exception comes from metadata or a file that is not as its format demands.</summary>
    internal static bool IsDamage(Exception error) =>
        error is InvalidDataException or JsonException or InvalidCastException or FileNotFoundException;
}
