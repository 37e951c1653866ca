using System.Buffers;
using System.Globalization;
using System.Text;
using Tansu.Lake;
using Tansu.Lake.Storage;
using Tansu.Lake.Writing;

namespace Tansu.Benchmarks;

/// <summary>Counts the cost of loading a table with upserts, and of changing 100 of its keys, at three sizes.</summary>
internal static class LakeUpsertsBenchmark
{
    private const int ChangedKeys = 100, Commits = 32;

    /// <summary>The records of this benchmark in the 256 MiB after which a broker commits.</summary>
    private const int RecordsPerCommit = 4_500_000;

    /// <summary>The argument is the largest table's millions of keys.</summary>
    public static async Task<int> RunAsync(string[] args)
    {
        var most = (int)(1e6 * double.Parse(args.FirstOrDefault("20"), CultureInfo.InvariantCulture));
        Console.WriteLine("| | keys | table, MB | loading: bytes a key | µs a key "
            + "| a commit: kB read | kB written | requests | processor ms |\n|---|---|---|---|---|---|---|---|---|");
        foreach (var format in new[] { TableFormat.Iceberg, TableFormat.Delta })
        {
            // The first run only compiles the code.
            await MeasureAsync(format, 200_000);
            foreach (var keys in new[] { most / 100, most / 10, most })
            {
                Console.WriteLine($"| {format} | {keys:N0} | {await MeasureAsync(format, keys)} |");
            }
        }

        return 0;
    }

    private static async Task<string> MeasureAsync(TableFormat format, int keys)
    {
        var folder = Directory.CreateTempSubdirectory("tansu-lake-");
        try
        {
            await using var directory = new DirectoryLake(folder.FullName);
            var (files, random, next) = (new CountedFiles(directory), new Random(1), 0L);
            var settings = new TableSettings("t", Guid.NewGuid(), format)
            {
                IsUpsert = true,
                UsesDeletionVectors = true,
                AddsDeletionVectors = true,
                MemoryBytes = 16 << 20,
            };
            var table = await Table.OpenAsync(files, settings, TimeProvider.System, null, default);
            files.Take(1);
            while (next < keys)
            {
                await CommitAsync(keys, () => next);
            }

            var load = files.Take(keys);
            for (var round = 0; round < Commits; round++)
            {
                await CommitAsync(next + ChangedKeys, () => random.Next(keys));
            }

            var each = files.Take(Commits);
            return table.Status.Rows != keys
                ? throw new InvalidOperationException($"the table has {table.Status.Rows} rows")
                : $"{table.Status.Bytes / 1e6:N0} | {load.Read + load.Written:N0} | {load.Ms * 1000:F1} "
                    + $"| {each.Read / 1000:N0} | {each.Written / 1000:N0} | {each.Requests:N0} | {each.Ms:N0}";

            async Task CommitAsync(long end, Func<long> nextKey)
            {
                using var writer = table.StartCommit();
                var (usualEnd, nowMs) = (next + RecordsPerCommit, DateTimeOffset.UtcNow.ToUnixTimeMilliseconds());
                for (; next < end && !writer.IsFull && (next < usualEnd || writer.IsTooSmall); next++)
                {
                    // The factor scatters the keys, so that no bounds of files help.
                    var key = Encoding.ASCII.GetBytes($"{(ulong)nextKey() * 0x9E3779B97F4A7C15:x16}");
                    var value = Encoding.ASCII.GetBytes($"{random.NextInt64():x16}{random.NextInt64():x16}");
                    await writer.AddAsync(new(0, next, nowMs, key, value, default), null, default);
                }

                if (!await writer.CommitAsync(new Dictionary<int, long> { [0] = next }, default)
                    || !await table.MaintainAsync(default))
                {
                    throw new InvalidOperationException("the table has another writer");
                }
            }
        }
        finally
        {
            folder.Delete(recursive: true);
        }
    }

    private sealed class CountedFiles(ILakeFiles files) : ILakeFiles
    {
        private long _read;
        private long _written;
        private long _requests;
        private double _sinceMs;

        public string Url => files.Url;

        /// <summary>The bytes, requests and processor time since the last call, for each of so many units.</summary>
        public (double Read, double Written, double Requests, double Ms) Take(double units)
        {
            var ms = Environment.CpuUsage.TotalTime.TotalMilliseconds;
            var taken = (_read / units, _written / units, _requests / units, (ms - _sinceMs) / units);
            (_read, _written, _requests, _sinceMs) = (0, 0, 0, ms);
            return taken;
        }

        public async Task<byte[]?> ReadAsync(string path, CancellationToken cancellationToken)
        {
            var content = await files.ReadAsync(path, cancellationToken);
            Count(ref _read, content?.Length ?? 0);
            return content;
        }

        public Task ReadAsync(string path, long position, Memory<byte> buffer, CancellationToken cancellationToken) =>
            Count(ref _read, buffer.Length).ReadAsync(path, position, buffer, cancellationToken);

        public Task<bool> CreateAsync(string path, ReadOnlySequence<byte> content, CancellationToken cancellationToken)
            => Count(ref _written, content.Length).CreateAsync(path, content, cancellationToken);

        public Task PutAsync(string path, ReadOnlySequence<byte> content, CancellationToken cancellationToken) =>
            Count(ref _written, content.Length).PutAsync(path, content, cancellationToken);

        public Task DeleteAsync(string path, CancellationToken cancellationToken) =>
            Count(ref _written, 0).DeleteAsync(path, cancellationToken);

        public IAsyncEnumerable<LakeFile> ListAsync(string folder, CancellationToken cancellationToken) =>
            Count(ref _read, 0).ListAsync(folder, cancellationToken);

        private ILakeFiles Count(ref long sum, long bytes)
        {
            Interlocked.Add(ref sum, bytes);
            Interlocked.Increment(ref _requests);
            return files;
        }
    }
}
