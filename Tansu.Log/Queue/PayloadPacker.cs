using Tansu.Adapters.Threads;

namespace Tansu.Log;

/// <summary>
/// Packs the payloads of waiting commands into data objects and uploads those ahead of the commits, while the loop is
/// busy. A part of <see cref="CommandQueue{TCommand, TReply}"/>, which holds its lock during every call.
/// </summary>
/// <remarks>
/// With <see cref="ReplicaOptions.DataObjectBytes"/> payloads that do not fit into one entry go into data objects
/// together. Without it only a payload that is too large for any entry becomes a data object.
/// </remarks>
/// <param name="waiting">The commands of the queue.</param>
/// <param name="options">The sizes of entries and data objects.</param>
/// <param name="uploader">Uploads the data objects.</param>
/// <param name="wakeLoop">Called after each upload.</param>
internal sealed class PayloadPacker<TCommand, TReply>(
    Queue<PendingCommand<TCommand, TReply>> waiting,
    ReplicaOptions options,
    DataObjectUploader uploader,
    Action wakeLoop)
{
    /// <summary>The data objects of waiting commands, in the order of the commands.</summary>
    private readonly List<DataObject> _packed = [];

    private readonly RecordRate _rate = new(options, uploader.LogName);

    /// <summary>The payload bytes of waiting commands that are in no data object.</summary>
    private long _looseBytes;

    /// <summary>How many data objects, from the first, the next entry waits for. 0 if it waits for none.</summary>
    private int _awaited;

    /// <summary>Ends one commit interval after the last upload for the writer has started.</summary>
    private Task _uploadPause = Task.CompletedTask;

    /// <summary>The timestamp at which the loop took the commands that it is busy with; otherwise null.</summary>
    public long? CommittingSince { get; set; }

    /// <summary>Whether a broker without a link competes for the log's entries.</summary>
    public bool IsRacing { get; set; }

    /// <inheritdoc cref="RecordRate.IsLogBusy"/>
    public bool IsLogBusy => _rate.IsLogBusy;

    private bool PacksTogether => options.DataObjectBytes > 0;

    /// <summary>The size of a full data object. A slow store or a high rate gets smaller ones.</summary>
    private int ObjectBytes => (int)Math.Min(
        options.DataObjectBytes, _rate.IsHigh ? _rate.UploadBytes : 2L * options.EntrySize.MaxBytes);

    /// <summary>The loose bytes above which a commit uploads data objects first.</summary>
    private int InlineBytes => Math.Min(
        options.EntryBytesNow, IsRacing ? options.SmallEntryBytes : _rate.IsHigh ? ObjectBytes : int.MaxValue);

    /// <summary>
    /// Whether the loose payloads fill a data object. Half of one is enough if they need an upload anyway, and the
    /// next commit is due and waits for an append. The upload then runs beside that append, and not after it.
    /// </summary>
    private bool FillsDataObject =>
        _looseBytes >= ObjectBytes
        || (_looseBytes >= ObjectBytes / 2
            && _looseBytes > InlineBytes
            && CommittingSince is { } since
            && options.TimeProvider.GetElapsedTime(since) >= options.CommitInterval);

    /// <summary>Notes a command at the end of the queue, and starts an upload if there is enough for one.</summary>
    public void OnAdded(PendingCommand<TCommand, TReply> pending)
    {
        if (!PacksTogether && pending.Payload.Length > options.InlinePayloadBytes)
        {
            Upload([pending]);
            return;
        }

        _looseBytes += pending.Payload.Length;
        if (!PacksTogether)
        {
            return;
        }

        _rate.Add(pending.Payload.Length);
        if (FillsDataObject)
        {
            PackLoose(mayLeaveRest: true);
        }
    }

    /// <summary>
    /// Whether the loop may take commands for its next entry. The entry waits for all data objects that were started
    /// before the loop first asked, so that it stores all their commands. If there were none, it waits for those that
    /// start now. At a high rate, uploads always are in flight, so the entry takes only the finished ones.
    /// </summary>
    public bool TryStartEntry()
    {
        Invariant.Require(
            !Invariant.IsChecked
            || _looseBytes == waiting.Sum(static pending => pending.DataObject is null ? pending.Payload.Length : 0L),
            "the loose bytes are those of the waiting commands without a data object");
        Invariant.Require(_packed.Count <= waiting.Count, "each packed data object has a waiting command");
        var started = _packed.Count;

        // All payloads go into data objects if the entry cannot hold them: one request to the store for each, and one
        // for the entry.
        if (PacksTogether && _looseBytes > InlineBytes)
        {
            PackLoose();
        }

        if (_rate.IsHigh)
        {
            _awaited = 0;
        }
        else if (_awaited == 0)
        {
            _awaited = started > 0 ? started : _packed.Count;
        }

        CommittingSince = null;
        for (var index = 0; index < _awaited; index++)
        {
            if (!_packed[index].Upload.IsCompleted)
            {
                return false;
            }
        }

        _awaited = 0;
        return true;
    }

    /// <summary>
    /// Packs the loose payloads if they are too many to send to the writer. Only a full data object starts beside
    /// another upload, or within its commit interval, so that objects grow with the load. On a busy log, latency counts
    /// more, so each interval has an upload.
    /// </summary>
    /// <param name="room">The bytes that may be sent.</param>
    /// <returns>The bytes of loose payloads that go to the writer now.</returns>
    public long PackForWriter(long room)
    {
        (_awaited, CommittingSince) = (0, null);
        if (_looseBytes + _packed.Sum(static packed => (long)packed.Length) <= room)
        {
            return room;
        }

        var mayStart = (IsLogBusy && !_rate.IsHigh) || _packed.TrueForAll(static one => one.Upload.IsCompleted);
        if (_looseBytes > 0 && _uploadPause.IsCompleted && mayStart)
        {
            PackLoose();
            _uploadPause = Task.Delay(options.CommitInterval, options.TimeProvider);
            _ = WakeLoopAfterAsync(_uploadPause);
        }

        return 0;
    }

    /// <summary>Forgets the payload of a command that has left the queue at its head.</summary>
    public void OnRemoved(PendingCommand<TCommand, TReply> pending)
    {
        if (pending.DataObject is not { } dataObject)
        {
            _looseBytes -= pending.Payload.Length;
        }
        else
        {
            // Forget the data object with the first of its commands.
            _packed.Remove(dataObject);
        }
    }

    /// <summary>
    /// Releases the memory of an abandoned command's payload. A data object keeps its payloads as long as one of its
    /// commands is wanted.
    /// </summary>
    public void ReleasePayload(PendingCommand<TCommand, TReply> pending)
    {
        if (pending.DataObject is not { } dataObject)
        {
            _looseBytes -= pending.Payload.Length;
        }
        else if (!dataObject.IsWanted)
        {
            dataObject.Slices = [];
            _ = dataObject.Cancellation?.CancelAsync();
        }

        Invariant.Require(pending.Queue is not null, "a payload changes only while its command is in the queue");
        Invariant.Require(_looseBytes >= 0, "a payload leaves the count of loose bytes once");
        pending.Payload = Payload.None;
    }

    /// <summary>
    /// Packs all loose payloads into data objects of about <see cref="ReplicaOptions.DataObjectBytes"/>.
    /// </summary>
    /// <param name="mayLeaveRest">Whether the small rest after a full object waits for further payloads.</param>
    private void PackLoose(bool mayLeaveRest = false)
    {
        var commands = new List<PendingCommand<TCommand, TReply>>();
        var mostBytes = PacksTogether ? ObjectBytes : options.InlinePayloadBytes;
        long length = 0;
        foreach (var pending in waiting)
        {
            // The commands of a data object stand side by side, so a command of another one ends it.
            var added = pending.Payload.Length;
            if (pending.DataObject is not null || (length > 0 && added > 0 && length + added > mostBytes))
            {
                UploadIfAny(commands, length);
                (commands, length) = ([], 0);
            }

            if (pending.DataObject is null)
            {
                commands.Add(pending);
                length += added;
            }
        }

        var leavesRest = mayLeaveRest && length < _looseBytes && length < mostBytes / 2;
        UploadIfAny(commands, leavesRest ? 0 : length);
        _looseBytes = leavesRest ? length : 0;
    }

    private void UploadIfAny(List<PendingCommand<TCommand, TReply>> commands, long length)
    {
        if (length > 0)
        {
            Upload(commands);
        }
    }

    /// <summary>Starts to upload the commands' payloads as one data object.</summary>
    private void Upload(List<PendingCommand<TCommand, TReply>> commands)
    {
        var dataObject = PayloadLayout.Pack(commands);
        _packed.Add(dataObject);
        uploader.Start(dataObject);
        _ = WakeLoopAfterAsync(dataObject.Upload);
    }

    private async Task WakeLoopAfterAsync(Task task)
    {
        await task.Settled();
        wakeLoop();
    }
}
