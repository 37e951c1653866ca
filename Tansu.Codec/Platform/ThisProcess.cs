using System.Globalization;
using System.Text;

namespace Tansu.Codec.Platform;

/// <summary>The start and the end of the running process, as the system sees them.</summary>
public static class ThisProcess
{
    // Numbers of fields in /proc/self/stat, counted from the field after the program's name.
    private const int ArgumentsField = 45;
    private const int EnvironmentField = 47;

    /// <summary>Changes the bytes of one argument or variable in place.</summary>
    public delegate void Editor(Span<byte> text);

    /// <summary>Sets an environment variable for .NET and for OpenSSL. Call it before other threads read any.</summary>
    public static void SetVariable(string name, string value)
    {
        Environment.SetEnvironmentVariable(name, value);

        // On Unix, .NET changes only its own copy of the environment.
        if (OperatingSystem.IsLinux() && name.StartsWith("SSL_CERT_", StringComparison.Ordinal))
        {
            _ = Libc.SetEnvironment(name, value, overwrite: 1);
        }
    }

    /// <summary>
    /// Makes <see cref="Console"/> write UTF-8 and line feeds, so that pipes and files get the same bytes on every
    /// system. Windows would use a code page, which lacks most letters.
    /// </summary>
    public static void WriteUtf8()
    {
        if (!OperatingSystem.IsWindows())
        {
            return;
        }

        // The code page belongs to the console, which outlives this process. Without a console both calls do nothing.
        var before = Kernel32.GetConsoleOutputCP();
        _ = Kernel32.SetConsoleOutputCP((uint)Encoding.UTF8.CodePage);
        AppDomain.CurrentDomain.ProcessExit += (sender, exit) => _ = Kernel32.SetConsoleOutputCP(before);
        Console.SetOut(Writer(Console.OpenStandardOutput()));
        Console.SetError(Writer(Console.OpenStandardError()));

        static StreamWriter Writer(Stream stream) => new(stream) { AutoFlush = true, NewLine = "\n" };
    }

    /// <summary>
    /// Changes the arguments and the variables (<c>NAME=value</c>) that Linux shows to other programs. Does nothing on
    /// other systems.
    /// </summary>
    public static void EditShown(Editor argument, Editor variable)
    {
        if (!OperatingSystem.IsLinux())
        {
            return;
        }

        try
        {
            // The program's name is in brackets and may contain blanks.
            var stat = File.ReadAllText("/proc/self/stat");
            var fields = stat[(stat.LastIndexOf(')') + 2)..].Split(' ');
            ForEach(fields, ArgumentsField, argument);
            ForEach(fields, EnvironmentField, variable);
        }
        catch (Exception failure)
            when (failure is IOException or UnauthorizedAccessException or FormatException or IndexOutOfRangeException)
        {
            // Without /proc no other program sees them, either.
        }
    }

    /// <summary>Prints a line and ends the process. Allocates nothing, and runs no handler.</summary>
    public static void End(ReadOnlySpan<byte> lastLine, int exitCode)
    {
        _ = StandardOutputStream.WriteSome(lastLine);
        if (OperatingSystem.IsWindows())
        {
            _ = Kernel32.TerminateProcess(Kernel32.ThisProcess, exitCode);
        }
        else
        {
            Libc.Exit(exitCode);
        }
    }

    private static unsafe void ForEach(string[] fields, int field, Editor edit)
    {
        var start = nuint.Parse(fields[field], CultureInfo.InvariantCulture);
        var end = nuint.Parse(fields[field + 1], CultureInfo.InvariantCulture);
        if (start == 0 || end <= start || end - start >= int.MaxValue)
        {
            return;
        }

        for (var rest = new Span<byte>((void*)start, (int)(end - start)); !rest.IsEmpty;)
        {
            var length = rest.IndexOf((byte)0);
            edit(length < 0 ? rest : rest[..length]);
            rest = length < 0 ? [] : rest[(length + 1)..];
        }
    }
}
