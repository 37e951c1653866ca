using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;

namespace Tansu.Log;

/// <summary>
/// A copy of one log's state, and the loop with which this broker appends entries. The loop takes the waiting commands,
/// decides them one after another, appends one entry for all of them, and only then publishes the new state and
/// releases the replies. Meanwhile the next commands wait, and payloads that are too large for an entry are uploaded.
/// While a linked broker writes the log, the loop hands the commands to that broker instead.
/// </summary>
/// <remarks>
/// <para>Any thread may use <see cref="SubmitAsync"/>, <see cref="CatchUpAsync(TimeSpan)"/>, <see cref="Follow"/> and
/// <see cref="Current"/>. Commands of one thread are decided in the order in which it submitted them, but unrelated
/// commands overtake one that waits for stored state.</para>
/// <para>The code of a replica never names the thread pool, so that a simulation can run many replicas on its own
/// scheduler. Hence there is no <c>ConfigureAwait(false)</c>.</para>
/// <para>The loop ends when the replica is stopped, or for good with <see cref="StoreRefusedException"/>: see
/// <see cref="Completion"/>.</para>
/// </remarks>
public sealed class Replica<TState, TCommand, TEvent, TReply> : IAsyncDisposable
    where TState : class
{
    private readonly IEventLog _log;
    private readonly ReplicaOptions _options;
    private readonly LogFold<TState, TCommand, TEvent, TReply> _fold;
    private readonly Waiting<TCommand, TReply> _waiting;
    private readonly ReplicaLoop<TState, TCommand, TEvent, TReply> _loop;
    private readonly EndReader<TState, TCommand, TEvent, TReply> _reader;
    private readonly ParkedCommands<TState, TCommand, TEvent, TReply> _parked;
    private readonly Turn _turn;
    private readonly CancellationTokenSource _stopping;
    private bool _isDisposed;

    private Replica(
        IEventLog log,
        IBlobStore blobs,
        IDecider<TState, TCommand, TEvent, TReply> decider,
        ILogCodec<TState, TEvent> codec,
        ICommitObserver<TEvent> observer,
        ReplicaOptions options)
    {
        (_log, _options) = (log, options);
        _stopping = new CancellationTokenSource(Timeout.InfiniteTimeSpan, options.TimeProvider);
        var stopping = _stopping.Token;
        Span<byte> nonce = stackalloc byte[16];
        options.Random.NextBytes(nonce);
        var self = options.Peers?.Self.Id ?? new Guid(nonce);
        var entries = new EntryCodec<TState, TEvent>(codec, log.Name);
        _fold = new(log, decider, observer, entries, self, options);
        var uploader = new DataObjectUploader(blobs, log.Name, self, EarliestObjectMs, Measures, options, stopping);
        _waiting = new(uploader, options);
        _reader = new(_fold, _waiting, options, stopping);
        _turn = new Turn(options);
        LogLinks<TState, TCommand, TEvent, TReply>? links = null;
        if (options.Peers is { } peers)
        {
            var router = new CommandRouter<TState, TCommand, TEvent, TReply>(
                _fold, _waiting.Commands, peers, Measures, options);
            links = new(_fold, router, _waiting, peers, Measures, options, stopping);
        }

        var appender = new Appender<TState, TCommand, TEvent, TReply>(
            log, blobs, entries, observer, _fold, _turn, Measures, options, stopping);
        _parked = new(options, _waiting.Signal);
        var committer = new Committer<TState, TCommand, TEvent, TReply>(
            _fold, appender, links?.Router, _reader, _waiting, _parked, uploader, _turn, Measures, options, stopping);
        _loop = new(_fold, committer, links, _reader, _waiting, _parked, _turn, options, stopping);
    }

    /// <summary>The newest state that this replica knows the store to hold.</summary>
    public Published<TState> Current => _fold.Current;

    /// <summary>
    /// Completes when the replica has stopped. Fails with <see cref="StoreRefusedException"/> when the store refuses
    /// for good, or with the exception of a bug. The waiting commands then fail with the same exception.
    /// </summary>
    public Task Completion { get; private set; } = Task.CompletedTask;

    /// <summary>
    /// The time for decisions, in milliseconds since 1970: this broker's clock, or the newest entry's time if that is
    /// later, since its writer's clock may be ahead.
    /// </summary>
    public long NowMs => _fold.NowMs;

    /// <summary>False until the first use of a replica from <see cref="OpenUnread"/> has read the log.</summary>
    public bool IsRead => _loop.IsRead;

    /// <summary>Measurements of this replica's commits.</summary>
    public CommitMeasures Measures { get; } = new();

    /// <summary>
    /// The time since <see cref="Current"/> was last known to include the whole log. It is too short after a pushed
    /// entry that came late, and after a freeze until the store responds. There, use <see cref="ProvenEnd"/>.
    /// </summary>
    public TimeSpan Age => _fold.Age;

    /// <summary>The newest proof of where the log has ended.</summary>
    internal ProvenEnd ProvenEnd => _fold.ProvenEnd;

    /// <summary>
    /// Whether this broker has not seen the log's end for longer than two commits take, so that it may have missed
    /// other brokers' entries.
    /// </summary>
    public bool IsStale => _options.IsShared && Age > _turn.UsualCommit * 2.5;

    /// <summary>
    /// Whether this broker has probably missed entries, since others have appended to the log lately. A command would
    /// then probably be decided in vain at first.
    /// </summary>
    public bool IsProbablyBehind => IsStale && _loop.HasCompany;

    /// <summary>Whether this broker wrote the newest entry that it knows.</summary>
    public bool IsWriter => _fold.WriterId == _fold.Self;

    /// <summary>The broker that wrote the newest known entry; empty after a snapshot.</summary>
    internal Guid WriterId => _fold.WriterId;

    /// <summary>The id of this broker in its entries and in the names of its data objects.</summary>
    internal Guid Self => _fold.Self;

    /// <summary>The progress of this broker in the log.</summary>
    public LogStatus Status => new(_log.Name, Current.EntryNumber, Age, Measures, IsWriter);

    /// <summary>The log as it is stored, for a dump.</summary>
    public StoredLog Stored => new(_log);

    /// <summary>Completes when no snapshot is being saved.</summary>
    internal Task LastSave => _fold.Snapshots.LastSave;

    /// <summary>Reads the newest snapshot and the entries after it, and starts the loop.</summary>
    /// <exception cref="StoreRefusedException">The log is damaged, or a newer version of Tansu wrote it.</exception>
    /// <exception cref="StoreUnavailableException">The store cannot be reached now.</exception>
    public static async ValueTask<Replica<TState, TCommand, TEvent, TReply>> OpenAsync(
        IEventLog log,
        IBlobStore blobs,
        IDecider<TState, TCommand, TEvent, TReply> decider,
        ILogCodec<TState, TEvent> codec,
        ICommitObserver<TEvent> observer,
        ReplicaOptions options,
        CancellationToken cancellationToken)
    {
        var replica = new Replica<TState, TCommand, TEvent, TReply>(log, blobs, decider, codec, observer, options);
        await replica._fold.OpenAsync(cancellationToken);
        replica._loop.NoteRead();
        replica.Completion = replica._loop.RunAsync(checkAsync: null);
        return replica;
    }

    /// <summary>
    /// Starts the loop of a shared log with the initial state, as if the broker had started before the first entry. The
    /// first command, catch-up or follower makes the loop read the log.
    /// </summary>
    /// <remarks>
    /// The loop then runs <paramref name="checkAsync"/> before it decides anything. The check gets a function that
    /// reads to the log's end, and is repeated after a <see cref="StoreUnavailableException"/>.
    /// </remarks>
    internal static Replica<TState, TCommand, TEvent, TReply> OpenUnread(
        IEventLog log,
        IBlobStore blobs,
        IDecider<TState, TCommand, TEvent, TReply> decider,
        ILogCodec<TState, TEvent> codec,
        ICommitObserver<TEvent> observer,
        ReplicaOptions options,
        Func<Func<Task>, CancellationToken, Task> checkAsync)
    {
        var replica = new Replica<TState, TCommand, TEvent, TReply>(log, blobs, decider, codec, observer, options);
        replica.Completion = replica._loop.RunAsync(checkAsync);
        return replica;
    }

    /// <summary>
    /// Submits a command. When this returns, the command has its place among the commands of the log.
    /// </summary>
    /// <param name="command">The command.</param>
    /// <param name="payload">
    /// The record batches of the command. Its slices must stay valid until the task has completed.
    /// </param>
    /// <param name="timeout">The deadline of the task; <see cref="Timeout.InfiniteTimeSpan"/> for none.</param>
    /// <param name="chain">The commands that this one must not overtake, if any.</param>
    /// <param name="isBrief">
    /// Whether the calling thread may be lent to the loop, and the loop's thread to the code that awaits the task. The
    /// caller must then hold no lock, and must need little time for the reply.
    /// </param>
    /// <returns>
    /// The reply, once the entry is in the store. The task fails with <see cref="TimeoutException"/> if the outcome is
    /// not known in time: the command may still take effect, and the payload's memory must never be used again. The
    /// task fails with <see cref="EntryTooLargeException"/> if the events are too large for an entry, and with
    /// <see cref="StoreUnavailableException"/> if the store or the memory for states is full. The command then has not
    /// taken effect and never will. The command of a stale request (<see cref="RequestTicket"/>) times out at once.
    /// </returns>
    public Task<TReply> SubmitAsync(
        TCommand command, Payload payload, TimeSpan timeout, CommandChain? chain = null, bool isBrief = false)
    {
        if (_options.ReadsStandby && (_options.IsReadOnly || Current.Role != StoreRole.Open))
        {
            return Task.FromException<TReply>(new ReadOnlyStoreException());
        }

        var now = _options.TimeProvider.GetTimestamp();
        var pending = new PendingCommand<TCommand, TReply>(command, payload, chain, isBrief, now)
        {
            Timeout = timeout,
            KnownEntry = Current.EntryNumber,
            Ticket = RequestTicket.Current,
        };
        _waiting.Returning.NoteArrival(pending);
        _waiting.Commands.Add(pending);
        pending.SetDeadline(timeout, _options.TimeProvider);
        return pending.Task;
    }

    /// <summary>Sets the reader of the state's stored parts. Call it before the first command.</summary>
    internal void LoadWith(IStateLoader<TState, TCommand, TEvent> loader) => _parked.Loader = loader;

    /// <summary>The reply to a command without payload in the known state, which may be old. Changes nothing.</summary>
    internal TReply Preview(TCommand command) =>
        _fold.Decider.Decide(Current.State, command, new DecideContext(NowMs, null, default)).Reply;

    /// <summary>
    /// Reads other brokers' entries. Afterwards <see cref="Current"/> includes everything that was in the log at the
    /// time of the call. Simultaneous calls share one read.
    /// </summary>
    /// <exception cref="TimeoutException">The store did not answer in time.</exception>
    public Task CatchUpAsync(TimeSpan timeout) => RefreshAsync(TimeSpan.Zero, timeout);

    /// <summary>
    /// Catches up for the caller's request. A request that only reads (<see cref="RequestTicket.ReadArrival"/>) shares
    /// any read or commit that began after its arrival, and does not wait for a commit in flight.
    /// </summary>
    /// <exception cref="TimeoutException">The store did not answer in time.</exception>
    public Task CatchUpForRequestAsync(TimeSpan timeout) =>
        _options.IsShared && RequestTicket.Current?.ReadArrival is { } arrival
            ? CatchUpSinceAsync(arrival, timeout)
            : CatchUpAsync(timeout);

    /// <summary>
    /// Reads other brokers' entries, unless <see cref="Current"/> has included the whole log within the last
    /// <paramref name="maxAge"/>.
    /// </summary>
    /// <exception cref="TimeoutException">The store did not answer in time.</exception>
    public Task CatchUpAsync(TimeSpan maxAge, TimeSpan timeout) =>
        !_options.IsShared || (IsRead && _options.AgeOf(_fold.ConfirmedAt) <= maxAge)
            ? Task.CompletedTask
            : RefreshAsync(maxAge, timeout);

    /// <summary>
    /// Like <see cref="CatchUpAsync(TimeSpan, TimeSpan)"/>, but a failed read does not count as recent.
    /// </summary>
    /// <exception cref="TimeoutException">The store did not answer in time.</exception>
    internal Task RefreshAsync(TimeSpan maxAge, TimeSpan timeout) =>
        _options.IsShared ? _waiting.CatchUps.Add(timeout, maxAge) : Task.CompletedTask;

    /// <summary>
    /// Gets a response from the store, whose time reveals a frozen clock. Catching up is not enough, since a linked
    /// broker asks the writer instead. False if the store did not respond in time.
    /// </summary>
    internal async Task<bool> TryCheckClockAsync(TimeSpan timeout)
    {
        using var late = new CancellationTokenSource(timeout, _options.TimeProvider);
        try
        {
            await _log.ReadHeadsAsync(Current.EntryNumber, 1, late.Token);
            return true;
        }
        catch (Exception failure) when (failure is StoreException or OperationCanceledException or ObjectDisposedException)
        {
            return failure is EntryMissingException;
        }
    }

    /// <summary>
    /// Reads other brokers' entries if this replica is probably behind. The caller need not wait, since later commands
    /// are decided afterwards. Never fails: if the store does not answer, it does not answer the command either.
    /// </summary>
    /// <param name="timeout">The store's time to answer.</param>
    public async Task LookAsync(TimeSpan timeout)
    {
        if (IsProbablyBehind)
        {
            await CatchUpAsync(timeout).Settled();
        }
    }

    /// <summary>
    /// Has other brokers' entries read soon after they were appended, until the returned object is disposed.
    /// </summary>
    public IDisposable Follow() => _waiting.Followers.Add();

    /// <summary>
    /// Entries below this number are no longer needed, as far as this replica has found when it saved snapshots.
    /// </summary>
    public long TrimBelow => _fold.Snapshots.TrimBelow;

    /// <summary>Entries below this number are not needed for the history either.</summary>
    internal long KeptFrom => _fold.Snapshots.KeptFrom;

    /// <summary>Saves a checkpoint if one is due, after any trim that a shutdown has left out.</summary>
    internal Task KeepHistoryAsync(CancellationToken cancellationToken) =>
        _fold.Snapshots.MaintainAsync(cancellationToken);

    /// <summary>Gives up the past that needs entries below <see cref="TrimBelow"/>, for an erasure.</summary>
    internal Task ForgetHistoryAsync(CancellationToken cancellationToken) =>
        _fold.Snapshots.ForgetHistoryAsync(cancellationToken);

    /// <summary>
    /// Saves a snapshot after this replica's next entry, so that entries whose records are no longer needed can be
    /// deleted.
    /// </summary>
    public void WantSnapshot() => _fold.Snapshots.Want();

    /// <summary>
    /// Deletes entries that are no longer needed, where the store does so only some time after the first call
    /// (<see cref="IEventLog.TrimAsync"/>).
    /// </summary>
    public Task TrimAsync(CancellationToken cancellationToken) => _fold.Snapshots.TrimAsync(cancellationToken);

    /// <summary>Hints that another broker may have appended an entry. Followers then learn of it at once.</summary>
    public void Poke() => _waiting.Followers.Poke();

    /// <summary>
    /// Takes no more commands, finishes the waiting ones and ends the loop, after <paramref name="grace"/> at the
    /// latest.
    /// </summary>
    public async Task StopAsync(TimeSpan grace)
    {
        _loop.Close();
        if (!Completion.IsCompleted)
        {
            _stopping.CancelAfter(grace);
        }

        await Completion.Settled();
        await _fold.Snapshots.LastSave;
    }

    /// <summary>Saves a snapshot after <see cref="StopAsync"/>, so that the next start reads no entries.</summary>
    /// <remarks>
    /// A snapshot has neither the log's role nor its writer's address. It must not hide an entry from which a starting
    /// broker needs them.
    /// </remarks>
    internal Task SaveFinalSnapshotAsync(bool isLastBroker, CancellationToken cancellationToken) =>
        IsRead && Completion.IsCompletedSuccessfully && Current.Note is null && (IsWriter || isLastBroker)
            ? _fold.Snapshots.SaveFinalAsync(cancellationToken)
            : Task.CompletedTask;

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        if (_isDisposed)
        {
            return;
        }

        _isDisposed = true;
        await StopAsync(TimeSpan.Zero);
        _stopping.Dispose();
    }

    /// <summary>Learns all entries that existed at a <see cref="ReadOrder"/>, beside any commit in flight.</summary>
    internal async Task CatchUpSinceAsync(long arrival, TimeSpan timeout)
    {
        if (_reader.Covers(arrival))
        {
            return;
        }

        if (_loop.IsSoleWriter)
        {
            var reading = _waiting.Reads.Add(new CatchUpRequest(TimeSpan.Zero, arrival), timeout);
            _reader.Start();
            await reading;
            return;
        }

        var order = ReadOrder.Next();
        await CatchUpAsync(timeout);
        _reader.Prove(order);
    }

    private long EarliestObjectMs() => Math.Max(Current.TimeMs, _fold.Decider.ObjectsSinceMs(Current.State));
}
