using System.Text.RegularExpressions;

namespace Tansu.Tool.KafkaTools;

/// <summary>Reads the lists of <c>kafka-configs</c>, such as <c>a=1,b=[x,y]</c>.</summary>
internal static partial class ConfigList
{
    /// <summary>Returns the names and values, without the brackets; empty if an item has no value.</summary>
    public static (string Name, string Value)[] Parse(string text)
    {
        var items = Array.ConvertAll(CommaOutsideBrackets().Split(text), static item => item.Split('=', 2));
        return Array.TrueForAll(items, static item => item.Length == 2)
            ? Array.ConvertAll(items, static item => (item[0].Trim(), WithoutBrackets(item[1].Trim())))
            : [];
    }

    /// <summary>Returns the options of a SCRAM credential, such as <c>name="a",password=b</c>.</summary>
    public static Dictionary<string, string> OptionsOf(string credential) => Parse(credential)
        .DistinctBy(static one => one.Name)
        .ToDictionary(static one => one.Name, static one => one.Value.Trim('"'), StringComparer.Ordinal);

    private static string WithoutBrackets(string value) => value is ['[', .. var inner, ']'] ? inner : value;

    [GeneratedRegex(@",(?=[^\]]*(?:\[|$))")]
    private static partial Regex CommaOutsideBrackets();
}
