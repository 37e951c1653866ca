using System.Globalization;
using Tansu.Codec.Platform;

namespace Tansu.Adapters.Stores;

/// <summary>
/// A file of a log, named <c>&lt;number of its first entry, 20 digits&gt;.log</c>. A sealed file has an index file
/// beside it.
/// </summary>
internal sealed class LogFile
{
    private const int NumberDigits = 20;
    public const string Suffix = ".log";

    private const string IndexSuffix = ".index";

    private long _count;

    public LogFile(string directory, long firstNumber)
    {
        FirstNumber = firstNumber;
        var number = firstNumber.ToString(CultureInfo.InvariantCulture).PadLeft(NumberDigits, '0');
        Path = System.IO.Path.Combine(directory, number + Suffix);
        IndexPath = System.IO.Path.Combine(directory, number + IndexSuffix);
    }

    public string Path { get; }

    public string IndexPath { get; }

    public long FirstNumber { get; }

    /// <summary>The number of durable entries in the file. Setting it publishes the newest entry to readers.</summary>
    public long Count
    {
        get => Volatile.Read(ref _count);
        set => Volatile.Write(ref _count, value);
    }

    /// <summary>The number that follows the file's last entry.</summary>
    public long NextNumber => FirstNumber + Count;

    /// <summary>Lists the log files in a directory, in the order of their first entries.</summary>
    public static List<LogFile> List(string directory)
    {
        var files = new List<LogFile>();
        foreach (var path in Directory.EnumerateFiles(directory, "*" + Suffix))
        {
            if (TryParse(path, Suffix, out var number))
            {
                files.Add(new LogFile(directory, number));
            }
        }

        files.Sort(static (left, right) => left.FirstNumber.CompareTo(right.FirstNumber));
        return files;
    }

    /// <summary>Deletes index files without a log file, which an interrupted trim leaves behind.</summary>
    public static void DeleteOrphanIndexes(string directory)
    {
        foreach (var path in Directory.EnumerateFiles(directory, "*" + IndexSuffix))
        {
            if (TryParse(path, IndexSuffix, out var number) && !File.Exists(new LogFile(directory, number).Path))
            {
                SharedFiles.Delete(path);
            }
        }
    }

    /// <summary>Reads the number in the name of a log's file; false for a name that no log gives.</summary>
    public static bool TryParse(string path, string suffix, out long number)
    {
        number = 0;
        var name = System.IO.Path.GetFileName(path.AsSpan());
        return name.Length == NumberDigits + suffix.Length
            && name.EndsWith(suffix, StringComparison.Ordinal)
            && long.TryParse(name[..NumberDigits], NumberStyles.None, CultureInfo.InvariantCulture, out number)
            && number > 0;
    }
}
