using Tansu.Adapters.Threads;
using Tansu.Domain.Writers;

namespace Tansu.Log;

/// <summary>
/// Packs the payloads of waiting commands into data objects and uploads those ahead of the commits, while the loop is
/// busy. A part of <see cref="CommandQueue{TCommand, TReply}"/>, which holds its lock during every call.
/// </summary>
/// <remarks>
/// With <see cref="ReplicaOptions.DataObjectBytes"/> payloads that do not fit into one entry go into data objects
/// together. Without it only a payload that is too large for any entry becomes a data object. Payloads that bypass the
/// log store are gathered separately. The commands of a data object stand side by side in the queue.
/// </remarks>
/// <param name="waiting">The commands of the queue.</param>
/// <param name="options">The sizes of entries and data objects.</param>
/// <param name="uploader">Uploads the data objects.</param>
/// <param name="wakeLoop">Called after each upload.</param>
internal sealed class PayloadPacker<TCommand, TReply>(
    List<PendingCommand<TCommand, TReply>> waiting,
    ReplicaOptions options,
    DataObjectUploader uploader,
    Action wakeLoop)
{
    /// <summary>The size of a full object for the data store, which still transfers quickly.</summary>
    private const int GatheredObjectBytes = 2 * 1024 * 1024;

    /// <summary>The least time between two objects for the data store that are not full, as on plain S3.</summary>
    private static readonly TimeSpan GatherInterval = TimeSpan.FromMilliseconds(30);

    /// <summary>The least time for gathering, in which the other requests of a producer's burst arrive.</summary>
    private static readonly TimeSpan GatherLinger = TimeSpan.FromMilliseconds(3);

    /// <summary>The data objects of waiting commands, the oldest first.</summary>
    private readonly List<DataObject> _packed = [];

    private readonly RecordRate _rate = new(options, uploader.LogName);

    /// <summary>The payload bytes of waiting commands that are in no data object, and are not gathered.</summary>
    private long _looseBytes;

    /// <summary>The payload bytes that wait for the next object for the data store.</summary>
    private long _gatheredBytes;

    /// <summary>Ends when the gathered payloads are due; null if there are none.</summary>
    private Task? _gathering;

    private long? _gatheredAt;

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

    /// <summary>The most bytes of small payloads that stay out of data objects.</summary>
    private int SparedBytes => Math.Min(Allowance.AllSmallBytes, options.InlinePayloadBytes / 16);

    private bool PacksTogether => options.DataObjectBytes > 0;

    /// <summary>The size of a full data object. A slow store or a high rate gets smaller ones.</summary>
    private int ObjectBytes => (int)Math.Min(
        options.DataObjectBytes, _rate.IsHigh ? _rate.UploadBytes : 2L * SpeedModule.objectBytes(options.Speed()));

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

    /// <summary>Whether the oldest upload is complete, and was so slow that the next may take seconds more.</summary>
    private bool HasSlowUploadEnded =>
        _packed is [{ Upload.IsCompleted: true } oldest, ..]
        && options.TimeProvider.GetElapsedTime(oldest.PackedAt).TotalSeconds
            > 1 + (2 * SpeedModule.allowedRoundTrip(options.Speed()));

    /// <summary>The number of the first commands that belong together: those of a data object, or else one.</summary>
    public static int UnitLength(ReadOnlySpan<PendingCommand<TCommand, TReply>> commands)
    {
        var length = 1;
        var content = commands[0].DataObject;
        while (content is not null && length < commands.Length && commands[length].DataObject == content)
        {
            length++;
        }

        return length;
    }

    /// <summary>Notes a command at the end of the queue, and starts an upload if there is enough for one.</summary>
    public void OnAdded(PendingCommand<TCommand, TReply> pending)
    {
        var payload = pending.Payload;
        pending.IsGathered = options.BypassBlobs is not null
            && payload.Length > 0
            && (payload.BypassesLogStore || payload.Length >= options.LargePayloadBytes);
        Count(pending, payload.Length);
        if (pending.IsGathered)
        {
            Gather();
        }
        else if (PacksTogether)
        {
            _rate.Add(payload.Length);
            if (FillsDataObject)
            {
                PackLoose(mayLeaveRest: true);
            }
        }
        else if (payload.Length > options.InlinePayloadBytes)
        {
            Upload([pending]);
        }
    }

    /// <summary>
    /// Starts the uploads that the next entry needs. In an object store, the entry waits for all data objects that were
    /// started before the loop first asked, so that it stores all their commands. If there were none, it waits for
    /// those that start now. Only small payloads get entries meanwhile. At a high rate, uploads always are in flight,
    /// so the entry takes only the finished ones. The same goes for a thin line.
    /// </summary>
    public Allowance PackForEntry()
    {
        Invariant.Require(
            !Invariant.IsChecked || _looseBytes + _gatheredBytes
                == waiting.Sum(static pending => pending.DataObject is null ? pending.Payload.Length : 0L),
            "the loose and gathered bytes are those of the waiting commands without a data object");
        Invariant.Require(_packed.Count <= waiting.Count, "each packed data object has a waiting command");
        var started = _packed.Count;
        PackGatheredIfDue();

        // All payloads go into data objects if the entry cannot hold them: one request to the store for each, and one
        // for the entry.
        if (PacksTogether && _looseBytes > InlineBytes)
        {
            PackLoose();
        }

        if (_rate.IsHigh || !PacksTogether || HasSlowUploadEnded)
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
            if (_packed[index] is { Upload.IsCompleted: false, BypassesLogStore: false })
            {
                return new(ForLarge: 0, SparedBytes, LetsLargePass: false, TakesObjects: false);
            }
        }

        _awaited = 0;
        return new(EntryBytes(), options.InlinePayloadBytes, LetsLargePass: !PacksTogether);
    }

    /// <summary>
    /// Packs the loose payloads if they are too many to send to the writer. Only a full data object starts beside
    /// another upload, or within its commit interval, so that objects grow with the load. On a busy log, latency counts
    /// more, so each interval has an upload.
    /// </summary>
    /// <param name="room">The bytes that may be sent; negative if more are in flight.</param>
    public Allowance PackForWriter(long room)
    {
        (_awaited, CommittingSince) = (0, null);
        PackGatheredIfDue();
        var packed = _packed.Where(static one => !one.BypassesLogStore);
        if (_looseBytes + packed.Sum(static one => (long)one.Length) <= Math.Max(0, room))
        {
            return new(room, room, LetsLargePass: true);
        }

        var mayStart = (IsLogBusy && !_rate.IsHigh) || packed.All(static one => one.Upload.IsCompleted);
        if (_looseBytes > 0 && _uploadPause.IsCompleted && mayStart && PackLoose(sparesSmall: room >= 0))
        {
            _uploadPause = Task.Delay(options.CommitInterval, options.TimeProvider);
            _ = WakeLoopAfterAsync(_uploadPause);
        }

        return new(ForLarge: 0, room >= 0 ? SparedBytes : 0, LetsLargePass: false);
    }

    /// <summary>Forgets the payload of a command that has left the queue.</summary>
    public void OnRemoved(PendingCommand<TCommand, TReply> pending)
    {
        if (pending.DataObject is not { } dataObject)
        {
            Count(pending, -pending.Payload.Length);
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
            Count(pending, -pending.Payload.Length);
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
    /// The payload of the next entry. A slow database gets brief entries while peers could fence its writer. The first
    /// payload always fits.
    /// </summary>
    private long EntryBytes()
    {
        var bytes = SpeedModule.databaseEntryBytes(options.Speed());
        if (bytes >= options.InlinePayloadBytes || options is not { EntryBacklog: not null, Peers.Linked.Count: > 0 })
        {
            return options.InlinePayloadBytes;
        }

        var first = waiting.Find(static one => one is { DataObject: null, IsGathered: false, Payload.Length: > 0 });
        return Math.Max(bytes, first?.Payload.Length ?? 0);
    }

    private void Count(PendingCommand<TCommand, TReply> pending, long bytes)
    {
        if (pending.IsGathered)
        {
            _gatheredBytes += bytes;
        }
        else
        {
            _looseBytes += bytes;
        }
    }

    /// <summary>Uploads a full object for the data store, or else sets the time for a smaller one.</summary>
    private void Gather()
    {
        if (_gatheredBytes >= Math.Min(GatheredObjectBytes, options.InlinePayloadBytes))
        {
            PackGathered();
        }
        else if (_gathering is null)
        {
            var rest = _gatheredAt is { } last ? GatherInterval - options.TimeProvider.GetElapsedTime(last) : default;
            _gathering = Task.Delay(rest > GatherLinger ? rest : GatherLinger, options.TimeProvider);
            _ = WakeLoopAfterAsync(_gathering);
        }
    }

    private void PackGatheredIfDue()
    {
        if (_gathering is { IsCompleted: true })
        {
            PackGathered();
        }
    }

    private void PackGathered()
    {
        _gathering = null;
        _gatheredAt = options.TimeProvider.GetTimestamp();
        Pack(static pending => pending.IsGathered, 2L * GatheredObjectBytes, mayLeaveRest: false);
    }

    /// <summary>
    /// Packs the loose payloads into data objects of about <see cref="ReplicaOptions.DataObjectBytes"/>. False if no
    /// upload has started.
    /// </summary>
    /// <param name="mayLeaveRest">Whether the small rest after a full object waits for further payloads.</param>
    /// <param name="sparesSmall">Whether a few small payloads stay loose, so that they can pass the uploads.</param>
    private bool PackLoose(bool mayLeaveRest = false, bool sparesSmall = true)
    {
        var spare = sparesSmall ? SparedBytes : 0;
        bool IsWanted(PendingCommand<TCommand, TReply> pending)
        {
            var isSpared = pending.Payload.Length <= Math.Min(Allowance.SmallBytes, spare);
            spare -= isSpared ? pending.Payload.Length : 0;
            return !isSpared && !pending.IsGathered;
        }

        return Pack(IsWanted, PacksTogether ? ObjectBytes : options.InlinePayloadBytes, mayLeaveRest);
    }

    /// <summary>
    /// Packs the wanted commands, and the later ones that depend on them. Other commands move ahead of each new object,
    /// so that its commands stand side by side. False if no upload has started.
    /// </summary>
    private bool Pack(Func<PendingCommand<TCommand, TReply>, bool> isWanted, long mostBytes, bool mayLeaveRest)
    {
        var before = _packed.Count;
        var held = new HeldCommands<TCommand, TReply>(options);
        var ordered = new List<PendingCommand<TCommand, TReply>>(waiting.Count);
        var run = new List<PendingCommand<TCommand, TReply>>();
        long length = 0;
        void EndRun(bool uploads)
        {
            if (uploads && length > 0)
            {
                Upload([.. run]);
            }

            ordered.AddRange(run);
            run.Clear();
            length = 0;
        }

        foreach (var pending in waiting)
        {
            var added = pending.Payload.Length;
            var joins = pending.DataObject is null && (held.Blocks(pending) || isWanted(pending));
            if (pending.DataObject is not null || (joins && length > 0 && added > 0 && length + added > mostBytes))
            {
                EndRun(uploads: true);
            }

            (joins ? run : ordered).Add(pending);
            length += joins ? added : 0;
            if (joins || (pending.DataObject is not null && PacksTogether))
            {
                held.Add(pending);
            }
        }

        EndRun(uploads: !(mayLeaveRest && _packed.Count > before && length < mostBytes / 2));
        waiting.Clear();
        waiting.AddRange(ordered);
        return _packed.Count > before;
    }

    /// <summary>Starts to upload the commands' payloads as one data object.</summary>
    private void Upload(List<PendingCommand<TCommand, TReply>> commands)
    {
        commands.ForEach(pending => Count(pending, -pending.Payload.Length));
        var dataObject = PayloadLayout.Pack(commands);
        dataObject.BypassesLogStore = commands.Exists(static pending => pending.IsGathered);
        dataObject.PackedAt = options.TimeProvider.GetTimestamp();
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
