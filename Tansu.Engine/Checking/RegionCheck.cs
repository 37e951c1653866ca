using System.Buffers;
using System.Globalization;
using System.Security.Cryptography;
using System.Text;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;
using Tansu.Engine.Background;
using Tansu.Engine.Nodes;

namespace Tansu.Engine.Checking;

/// <summary>
/// Checks once for each pair of racks that the store's conditional writes hold between them. The starting broker
/// invites, a running broker of the other rack answers, and both run a <see cref="RegionRace"/>.
/// </summary>
/// <remarks>
/// The brokers talk through the names of objects under <c>regions/</c>, so one list shows everything.
/// <c>docs/internals/store-s3.md</c> has the names.
/// </remarks>
internal sealed class RegionCheck
{
    private const string Folder = "regions/";
    private const string RackWord = "rack.";
    private const int Attempts = 3;
    private const int PollsPerRenewal = 10;
    private const int MaxRackBytes = 256;

    /// <summary>For how many ticks a broker looks for invitations after it has noticed another broker.</summary>
    private const int AlertTicks = 5;

    /// <summary>How long a broker goes on looking while the store lists a rack that it has not met.</summary>
    private static readonly TimeSpan StrangerTime = TimeSpan.FromMinutes(1);

    private static readonly TimeSpan Poll = TimeSpan.FromMilliseconds(200);

    private readonly IStore _store;
    private readonly CommonOptions _options;
    private readonly string _rack;
    private readonly string _self;
    private readonly TimeSpan _lease;

