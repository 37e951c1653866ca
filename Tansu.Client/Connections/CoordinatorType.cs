namespace Tansu.Client;

/// <summary>The types of keys in a FindCoordinator request.</summary>
internal enum CoordinatorType : sbyte
{
    /// <summary>A consumer group, by its id.</summary>
    Group = 0,

    /// <summary>A transactional producer, by its transactional id.</summary>
    Transaction = 1,
}
