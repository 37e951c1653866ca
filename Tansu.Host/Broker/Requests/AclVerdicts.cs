using System.Collections.Concurrent;
using System.Diagnostics.CodeAnalysis;
using Microsoft.FSharp.Collections;
using Tansu.Domain;

namespace Tansu.Host.Requests;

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

    private readonly ConcurrentDictionary<Requester, OfRequester> _requesters = new(SameRequester.Instance);
    private readonly List<(string Subject, FSharpMap<string, string> Lines)> _subjects;
    private readonly AclIndex _index;
    private readonly long _maxBytes;
    private long _bytes;

    private AclVerdicts(
        FSharpMap<(FactKind Kind, string Name), FSharpMap<string, string>> facts,
        List<(string Subject, FSharpMap<string, string> Lines)> subjects,
        AclIndex index,
        bool isOpen,
        long maxBytes)
    {
        Facts = facts;
        _subjects = subjects;
        _index = index;
        IsOpen = isOpen;
        _maxBytes = maxBytes;
    }

    /// <summary>The catalog's facts by which the verdicts are.</summary>
    public FSharpMap<(FactKind Kind, string Name), FSharpMap<string, string>> Facts { get; private set; }

    /// <summary>Whether everybody may do everything.</summary>
    public bool IsOpen { get; }

    /// <summary>Whether there are any permissions.</summary>
    public bool HasAcls => _subjects.Count > 0;

    /// <summary>Whether there are too many verdicts to remember more.</summary>
    public bool IsFull => Volatile.Read(ref _bytes) > _maxBytes;

    /// <summary>Reads the permissions of a catalog.</summary>
    /// <param name="settings">The broker's settings.</param>
    /// <param name="facts">The catalog's facts.</param>
    /// <param name="previous">The verdicts so far. They stay if only other facts have changed, such as users.</param>
    public static AclVerdicts By(
        AclSettings settings,
        FSharpMap<(FactKind Kind, string Name), FSharpMap<string, string>> facts,
        AclVerdicts? previous)
    {
        var subjects = new List<(string Subject, FSharpMap<string, string> Lines)>();
        foreach (var ((kind, name), lines) in facts)
        {
            if (kind.IsPermissions)
            {
                subjects.Add((name, lines));
            }
        }

        if (previous is not null && AreSame(previous._subjects, subjects))
        {
            previous.Facts = facts;
            return previous.IsFull ? new AclVerdicts(facts, subjects, previous._index, previous.IsOpen, settings.VerdictBytes) : previous;
        }

        var isOpen = subjects.Count == 0 && settings.IsOpenWithoutAcls;
        var policy = new AclPolicy(settings.SuperUsers, settings.AllowsWithoutAcl ?? false);
        Acl[] acls = [.. subjects.SelectMany(static subject => AclFacts.read(subject.Subject, subject.Lines))];
        return new AclVerdicts(facts, subjects, new AclIndex(policy, acls), isOpen, settings.VerdictBytes);
    }

    /// <summary>The verdicts about one requester.</summary>
    public OfRequester For(Requester requester)
    {
        if (!_requesters.TryGetValue(requester, out var found))
        {
            Interlocked.Add(ref _bytes, RequesterBytes + (sizeof(char) * requester.Principal.Length));
            found = _requesters.GetOrAdd(requester, new OfRequester(this, requester));
        }

        return found;
    }

    private static bool AreSame(
        List<(string Subject, FSharpMap<string, string> Lines)> some,
        List<(string Subject, FSharpMap<string, string> Lines)> others)
    {
        if (some.Count != others.Count)
        {
            return false;
        }

        for (var index = 0; index < some.Count; index++)
        {
            if (some[index].Subject != others[index].Subject || !ReferenceEquals(some[index].Lines, others[index].Lines))
            {
                return false;
            }
        }

        return true;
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

        public OfRequester(AclVerdicts all, Requester requester)
        {
            _all = all;
            _requester = requester;
            _index = all._index.For(requester);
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

    private sealed class SameRequester : IEqualityComparer<Requester>
    {
        public static readonly SameRequester Instance = new();

        public bool Equals(Requester some, Requester other) => some.Principal == other.Principal && some.Address.Equals(other.Address);

        public int GetHashCode([DisallowNull] Requester requester) =>
            HashCode.Combine(requester.Principal.GetHashCode(StringComparison.Ordinal), requester.Address.GetHashCode());
    }
}
