namespace Tansu.Broker.Login;

/// <summary>Shows names from clients in the broker's log.</summary>
internal static class Names
{
    private const int MaxLength = 64;

    /// <summary>A name in quotes on one line, since it may contain any character.</summary>
    public static string Printable(string name) =>
        $"'{string.Concat(name.Take(MaxLength).Select(static letter => char.IsControl(letter) ? '?' : letter))}'";
}
