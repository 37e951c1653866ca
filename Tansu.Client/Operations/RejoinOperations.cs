using System.Text.Json.Serialization;

namespace Tansu.Client.Operations;

/// <summary>Sets a group's offsets and makes its members rejoin there. See decision 0094.</summary>
/// <param name="Group">The group, which is created if it does not exist.</param>
/// <param name="Offsets">The new offsets. Either all are set, or none.</param>
/// <param name="Executes">Whether to make the change. Otherwise the call only checks for support.</param>
internal sealed record ResetAndRejoin(string Group, NewOffset[] Offsets, bool Executes) : ClusterOperation<RejoinReport>
{
    /// <summary>
    /// The committed offsets that a preview showed for the first of the offsets, with -1 for none; null without one.
    /// </summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public long[]? Seen { get; set; }

    /// <summary>Whether that preview showed members.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool HadMembers { get; set; }

    internal override bool Changes => Executes;

    /// <summary>Compares the offsets by value, since a repeated call finds its job by equality.</summary>
    public bool Equals(ResetAndRejoin? other) =>
        other is not null && Group == other.Group && Executes == other.Executes && Offsets.SequenceEqual(other.Offsets);

    /// <inheritdoc/>
    public override int GetHashCode() => HashCode.Combine(Group, Offsets.Length, Executes);
}

/// <summary>The offset at which a group is to continue in a partition.</summary>
internal sealed record NewOffset(string Topic, int Partition, long Offset);

/// <summary>The number of members that a reset has removed.</summary>
internal sealed record RejoinReport(int Members);