    public RegionCheck(IStore store, string rack, TimeSpan lease, CommonOptions options)
    {
        (_store, _rack, _lease, _options) = (store, rack, lease, options);
        _self = Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(rack)), 0, 8);
    }

    /// <summary>Names this rack in the store. Returns the racks that it has not met, and whether it is new.</summary>
    public async Task<(string[] Strangers, bool IsNew)> AnnounceAsync(CancellationToken cancellationToken)
    {
        var names = await ListAsync(cancellationToken);
        var isNew = !names.Contains(RackWord + _self);
        if (isNew)
        {
            // List again: of two racks that begin at the same time, at least one then sees the other.
            await PutAsync(RackWord + _self, cancellationToken);
            names = await ListAsync(cancellationToken);
        }

        return ([.. Strangers(names)], isNew);
    }

    /// <summary>Invites another rack, and races it.</summary>
    /// <exception cref="StoreRefusedException">Brokers of the two racks have both created one object.</exception>
    public async Task MeetAsync(CatalogLog catalog, Node node, string other, CancellationToken cancellationToken)
    {
        var rack = await ReadRackAsync(other, cancellationToken);
        _options.OnNotice?.Invoke(
            $"first contact between racks {_rack} and {rack}: checking that the store's conditional writes are safe "
            + "across both");
        for (var attempt = 0; attempt < Attempts; attempt++)
        {
            var id = Convert.ToHexStringLower(RandomNumberGenerator.GetBytes(8));
            var race = new RegionRace((IScratchLogs)_store, id, _options.TimeProvider);
            await PutAsync($"invited.{other}.{id}", cancellationToken);
            var hasBegun = await UntilAsync(catalog, node, $"begun.{id}", cancellationToken) is not null;
            var wins = hasBegun ? await race.RunAsync(Enumerable.Range(1, RegionRace.Slots).Reverse()) : 0;
            var told = hasBegun ? await UntilAsync(catalog, node, $"won.{id}.", cancellationToken) : null;
            var otherWins = int.TryParse(told, CultureInfo.InvariantCulture, out var number) ? number : 0;

            // Forget a rack that does not answer, or every start would wait for it.
            string[] spent = hasBegun ? [$"begun.{id}", $"won.{id}.{otherWins}"] : [RackWord + other];
            await _store.Marks!.DeleteAsync([.. spent.Append($"invited.{other}.{id}").Select(static name => Folder + name)], cancellationToken)
                .AsTask().Settled();
            if (!hasBegun)
            {
                _options.OnNotice?.Invoke(
                    $"no broker in rack {rack} responded: the store will be checked when one starts");
                return;
            }

            await race.DropAsync(cancellationToken).Settled();
            if (wins + otherWins > RegionRace.Slots)
            {
                throw new StoreRefusedException(
                    $"{_store.Description} is not safe for brokers in both {rack} and {_rack}: a broker in each rack "
                    + "created the same object, and the store confirmed both, so records would be lost. Run all "
                    + $"brokers in {rack}, or use a bucket whose conditional writes hold across regions "
                    + "(docs/guides/storage-s3.md).");
            }

            // The brokers have raced only if each has won slots, and if none is left between them.
            if (wins > 0 && otherWins > 0 && wins + otherWins == RegionRace.Slots)
            {
                await PutAsync(Passed(other), cancellationToken);
                return;
            }
        }

        _options.OnNotice?.Invoke(
            $"the check between racks {_rack} and {rack} was inconclusive and will be repeated at the next startup");
    }

    /// <summary>Makes the job that looks for invitations for a short time whenever a broker has come.</summary>
    public Job Answering(ClusterNodes nodes, NodeLease? lease, bool isAlert)
    {
        var tick = Pause.Of(TimeSpan.FromSeconds(Math.Min(1, _lease.TotalSeconds / 10)));
        var (known, ticksLeft) = (Company(), isAlert ? AlertTicks : 0);
        var changedAt = _options.TimeProvider.GetTimestamp();
        return new Job("racks", stopping => LookAsync().WaitAsync(stopping))
        {
            OnFailure = (_, _) =>
            {
                // The other broker gets no result, and says so.
                ticksLeft--;
                return tick;
            },
        };

        // A broker that starts behind this one's address only renews the lease, which a lone broker never does.
        // This broker makes the lease endless again, often between two ticks. So its own renewals count too.
        string Company() => nodes.Live.All is [var alone]
            ? $"{alone.Id} {alone.LeaseUntilMs} {lease?.Renewals}"
            : string.Join(',', nodes.Live.All.Select(static node => node.Id));

        async Task<Pause> LookAsync()
        {
            if (Company() is var company && company != known)
            {
                (known, ticksLeft, changedAt) = (company, AlertTicks, _options.TimeProvider.GetTimestamp());
            }

            if (ticksLeft > 0)
            {
                var names = await ListAsync(CancellationToken.None);
                await AnswerInvitationsAsync(names);
                var expectsMore = Strangers(names).Any()
                    && _options.TimeProvider.GetElapsedTime(changedAt) < StrangerTime;
                ticksLeft -= expectsMore ? 0 : 1;
            }

            return tick;
        }
    }

    /// <summary>Runs the races to which this rack is invited.</summary>
    private async Task AnswerInvitationsAsync(List<string> names)
    {
        if (!names.Contains(RackWord + _self))
        {
            await PutAsync(RackWord + _self, CancellationToken.None);
        }

        var open = After($"invited.{_self}.", names).Where(id => id.Length == 16 && id.All(char.IsAsciiHexDigitLower) && !names.Contains($"begun.{id}"));
        await Task.WhenAll(open.Select(async id =>
        {
            // The first slot decides which broker of this rack runs.
            var race = new RegionRace((IScratchLogs)_store, id, _options.TimeProvider);
            if (!await race.WinAsync(1))
            {
                return;
            }

            await PutAsync($"begun.{id}", CancellationToken.None);
            var wins = 1 + await race.RunAsync(Enumerable.Range(2, RegionRace.Slots - 1));
            await PutAsync($"won.{id}.{wins}", CancellationToken.None);
        }));
    }

    /// <summary>
    /// Waits for a name with this beginning, and returns its rest. Returns null after more than a lease, in which every
    /// running broker has read the catalog.
    /// </summary>
    private async Task<string?> UntilAsync(
        CatalogLog catalog, Node node, string beginning, CancellationToken cancellationToken)
    {
        var begun = _options.TimeProvider.GetTimestamp();
        for (var poll = 1; _options.TimeProvider.GetElapsedTime(begun) < _lease * 1.25; poll++)
        {
            if (After(beginning, await ListAsync(cancellationToken)).FirstOrDefault() is { } rest)
            {
                return rest;
            }

            if (poll % PollsPerRenewal == 0)
            {
                // An unsafe store may hide this node's registration behind an entry of the other broker.
                var renewal = CatalogCommand.NewRegisterNode(node.Host, node.Port, (long)_lease.TotalMilliseconds);
                await ((Task)catalog.SubmitAsync(renewal, _options.StoreTimeout)).Settled();
            }

            await Task.Delay(Poll, _options.TimeProvider, cancellationToken);
        }

        return null;
    }

    private static IEnumerable<string> After(string beginning, List<string> names) =>
        names.Where(name => name.StartsWith(beginning, StringComparison.Ordinal)).Select(name => name[beginning.Length..]);

    /// <summary>Returns the other racks that have not passed the check with this one.</summary>
    private IEnumerable<string> Strangers(List<string> names) =>
        After(RackWord, names).Where(other => other != _self && !names.Contains(Passed(other)));

    private string Passed(string other) => string.CompareOrdinal(_self, other) < 0 ? $"passed.{_self}.{other}" : $"passed.{other}.{_self}";

    private Task<List<string>> ListAsync(CancellationToken cancellationToken) => _options.Patience.RunAsync(
        () => _store.Marks!.ListAsync(Folder, cancellationToken)
            .Where(static found => StoreNames.IsBlob(found.Name))
            .Select(static found => found.Name[Folder.Length..])
            .ToListAsync(cancellationToken)
            .AsTask(),
        cancellationToken);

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
            await _store.Marks!.ReadAsync(Folder + RackWord + other, 0, content, cancellationToken);
            return string.Concat(Encoding.UTF8.GetString(content).Where(static letter => !char.IsControl(letter))).TrimEnd();
        }
        catch (Exception failure) when (failure is BlobMissingException or StoreUnavailableException)
        {
            return other;
        }
    }
}
