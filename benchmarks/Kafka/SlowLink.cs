using System.Diagnostics;
using System.Net.NetworkInformation;

namespace Tansu.Benchmarks;

/// <summary>
/// Makes a server on loopback as slow as one behind a network card. Needs the programs ip and tc. The benchmark runs in
/// a network namespace of its own, so that the machine's network stays as it is.
/// </summary>
internal static class SlowLink
{
    /// <summary>Starts loopback if this process is in a new namespace, which has no addresses. False if not.</summary>
    public static bool TryOpen()
    {
        if (NetworkInterface.GetAllNetworkInterfaces().Any(static card => card.GetIPProperties().UnicastAddresses.Count > 0))
        {
            return false;
        }

        Run("ip", "link set lo up");
        return true;
    }

    /// <summary>Runs this benchmark again in a new namespace. Returns its exit code.</summary>
    /// <param name="arguments">The arguments of that run; those of this one if null.</param>
    public static async Task<int> RunInNamespaceAsync(string[]? arguments = null)
    {
        var own = Environment.GetCommandLineArgs();
        using var again = Process.Start("unshare", ["--map-root-user", "--net", "dotnet", own[0], .. arguments ?? own[1..]]);
        await again.WaitForExitAsync();
        return again.ExitCode;
    }

    /// <summary>Limits the rate at which the server at a port sends, after <see cref="TryOpen"/>.</summary>
    public static void Limit(int port, int megabitsPerSecond)
    {
        Run("tc", "qdisc add dev lo root handle 1: htb");
        Run("tc", $"class add dev lo parent 1: classid 1:1 htb rate {megabitsPerSecond}mbit burst 1m cburst 1m quantum 65536");
        Run("tc", $"filter add dev lo parent 1: protocol ip u32 match ip sport {port} 0xffff flowid 1:1");
    }

    /// <summary>Runs a program that changes the network.</summary>
    public static void Run(string program, string arguments) =>
        OtherProcess.Run(new ProcessStartInfo(program, arguments), $"use a kernel that allows \"{arguments}\"");
}
