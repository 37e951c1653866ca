using System.Collections.Concurrent;
using System.Net;
using Microsoft.FSharp.Collections;
using Tansu.Broker.Network;
using Tansu.Domain;

namespace Tansu.Broker.Requests;

/// <summary>
/// The ACLs of one state of the catalog, with their verdicts about earlier requests. A produce request therefore costs
/// one lookup per topic, however many ACLs there are. All clients share one index.
/// </summary>
internal sealed class AclVerdicts
{
    /// <summary>The memory of a verdict with its address, without the characters of its principal and name.</summary>
    private const int VerdictBytes = 256;

    /// <summary>The longest name with a remembered verdict. Topics have no longer ones.</summary>
    private const int MaxNameLength = 249;

    /// <summary>
    /// The allowed operations, with bit n for operation n. Denials are not remembered, since clients without ACLs may
    /// ask for any name.
    /// </summary>
    private readonly ConcurrentDictionary<VerdictKey, int> _allowed = new();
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
    public bool AreBy(SecurityState security) =>
        ReferenceEquals(_acls, security.Acls) && _isClosed == Security.isClosed(security);

    /// <summary>Whether the user may do this to a resource.</summary>
    public bool Allows(Requester requester, UserGroups groups, Operation operation, ResourceType type, string name)
    {
        var key = new VerdictKey(requester.Principal, requester.Address, groups.Digest, type, name);
        var bit = 1 << (int)operation;
        if (_allowed.TryGetValue(key, out var known) && (known & bit) != 0)
        {
            return true;
        }

        if (!_index.Allows(requester, groups.Principals, operation, type, name))
        {
            return false;
        }

        if (name.Length <= MaxNameLength)
        {
            // Two threads may overwrite each other's operation, which is then checked once more.
            _allowed[key] = known | bit;
            if (known == 0)
            {
                Interlocked.Add(ref _bytes, VerdictBytes + (sizeof(char) * (requester.Principal.Length + name.Length)));
            }
        }

        return true;
    }

    /// <summary>Whether the user may do this to at least one resource.</summary>
    public bool AllowsSome(Requester requester, UserGroups groups, Operation operation, ResourceType type) =>
        _index.AllowsSome(requester, groups.Principals, operation, type);

    /// <summary>A user at an address, and a resource. Two tokens of one user may have different groups.</summary>
    private readonly record struct VerdictKey(
        string Principal, IPAddress Address, Guid Groups, ResourceType Type, string Name);
}
