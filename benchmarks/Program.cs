using Tansu.Benchmarks;

var benchmarks = new Dictionary<string, Func<string[], Task<int>>>(StringComparer.Ordinal)
{
    ["backfill"] = BackfillBenchmark.RunAsync,
    ["bill"] = BillBenchmark.RunAsync,
    ["lake-upserts"] = LakeUpsertsBenchmark.RunAsync,
    ["limits"] = LimitsBenchmark.RunAsync,
    ["load"] = LoadBenchmark.RunAsync,
    ["disk"] = DiskBenchmark.RunAsync,
    ["files"] = FilesBenchmark.RunAsync,
    ["fleet"] = FleetBenchmark.RunAsync,
    ["http"] = HttpBenchmark.RunAsync,
    ["jobs"] = JobsBenchmark.RunAsync,
    ["readme"] = ReadmeBenchmark.RunAsync,
    ["slow-links"] = SlowLinksBenchmark.RunAsync,
    ["standby"] = StandbyBenchmark.RunAsync,
    ["sweep"] = SweepBenchmark.RunAsync,
    ["throughput"] = ThroughputBenchmark.RunAsync,
    ["wake"] = WakeBenchmark.RunAsync,
};

if (args.Length > 0 && benchmarks.TryGetValue(args[0], out var benchmark))
{
    return await benchmark(args[1..]);
}

Console.Error.WriteLine($"usage: dotnet run -c Release --project benchmarks -- {string.Join('|', benchmarks.Keys)}");
return 2;
