using Tansu.Domain;

namespace Tansu.Engine.Groups;

/// <summary>The changes of one group in one entry.</summary>
/// <param name="group">The group after the entry.</param>
internal sealed class GroupNews(Group group)
{
    /// <summary>Whether this broker had heard each sign of life of a member earlier; null if there was none.</summary>
    private readonly Dictionary<string, bool?> _members = [];

    /// <summary>The group after the entry.</summary>
    public Group Group => group;

    /// <summary>Whether a waiting JoinGroup or SyncGroup may have its response now.</summary>
    public bool MayEndWaits { get; set; }

    /// <summary>The members that may have changed.</summary>
    public IEnumerable<string> MemberIds => _members.Keys;

    /// <summary>Notes an event of a member, with null unless the event is a sign of life.</summary>
    public void Note(string memberId, bool? isOld)
    {
        var before = _members.GetValueOrDefault(memberId);
        _members[memberId] = before == false ? false : isOld ?? before;
    }

    /// <summary>Whether the entry has only signs of life of a member that this broker had heard earlier.</summary>
    public bool IsOld(string memberId) => _members.GetValueOrDefault(memberId) == true;
}
