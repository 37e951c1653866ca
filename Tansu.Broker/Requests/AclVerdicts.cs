using System.Collections.Concurrent;
using System.Net;
using Microsoft.FSharp.Collections;
using Tansu.Broker.Network;
using Tansu.Domain;

namespace Tansu.Broker.Requests;

/// <summary>
/// The permissions of one state of the catalog, with their verdicts about earlier requests. So a produce request costs
/// two lookups, however many permissions there are.
/// </summary>
internal sealed class AclVerdicts
{
    /// <summary>The memory of a verdict without the characters of its name.</summary>
    private const int VerdictBytes = 80;

    /// <summary>The memory of a requester without its verdicts and the characters of its name.</summary>
    private const int RequesterBytes = 1024;

    /// <summary>The longest name with a remembered verdict. Topics have no longer ones.</summary>
    private const int MaxNameLength = 249;

    private readonly ConcurrentDictionary<RequesterKey, OfRequester> _requesters = new();
    private readonly FSharpMap<ResourcePattern, FSharpSet<AclEntry>> _acls;
    private readonly bool _isClosed;
    private readonly bool _allowsWithoutAcl;
    private readonly AclIndex _index;
    private readonly long _maxBytes;
    private long _bytes;

    private AclVerdicts(SecurityState security, AclIndex index, AclSettings settings)
    {
        _acls = security.Acls;
        _isClosed = Security.isClosed(security);
        _index = index;
        _allowsWithoutAcl = settings.AllowsWithoutAcl ?? false;
        IsOpen = security.Acls.IsEmpty && settings.IsOpenWithoutAcls;
        _maxBytes = settings.VerdictBytes;
    }

    /// <summary>Whether everybody may do everything.</summary>
    public bool IsOpen { get; }

    /// <summary>Whether there are any permissions.</summary>
    public bool HasAcls => !_acls.IsEmpty;

    /// <summary>Whether there are too many verdicts to remember more.</summary>
    public bool IsFull => Volatile.Read(ref _bytes) > _maxBytes;

    /// <summary>Starts without verdicts.</summary>
    /// <param name="settings">The broker's settings.</param>
    /// <param name="security">The catalog's ACLs.</param>
    /// <param name="previous">The verdicts so far. Their index stays if the ACLs are the same.</param>
    public static AclVerdicts By(AclSettings settings, SecurityState security, AclVerdicts? previous)
    {
        settings = settings.Within(security);
        var index = previous is not null && previous.AreBy(security)
            ? previous._index
            : new AclIndex(settings.PolicyOf(security), Security.acls(security));
        return new AclVerdicts(security, index, settings);
    }

    /// <summary>Says what is open to everybody now, and was not by earlier verdicts; null if nothing is.</summary>
    public string? DescribeOpening(AclVerdicts before, AclSettings settings)
    {
        if (IsOpen && !before.IsOpen)
        {
            return $"{(before.HasAcls ? "The last ACL was deleted" : "A broker was started with --open-cluster")}, "
                + "so every client that can connect may now read, write and delete everything. "
                + settings.RemedyIfOpen;
        }

        if (_allowsWithoutAcl && !before._allowsWithoutAcl)
        {
            return "A broker was started with --open-cluster, so any client may now use any resource that has no ACL";
        }

        var bare = _allowsWithoutAcl && !ReferenceEquals(_acls, before._acls)
            ? before._acls.Keys.Where(pattern => !_acls.ContainsKey(pattern)).ToArray()
            : [];
        return bare is [var first, ..]
            ? $"The last ACL of {first.Type} {first.Name}{(bare.Length > 1 ? $" and of {bare.Length - 1} more" : "")} "
                + "was deleted. With ALLOW_EVERYONE_IF_NO_ACL_FOUND=true, any client may use a resource that no ACL "
                + "covers"
            : null;
    }

    /// <summary>Whether the verdicts hold for this state of the catalog.</summary>
    public bool AreBy(SecurityState security) => ReferenceEquals(_acls, security.Acls) && _isClosed == Security.isClosed(security);

    /// <summary>The verdicts about one requester.</summary>
    public OfRequester For(Requester requester, UserGroups groups)
    {
        var key = new RequesterKey(requester.Principal, requester.Address, groups.Digest);
        if (!_requesters.TryGetValue(key, out var found))
        {
            Interlocked.Add(ref _bytes, RequesterBytes + (sizeof(char) * requester.Principal.Length));
            found = _requesters.GetOrAdd(key, new OfRequester(this, requester, groups));
        }

        return found;
    }

    /// <summary>The verdicts about one user at one address.</summary>
    internal sealed class OfRequester
    {
        private readonly AclVerdicts _all;
        private readonly Requester _requester;
        private readonly AclIndex _index;

        /// <summary>
        /// By kind of resource: the operations that are allowed on a name, with bit n for operation n. Denials are not
        /// remembered, since clients without permissions may ask for any name.
        /// </summary>
        private readonly ConcurrentDictionary<string, int>?[] _allowed = new ConcurrentDictionary<string, int>?[(int)ResourceType.User + 1];

        public OfRequester(AclVerdicts all, Requester requester, UserGroups groups)
        {
            _all = all;
            _requester = requester;
            _index = all._index.For(requester, groups.Principals);
            if (groups.Principals.Length > 0)
            {
                // The index has copies of the groups' ACLs. The bound keeps one requester from filling the memory.
                Interlocked.Add(ref all._bytes, Math.Min(2L * VerdictBytes * _index.Count, all._maxBytes / 8));
            }
        }

        /// <summary>Whether the user may do this to a resource.</summary>
        public bool Allows(Operation operation, ResourceType type, string name)
        {
            var bit = 1 << (int)operation;
            var known = 0;
            if (_allowed[(int)type] is { } names && names.TryGetValue(name, out known) && (known & bit) != 0)
            {
                return true;
            }

            if (!_index.Allows(_requester, operation, type, name))
            {
                return false;
            }

            Remember(type, name, known | bit, isNew: known == 0);
            return true;
        }

        /// <summary>Whether the user may do this to at least one resource.</summary>
        public bool AllowsSome(Operation operation, ResourceType type) => _index.AllowsSome(_requester, operation, type);

        private void Remember(ResourceType type, string name, int operations, bool isNew)
        {
            if (name.Length > MaxNameLength)
            {
                return;
            }

            var names = _allowed[(int)type];
            if (names is null)
            {
                var created = new ConcurrentDictionary<string, int>(concurrencyLevel: 1, capacity: 7, StringComparer.Ordinal);
                names = Interlocked.CompareExchange(ref _allowed[(int)type], created, null) ?? created;
            }

            // Two threads may overwrite each other's operation, which is then judged once more.
            names[name] = operations;
            if (isNew)
            {
                Interlocked.Add(ref _all._bytes, VerdictBytes + (sizeof(char) * name.Length));
            }
        }
    }

    /// <summary>Two tokens of one user may have different groups.</summary>
    private readonly record struct RequesterKey(string Principal, IPAddress Address, Guid Groups);
}
