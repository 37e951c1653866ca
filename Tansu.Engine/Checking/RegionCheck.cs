using System.Buffers;
using System.Globalization;
using System.Security.Cryptography;
using System.Text;
using Tansu.Adapters.Links;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;
using Tansu.Engine.Nodes;

namespace Tansu.Engine.Checking;

/// <summary>
/// Checks once for each pair of racks that the store's conditional writes hold between them. A broker invites,
/// a broker of the other rack answers, and both run a <see cref="RegionRace"/>.
/// </summary>
/// <remarks>
/// The brokers talk through the names of objects under <c>regions/</c>, so one list shows everything.
/// <c>docs/internals/store-s3.md</c> has the names.
/// </remarks>
internal sealed class RegionCheck
{
    private const string Folder = "regions/";
    private const int Attempts = 3;
    private const int PollsPerRenewal = 10;
    private const int MaxRackBytes = 256;

    private static readonly TimeSpan Poll = TimeSpan.FromMilliseconds(200);

    private readonly IStore _store;
    private readonly CommonOptions _options;
    private readonly string _rack;
    private readonly string _self;
    private readonly TimeSpan _lease;
    private volatile bool _isRejected;

    public RegionCheck(IStore store, string rack, TimeSpan lease, CommonOptions options)
    {
        (_store, _rack, _lease, _options) = (store, rack, lease, options);
        _self = RegionList.Hash(rack);
        Known = new RegionList(_self, []);
    }

    /// <summary>The latest listing.</summary>
    public RegionList Known { get; private set; }

    /// <summary>The ids of the races to which this rack is invited, and which have not begun.</summary>
    public IEnumerable<string> Invitations => Known.After($"invited.{_self}.")
        .Where(id => id.Length == 16 && id.All(char.IsAsciiHexDigitLower) && !Known.Has($"begun.{id}"));

    /// <summary>Updates <see cref="Known"/>, and returns it.</summary>
    public async Task<RegionList> ListAsync(CancellationToken cancellationToken)
    {
        var objects = await _options.Patience.RunAsync(
            () => _store.Marks!.ListAsync(Folder, cancellationToken).ToListAsync(cancellationToken).AsTask(),
            cancellationToken);
        var written = objects.Where(static found => StoreNames.IsBlob(found.Name))
            .ToDictionary(static found => found.Name[Folder.Length..], static found => found.LastModified);
        return Known = new RegionList(_self, written);
    }

    /// <summary>Rejects a new rack without a race if the bucket says that it can serve only an older one.</summary>
    /// <remarks>A rack that has run before may have replaced the others, so only a live one can reject it.</remarks>
    /// <exception cref="StoreRefusedException">The bucket's location type is not consistent across regions.</exception>
    public async Task AdmitAsync(CancellationToken cancellationToken)
    {
        var known = await ListAsync(cancellationToken);
        if (!known.HasSelf
            && known.Unchecked.FirstOrDefault() is { } other
            && await _options.Patience.RunAsync(
                () => FindUnsafeLocationAsync(mustKnow: true, cancellationToken), cancellationToken) is { } reason)
        {
            throw Unsafe(await ReadRackAsync(other, cancellationToken), _rack, reason);
        }
    }

    /// <summary>Names this rack in the store, unless the latest listing has it. Returns whether it is new.</summary>
    public async Task<bool> AnnounceAsync(CancellationToken cancellationToken)
    {
        if (Known.HasSelf || _isRejected)
        {
            return false;
        }

        // List again: of two racks that begin at the same time, at least one then sees the other.
        await PutAsync(RegionList.RackPrefix + _self, cancellationToken);
        await ListAsync(cancellationToken);
        return true;
    }

