namespace Tansu.Adapters.Stores;

/// <summary>The store does not have the object, or the object ends before the requested range does.</summary>
/// <param name="name">The object's name.</param>
/// <param name="message">A line that says what is missing.</param>
public sealed class BlobMissingException(string name, string message) : MissingException(message)
{
    /// <summary>The object's name.</summary>
    public string Name { get; } = name;
}
