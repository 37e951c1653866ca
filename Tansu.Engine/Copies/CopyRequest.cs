using Tansu.Adapters.Memory;
using Tansu.Adapters.Stores;
using Tansu.Domain;
using Tansu.Engine.Checking;
using Tansu.Engine.Restoring;

namespace Tansu.Engine.Copies;

/// <summary>The limits of copying objects, and the receivers of its progress.</summary>
public record CopyOptions
{
    /// <summary>The most objects that are copied at a time. Each takes its size in memory.</summary>
    public int ParallelCopies { get; init; } = 8;

    /// <summary>The time for which requests are tried again while a store fails.</summary>
    public StorePatience Patience { get; init; } = StorePatience.None;

    /// <summary>Receives the bytes of each piece that has been copied. Any thread may call it.</summary>
    public Action<long>? OnCopied { get; init; }

    /// <summary>Receives one line about each thing that the operator should know.</summary>
    public Action<string>? OnNotice { get; init; }

    /// <summary>The memory for all that is being copied. The default holds one linked log file.</summary>
    public ByteBudget Memory { get; init; } = new(96 * 1024 * 1024);
}

/// <summary>Asks for a restore or a fork of a cluster.</summary>
/// <param name="FromUrl">The store of the cluster.</param>
/// <param name="ToUrl">The store of the copy: empty, or for a restore an earlier one that no broker has used.</param>
public sealed record CopyRequest(string FromUrl, string ToUrl) : CopyOptions
{
    /// <summary>The data store of the cluster; null if it has none.</summary>
    public string? FromDataUrl { get; init; }

    /// <summary>The moment, in milliseconds since 1970; null for now.</summary>
    public long? MomentMs { get; init; }

    /// <summary>Whether the copy reads the cluster's objects, and so gets none of them.</summary>
    public bool IsFork { get; init; }

    /// <summary>Whether the copy fails if the cluster has moved from the source to another store.</summary>
    public bool IsBackup { get; init; }

    /// <summary>Whether the primary store with this URL has detached the source, which was its standby.</summary>
    public Func<string, Task<bool>> IsDetachedAsync { get; init; } = static _ => Task.FromResult(false);

    /// <summary>
    /// The time for which the cluster keeps the objects of a fork. With null nothing is written to the cluster's store,
    /// and the fork lasts only while no broker runs there.
    /// </summary>
    public TimeSpan? ForkLife { get; init; } = TimeSpan.FromDays(7);

    /// <summary>
    /// Reads all records of a restore from the target before they replace the earlier moment. Its check of the whole
    /// store then leaves them out. With null only the objects that are copied get checked.
    /// </summary>
    public StoreChecker? Checker { get; init; }

    /// <summary>The author, for the audit trails.</summary>
    public Actor Actor { get; init; } = LocalActor;

    /// <summary>The author of a command that works on a store without a broker.</summary>
    public static Actor LocalActor => new($"Local:{Environment.UserName}", Environment.MachineName);

    /// <summary>Opens the stores.</summary>
    public StoreOpener Open { get; init; } = StoreUrl.OpenAsync;

    /// <summary>The clock.</summary>
    public TimeProvider TimeProvider { get; init; } = TimeProvider.System;

    /// <summary>Leaves the URLs out, which may have passwords.</summary>
    public override string ToString() => nameof(CopyRequest);
}

/// <summary>The cluster that a restore or a fork makes.</summary>
public sealed record CopyPlan
{
    /// <summary>The kind and place of the source's store, without secrets.</summary>
    public required string From { get; init; }

    /// <summary>The store of the copy, without secrets.</summary>
    public required string To { get; init; }

    /// <summary>The moment, in milliseconds since 1970.</summary>
    public required long MomentMs { get; init; }

    /// <summary>The moment of the earlier restore that this one replaces; null for none.</summary>
    public required long? ReplacedMomentMs { get; init; }

    /// <summary>The number of topics.</summary>
    public required int Topics { get; init; }

    /// <summary>The number of groups.</summary>
    public required int Groups { get; init; }

    /// <summary>The number of users.</summary>
    public required int Users { get; init; }

    /// <summary>Whether the copy gets the users and ACLs of today, since the source was secured later.</summary>
    public required bool IsSecuredSince { get; init; }

    /// <summary>The number of schemas.</summary>
    public required int Schemas { get; init; }

    /// <summary>The stored size of all records.</summary>
    public required long RecordBytes { get; init; }

    /// <summary>The bytes that are copied. Objects that the target has already are left out.</summary>
    public required long BytesToCopy { get; init; }

    /// <summary>The topics with records that are past their retention. A backup does not look for them.</summary>
    public required IReadOnlyList<string> ExpiredTopics { get; init; }
}
