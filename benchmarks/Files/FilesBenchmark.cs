using System.Globalization;

namespace Tansu.Benchmarks;

/// <summary>Compares the CPU time of loading a file with <c>cat produce</c>, and with jq or Python and kcat.</summary>
internal static class FilesBenchmark
{
    private const int Runs = 3;

    /// <summary>Writes orders as CSV and as an indented array, each of a given size, and prints their counts.</summary>
    private const string Generator = """
        import csv, json, sys
        def order(n):
            return dict(id=n, customer=f"customer-{n % 9973}", city=["Köln", "Lyon", "New York"][n % 3],
                postcode=f"{n % 99991:05}", day=f"2026-01-{n % 28 + 1:02}", price=n % 10000 / 100, count=n % 7,
                note=["", "leave at the door, please", "gift", 'the "blue" one'][n % 4])
        path, size, rows, values = sys.argv[1], int(sys.argv[2]), 0, 0
        with open(path + ".csv", "w", newline="", encoding="utf-8") as file:
            writer = csv.writer(file)
            written = writer.writerow(order(0))
            while written < size:
                written += writer.writerow(order(rows).values())
                rows += 1
        with open(path + ".json", "w", encoding="utf-8") as file:
            written = 0
            while written < size:
                text = json.dumps([order(values + n) for n in range(100)], indent=2, ensure_ascii=False)
                written += file.write(("," if values else "[") + text[1:-2])
                values += 100
            file.write("\n]\n")
        print(rows, values)
        """;

    private const string Converter = """
        import csv, json, sys
        encode, write = json.JSONEncoder(ensure_ascii=False, separators=(",", ":")).encode, sys.stdout.write
        rows = csv.reader(open(0, newline="", encoding="utf-8"))
        names = next(rows)
        for row in rows:
            write(encode(dict(zip(names, row))) + "\n")
        """;

    /// <summary>Runs a command, and prints the CPU seconds of its processes and the largest one's peak MB.</summary>
    private const string Meter = """
        import resource, subprocess, sys
        subprocess.run(["bash", "-o", "pipefail", "-c", sys.argv[1]], check=True, stdout=sys.stderr)
        used = resource.getrusage(resource.RUSAGE_CHILDREN)
        print(used.ru_utime + used.ru_stime, used.ru_maxrss / 1024)
        """;

    public static Task<int> RunAsync(string[] arguments) => Scratch.InDirectoryAsync(async directory =>
    {
        var megabytes = arguments is [var text] ? long.Parse(text, CultureInfo.InvariantCulture) : 100;
        await PythonAsync(Generator, $"{directory}/small", "1000000");
        var counts = await PythonAsync(Generator, $"{directory}/large", $"{megabytes * 1_000_000}");
        await File.WriteAllTextAsync($"{directory}/convert.py", Converter);
        Console.WriteLine("| File | Records | Tansu, CPU s | Peer | CPU s | Ratio | Peak MB: 1 MB file | Whole file |");
        (string Extension, string Flag, string Name, string Peer, double Records)[] formats =
        [
            ("csv", "--csv", "Python's `csv`", $"python3 {directory}/convert.py", counts[0]),
            ("json", "--json-values", "`jq -c '.[]'`", "jq -c '.[]'", counts[1]),
        ];
        foreach (var (extension, flag, name, peer, records) in formats)
        {
            var tansu = $"'{Path.GetFullPath(OtherProcess.BrokerProgram)}' cat produce t {flag} -b $B";
            var large = $"{directory}/large.{extension}";
            var small = await MeasureAsync($"{tansu} < {directory}/small.{extension}", records: null);
            var (own, other) = (new List<double[]>(), new List<double[]>());
            for (var run = 0; run < Runs; run++)
            {
                own.Add(await MeasureAsync($"{tansu} < {large}", records));
                other.Add(await MeasureAsync($"{peer} < {large} | kcat -P -t t -b $B", records));
            }

            var ownSeconds = Medians.Of(own, static used => used[0]);
            var otherSeconds = Medians.Of(other, static used => used[0]);
            Console.WriteLine(
                $"| {extension} | {records:N0} | {ownSeconds:F2} | {name} and kcat | {otherSeconds:F2} | "
                + $"{ownSeconds / otherSeconds:F2} | {small[1]:F0} | {own.Max(static used => used[1]):F0} |");
        }

        return 0;
    });

    // Loads into a new broker, whose address is $B, and checks that it has all records.
    private static Task<double[]> MeasureAsync(string command, double? records) =>
        Scratch.InDirectoryAsync(store => MeasureAsync(command, records, store));

    private static async Task<double[]> MeasureAsync(string command, double? records, string store)
    {
        using var broker = await OtherProcess.BrokerAsync(store);
        await broker.CreateTopicAsync(partitions: 1, name: "t");
        var address = $"B=127.0.0.1:{broker.Port}";
        var used = await PythonAsync(Meter, $"{address}; {command}");
        if (records is not null)
        {
            await PythonAsync(Meter, $"{address}; kcat -Q -b $B -t t:0:-1 | grep -q 'offset {records:F0}$'");
        }

        return used;
    }

    private static async Task<double[]> PythonAsync(string script, params string[] arguments)
    {
        using var python = OtherProcess.Begin("python3", ["-c", script, .. arguments], port: 0);
        return (await python.Output).Split(' ') is [_, _] numbers
            ? Array.ConvertAll(numbers, static number => double.Parse(number, CultureInfo.InvariantCulture))
            : throw new InvalidOperationException($"{arguments[0]} has failed: it needs Python, jq and kcat");
    }
}