    /// <summary>Invites another rack, and races it.</summary>
    /// <exception cref="StoreRefusedException">The store is unsafe, and this broker must exit.</exception>
    public async Task MeetAsync(
        CatalogLog catalog, ClusterNodes nodes, Peers? peers, string other, CancellationToken stopping)
    {
        await ListAsync(stopping);

        // A connection proves that the other rack is live, so the newer one need not wait for a race.
        var asksFirst = Known.IsOlder(other)
            && (peers?.Linked ?? []).Any(peer => peer.Card.Rack is { } name && RegionList.Hash(name) == other);
        if (asksFirst && Known.IsUnchecked(other) && await RejectByLocationAsync(peers, other, stopping))
        {
            return;
        }

        for (var attempt = 1; Known.IsUnchecked(other); attempt++)
        {
            var result = await RaceAsync(catalog, nodes, other, stopping);
            var rack = await ReadRackAsync(other, stopping);
            if (result is not var (wins, otherWins))
            {
                Tell($"no broker in rack {rack} responded: the store will be checked when both racks are running");
                return;
            }

            if (!asksFirst && attempt == 1 && await RejectByLocationAsync(peers, other, stopping))
            {
                return;
            }

            if (wins + otherWins > RegionRace.Slots)
            {
                const string Proof = "a broker in each rack created the same object, and the store confirmed both";
                await RejectNewerAsync(peers, other, Proof, stopping);
                return;
            }

            // The brokers have raced only if each has won slots, and if none is left between them.
            if (wins > 0 && otherWins > 0 && wins + otherWins == RegionRace.Slots)
            {
                await PutAsync(Known.Passed(other), stopping);
                await ListAsync(stopping);
                return;
            }

            if (attempt == Attempts)
            {
                Tell($"the check between racks {_rack} and {rack} was inconclusive and will be repeated");
                return;
            }
        }

        void Tell(string notice)
        {
            // Another pair of brokers may have passed meanwhile.
            if (Known.IsUnchecked(other))
            {
                _options.OnNotice?.Invoke(notice);
            }
        }
    }

    /// <summary>Runs a race to which this rack is invited.</summary>
    public async Task AnswerAsync(string id)
    {
        // The first slot decides which broker of this rack runs.
        var race = new RegionRace((IScratchLogs)_store, id, _options.TimeProvider);
        if (await race.WinAsync(1))
        {
            await PutAsync($"begun.{id}", CancellationToken.None);
            var wins = 1 + await race.RunAsync(Enumerable.Range(2, RegionRace.Slots - 1));
            await PutAsync($"won.{id}.{wins}", CancellationToken.None);
        }
    }

    /// <summary>Returns the slots that each side has won; null if the other rack did not respond.</summary>
    private async Task<(int Own, int Other)?> RaceAsync(
        CatalogLog catalog, ClusterNodes nodes, string other, CancellationToken stopping)
    {
        var id = Convert.ToHexStringLower(RandomNumberGenerator.GetBytes(8));
        List<string> spent = [$"invited.{other}.{id}"];
        var race = new RegionRace((IScratchLogs)_store, id, _options.TimeProvider);
        try
        {
            await PutAsync(spent[0], stopping);
            if (await UntilAsync(catalog, nodes, $"begun.{id}", stopping) is null)
            {
                return null;
            }

            var wins = await race.RunAsync(Enumerable.Range(1, RegionRace.Slots).Reverse());
            var told = await UntilAsync(catalog, nodes, $"won.{id}.", stopping);
            var otherWins = int.TryParse(told, CultureInfo.InvariantCulture, out var number) ? number : 0;
            spent.AddRange($"begun.{id}", $"won.{id}.{otherWins}");
            return (wins, otherWins);
        }
        finally
        {
            // Withdraw the invitation at a shutdown too, or the other rack would race alone when it wakes.
            await _store.Marks!.DeleteAsync(spent.ConvertAll(static name => Folder + name), CancellationToken.None)
                .AsTask().Settled();
            if (spent.Count > 1)
            {
                await race.DropAsync(stopping).Settled();
            }
        }
    }

    /// <summary>Returns the reason if the bucket says that it is unsafe across regions.</summary>
    private async Task<string?> FindUnsafeLocationAsync(bool mustKnow, CancellationToken cancellationToken) =>
        await ((IScratchLogs)_store).FindUnsafeLocationAsync(_rack, mustKnow, cancellationToken) is { } location
            ? $"a {location} bucket of Tigris is not strongly consistent across regions"
            : null;

