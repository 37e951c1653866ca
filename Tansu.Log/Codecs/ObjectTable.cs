using Tansu.Codec;

namespace Tansu.Log;

/// <summary>
/// Lists the object names of a stored message, each once. The rest of the message refers to a name by its index.
/// </summary>
internal sealed class ObjectTable
{
    private readonly OrderedDictionary<string, int> _indexes = [];

    public int IndexOf(string name)
    {
        if (!_indexes.TryGetValue(name, out var index))
        {
            index = _indexes.Count;
            _indexes.Add(name, index);
        }

        return index;
    }

    public string[] Names() => [.. _indexes.Keys];

    /// <summary>The name at an index.</summary>
    /// <exception cref="KafkaFormatException">The index is out of range.</exception>
    public static string NameOf(string[] names, int index) => (uint)index < (uint)names.Length
        ? names[index]
        : throw new KafkaFormatException($"invalid reference to object {index} of {names.Length}");
}
