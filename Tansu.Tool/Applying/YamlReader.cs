using System.Text;
using System.Text.Json;
using YamlDotNet.Core;
using YamlDotNet.Core.Events;

namespace Tansu.Tool.Applying;

/// <summary>
/// Builds a tree from the events of YamlDotNet's parser, which also reads JSON. The library's deserializer needs
/// reflection, and its own tree has no depth limit.
/// </summary>
internal sealed class YamlReader(string path, string text)
{
    private const int MaxDepth = 16;
    private const int MaxKeys = 256;

    private readonly Parser _parser = new(new StringReader(WithoutJsonComments(text)));
    private readonly Dictionary<string, FileNode> _anchors = [];

    /// <summary>Reads all documents of the file.</summary>
    /// <exception cref="ClusterFileException">The syntax is invalid.</exception>
    public List<FileNode> ReadDocuments()
    {
        try
        {
            var documents = new List<FileNode>();
            _parser.Consume<StreamStart>();
            while (_parser.TryConsume<DocumentStart>(out _))
            {
                documents.Add(Read(depth: 0));
                _parser.Consume<DocumentEnd>();
            }

            return documents;
        }
        catch (YamlException failure)
        {
            // The scanner reports a tab after a key without a position.
            var line = failure.End.Index == 0 && failure.Message.Contains(" tab ", StringComparison.Ordinal)
                ? Array.FindIndex(text.Split('\n'), static one => one.TrimStart(' ').StartsWith('\t')) + 1
                : failure.End.Line;
            throw new FileNode(path, Math.Max(1, line)).Error($"invalid YAML or JSON: {failure.Message}");
        }
        catch (Exception failure) when (failure is InvalidOperationException or ArgumentException or IOException)
        {
            // The scanner reports some syntax errors, such as an unclosed bracket, without a position.
            throw new FileNode(path, _parser.Current?.End.Line ?? 1)
                .Error("invalid YAML or JSON at or after this line; check brackets and quotes");
        }
    }

    /// <summary>Blanks the comments that editors allow in JSON, and keeps the line numbers.</summary>
    private static string WithoutJsonComments(string text)
    {
        var bytes = Encoding.UTF8.GetBytes(text);
        var json = new Utf8JsonReader(
            bytes, new JsonReaderOptions { CommentHandling = JsonCommentHandling.Allow, AllowTrailingCommas = true });
        try
        {
            while (json.Read())
            {
                var end = json.TokenType == JsonTokenType.Comment ? json.BytesConsumed : 0;
                for (var index = json.TokenStartIndex; index < end; index++)
                {
                    bytes[index] = bytes[index] == '\n' ? (byte)'\n' : (byte)' ';
                }
            }
        }
        catch (JsonException)
        {
            // The rest is YAML, or has an error that the YAML parser reports.
        }

        return Encoding.UTF8.GetString(bytes);
    }

    private FileNode Read(int depth)
    {
        var first = _parser.Consume<ParsingEvent>();
        var empty = new FileNode(path, first.Start.Line);
        var node = first switch
        {
            _ when depth > MaxDepth => throw empty.Error("values are nested too deeply"),
            AnchorAlias alias => _anchors.GetValueOrDefault(alias.Value.Value)
                ?? throw empty.Error($"unknown anchor '{alias.Value.Value}'; quote a value that starts with *"),
            Scalar { Style: ScalarStyle.Plain, Value: "" or "~" or "null" or "Null" or "NULL" } => empty,
            Scalar scalar => empty with { Scalar = scalar.Value },
            SequenceStart => empty with { Items = ReadItems(depth + 1) },
            MappingStart => empty with { Entries = ReadEntries(depth + 1) },
            _ => throw empty.Error("invalid YAML or JSON: expected a value"),
        };
        if (first is NodeEvent { Anchor.IsEmpty: false } anchored)
        {
            _anchors[anchored.Anchor.Value] = node;
        }

        return node;
    }

    private List<FileNode> ReadItems(int depth)
    {
        var items = new List<FileNode>();
        while (!_parser.TryConsume<SequenceEnd>(out _))
        {
            items.Add(Read(depth));
        }

        return items;
    }

    private Dictionary<string, (FileNode Key, FileNode Value)> ReadEntries(int depth)
    {
        var entries = new Dictionary<string, (FileNode Key, FileNode Value)>();
        while (!_parser.TryConsume<MappingEnd>(out _))
        {
            var key = Read(depth);
            if (!entries.TryAdd(key.Text("a key"), (key, Read(depth))))
            {
                throw key.Error($"duplicate key '{key.Scalar}'");
            }
        }

        // YAML's merge key supplies the entries that the mapping lacks.
        foreach (var source in entries.Remove("<<", out var merge) ? merge.Value.Items ?? [merge.Value] : [])
        {
            foreach (var (name, entry) in source.Entries ?? throw merge.Key.Error("<< must refer to a mapping"))
            {
                if (entries.TryAdd(name, entry) && entries.Count > MaxKeys)
                {
                    throw merge.Key.Error("the merged mapping has too many keys");
                }
            }
        }

        return entries;
    }
}
