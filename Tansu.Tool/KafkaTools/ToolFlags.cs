using System.Globalization;

namespace Tansu.Tool.KafkaTools;

/// <summary>The arguments of a Kafka tool: flags with a value, switches and plain words.</summary>
internal sealed class ToolFlags
{
    private readonly List<(string Name, string Value)> _given = [];

    /// <summary>Splits arguments. As in Kafka, a flag may have one dash, or be cut to a unique prefix.</summary>
    /// <param name="arguments">The arguments.</param>
    /// <param name="valued">The flags with a value, without dashes and separated by spaces.</param>
    /// <param name="switches">The flags without a value, in the same form.</param>
    /// <param name="optional">The flags that take the next argument unless it is a flag.</param>
    /// <param name="newer">The flags that leave a shared prefix to an older flag, so that scripts keep working.</param>
    /// <exception cref="ToolUsageException">A flag is unknown, or lacks its value.</exception>
    public ToolFlags(string[] arguments, string valued, string switches = "", string optional = "", string newer = "")
    {
        var (withValue, all) = (valued.Split(' '), $"{valued} {switches} {optional}".TrimEnd().Split(' '));
        for (var index = 0; index < arguments.Length; index++)
        {
            if (!arguments[index].StartsWith('-'))
            {
                Words.Add(arguments[index]);
                continue;
            }

            var parts = arguments[index].TrimStart('-').Split('=', 2);
            var matching = Array.FindAll(all, one => one.StartsWith(parts[0], StringComparison.Ordinal));
            var name = all.Contains(parts[0]) ? parts[0]
                : matching is [var only] ? only
                : matching.Except(newer.Split(' ')).ToArray() is [var older] ? older
                : throw new ToolUsageException($"--{parts[0]} is not supported here");
            var takesNext = withValue.Contains(name)
                || (optional.Split(' ').Contains(name) && arguments.ElementAtOrDefault(index + 1) is [not '-', ..]);
            var value = parts.Length == 2 ? parts[1]
                : !takesNext ? ""
                : ++index < arguments.Length ? arguments[index]
                : throw new ToolUsageException($"--{name} needs a value");
            _given.Add((name, value));
        }
    }

    /// <summary>The arguments that belong to no flag.</summary>
    public List<string> Words { get; } = [];

    /// <summary>Whether a flag is given.</summary>
    public bool Has(string name) => All(name).Length > 0;

    /// <summary>The only given flag among these, which are separated by spaces.</summary>
    /// <exception cref="ToolUsageException">Several are given, or none and there is no fallback.</exception>
    public string OneOf(string names, string? fallback = null) => Array.FindAll(names.Split(' '), Has) switch
    {
        [var only] => only,
        [] when fallback is not null => fallback,
        _ => throw new ToolUsageException($"expected one of --{string.Join(", --", names.Split(' '))}"),
    };

    /// <summary>Rejects a flag together with any of the others, which are separated by spaces.</summary>
    /// <exception cref="ToolUsageException">Both are given.</exception>
    public void RejectWith(string name, string others)
    {
        if (Has(name) && Array.Find(others.Split(' '), Has) is { } other)
        {
            throw new ToolUsageException($"--{other} cannot be used with --{name}");
        }
    }

    /// <summary>The last value of any of these flags; null for none.</summary>
    public string? Find(params string[] names) => All(names).LastOrDefault();

    /// <summary>The last value of a flag.</summary>
    /// <exception cref="ToolUsageException">The flag is missing.</exception>
    public string Require(string name) => Find(name) ?? throw new ToolUsageException($"--{name} is required");

    /// <summary>The number that a flag has; null if the flag is missing.</summary>
    /// <exception cref="ToolUsageException">The value is no number.</exception>
    public int? Number(string name) => Find(name) is not { } text ? null
        : int.TryParse(text, CultureInfo.InvariantCulture, out var number) ? number
        : throw new ToolUsageException($"--{name} needs a whole number");

    /// <summary>All values of these flags, in order.</summary>
    public string[] All(params string[] names) =>
        [.. _given.Where(one => names.Contains(one.Name)).Select(static one => one.Value)];

    /// <summary>The values of these flags, each of the form name=value. The last one of a name counts.</summary>
    /// <exception cref="ToolUsageException">A value has another form.</exception>
    public Dictionary<string, string> Pairs(params string[] names)
    {
        var pairs = new Dictionary<string, string>(StringComparer.Ordinal);
        foreach (var text in All(names))
        {
            var parts = text.Split('=', 2);
            pairs[parts[0].Trim()] = parts is [_, var value]
                ? value
                : throw new ToolUsageException($"--{names[0]} needs the form name=value");
        }

        return pairs;
    }
}
