using System.Net;

namespace Tansu.Benchmarks;

/// <summary>
/// A network namespace for one broker, with a link of limited rate in both directions to a bridge. Clients and store
/// are at the bridge, in the namespace that <see cref="SlowLink"/> gives the benchmark.
/// </summary>
internal sealed class SlowMachine : IDisposable
{
    /// <summary>The address of the bridge.</summary>
    public static readonly IPAddress Hub = IPAddress.Parse("10.0.0.1");

    private static int _count;

    /// <summary>Keeps the namespace, and ends when this process closes its input.</summary>
    private readonly OtherProcess _holder = OtherProcess.Begin("unshare", ["--net", "cat"], 0);

    public SlowMachine(int megabitsPerSecond)
    {
        var number = ++_count;
        if (number == 1)
        {
            SlowLink.Run("ip", "link add name hub up type bridge");
            SlowLink.Run("ip", $"address add {Hub}/24 dev hub");
        }

        while (NamespaceOf(_holder.Id) == NamespaceOf(Environment.ProcessId))
        {
            Thread.Sleep(5);
        }

        Address = IPAddress.Parse($"10.0.0.{number + 1}");
        var limit = $"root tbf rate {megabitsPerSecond}mbit burst 256k latency 20ms";
        SlowLink.Run("ip", $"link add name port{number} up master hub type veth peer name eth0 netns {_holder.Id}");
        SlowLink.Run("tc", $"qdisc add dev port{number} {limit}");
        RunInside($"ip address add {Address}/24 dev eth0");
        RunInside("ip link set eth0 up");
        RunInside("ip link set lo up");
        RunInside($"tc qdisc add dev eth0 {limit}");
    }

    public IPAddress Address { get; }

    /// <summary>The words before a command that is to run on this machine.</summary>
    public string[] Enter => ["nsenter", $"--net=/proc/{_holder.Id}/ns/net"];

    public void Dispose() => _holder.Dispose();

    private static string? NamespaceOf(int processId) => new FileInfo($"/proc/{processId}/ns/net").LinkTarget;

    private void RunInside(string command) => SlowLink.Run(Enter[0], $"{Enter[1]} {command}");
}