    /// <summary>Acts on the bucket's location, now that another rack is live. Returns whether it is unsafe.</summary>
    private async Task<bool> RejectByLocationAsync(Peers? peers, string other, CancellationToken stopping)
    {
        if (await FindUnsafeLocationAsync(mustKnow: false, stopping) is not { } reason)
        {
            return false;
        }

        try
        {
            await RejectNewerAsync(peers, other, reason, stopping);
            return true;
        }
        catch (StoreRefusedException) when (Known.IsOlder(other))
        {
            // The rack then counts as new, so its restarted brokers exit before they write to a log.
            _isRejected = true;
            await _store.Marks!.DeleteAsync([Folder + RegionList.RackPrefix + _self], stopping).AsTask().Settled();
            throw;
        }
    }

    /// <summary>Acts on the proof that the store is unsafe. If both racks exited, neither would serve.</summary>
    private async Task RejectNewerAsync(Peers? peers, string other, string proof, CancellationToken stopping)
    {
        var rack = await ReadRackAsync(other, stopping);
        if (Known.IsOlder(other))
        {
            throw Unsafe(rack, _rack, proof);
        }

        var refusal = Unsafe(_rack, rack, proof);
        _options.OnNotice?.Invoke($"{refusal.Message} The brokers in {rack} are expected to exit.");

        // The other rack exits only after a check of its own, which may be inconclusive.
        Peer[] rivals = [.. (peers?.Linked ?? []).Where(peer => peer.Card.Rack == rack)];
        await Task.Delay(_lease, _options.TimeProvider, stopping);
        if (Array.Exists(rivals, rival => peers!.Find(rival.Card.Id) is not null))
        {
            throw refusal;
        }
    }

    private StoreRefusedException Unsafe(string older, string newer, string reason) => new(
        $"{_store.Description} is not safe for brokers in both {older} and {newer}: {reason}, so records would be "
        + $"lost. Run all brokers in {older}, or use a bucket whose conditional writes hold across regions "
        + $"(docs/guides/storage-s3.md). If {older} has no brokers left, not even suspended ones, delete the store's "
        + $"{Folder} prefix.");

    /// <summary>
    /// Waits for a name with this beginning, and returns its rest. Returns null after more than a lease, in which every
    /// running broker has read the catalog.
    /// </summary>
    private async Task<string?> UntilAsync(
        CatalogLog catalog, ClusterNodes nodes, string beginning, CancellationToken cancellationToken)
    {
        var begun = _options.TimeProvider.GetTimestamp();
        for (var poll = 1; _options.TimeProvider.GetElapsedTime(begun) < _lease * 1.25; poll++)
        {
            if ((await ListAsync(cancellationToken)).After(beginning).FirstOrDefault() is { } rest)
            {
                return rest;
            }

            var hasLeft = cancellationToken.IsCancellationRequested || nodes.Registry.IsWithdrawn;
            if (poll % PollsPerRenewal == 0 && !hasLeft)
            {
                // An unsafe store may hide this node's registration behind an entry of the other broker.
                var node = nodes.Self;
                var renewal = CatalogCommand.NewRegisterNode(node.Host, node.Port, (long)_lease.TotalMilliseconds);
                await ((Task)catalog.SubmitAsync(renewal, _options.StoreTimeout)).Settled();
            }

            await Task.Delay(Poll, _options.TimeProvider, cancellationToken);
        }

        return null;
    }

    /// <summary>Stores an object whose content is this broker's rack, filled up with spaces.</summary>
    private Task PutAsync(string name, CancellationToken cancellationToken) => _options.Patience.DoAsync(
        () => _store.Marks!.PutAsync(Folder + name, new ReadOnlySequence<byte>(Encoding.UTF8.GetBytes(_rack.PadRight(MaxRackBytes))), cancellationToken)
            .AsTask(),
        cancellationToken);

    /// <summary>Reads the name of a rack, which serves only for messages.</summary>
    private async Task<string> ReadRackAsync(string other, CancellationToken cancellationToken)
    {
        var content = new byte[MaxRackBytes];
        try
        {
            await _store.Marks!.ReadAsync(Folder + RegionList.RackPrefix + other, 0, content, cancellationToken);
            return string.Concat(Encoding.UTF8.GetString(content).Where(static letter => !char.IsControl(letter))).TrimEnd();
        }
        catch (Exception failure) when (failure is BlobMissingException or StoreUnavailableException)
        {
            return other;
        }
    }
}
