namespace Tansu.Adapters.Links;

/// <summary>
/// The brokers that this one knows of and has no link with. Decides when to dial them, and tells the operator once if
/// a live broker cannot be reached. Safe to use from any thread.
/// </summary>
/// <remarks>
/// A broker that was never linked is dialled only after a sign of it, since old entries name brokers that are long
/// gone. A broker whose link was lost is dialled again and again, until it is linked, gone or forgotten.
/// </remarks>
/// <param name="dial">Opens a link, or throws <see cref="LinkException"/>.</param>
/// <param name="onGone">Is told of a broker that was linked, and whose address now refuses.</param>
/// <param name="timeProvider">The clock.</param>
/// <param name="onNotice">Receives the line for the operator.</param>
internal sealed class Contacts(
    Func<LinkAddress, Task> dial, Action<PeerCard> onGone, TimeProvider timeProvider, Action<string>? onNotice)
{
    private static readonly TimeSpan FirstPause = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan LongestPause = TimeSpan.FromSeconds(16);
    private static readonly TimeSpan ForgetAfter = TimeSpan.FromMinutes(5);

    /// <summary>The last write of a killed broker may reach the store this much later.</summary>
    private static readonly TimeSpan LastWrite = TimeSpan.FromSeconds(1);

    /// <summary>A broker that was met after this many failed attempts is alive and out of reach.</summary>
    private const int FailuresBeforeNotice = 3;

    /// <summary>A link flaps if it is lost again this soon after it has reopened.</summary>
    private static readonly TimeSpan FlapTime = TimeSpan.FromMinutes(1);

    private readonly Lock _lock = new();
    private readonly Dictionary<Guid, Contact> _known = [];
    private readonly Dictionary<Guid, long> _reopenedAt = [];
    private bool _isStarted;
    private bool _isStopped;
    private bool _hasTold;

    /// <summary>Dials the brokers that were met so far, and from now on those that are met.</summary>
    public void Start()
    {
        Contact[] met;
        lock (_lock)
        {
            _isStarted = true;
            met = [.. _known.Values];
        }

        Array.ForEach(met, DialIfDue);
    }

    /// <summary>Dials no more.</summary>
    public void Stop()
    {
        lock (_lock)
        {
            _isStopped = true;
            foreach (var contact in _known.Values)
            {
                contact.Redial?.Dispose();
            }
        }
    }

    /// <summary>Notes a sign of a broker, and dials it unless it is too soon after a failure.</summary>
    public void Meet(LinkAddress other)
    {
        Contact? contact;
        string? problem = null;
        lock (_lock)
        {
            if (!_known.TryGetValue(other.Id, out contact))
            {
                contact = Add(other);
            }

            contact.MetAt = timeProvider.GetTimestamp();
            if (contact.Failures >= FailuresBeforeNotice && (contact.Card is null || contact.HasWritten) && !_hasTold)
            {
                (problem, _hasTold) = (contact.Problem, true);
            }
        }

        if (problem is not null)
        {
            onNotice?.Invoke(
                $"cannot connect to the broker at {other.Address}: {problem}. Clients are still served, but writes are "
                + "slower because unconnected brokers contend for the store. Check that all brokers run the same "
                + "version and can reach each other on that TCP port, or set --advertised-link-url");
        }

        DialIfDue(contact);
    }

    /// <summary>Forgets a broker that is linked now.</summary>
    public void OnLinked(PeerCard card)
    {
        lock (_lock)
        {
            _known.Remove(card.Id, out var contact);
            contact?.Redial?.Dispose();
            if (contact?.Card is not null)
            {
                _reopenedAt[card.Id] = timeProvider.GetTimestamp();
            }
        }
    }

    /// <summary>Notes that the last link with a broker has closed, and dials it unless it has left.</summary>
    public void OnLost(PeerCard card, bool hasLeft)
    {
        Contact contact;
        lock (_lock)
        {
            contact = Add(new LinkAddress(card.Id, card.Address));
            (contact.Card, contact.HasLeft, contact.IsGone, contact.LostAt) = (card, hasLeft, hasLeft, contact.MetAt);
            contact.Flaps = _reopenedAt.Remove(card.Id, out var at) && timeProvider.GetElapsedTime(at) < FlapTime;
        }

        if (!hasLeft)
        {
            DialIfDue(contact);
        }
    }

    /// <summary>
    /// Notes an entry of at most this age. A broker that writes after the loss of its link is alive. So refusals come
    /// from a firewall or a proxy, and no longer count as its end.
    /// </summary>
    public void NoteEntry(Guid id, TimeSpan maxAge)
    {
        lock (_lock)
        {
            if (_known.GetValueOrDefault(id) is { Card: not null, HasLeft: false } contact
                && timeProvider.GetElapsedTime(contact.LostAt) - LastWrite > maxAge)
            {
                (contact.HasWritten, contact.IsGone) = (true, false);
            }
        }
    }

    public LostPeer? FindLost(Guid id)
    {
        lock (_lock)
        {
            return _known.GetValueOrDefault(id) is { Card: { } card } contact
                ? new LostPeer(card.NodeId, contact.HasLeft, contact.IsGone)
                : null;
        }
    }

    public bool HasRefused(Guid id)
    {
        lock (_lock)
        {
            return _known.GetValueOrDefault(id) is { HasRefused: true };
        }
    }

    public bool IsFirstDial(Guid id)
    {
        lock (_lock)
        {
            return IsFirstDial(_known.GetValueOrDefault(id));
        }
    }

    public bool HasFirstDial()
    {
        lock (_lock)
        {
            return _known.Values.Any(IsFirstDial);
        }
    }

    /// <summary>Whether the link to a broker that may be alive has flapped, and has not reopened since.</summary>
    public bool HasFlapping()
    {
        lock (_lock)
        {
            return _known.Values.Any(static contact => contact is { Flaps: true, IsGone: false });
        }
    }

    private static bool IsFirstDial(Contact? contact) => contact is { IsDialling: true, Failures: 0, Card: null };

    private static TimeSpan PauseAfter(int failures) => failures == 0
        ? TimeSpan.Zero
        : TimeSpan.FromTicks(Math.Min(FirstPause.Ticks << Math.Min(failures - 1, 16), LongestPause.Ticks));

    private Contact Add(LinkAddress target)
    {
        foreach (var (id, old) in _known)
        {
            if (id == target.Id || timeProvider.GetElapsedTime(old.MetAt) > ForgetAfter)
            {
                old.Redial?.Dispose();
                _known.Remove(id);
            }
        }

        return _known[target.Id] = new Contact(target) { MetAt = timeProvider.GetTimestamp() };
    }

    private void DialIfDue(Contact contact)
    {
        if (timeProvider.GetElapsedTime(contact.FailedAt) >= PauseAfter(contact.Failures) || contact.Failures == 0)
        {
            _ = DialAsync(contact);
        }
    }

    private async Task DialAsync(Contact contact)
    {
        lock (_lock)
        {
            if (!_isStarted || _isStopped || contact.IsDialling || !IsCurrent(contact))
            {
                return;
            }

            contact.IsDialling = true;
        }

        try
        {
            // Return to the caller first, which may be a replica's loop.
            await Task.Yield();
            await dial(contact.Target);
        }
        catch (LinkException failure)
        {
            if (Fail(contact, failure) is { } gone)
            {
                onGone(gone);
            }
        }
    }

    /// <summary>Notes a failed attempt. Returns the broker's card if the failure shows that it is gone.</summary>
    private PeerCard? Fail(Contact contact, LinkException failure)
    {
        lock (_lock)
        {
            (contact.IsDialling, contact.Problem) = (false, failure.Message);
            (contact.Failures, contact.FailedAt) = (contact.Failures + 1, timeProvider.GetTimestamp());
            contact.HasRefused = failure.IsRefusal;
            if (contact.Card is null || contact.IsGone || _isStopped || !IsCurrent(contact))
            {
                return null;
            }

            contact.IsGone = failure.IsRefusal && !contact.HasWritten;
            contact.Redial?.Dispose();
            if (!contact.IsGone && timeProvider.GetElapsedTime(contact.MetAt) < ForgetAfter)
            {
                contact.Redial = timeProvider.CreateTimer(
                    state => _ = DialAsync(contact), null, PauseAfter(contact.Failures), Timeout.InfiniteTimeSpan);
            }

            return contact.IsGone ? contact.Card : null;
        }
    }

    private bool IsCurrent(Contact contact) => _known.GetValueOrDefault(contact.Target.Id) == contact;

    private sealed class Contact(LinkAddress target)
    {
        public LinkAddress Target => target;

        /// <summary>The broker's card; null if it was never linked.</summary>
        public PeerCard? Card { get; set; }

        public long MetAt { get; set; }

        public long FailedAt { get; set; }

        public int Failures { get; set; }

        public string Problem { get; set; } = "";

        public bool IsDialling { get; set; }

        public bool IsGone { get; set; }

        public bool HasRefused { get; set; }

        public bool HasLeft { get; set; }

        public long LostAt { get; set; }

        public bool Flaps { get; set; }

        /// <summary>Whether the broker has written an entry since its link was lost.</summary>
        public bool HasWritten { get; set; }

        public ITimer? Redial { get; set; }
    }
}
