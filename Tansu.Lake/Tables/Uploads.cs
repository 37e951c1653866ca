using System.Buffers;

namespace Tansu.Lake.Tables;

/// <summary>A file that only brokers read. Sweeping deletes it after its epoch, unless marks lead to it.</summary>
internal readonly record struct WorkFile(long Epoch, long Id);

/// <summary>Uploads the files of one commit. Small files are under way while the next ones are made.</summary>
internal sealed class Uploads(TableLog log, TableLimits limits)
{
    private readonly Queue<(Task Upload, long Bytes)> _running = [];
    private int _count;

    public TableLog Log => log;

    public TableLimits Limits => limits;

    /// <summary>The bytes under way.</summary>
    public long Bytes { get; private set; }

    /// <summary>Begins an upload. The file is stored only after <see cref="FinishAsync"/>.</summary>
    public async Task AddAsync(string path, ReadOnlySequence<byte> content, CancellationToken token)
    {
        // The first upload may be creating the table in a catalog.
        if (++_count == 2 && log.Epoch == 0)
        {
            await FinishAsync();
        }

        _running.Enqueue((log.UploadAsync(path, content, token), content.Length));
        Bytes += content.Length;
        while (_running.TryPeek(out var oldest)
            && (oldest.Upload.IsCompleted || _running.Count > Overlap.Requests || Bytes > limits.GroupBytes))
        {
            await EndOldestAsync();
        }
    }

    /// <summary>Begins the upload of a work file.</summary>
    public async Task<WorkFile> AddAsync(ReadOnlyMemory<byte> content, CancellationToken token)
    {
        var file = new WorkFile(log.Epoch, TableFolder.NewId());
        await AddAsync(log.PathOf(file), new(content), token);
        return file;
    }

    /// <summary>Waits for all uploads so far. After a failed upload every call fails.</summary>
    public async Task FinishAsync()
    {
        while (_running.Count > 0)
        {
            await EndOldestAsync();
        }
    }

    private async Task EndOldestAsync()
    {
        await _running.Peek().Upload;
        Bytes -= _running.Dequeue().Bytes;
    }
}
