using System.Text.Json;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Mirror;

/// <summary>The things that the source has, and the target has not got.</summary>
internal sealed class LeftBehind(CommandOutput output)
{
    /// <summary>The most names of one kind and reason that people see. Users are all named.</summary>
    private const int MaxNames = 20;

    private readonly List<Entry> _entries = [];

    public void Add(string kind, IEnumerable<string> names, string reason) =>
        _entries.AddRange(names.Order(StringComparer.Ordinal).Select(name => new Entry(kind, name, reason)));

    /// <summary>Notes that the source may have things of a kind which it does not tell.</summary>
    public void AddUnknown(string kind, string reason) => _entries.Add(new Entry(kind, null, reason));

    public void WriteLines()
    {
        output.Line(_entries.Count == 0 ? "No user, ACL, quota, topic or group is left behind." : "Left behind:");
        foreach (var alike in _entries.GroupBy(entry => $"{entry.Kind}s: {entry.Reason}"))
        {
            var names = alike.Select(entry => entry.Name).OfType<string>().ToList();
            var shown = alike.First().Kind == "user" ? names.Count : Math.Min(names.Count, MaxNames);
            output.Line($"  {alike.Key}");
            names.GetRange(0, shown).ForEach(name => output.Line($"    {name}"));
            if (shown < names.Count)
            {
                output.Line($"    and {names.Count - shown} more, which --json lists");
            }
        }
    }

    public void Write(Utf8JsonWriter json) => json.WriteObjects("leftBehind", _entries, entry =>
    {
        json.WriteString("kind", entry.Kind);
        json.WriteString("name", entry.Name);
        json.WriteString("reason", entry.Reason);
    });

    private sealed record Entry(string Kind, string? Name, string Reason);
}
