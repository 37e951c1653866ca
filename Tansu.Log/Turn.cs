namespace Tansu.Log;

/// <summary>
/// Says when a busy broker pauses so that other brokers can append, and for how long. Without pauses others would
/// hardly ever succeed under load, since the broker that has just appended is the first to try again. Only the loop
/// uses it, except for <see cref="UsualCommit"/>.
/// </summary>
/// <param name="options">The number of commits between two pauses, and the clock.</param>
internal sealed class Turn(ReplicaOptions options)
{
    private static readonly TimeSpan LeastGrowth = TimeSpan.FromMilliseconds(1);

    private int _commits;
    private long _usualTicks = options.FirstPoll.Ticks;
    private long _committedAt = options.TimeProvider.GetTimestamp();
    private long _gaveWayAt = options.TimeProvider.GetTimestamp();

    /// <summary>
    /// The time that the store usually takes for an entry. One slow commit raises it only a little, since an outage
    /// says nothing about the next commit.
    /// </summary>
    public TimeSpan UsualCommit => new(Volatile.Read(ref _usualTicks));

    /// <summary>Measures an append that succeeded.</summary>
    /// <param name="begun">The timestamp at which the append began.</param>
    public void Measure(long begun)
    {
        var took = options.TimeProvider.GetElapsedTime(begun);
        var most = (UsualCommit * 1.25) + LeastGrowth;
        Volatile.Write(ref _usualTicks, (took < most ? took : most).Ticks);
    }

    /// <summary>
    /// Notes that a commit begins. The count of commits starts again if the log was idle for long enough for others to
    /// append.
    /// </summary>
    public void Begin()
    {
        if (options.TimeProvider.GetElapsedTime(_committedAt) > UsualCommit / 2)
        {
            _commits = 0;
        }
    }

    /// <summary>Counts a commit of this broker.</summary>
    public void Won()
    {
        _commits++;
        _committedAt = options.TimeProvider.GetTimestamp();
    }

    /// <summary>Starts the count again after a commit of another broker.</summary>
    public void Lost() => _commits = 0;

    /// <summary>Whether this broker should pause now.</summary>
    /// <param name="hasCompany">Whether other brokers have appended to the log lately.</param>
    public bool IsOver(bool hasCompany) =>
        options.IsShared
        && _commits >= options.CommitsInARow
        && (hasCompany || options.TimeProvider.GetElapsedTime(_gaveWayAt) >= options.GiveWayAloneEvery);

    /// <summary>
    /// Pauses for as long as another broker needs to read the entries that it has missed, and to append.
    /// </summary>
    /// <param name="cancellationToken">Cancelled when the replica stops.</param>
    public Task GiveWayAsync(CancellationToken cancellationToken)
    {
        _commits = 0;
        _gaveWayAt = options.TimeProvider.GetTimestamp();
        return Task.Delay(UsualCommit * 2, options.TimeProvider, cancellationToken);
    }
}
