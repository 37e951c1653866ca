namespace Tansu.Client.Operations;

/// <summary>Describes the standby.</summary>
internal sealed record DescribeStandby : ClusterOperation<StandbyReport>;

/// <summary>Moves the cluster into its standby.</summary>
/// <param name="StoreId">The store to leave. A broker on another store has nothing to do, so a retry is safe.</param>
internal sealed record SwitchStore(Guid StoreId) : ClusterOperation<StandbyReport>
{
    /// <summary>Whether the standby's objects are only listed before the switch, and not read.</summary>
    public bool SkipsCheck { get; init; }

    internal override bool Changes => true;
}

/// <summary>Removes the standby from the cluster's record of its pair.</summary>
/// <param name="Executes">False only checks that this is possible.</param>
internal sealed record DetachStandby(bool Executes) : ClusterOperation<DetachReport>
{
    internal override bool Changes => Executes;
}

/// <summary>The standby that is detached, without secrets.</summary>
internal sealed record DetachReport(string Standby);

/// <summary>The standby of a cluster.</summary>
/// <param name="Store">The open store, without secrets.</param>
/// <param name="StoreId">The id of the store on which the answering broker runs.</param>
/// <param name="Standby">The standby, without secrets.</param>
/// <param name="State">
/// <c>current</c>, <c>behind</c> or <c>copying</c>; <c>reading</c> from a broker that runs on the standby.
/// </param>
/// <param name="MomentMs">The standby has all that was acknowledged before this time; null if none is known.</param>
/// <param name="LagMs">The time for which the standby has lacked something; null from a broker on the standby.</param>
/// <param name="CopiedBytes">The bytes that the broker which follows has copied since its start.</param>
/// <param name="Problem">The reason why the standby is not current; null if it is.</param>
internal sealed record StandbyReport(
    string Store, Guid StoreId, string Standby, string State,
    long? MomentMs, long? LagMs, long CopiedBytes, string? Problem)
{
    /// <summary>The time since the standby was last read and found intact; null if unknown.</summary>
    public long? AgeMs { get; init; }
}
