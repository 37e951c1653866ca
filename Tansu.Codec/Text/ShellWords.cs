namespace Tansu.Codec.Text;

/// <summary>Writes the arguments of commands that a message suggests to the user.</summary>
public static class ShellWords
{
    /// <summary>Quotes a word for a POSIX shell, if necessary.</summary>
    public static string Quote(string word) =>
        word.Length > 0 && word.All(static one => char.IsAsciiLetterOrDigit(one) || "/:._-@=,%".Contains(one))
            ? word
            : $"'{word.Replace("'", @"'\''", StringComparison.Ordinal)}'";
}
