using System.Diagnostics;
using System.Globalization;
using System.Text;
using System.Text.Json;
using Tansu.Lake.Columns;
using Tansu.Lake.Parquet;
using Tansu.Schemas;
using Tansu.Schemas.Formats;

namespace Tansu.Benchmarks;

/// <summary>Measures records into a Parquet file, beside pyarrow writing the same rows from an Arrow table.</summary>
internal static class LakeRowsBenchmark
{
    private const int Records = 200_000, Rounds = 15, GroupBytes = 4 << 20;

    private const string Pyarrow = """
        import sys, time, pyarrow as pa, pyarrow.parquet as pq
        table = pq.read_table(sys.argv[1]).combine_chunks()
        for _ in sys.stdin:
            start, file = time.process_time(), pa.BufferOutputStream()
            pq.write_table(table, file, compression="zstd", compression_level=1)
            print(time.process_time() - start, file.tell(), flush=True)
        """;

    private static readonly (string Format, string Text)[] Schemas =
    [
        ("AVRO", """
            {"type":"record","name":"Order","fields":[{"name":"id","type":"long"},{"name":"customer","type":"string"},
             {"name":"country","type":"string"},{"name":"total","type":"double"},{"name":"count","type":"int"},
             {"name":"paid","type":"boolean"},{"name":"note","type":["null","string"]},
             {"name":"tags","type":{"type":"array","items":"string"}}]}
            """),
        ("PROTOBUF", """
            syntax = "proto3";
            message Order { int64 id = 1; string customer = 2; string country = 3; double total = 4; int32 count = 5;
              bool paid = 6; optional string note = 7; repeated string tags = 8; }
            """),
        ("JSON", """
            {"type":"object","properties":{"id":{"type":"integer"},"customer":{"type":"string"},
             "country":{"type":"string"},"total":{"type":"number"},"count":{"type":"integer"},"paid":{"type":"boolean"},
             "note":{"type":["null","string"]},"tags":{"type":"array","items":{"type":"string"}}}}
            """),
    ];

    /// <summary>The argument is a Python that has pyarrow.</summary>
    public static async Task<int> RunAsync(string[] args)
    {
        var path = Path.GetTempFileName();
        try
        {
            Console.WriteLine("| | rows/s | pyarrow | ratio | Parquet alone | bytes a row | pyarrow |");
            Console.WriteLine("|---|---|---|---|---|---|---|");
            foreach (var (format, text) in Schemas)
            {
                var records = RecordsOf(SchemaFormats.Parse(format, text, []));
                Console.WriteLine($"| {format} {await MeasureAsync(records, args.FirstOrDefault("python3"), path)}");
            }

            return 0;
        }
        finally
        {
            File.Delete(path);
        }
    }

    private static KafkaRecord[] RecordsOf(Schema schema)
    {
        var random = new Random(1);
        return [.. Enumerable.Range(0, Records).Select(offset =>
        {
            var note = random.Next(4) == 0 ? $"\"leave parcel {random.Next()} at door {random.Next(100)}\"" : "null";
            var tags = string.Join(',', Enumerable.Range(0, random.Next(4)).Select(_ => $"\"tag{random.Next(30)}\""));
            var customer = $"customer-{random.Next(1_000_000)}";
            var datum = schema.Encode(JsonElement.Parse($$"""
                {"id":{{random.NextInt64(1L << 40)}},"customer":"{{customer}}","country":"C{{random.Next(50)}}",
                 "total":{{random.Next(100_000) / 100.0}},"count":{{random.Next(20)}},
                 "paid":{{(random.Next(2) == 0 ? "true" : "false")}},"note":{{note}},"tags":[{{tags}}]}
                """), isFramed: true);
            var key = Encoding.UTF8.GetBytes(customer);
            return new KafkaRecord(0, offset, 1_800_000_000_000 + (offset / 3), key, datum, default)
            {
                Schema = schema,
                Datum = datum,
                IsFramed = true,
            };
        })];
    }

    /// <summary>Returns the processor seconds of all the work, and of writing the rows.</summary>
    private static (double All, double Parquet) Write(KafkaRecord[] records, MemoryStream file)
    {
        file.SetLength(0);
        var (start, parquet) = (Environment.CpuUsage.TotalTime, TimeSpan.Zero);
        var rows = new RecordRows(TableColumns.Initial, Dialect.Iceberg);
        Add(rows, records[0]);
        using var writer = new ParquetWriter(rows.Rows.Columns, file);
        foreach (ref var record in records.AsSpan(1))
        {
            Add(rows, record);
            if (rows.Rows.Bytes >= GroupBytes)
            {
                Flush();
            }
        }

        Flush();
        writer.Finish();
        return ((Environment.CpuUsage.TotalTime - start).TotalSeconds, parquet.TotalSeconds);

        void Flush()
        {
            var before = Environment.CpuUsage.TotalTime;
            writer.Write(rows.Rows);
            rows.Rows.Clear();
            parquet += Environment.CpuUsage.TotalTime - before;
        }
    }

    private static void Add(RecordRows rows, in KafkaRecord record)
    {
        if (rows.Add(record) is { } reason)
        {
            throw new InvalidOperationException(reason);
        }
    }

    // The two take turns, so that each ratio has the same load on both sides.
    private static async Task<string> MeasureAsync(KafkaRecord[] records, string python, string path)
    {
        using var file = new MemoryStream();
        Write(records, file);
        await File.WriteAllBytesAsync(path, file.ToArray());
        using var pyarrow = Process.Start(new ProcessStartInfo(python, ["-c", Pyarrow, path])
        {
            RedirectStandardInput = true,
            RedirectStandardOutput = true,
        })!;
        List<(double All, double Parquet, double Pyarrow, double Bytes)> rounds = [];
        while (rounds.Count < Rounds)
        {
            var (all, parquet) = Write(records, file);
            await pyarrow.StandardInput.WriteLineAsync();
            var line = await pyarrow.StandardOutput.ReadLineAsync()
                ?? throw new InvalidOperationException("pyarrow has failed: name a Python that has it");
            var figures = Array.ConvertAll(line.Split(' '), text => double.Parse(text, CultureInfo.InvariantCulture));
            rounds.Add((all, parquet, figures[0], figures[1]));
        }

        pyarrow.StandardInput.Close();
        await pyarrow.WaitForExitAsync();
        return $"| {Medians.Of(rounds, round => Records / round.All):N0} "
            + $"| {Medians.Of(rounds, round => Records / round.Pyarrow):N0} "
            + $"| {Medians.Of(rounds, round => round.Pyarrow / round.All):F2} "
            + $"| {Medians.Of(rounds, round => round.Pyarrow / round.Parquet):F2} "
            + $"| {(double)file.Length / Records:F1} | {rounds[0].Bytes / Records:F1} |";
    }
}
