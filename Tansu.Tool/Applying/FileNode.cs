using Tansu.CommandLine;

namespace Tansu.Tool.Applying;

/// <summary>A scalar, list or mapping in a YAML or JSON file. An empty value is none of the three.</summary>
/// <param name="Path">The file.</param>
/// <param name="Line">The line on which the value starts, from 1.</param>
internal sealed record FileNode(string Path, long Line)
{
    /// <summary>The text of a scalar. Scalars have no type, so quotes around a number make no difference.</summary>
    public string? Scalar { get; init; }

    /// <summary>The items of a list.</summary>
    public List<FileNode>? Items { get; init; }

    /// <summary>The entries of a mapping, each with the node of its key.</summary>
    public Dictionary<string, (FileNode Key, FileNode Value)>? Entries { get; init; }

    /// <summary>The file and the line, for the start of a message.</summary>
    public string Place => $"{Path}, line {Line}";

    /// <summary>The value of a key; null if the key is absent.</summary>
    public FileNode? this[string key] => Entries?.GetValueOrDefault(key).Value;

    /// <summary>Creates an error about this value.</summary>
    public ClusterFileException Error(string reason) => new($"{Place}: {reason}");

    /// <summary>The text of a value that must be a scalar.</summary>
    public string Text(string what) => Scalar ?? throw Error($"{what} must have a single value");

    /// <summary>The items of a value that must be a list, or empty.</summary>
    public List<FileNode> AsList(string what) =>
        Scalar is null && Entries is null ? Items ?? [] : throw Error($"{what} must be a list");

    /// <summary>Checks that the value is a mapping with no other keys than these, or empty.</summary>
    public void ExpectKeys(string what, params string[] known)
    {
        if (Scalar is not null || Items is not null)
        {
            throw Error($"{what} must be a mapping, with lines such as '{known[0]}: ...'");
        }

        foreach (var (name, (key, _)) in Entries ?? [])
        {
            if (!known.Contains(name))
            {
                const int MaxListed = 12;
                var hint = Spelling.Hint(name, known);
                var listed = hint.Length == 0 && known.Length <= MaxListed ? $" Use {string.Join(", ", known)}." : "";
                throw key.Error($"unknown key '{name}' in {what}.{hint}{listed}");
            }
        }
    }
}
