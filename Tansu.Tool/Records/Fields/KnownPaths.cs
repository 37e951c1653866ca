using System.Text;
using Tansu.Codec.Records;
using Tansu.Codec.Text;
using Tansu.CommandLine;

namespace Tansu.Tool.Records;

/// <summary>Collects the paths in a sample of records, to suggest some for a path that no record has.</summary>
internal sealed class KnownPaths
{
    /// <summary>After these first records, only one in <see cref="SampleInterval"/> is read.</summary>
    private const int FirstRecords = 32;

    private const int SampleInterval = 251;
    private const int MaxSampledBytes = 32 * 1024;
    private const int MaxDepth = 8;
    private const int MaxPaths = 500;
    private const int MaxPathLength = 200;
    private const int MaxNearest = 3;
    private const int MaxListed = 8;

    private readonly List<string> _paths = [];
    private readonly HashSet<string> _known = [];
    private long _records;

    /// <summary>Adds the paths of a decoded record, if it belongs to the sample.</summary>
    public void Sample(in Record record)
    {
        if (_records++ >= FirstRecords && _records % SampleInterval != 0)
        {
            return;
        }

        AddAll("", Beginning(record.Value), MaxDepth);
        AddAll("key.", Beginning(record.Key), MaxDepth);
        for (var headers = record.Headers.GetEnumerator(); _paths.Count < MaxPaths && headers.MoveNext();)
        {
            TryAdd("header.", headers.Current.Key.Span, out _);
        }
    }

    /// <summary>Says that no record has a path, and lists the nearest paths, or else the first ones.</summary>
    public string Explain(string typed)
    {
        var nearest = _paths.FindAll(path => IsAlike(Plain(typed), Plain(path)));
        nearest.AddRange(_paths.FindAll(path => !nearest.Contains(path) && IsAlike(LastName(typed), LastName(path))));
        var advice = nearest.Count > 0 ? $"Did you mean {string.Join(" or ", nearest.Take(MaxNearest))}?"
            : _paths.Count == 0 ? "They are neither JSON objects nor decoded by a schema."
            : $"They have {string.Join(", ", _paths.Take(MaxListed))}{(_paths.Count > MaxListed ? " and more" : "")}.";
        return $"none of the scanned records has the field {typed}. {advice}";
    }

    private static ReadOnlySpan<byte> Beginning(ReadOnlyMemory<byte>? field) =>
        field is { Span: var bytes } ? JsonTokens.Root(bytes[..Math.Min(bytes.Length, MaxSampledBytes)]) : [];

    private static string Plain(string path) => path.Replace("\"", "", StringComparison.Ordinal);

    private static string LastName(string path) => Plain(path[(path.LastIndexOf('.') + 1)..]);

    private static bool IsAlike(string typed, string path) => typed == path || Spelling.Hint(typed, [path]).Length > 0;

    private void AddAll(string prefix, ReadOnlySpan<byte> json, int depthLeft)
    {
        if (depthLeft == 0 || json is not [(byte)'{' or (byte)'[', ..])
        {
            return;
        }

        for (var items = new JsonItems(json); _paths.Count < MaxPaths && items.MoveNext();)
        {
            if (json[0] == '[')
            {
                AddAll(prefix, items.Rest, depthLeft - 1);
            }
            else if (TryAdd(prefix, JsonTokens.TextOf(items.Name), out var path))
            {
                AddAll(path + ".", items.Rest, depthLeft - 1);
            }
        }
    }

    private bool TryAdd(string prefix, ReadOnlySpan<byte> bytes, out string path)
    {
        path = "";
        if (prefix.Length + bytes.Length > MaxPathLength)
        {
            return false;
        }

        var name = Encoding.UTF8.GetString(bytes);
        var isPlain = name.Length > 0 && name.All(letter =>
            char.IsLetterOrDigit(letter) || letter is '_' or '-' or '@' || (letter == '.' && prefix == "header."));
        path = (prefix == "" && RecordField.PartOf(name) is not null ? "value." : prefix)
            + (isPlain ? name : JsonOutput.Text(json => json.WriteStringValue(name), JsonOutput.Relaxed));
        if (_known.Add(path))
        {
            _paths.Add(path);
        }

        return true;
    }
}
