using System.Text;

namespace Tansu.Tool.Connecting;

/// <summary>Asks for passwords on the terminal, without showing them.</summary>
internal static class PasswordPrompt
{
    /// <summary>Asks for the password of a user; returns null if standard input is no terminal.</summary>
    public static string? Ask(string user) => Console.IsInputRedirected ? null : Read($"Password for {user}: ");

    /// <summary>Reads a password from the terminal.</summary>
    public static string Read(string prompt)
    {
        Console.Error.Write(prompt);
        var typed = new StringBuilder();
        while (Console.ReadKey(intercept: true) is var key && key.Key != ConsoleKey.Enter)
        {
            if (key.Key == ConsoleKey.Backspace)
            {
                typed.Length = Math.Max(0, typed.Length - 1);
            }
            else if (!char.IsControl(key.KeyChar))
            {
                typed.Append(key.KeyChar);
            }
        }

        Console.Error.WriteLine();
        return typed.ToString();
    }
}
