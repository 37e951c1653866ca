using System.Globalization;
using System.Runtime.InteropServices;

namespace Tansu.Benchmarks;

/// <summary>Reads user plus system time in seconds, more finely than the 10 ms of a process's stat file.</summary>
internal static partial class CpuTime
{
    /// <summary>Returns the time of a running process, from the clock that clock_getcpuclockid names.</summary>
    public static double Of(int processId)
    {
        var time = new long[2];
        return ReadClock((~processId << 3) | 2, time) == 0
            ? time[0] + (time[1] / 1e9)
            : throw new InvalidOperationException("the server has exited");
    }

    /// <summary>Returns the time of a thread, given its folder in /proc.</summary>
    public static double OfThread(string folder) =>
        long.Parse(File.ReadAllText($"{folder}/schedstat").Split(' ')[0], CultureInfo.InvariantCulture) / 1e9;

    /// <summary>Returns the time of all commands that this process has run to their end.</summary>
    public static double OfCommands()
    {
        var usage = new long[18];
        _ = ReadUsage(who: -1, usage);
        return usage[0] + usage[2] + ((usage[1] + usage[3]) / 1e6);
    }

    [LibraryImport("libc", EntryPoint = "clock_gettime")]
    private static partial int ReadClock(int clock, [Out] long[] time);

    [LibraryImport("libc", EntryPoint = "getrusage")]
    private static partial int ReadUsage(int who, [Out] long[] usage);
}
